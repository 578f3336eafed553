//! Pairs the prewrites and commits of one subscription. `change_feed` keeps one [`Matching`] for
//! each subscribed region, and the committed changes go to the [`Assembly`].
//!
//! TiKV sends the images of a row with its prewrite, and the commit_ts later with the commit. A
//! subscription starts with an incremental scan, which returns committed changes and open
//! prewrites, while new prewrites, commits and rollbacks arrive concurrently. Until the scan has
//! ended, a commit or a rollback may therefore arrive before its prewrite.
//!
//! Pipelined DML can prewrite a key several times, and the scan's prewrite may arrive after a newer
//! one. [`Images::merge`] combines them by their generation, either here or, for spilled prewrites,
//! in the assembly. If TiKV sends no generation, the order of two prewrites during the scan is
//! unknown, and the capture has to scan again.
//!
//! The next subscription of a region receives all open prewrites again, so a `Matching` can be
//! dropped with its subscription.
//!
//! The prewrites of large transactions are spilled to temporary files, which cannot be searched by
//! key. However, a transaction commits either all of its keys or none, so its first commit event
//! commits all of its prewrites.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::collections::btree_map::{BTreeMap, Entry};
use std::io;

use binlog_types::{CommitTs, RecordId, StartTs};

use crate::assembly::Assembly;
use crate::change::{Change, Images};
use crate::key_range::split_row_key;
use crate::message::Row;
use crate::spool::{SortedRun, SpoolFile};
use binlog_proto::cdcpb::event::{LogType, row::OpType};

/// Why a subscription cannot continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Mismatch {
    /// A commit has no prewrite. Resubscribing fixes this, because the incremental scan returns the
    /// whole change.
    #[error("a commit arrived without its prewrite")]
    MissingPrewrite,
    /// During a scan, two different prewrites of a key have the same generation, so their order is
    /// unknown, or the first of them has already been committed.
    #[error("two different prewrites of a row arrived during the scan")]
    AmbiguousPrewrite,
    /// TiKV sent a commit at or below the resolved timestamp.
    #[error("{transaction} arrived after the resolved timestamp {resolved}")]
    LateCommit {
        /// The late transaction.
        transaction: RecordId,
        /// The region's resolved timestamp.
        resolved: CommitTs,
    },
}

type Prewrites = BTreeMap<Box<[u8]>, Images>;

/// A transaction with prewrites in temporary files.
#[derive(Debug)]
enum Spooled {
    Open { runs: Vec<SortedRun>, has_rollback: bool },
    Committed(CommitTs),
}

/// Identifies the rows that were imported as files into one table or partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Import {
    key_id: i64,
    commit_ts: CommitTs,
}

#[derive(Debug)]
struct KeyCommit {
    transaction: RecordId,
    key: Box<[u8]>,
    op: OpType,
}

#[derive(Debug)]
pub(crate) struct Matching {
    after: CommitTs,
    /// The last resolved timestamp of this subscription.
    resolved: CommitTs,
    is_scanning: bool,
    /// The last import for which a notice was emitted. Its remaining rows are ignored.
    last_import: Option<Import>,
    /// The prewrites in memory.
    open: BTreeMap<StartTs, Prewrites>,
    memory: usize,
    spooled: BTreeMap<StartTs, Spooled>,
    /// Commits and rollbacks that wait for the end of the scan.
    early_commits: Vec<KeyCommit>,
    early_rollbacks: Vec<(StartTs, Box<[u8]>)>,
    /// The keys that were committed during the scan without an old value. The scan may still show
    /// that an earlier flush has deleted such a key, which makes the insert an update.
    early_inserts: BTreeMap<StartTs, BTreeSet<Box<[u8]>>>,
}

impl Matching {
    /// Starts a subscription of the changes above `after`.
    pub(crate) fn new(after: CommitTs) -> Self {
        Matching {
            after,
            resolved: CommitTs::ZERO,
            is_scanning: true,
            last_import: None,
            open: BTreeMap::new(),
            memory: 0,
            spooled: BTreeMap::new(),
            early_commits: Vec::new(),
            early_rollbacks: Vec::new(),
            early_inserts: BTreeMap::new(),
        }
    }

    pub(crate) fn is_scanning(&self) -> bool {
        self.is_scanning
    }

    /// The bytes of memory that the prewrites take.
    pub(crate) fn memory(&self) -> usize {
        self.memory
    }

    /// Advances the resolved timestamp, and drops the spilled transactions that have ended by then.
    pub(crate) fn resolve(&mut self, resolved: CommitTs) {
        self.resolved = self.resolved.max(resolved);
        // Keep an open transaction unless it has a rollback: TiKV lets the resolved timestamp pass
        // some transactions before they commit.
        self.spooled.retain(|start_ts, spooled| match spooled {
            Spooled::Open { has_rollback, .. } => !*has_rollback || start_ts.ts() >= resolved.ts(),
            Spooled::Committed(commit_ts) => *commit_ts > resolved,
        });
    }

