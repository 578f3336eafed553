//! The entry point for `testing/simulation`. No other crate may use it.
//!
//! This module is internal: its items may change in any release.

use binlog_catalog::{Row, Transaction};

use crate::error::Error;
use crate::{Image, MemoryLimits, NetChangeBuilder};

/// The net change of one row.
#[derive(Debug)]
pub struct NetRow {
    /// The row before its first change. Always `None` in a keyless table.
    pub before: Option<Row>,
    /// The row after its last change. In a keyless table: the row whose copies are counted.
    pub after: Option<Row>,
    /// The copies that the changes added, minus the copies that they removed.
    pub added_copies: i64,
}

/// Computes the net changes of transactions, which must be in the order of the stream.
pub fn net_changes(transactions: &[Transaction]) -> Result<Vec<NetRow>, Error> {
    let mut builder = NetChangeBuilder::new(MemoryLimits::default());
    for transaction in transactions {
        for change in &transaction.changes {
            builder.add_change(transaction.commit_ts, change, true)?;
        }
    }
    let mut rows = Vec::new();
    builder.finish()?.for_each::<Error>(|_, net| {
        let row = |image: &Option<Image>| image.as_ref().map(|image| image.row.clone());
        rows.push(NetRow {
            before: row(&net.before),
            after: row(&net.after),
            added_copies: net.added_copies,
        });
        Ok(())
    })?;
    Ok(rows)
}
