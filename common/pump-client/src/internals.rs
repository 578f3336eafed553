//! The I/O-free components that `testing/simulation` drives. No other code may use this module.
//!
//! This module is internal: its items may change in any release.

use std::sync::Arc;

use binlog_types::CommitTs;

pub use crate::merge::Merge;
use crate::pump::advance::Demand;
pub use crate::pump::budget::ByteBudget;
use crate::pump::feed::RecordFeed;
pub use crate::pump::inbox::Inbox;
use crate::pump::receiver::Receiver;
use crate::{Error, Feed};

/// Receives the messages of one connection into `inbox`. Needs no runtime, because it spools
/// nothing.
pub async fn receive(
    feed: Feed,
    inbox: Arc<Inbox>,
    memory_budget: Arc<ByteBudget>,
    through: Option<CommitTs>,
) -> Result<(), Error> {
    let disk_budget = ByteBudget::new(0);
    let receiver = Receiver {
        inbox,
        memory_budget,
        disk_budget,
        spool_dir: None,
        through,
        observer: None,
        advancer: Demand::default().advancer(),
    };
    receiver.receive(RecordFeed::Other(feed)).await
}
