//! The I/O-free components that `testing/simulation` drives. No other code may use this module.
//!
//! This module is internal: its items may change in any release.

use std::path::PathBuf;
use std::time::Duration;

use binlog_catalog::TableFilter;
use binlog_cluster::SchemaSnapshot;
use binlog_types::CommitTs;

use crate::change_feed::ChangeFeed;
use crate::error::Error;
use crate::key_range::{KeyRange, everything};
use crate::recorder::{Batch, Recorder};
use crate::schema::Schema;

/// A [`Capture`](crate::Capture) whose caller runs the change feed.
#[derive(Debug)]
pub struct Recording(Recorder);

impl Recording {
    /// Begins after `snapshot`. Without a filter, it records all tables.
    pub fn new(
        snapshot: &SchemaSnapshot,
        tables: Option<TableFilter>,
        directory: PathBuf,
    ) -> Result<Self, Error> {
        let schema = match tables {
            Some(tables) => Schema::of_tables(snapshot, tables)?,
            None => Schema::new(snapshot, None)?,
        };
        Ok(Recording(Recorder::new(schema, snapshot.ts.into(), directory)))
    }

    /// Takes the key ranges to which the change feed must subscribe initially.
    pub fn first_ranges(&mut self) -> Vec<KeyRange> {
        if self.0.schema.captures_all() {
            return everything();
        }
        let ids = self.0.schema.take_new_ids(std::iter::empty());
        [KeyRange::of_schema()].into_iter().chain(ids.into_iter().map(KeyRange::of_table)).collect()
    }

    /// Converts the next changes at or below `resolved`, and adds new keys to the feed.
    pub fn next_batch(
        &mut self,
        feed: &mut ChangeFeed,
        resolved: CommitTs,
        now: Duration,
    ) -> Result<Batch, Error> {
        let batch = self.0.next_batch(feed, resolved)?;
        if self.0.schema.has_new_ids() {
            let ids = self.0.schema.take_new_ids(feed.buffered_writes());
            let ranges = ids.into_iter().map(KeyRange::of_table).collect();
            feed.add_ranges(ranges, batch.complete_through, now);
        }
        Ok(batch)
    }
}
