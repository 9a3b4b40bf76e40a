//! The boundary to the BEAM. The NIFs are thin: they decode terms, call the driver, and encode the
//! results.

#[macro_use]
mod terms;

mod events;
#[cfg(feature = "fault_injection")]
mod fault_injection;
mod gossip_loop;
mod nifs;
mod options;
mod status;

rustler::init!("Elixir.NativeGossip.Native");
