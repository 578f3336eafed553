//! The client state machine for TiKV's change feed. It does no network I/O itself.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use binlog_proto::errorpb;
use binlog_types::{ClusterId, CommitTs, StartTs};

use crate::assembly::{Assembly, AssemblyError};
use crate::change::Change;
use crate::coverage::{Action, Coverage, EndReason, Region};
use crate::error::Error;
use crate::key_range::{KeyFilter, KeyRange};
use crate::matching::{Matching, Mismatch};
use crate::message::{BadRow, FeedMessage, next_row};
use crate::spool::SpoolFile;
use binlog_proto::cdcpb::{self, event::LogType};

/// Turns TiKV's messages into committed changes, and determines which requests to send to TiKV and
/// PD.
///
/// The caller does the I/O:
///
/// 1. It executes the [`Action`]s that [`next_action`](Self::next_action) returns.
/// 2. It passes all messages and responses to the other methods.
/// 3. It takes the changes from [`next_change`](Self::next_change).
///
/// `now` is the time elapsed since an arbitrary fixed epoch.
#[derive(Debug)]
pub struct ChangeFeed {
    filter: KeyFilter,
    coverage: Coverage,
    /// By the region's id.
    subscribed: BTreeMap<u64, Subscribed>,
    assembly: Assembly,
    limit: MemoryLimit,
    /// The bytes received since the memory was last measured.
    unmeasured_bytes: usize,
}

/// How much memory to use.
#[derive(Clone, Debug)]
pub struct MemoryLimit {
    /// Keep at most about this many bytes of changes in memory.
    pub max_bytes: usize,
    /// The directory for temporary files with the changes that exceed `max_bytes`.
    pub directory: PathBuf,
}

impl MemoryLimit {
    /// The default limit, with temporary files in `directory`. It keeps a pump's memory usage below
    /// 512 MB.
    pub fn new(directory: PathBuf) -> Self {
        MemoryLimit { max_bytes: 96 << 20, directory }
    }
}

#[derive(Debug)]
struct Subscribed {
    request_id: u64,
    matching: Matching,
}

impl ChangeFeed {
    /// Reads the changes above `after` in `ranges`, which must be sorted and must not overlap.
    ///
    /// # Panics
    /// If the start or the end of a range is not an encoded key.
    pub fn new(ranges: Vec<KeyRange>, after: CommitTs, limit: MemoryLimit) -> Self {
        ChangeFeed {
            filter: KeyFilter::new(&ranges),
            coverage: Coverage::new(ranges, after),
            subscribed: BTreeMap::new(),
            assembly: Assembly::default(),
            limit,
            unmeasured_bytes: 0,
        }
    }

    /// Returns the next action to execute. Call this until it returns `None` after every call of
    /// another method, and every 100 ms.
    pub fn next_action(&mut self, now: Duration) -> Option<Action> {
        let action = self.coverage.next_action(now)?;
        match &action {
            Action::Subscribe(request) => {
                let matching = Matching::new(request.after);
                let subscribed = Subscribed { request_id: request.request_id, matching };
                self.subscribed.insert(request.region, subscribed);
            }
            Action::Unsubscribe { region, .. } => _ = self.subscribed.remove(region),
            Action::FindRegions(_) | Action::ResolveLocks { .. } => {}
        }
        Some(action)
    }

    /// Handles the response to [`Action::FindRegions`]. The regions must be in key order. If the
    /// request failed, pass an empty list.
    pub fn regions_found(&mut self, regions: Vec<Region>, now: Duration) {
        self.coverage.regions_found(regions, now);
    }

    /// Handles the result of [`Action::ResolveLocks`]. `any_alive` means that there is a lock whose
    /// transaction may still commit.
    pub fn locks_resolved(&mut self, region: u64, any_alive: bool, now: Duration) {
        self.coverage.locks_resolved(region, any_alive, now);
    }

    /// Drops the subscriptions of a store whose stream has ended, or could not be opened.
    pub fn store_failed(&mut self, store: u64, now: Duration) {
        for region in self.coverage.store_failed(store, now) {
            self.subscribed.remove(&region);
        }
    }

