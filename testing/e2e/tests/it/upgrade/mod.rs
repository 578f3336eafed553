//! Upgrades a running cluster node by node, so that two releases work side by side.
//!
//! `BINLOG_EARLIER` is the directory with the programs of the last release. `./dev test --upgrade`
//! builds them with `testing/e2e/build-release`, and runs these tests.

mod binlogs;
mod capture;
mod drainer;
mod release;
mod shop;
mod site;
