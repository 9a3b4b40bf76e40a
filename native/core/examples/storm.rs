//! Disturbs large clusters in virtual time, and prints how many heartbeats they send.
//!
//! ```text
//! cargo run -q --release -p native_gossip_core --example storm -- paced SIZES LATENCIES SECONDS
//! cargo run -q --release -p native_gossip_core --example storm -- newcomer SIZES LATENCY
//! ```
//!
//! SIZES and LATENCIES (in ms) are lists, for example `10,100`. `paced` prints the worst figures of
//! all latencies.
//!
//! `newcomer` starts one more node in a settled cluster, and prints a line for each size: the size,
//! heartbeats a second of the whole cluster before, the ms until all others had heard the newcomer,
//! and the ms until it had heard one, half and all of them; `-` if that took more than ten minutes.

#![allow(clippy::disallowed_macros, clippy::disallowed_methods, clippy::indexing_slicing)]
#![allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]

#[path = "../tests/simulated/storm/model.rs"]
mod model;

use std::{env, error::Error, num::ParseIntError, time::Duration};

use model::{Disturbance, Newcomer, Storm, quiet_after};

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    match args[..] {
        ["newcomer", sizes, latency] => {
            let latency = Duration::from_millis(latency.parse()?);
            numbers(sizes)?.into_iter().for_each(|size| print_newcomer(size as usize, latency));
        }
        ["paced", sizes, latencies, seconds] => {
            let (latencies, time) = (numbers(latencies)?, Duration::from_secs(seconds.parse()?));
            println!(
                "| nodes | disturbance | most in a second | 0-10 s | 10-60 s | then | quiet after |"
            );
            println!("|---|---|---|---|---|---|---|");
            for size in numbers(sizes)? {
                for disturbance in Disturbance::ALL {
                    print_worst(size as usize, disturbance, &latencies, time);
                }
            }
        }
        _ => {
            return Err(
                "usage: storm paced SIZES LATENCIES SECONDS | newcomer SIZES LATENCY".into()
            );
        }
    }
    Ok(())
}

fn numbers(list: &str) -> Result<Vec<u64>, ParseIntError> {
    list.split(',').map(str::parse).collect()
}

fn print_newcomer(size: usize, latency: Duration) {
    let met = Newcomer::meet(size, latency);
    print!("{size} {:.1}", met.rate_before);
    for took in [met.heard_by_all].into_iter().chain(met.heard) {
        print!(" {}", took.map_or("-".into(), |took| took.as_millis().to_string()));
    }
    println!();
}

fn print_worst(size: usize, disturbance: Disturbance, latencies: &[u64], time: Duration) {
    let outcome = |ms: &u64| Storm::disturb(size, Duration::from_millis(*ms), disturbance, time);
    let outcomes: Vec<Vec<u32>> = latencies.iter().map(outcome).collect();
    let worst = |figure: &dyn Fn(&[u32]) -> f64| {
        outcomes.iter().map(|seconds| figure(seconds)).fold(0.0, f64::max)
    };
    let rate = |from: usize, to: usize| {
        worst(&|seconds| {
            let part = seconds.get(from..to.min(seconds.len())).unwrap_or_default();
            f64::from(part.iter().sum::<u32>()) / part.len().max(1) as f64
        })
    };
    println!(
        "| {size} | {disturbance:?} | {} | {:.0} | {:.0} | {:.0} | {} s |",
        worst(&|seconds| f64::from(seconds.iter().copied().max().unwrap_or_default())),
        rate(0, 10),
        rate(10, 60),
        rate(60, usize::MAX),
        worst(&|seconds| quiet_after(size, seconds) as f64),
    );
}
