//! The status page of a pump or a drainer, and its metrics for alerting.
//!
//! This crate is internal: its items may change in any release.
//!
//! A node builds a [`Report`] from in-memory state only, which [`Report::page`] and
//! [`Report::metrics`] render. Anything that can block, such as the store, the disk or the
//! registry, is polled in the background by a [`Sample`].
//!
//! [`page`] contains the layout and the style sheet of all web pages, including the console's.
//!
//! **Invariant:** the page stays responsive even when the store, the registry or the downstream is
//! not.

mod disk;
mod first_copy;
mod metrics;
mod mysql_port;
mod node_page;
pub mod page;
mod redact;
mod report;
mod sample;
mod table_report;

pub use crate::page::assets;
pub use disk::{Disk, FreeSpace};
pub use first_copy::FirstCopyProgress;
pub use mysql_port::{ClientRefusal, ClientReport, ClientState, MysqlPortReport};
pub use redact::{doubt_without_values, without_values};
pub use report::{DrainerReport, GapList, Peer, PumpReport, Report, Role, Source, StoreReport};
pub use sample::Sample;
pub use table_report::TableReport;