    /// Adds a row. If this commits a change, adds it to `assembly`.
    pub(crate) fn add(&mut self, row: &Row<'_>, assembly: &mut Assembly) -> Result<(), Mismatch> {
        let start_ts = StartTs::new(row.start_ts);
        let transaction = RecordId { commit_ts: CommitTs::new(row.commit_ts), start_ts };
        let key = row.key;
        match row.kind {
            LogType::Prewrite => {
                let is_inserted =
                    self.early_inserts.get(&start_ts).is_some_and(|k| k.contains(key));
                if is_inserted && !row.old_value.is_empty() {
                    return Err(Mismatch::AmbiguousPrewrite);
                }
                self.add_prewrite(start_ts, key.into(), self.images(row), assembly)
            }
            LogType::Commit => {
                if !self.commit(transaction, key, row.operation, assembly)? {
                    if !self.is_scanning {
                        return Err(Mismatch::MissingPrewrite);
                    }
                    let commit = KeyCommit { transaction, key: key.into(), op: row.operation };
                    self.early_commits.push(commit);
                }
                Ok(())
            }
            // Only imported rows have a start_ts equal to their commit_ts. A scan returns such
            // rows, but the live feed does not. To keep replicas equal, no pump stores them. Pass
            // on only one key with an empty value, which makes the recorder write a notice. See
            // `put` in
            // <https://github.com/tikv/tikv/blob/v8.5.0/components/sst_importer/src/sst_writer.rs>.
            LogType::Committed if row.start_ts == row.commit_ts => {
                let import = split_row_key(key)
                    .map(|(key_id, _)| Import { key_id, commit_ts: transaction.commit_ts });
                let is_ahead = transaction.commit_ts > self.after.max(self.resolved);
                if import.is_some() && is_ahead && self.last_import != import {
                    self.last_import = import;
                    let images = Images { new: Some(Box::default()), ..Images::default() };
                    assembly.add(Change { transaction, key: key.into(), images });
                }
                Ok(())
            }
            LogType::Committed => {
                if self.is_new(transaction)? {
                    assembly.add(Change { transaction, key: key.into(), images: self.images(row) });
                }
                Ok(())
            }
            LogType::Rollback if self.is_scanning => {
                self.early_rollbacks.push((start_ts, key.into()));
                Ok(())
            }
            LogType::Rollback => {
                self.roll_back(start_ts, key);
                Ok(())
            }
            LogType::Initialized | LogType::Unknown => Ok(()),
        }
    }

    /// Ends the incremental scan, and matches the commits that arrived before their prewrites.
    pub(crate) fn end_scan(&mut self, assembly: &mut Assembly) -> Result<(), Mismatch> {
        self.is_scanning = false;
        self.early_inserts.clear();
        let mut unmatched = Vec::new();
        for commit in std::mem::take(&mut self.early_commits) {
            if !self.commit(commit.transaction, &commit.key, commit.op, assembly)? {
                unmatched.push(commit);
            }
        }
        // If there is no prewrite, the scan must have returned the committed change. Check this
        // only now, so that the assembly sorts each transaction once.
        for KeyCommit { transaction, key, .. } in unmatched {
            if transaction.commit_ts > self.after && !assembly.contains(transaction, &key) {
                return Err(Mismatch::MissingPrewrite);
            }
        }
        for (start_ts, key) in std::mem::take(&mut self.early_rollbacks) {
            self.roll_back(start_ts, &key);
        }
        Ok(())
    }

    /// Spills the prewrites of the largest transaction to a temporary file.
    pub(crate) fn spool_largest(&mut self, file: &mut SpoolFile) -> io::Result<()> {
        let memory =
            |rows: &Prewrites| rows.iter().map(|(key, images)| images.memory(key)).sum::<usize>();
        let largest = self.open.iter().map(|(start_ts, rows)| (memory(rows), *start_ts)).max();
        let Some((_, start_ts)) = largest else { return Ok(()) };
        let (incomplete, complete): (Prewrites, Prewrites) = self
            .open
            .remove(&start_ts)
            .into_iter()
            .flatten()
            .partition(|(_, images)| lacks_value(images));
        self.memory -= memory(&complete);
        if !incomplete.is_empty() {
            self.open.insert(start_ts, incomplete);
        }
        let transaction = RecordId { commit_ts: CommitTs::ZERO, start_ts };
        let changes = complete.into_iter().map(|(key, images)| Change { transaction, key, images });
        let run = file.write(changes)?;
        let empty = Spooled::Open { runs: Vec::new(), has_rollback: false };
        if let Spooled::Open { runs, .. } = self.spooled.entry(start_ts).or_insert(empty) {
            runs.extend(run);
        }
        Ok(())
    }

