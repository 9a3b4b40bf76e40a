//! Tests that change the interfaces. Each runs in a network namespace of its own.

use std::{
    env,
    fs::{self, DirBuilder},
    os::unix::fs::{DirBuilderExt, chown},
    process::{self, Command},
    thread,
    time::{Duration, Instant},
};

use native_gossip_core::{Config, Event, NodeName};
use native_gossip_net::Driver;

use crate::support::multicast;

/// Runs `body` in a new network namespace, by starting the calling test again in one.
fn in_own_namespace(body: fn()) {
    if env::var_os("IN_OWN_NAMESPACE").is_some() {
        ip("link set lo up");
        return body();
    }
    let Some(mut unshare) = unshare() else {
        let is_required = env::var("FAIL_ON_SKIP").is_ok_and(|value| value == "true");
        assert!(!is_required, "this test needs ip, and the right to make namespaces");
        return;
    };
    let (program, test) = (env::current_exe().expect("its path"), thread::current());
    unshare.arg(program).args(["--exact", test.name().expect("a name")]);
    let output = unshare.env("IN_OWN_NAMESPACE", "true").output().expect("it starts");
    let printed = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(printed.contains("ok. 1 passed"), "{unshare:?}: {}\n{printed}{errors}", output.status);
}

/// A command that runs its arguments in a new network namespace, if this user can make one.
///
/// An ordinary user needs a user namespace for that. Root avoids it, because it would lose access
/// to other users' homes, where this program may be.
fn unshare() -> Option<Command> {
    let choices: [&[&str]; 2] = [&["--net"], &["--map-root-user", "--net"]];
    let flags = choices.into_iter().find(|flags| can_unshare(flags))?;
    let mut command = Command::new("unshare");
    command.args(flags);
    Some(command)
}

fn can_unshare(flags: &[&str]) -> bool {
    let output = Command::new("unshare").args(flags).args(["ip", "link"]).output();
    output.is_ok_and(|output| output.status.success())
}

fn ip(arguments: &str) {
    let status = Command::new("ip").args(arguments.split(' ')).status();
    assert!(status.expect("ip starts").success(), "ip {arguments}");
}

#[test]
fn root_can_enter_a_closed_home_from_its_namespace() {
    let home = env::temp_dir().join(format!("native_gossip-home-{}", process::id()));
    DirBuilder::new().mode(0o750).create(&home).expect("a new folder");
    let is_root = can_unshare(&["--net"]) && chown(&home, Some(1001), Some(1001)).is_ok();
    let listed = is_root.then(|| unshare().expect("a namespace").arg("ls").arg(&home).status());
    fs::remove_dir(&home).expect("it is empty");
    if let Some(status) = listed {
        assert!(status.expect("it starts").success(), "root can't list {}", home.display());
    }
}

/// A *slice* is the time for which one call of `serve` may wait for packets. If the loop would
/// block the VM's last free dirty IO scheduler, Elixir polls with slices of zero instead.
#[test]
fn slices_of_zero_notice_that_an_address_is_replaced() {
    in_own_namespace(|| {
        ip("address add 192.0.2.1/32 dev lo");
        let (mut driver, _handle) = Driver::new(Config::default(), multicast()).expect("a poller");
        let mut serve = || {
            thread::sleep(Duration::from_millis(10));
            let name = NodeName::parse("a@127.0.0.1").ok();
            driver.serve(name, false, Duration::ZERO, |_| {}).expect("it works")
        };
        // A node scans when it starts, again after 2 s, and then only every 30 s. So from then on,
        // only the system's notification can show the change in time.
        let began = Instant::now();
        while began.elapsed() < Duration::from_millis(2_500) {
            serve();
        }
        ip("address del 192.0.2.1/32 dev lo");
        ip("address add 192.0.2.2/32 dev lo");
        while !serve().iter().any(|alert| matches!(alert.event, Event::AddressesReplaced(_))) {
            assert!(began.elapsed() < Duration::from_secs(25), "it waits for the next scan");
        }
    });
}
