//! What a pump or a drainer reports about itself: its web page, and the metrics for alerts.
//!
//! This crate is internal: its items may change in any release.
//!
//! A node makes a [`Report`] from what it has in memory. [`Report::page`] and [`Report::metrics`]
//! show it. A [`Sample`] reads in the background whatever can block: the store, the disk, the
//! registry.
//!
//! [`page`] has the frame and the style sheet of all web pages. The console uses them, too.
//!
//! **Invariant:** the page answers while the store, the registry or the destination does not.

mod disk;
mod first_copy;
mod metrics;
mod mysql_port;
mod node_page;
mod open_text;
pub mod page;
mod report;
mod sample;
mod table_report;

pub use crate::page::assets;
pub use disk::{Disk, FreeSpace};
pub use first_copy::FirstCopyProgress;
pub use mysql_port::{ClientRefusal, ClientReport, ClientState, MysqlPortReport};
pub use open_text::{doubt_without_values, without_values};
pub use report::{DrainerReport, GapList, Peer, PumpReport, Report, Role, Source, StoreReport};
pub use sample::Sample;
pub use table_report::TableReport;