    fn add_prewrite(
        &mut self,
        start_ts: StartTs,
        key: Box<[u8]>,
        mut images: Images,
        assembly: &mut Assembly,
    ) -> Result<(), Mismatch> {
        let spooled = self.spooled.get(&start_ts);
        if let Some(Spooled::Committed(commit_ts)) = spooled {
            if *commit_ts > self.after && !lacks_value(&images) {
                let transaction = RecordId { commit_ts: *commit_ts, start_ts };
                assembly.add(Change { transaction, key, images });
            }
            return Ok(());
        }
        let memory = images.memory(&key);
        match self.open.entry(start_ts).or_default().entry(key) {
            // TiKV may repeat a prewrite without the value, when it extends the lock.
            Entry::Vacant(_) if lacks_value(&images) && spooled.is_some() => {}
            Entry::Occupied(_) if lacks_value(&images) => {}
            Entry::Vacant(entry) => {
                entry.insert(images);
                self.memory += memory;
            }
            Entry::Occupied(mut entry) => {
                let differs = entry.get().new != images.new && !lacks_value(entry.get());
                if differs && self.is_scanning && entry.get().generation == images.generation {
                    return Err(Mismatch::AmbiguousPrewrite);
                }
                self.memory -= entry.get().memory(entry.key());
                if !lacks_value(entry.get()) {
                    images.merge(std::mem::take(entry.get_mut()));
                }
                self.memory += images.memory(entry.key());
                entry.insert(images);
            }
        }
        Ok(())
    }

    /// Commits a prewrite. Returns false if it is missing.
    fn commit(
        &mut self,
        transaction: RecordId,
        key: &[u8],
        op: OpType,
        assembly: &mut Assembly,
    ) -> Result<bool, Mismatch> {
        let start_ts = transaction.start_ts;
        if self.spooled.contains_key(&start_ts) {
            self.commit_spooled(transaction, assembly)?;
            return Ok(true);
        }
        let Some((key, images)) = self.take_prewrite(start_ts, key) else { return Ok(false) };
        let is_pipelined = images.generation > 0;
        if op == OpType::Put && lacks_value(&images) || is_pipelined && self.is_scanning {
            // The scan may still deliver the value, or another generation.
            self.add_prewrite(start_ts, key, images, assembly)?;
            return Ok(false);
        }
        if self.is_new(transaction)? {
            if self.is_scanning && images.old.is_none() {
                self.early_inserts.entry(start_ts).or_default().insert(key.clone());
            }
            assembly.add(Change { transaction, key, images });
        }
        Ok(true)
    }

    /// Commits all prewrites of a transaction that has been partly or fully spilled.
    fn commit_spooled(
        &mut self,
        transaction: RecordId,
        assembly: &mut Assembly,
    ) -> Result<(), Mismatch> {
        let RecordId { commit_ts, start_ts } = transaction;
        let before = self.spooled.insert(start_ts, Spooled::Committed(commit_ts));
        let Some(Spooled::Open { runs, .. }) = before else { return Ok(()) };
        let mut in_memory = self.open.get(&start_ts).into_iter().flat_map(Prewrites::values);
        if !self.is_scanning && in_memory.any(lacks_value) {
            return Err(Mismatch::MissingPrewrite);
        }
        if self.is_new(transaction)? {
            for mut run in runs {
                run.set_commit_ts(commit_ts);
                assembly.add_run(run);
            }
        }
        for (key, images) in self.open.remove(&start_ts).into_iter().flatten() {
            self.memory -= images.memory(&key);
            self.add_prewrite(start_ts, key, images, assembly)?;
        }
        Ok(())
    }

    fn roll_back(&mut self, start_ts: StartTs, key: &[u8]) {
        self.take_prewrite(start_ts, key);
        if let Some(Spooled::Open { has_rollback, .. }) = self.spooled.get_mut(&start_ts) {
            *has_rollback = true;
        }
    }

    fn take_prewrite(&mut self, start_ts: StartTs, key: &[u8]) -> Option<(Box<[u8]>, Images)> {
        let Entry::Occupied(mut transaction) = self.open.entry(start_ts) else { return None };
        let (key, images) = transaction.get_mut().remove_entry(key)?;
        self.memory -= images.memory(&key);
        if transaction.get().is_empty() {
            transaction.remove();
        }
        Some((key, images))
    }

    /// Whether a transaction committed after the start of the subscription. Fails if the resolved
    /// timestamp has already passed such a commit.
    fn is_new(&self, transaction: RecordId) -> Result<bool, Mismatch> {
        if transaction.commit_ts > self.after && transaction.commit_ts <= self.resolved {
            return Err(Mismatch::LateCommit { transaction, resolved: self.resolved });
        }
        Ok(transaction.commit_ts > self.after)
    }

    fn images(&self, row: &Row<'_>) -> Images {
        let old = (!row.old_value.is_empty()).then(|| Box::from(row.old_value));
        let new = (row.operation != OpType::Delete).then(|| Box::from(row.value));
        let is_latest = row.kind == LogType::Committed || !self.is_scanning;
        let generation = row.generation.max(if is_latest { Images::LATEST } else { 0 });
        Images { new, old, generation }
    }
}

/// Whether these are the images of a repeated prewrite without its value. TiDB writes no empty
/// values.
fn lacks_value(images: &Images) -> bool {
    images.new.as_ref().is_some_and(|new| new.is_empty())
}