    /// Handles a message from a store.
    ///
    /// # Errors
    /// If a retry cannot help. Do not use this change feed any longer.
    pub fn receive(
        &mut self,
        store: u64,
        message: impl Into<FeedMessage>,
        now: Duration,
    ) -> Result<(), Error> {
        let message: FeedMessage = message.into();
        for event in message.events {
            // A store may still send changes after it has ended the subscription.
            let Some(subscribed) = self.subscribed.get_mut(&event.region_id) else { continue };
            if subscribed.request_id != event.request_id {
                continue;
            }
            for entries in &event.entries {
                self.add_rows(event.region_id, entries, now)?;
            }
            if let Some(error) = event.error {
                self.subscription_ended(store, event.region_id, *error, now)?;
            }
        }
        if let Some(resolved) = message.resolved_ts {
            let commit_ts = CommitTs::new(resolved.ts);
            for region in resolved.regions {
                // `EventFeed` sends no request ID. The timestamp is still valid, because once the
                // incremental scan has ended, it applies to all subscriptions of the region.
                if let Some(subscribed) = self.subscribed.get_mut(&region)
                    && (resolved.request_id == subscribed.request_id || resolved.request_id == 0)
                    && !subscribed.matching.is_scanning()
                {
                    subscribed.matching.resolve(commit_ts);
                    self.coverage.advance(region, commit_ts, now);
                }
            }
        }
        // A small transaction uses many times more memory than its size on the wire.
        let is_full = self.assembly.memory() > self.limit.max_bytes;
        if is_full || self.unmeasured_bytes > self.limit.max_bytes / 8 {
            self.unmeasured_bytes = 0;
            self.limit_memory().map_err(|source| self.file_error(source))?;
        }
        Ok(())
    }

    /// Returns the commit_ts up to which all transactions are known. It decreases only when ranges
    /// are added.
    pub fn resolved(&self) -> CommitTs {
        self.coverage.resolved()
    }

    /// A human-readable description of what is holding back [`resolved`](Self::resolved).
    pub fn waits_for(&self) -> String {
        self.coverage.waits_for()
    }

    /// Returns the next change at or below `resolved`, ordered by (commit_ts, start_ts) and then by
    /// key, so the changes of a transaction are contiguous.
    ///
    /// # Errors
    /// If a temporary file cannot be read, or the final value of a key is unknown. Do not use this
    /// change feed any longer.
    pub fn next_change(&mut self, resolved: CommitTs) -> Result<Option<Change>, Error> {
        self.assembly.next(resolved).map_err(|error| match error {
            AssemblyError::File(source) => self.file_error(source),
            AssemblyError::Ambiguous(transaction) => Error::AmbiguousWrites { transaction },
        })
    }

    /// Also reads the changes above `after` in these new, sorted ranges. Their regions are
    /// resubscribed, so changes of other keys in those regions may be redelivered.
    pub(crate) fn add_ranges(&mut self, ranges: Vec<KeyRange>, after: CommitTs, now: Duration) {
        self.filter.add(&ranges);
        self.coverage.add(ranges, after, now);
    }

    /// See [`Capture::without_rows_after`](crate::Capture::without_rows_after).
    pub(crate) fn drop_rows_after(&mut self, end: CommitTs) {
        self.assembly.rows_end = Some(end);
    }

    /// Returns the last result of [`next_change`](Self::next_change) to the queue.
    pub(crate) fn put_back(&mut self, change: Change) {
        self.assembly.add(change);
    }

    /// The keys and new values of the changes that are buffered in memory.
    pub(crate) fn buffered_writes(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.assembly.writes_in_memory()
    }

    fn file_error(&self, source: io::Error) -> Error {
        Error::TemporaryFile { directory: self.limit.directory.clone(), source }
    }

