//! Tests of the pump as its clients see it, in this process or as a program, with an embedded
//! cluster or a fake PD.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod archive;
mod background;
mod commands;
mod contract;
mod crash;
mod disk;
mod disk_faults;
mod fairness;
mod gaps;
mod harness;
mod http;
mod index;
mod life;
mod memory;
mod original_replies;
mod page;
mod pull;
mod replay;
mod requests;
mod scan;
mod schema;
mod signals;
mod start;
mod status_line;
mod supervision;
mod takeover;
mod time;
mod tls;
mod unresolved;
mod write;