    /// Spills changes to a temporary file if they exceed the memory limit.
    fn limit_memory(&mut self) -> io::Result<()> {
        // Open prewrites may use up to half of the limit, and committed changes the remainder.
        let max_open = self.limit.max_bytes / 2;
        let mut open: Vec<&mut Matching> =
            self.subscribed.values_mut().map(|s| &mut s.matching).collect();
        let mut open_bytes: usize = open.iter().map(|matching| matching.memory()).sum();
        let max_committed = self.limit.max_bytes - open_bytes.min(max_open);
        if self.assembly.memory() <= max_committed && open_bytes <= max_open {
            return Ok(());
        }
        let mut file = SpoolFile::create(&self.limit.directory)?;
        if self.assembly.memory() > max_committed {
            self.assembly.spool(&mut file)?;
        }
        if open_bytes > max_open {
            open.sort_by_key(|matching| Reverse(matching.memory()));
            for matching in open {
                if open_bytes <= max_open / 2 {
                    break;
                }
                let before = matching.memory();
                matching.spool_largest(&mut file)?;
                open_bytes -= before - matching.memory();
            }
        }
        Ok(())
    }

    fn add_rows(&mut self, region: u64, mut entries: &[u8], now: Duration) -> Result<(), Error> {
        let Some(Subscribed { matching, .. }) = self.subscribed.get_mut(&region) else {
            return Ok(());
        };
        let mut has_noted_arrival = false;
        let reason = loop {
            let row = match next_row(&mut entries) {
                Ok(Some(row)) => row,
                Ok(None) => {
                    if !has_noted_arrival {
                        self.coverage.changes_arrived(region, StartTs::new(u64::MAX), now);
                    }
                    return Ok(());
                }
                Err(BadRow::Unknown { kind, operation }) => {
                    return Err(Error::UnknownChange { region, kind, operation });
                }
                Err(error) => break error.to_string(),
            };
            // TiKV's empty rows have no start_ts.
            if !has_noted_arrival && row.start_ts != 0 {
                has_noted_arrival = true;
                self.coverage.changes_arrived(region, StartTs::new(row.start_ts), now);
            }
            let matched = if row.kind == LogType::Initialized {
                self.coverage.scan_ended(region, now);
                matching.end_scan(&mut self.assembly)
            } else if self.filter.matches(row.key) {
                self.unmeasured_bytes += row.key.len() + row.value.len() + row.old_value.len();
                matching.add(&row, &mut self.assembly)
            } else {
                Ok(())
            };
            match matched {
                Ok(()) => {}
                Err(Mismatch::LateCommit { transaction, resolved }) => {
                    return Err(Error::LateCommit { region, transaction, resolved });
                }
                Err(mismatch) => break mismatch.to_string(),
            }
        };
        tracing::warn!(region, %reason, "subscribing a region again");
        self.subscribed.remove(&region);
        self.coverage.resubscribe(region, now);
        Ok(())
    }

    fn subscription_ended(
        &mut self,
        store: u64,
        region: u64,
        error: cdcpb::Error,
        now: Duration,
    ) -> Result<(), Error> {
        if let Some(mismatch) = error.cluster_id_mismatch {
            let found = ClusterId(mismatch.current);
            let expected = ClusterId(mismatch.request);
            return Err(Error::WrongCluster { store, found, expected });
        }
        if let Some(cdcpb::Compatibility { required_version }) = error.compatibility {
            return Err(Error::Incompatible { store, required_version });
        }
        tracing::debug!(region, store, ?error, "a subscription has ended");
        self.subscribed.remove(&region);
        if error.duplicate_request.is_some() {
            // The earlier subscription is still active, so it must be ended first.
            self.coverage.resubscribe(region, now);
            return Ok(());
        }
        let leader = error.not_leader.and_then(|errorpb::NotLeader { leader, .. }| leader);
        let end = if let Some(leader) = leader
            && leader.store_id != 0
        {
            EndReason::NewLeader { store: leader.store_id }
        } else if let Some(busy) = error.server_is_busy {
            EndReason::Busy { pause: Duration::from_millis(busy.backoff_ms.min(5_000)) }
        } else if error.congested.is_some() {
            EndReason::Busy { pause: Duration::ZERO }
        } else {
            EndReason::Moved
        };
        self.coverage.ended(region, end, now);
        Ok(())
    }
}
