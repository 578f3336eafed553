//! A store in memory. The pairing is real. The writer, the flusher and the recovery around it are a
//! model.

use std::time::Duration;

use binlog_storage::internals::{
    CommitAction, FinishedRecord, LostOutcomeAction, MarkerLocation, OldCommitAction, Pairing,
    PrewriteAction, PrewriteInfo, PrewriteLocation, RecordKind, RollbackAction,
};
use binlog_storage::{Commit, Error, Write, WriteResult};
use binlog_types::{CommitTs, Range, RecordId, SchemaVersion, StartTs};
use bytes::Bytes;

use super::disk::{Disk, Entry, Marker};
use crate::log::Log;
use crate::scheduler::Scheduler;

#[derive(Debug)]
pub(super) struct Store {
    pub(super) pairing: Pairing,
    pub(super) log: Log,
    pub(super) disk: Disk,
    /// The batch that is being built.
    batch: Vec<Entry>,
    /// The transactions whose entries the next flush makes obsolete.
    unflushed: Vec<StartTs>,
    /// The same for the flush that is running.
    flushing: Option<Vec<StartTs>>,
}

fn info(payload: &Bytes) -> PrewriteInfo {
    PrewriteInfo {
        schema_version: SchemaVersion(1),
        ddl: false,
        has_key: true,
        location: PrewriteLocation::Fragments(1),
        payload_len: payload.len() as u64,
        checksum: 0,
        cached_payload: None,
    }
}

impl Store {
    pub(super) fn open(disk: Disk, incarnation: u64, now: Duration) -> Self {
        let mut pairing = Pairing::new(disk.current.watermark, CommitTs::ZERO, 0);
        let mut prewrites = disk.current.prewrites.clone();
        let mut commits = Vec::new();
        for (&start_ts, marker) in &disk.current.markers {
            let info = prewrites.remove(&start_ts).as_ref().map(info);
            match *marker {
                Marker::Lost(range) => pairing.recover_lost_outcome(start_ts, range, info.unwrap()),
                Marker::Late(commit_ts) => {
                    pairing.add_late_commit(start_ts, commit_ts, PrewriteLocation::NONE)
                }
                Marker::Commit(commit_ts) => {
                    let kind = info.map_or(RecordKind::MissingPrewrite, RecordKind::Transaction);
                    let marker_location = MarkerLocation::OwnKey;
                    commits.push(FinishedRecord {
                        commit_ts,
                        start_ts,
                        extra: None,
                        marker_location,
                        kind,
                    });
                }
            }
        }
        for (start_ts, payload) in prewrites {
            pairing.add_prewrite(start_ts, info(&payload), now).unwrap();
        }
        pairing.mark_prewrites_recovered();
        commits.sort_by_key(FinishedRecord::id);
        commits.into_iter().for_each(|commit| pairing.recover_commit(commit));
        let records = disk.flushed_records.clone();
        let watermark = disk.current.watermark;
        let log = Log { incarnation, records, watermark, ..Log::default() };
        let mut store =
            Store { pairing, log, disk, batch: Vec::new(), unflushed: Vec::new(), flushing: None };
        store.advance();
        store
    }

    /// Adds a write to the batch.
    pub(super) fn add(&mut self, write: Write, scheduler: &mut Scheduler) -> WriteResult {
        match write {
            Write::Prewrite(prewrite) => {
                let action = self.pairing.add_prewrite(
                    prewrite.start_ts,
                    info(&prewrite.payload),
                    scheduler.now,
                )?;
                if action == PrewriteAction::Store {
                    self.batch.push(Entry::Prewrite(prewrite.start_ts, Some(prewrite.payload)));
                }
            }
            Write::Commit(commit) => return self.add_commit(&commit, true, scheduler),
            Write::CommitUnlessLate(commit) => return self.add_commit(&commit, false, scheduler),
            Write::Rollback(start_ts) => match self.pairing.add_rollback(start_ts)? {
                RollbackAction::DeletePrewrite(_) => {
                    self.batch.push(Entry::Prewrite(start_ts, None))
                }
                RollbackAction::KeepGap | RollbackAction::NoPrewrite => {}
            },
            Write::OutcomeLost { start_ts, through } => {
                match self.pairing.lose_outcome(start_ts, through) {
                    LostOutcomeAction::StoreMarker(range) => {
                        scheduler.reach("an outcome is lost");
                        self.batch.push(Entry::Marker(start_ts, Some(Marker::Lost(range))));
                    }
                    LostOutcomeAction::DeletePrewrite(_) => {
                        self.batch.push(Entry::Prewrite(start_ts, None))
                    }
                    LostOutcomeAction::NoPrewrite => {}
                }
            }
            other => panic!("nobody sends {other:?}"),
        }
        Ok(())
    }

    fn add_commit(
        &mut self,
        commit: &Commit,
        keeps_late: bool,
        scheduler: &mut Scheduler,
    ) -> WriteResult {
        let Commit { start_ts, commit_ts, .. } = *commit;
        match self.pairing.add_commit(start_ts, commit_ts, None, MarkerLocation::OwnKey)? {
            CommitAction::Store { .. } => {
                self.batch.push(Entry::Marker(start_ts, Some(Marker::Commit(commit_ts))))
            }
            CommitAction::AlreadyStored => {}
            CommitAction::LookIntoLog => {
                let late =
                    Error::LateCommit { start_ts, commit_ts, watermark: self.pairing.watermark() };
                let is_in_log = self.log.records.contains_key(&RecordId { commit_ts, start_ts });
                if !is_in_log && !keeps_late {
                    return Err(late);
                }
                match self.pairing.add_old_commit(start_ts, commit_ts, is_in_log) {
                    OldCommitAction::Repeated { prewrite } => {
                        scheduler.reach("a commit is repeated after its record is flushed");
                        self.batch.extend(prewrite.map(|_| Entry::Prewrite(start_ts, None)));
                    }
                    OldCommitAction::RefuseLate => {
                        scheduler.reach("a commit is late");
                        self.batch.push(Entry::Marker(start_ts, Some(Marker::Late(commit_ts))));
                        return Err(late);
                    }
                }
            }
        }
        Ok(())
    }

    /// Writes the batch with the watermark, without a sync.
    pub(super) fn write_batch(&mut self) {
        self.batch.push(Entry::Watermark(self.log.watermark));
        self.disk.write(std::mem::take(&mut self.batch));
    }

    /// Moves the watermark as far as possible. All batches with binlogs must be synced.
    pub(super) fn advance(&mut self) {
        while let Some(advance) = self.pairing.advance(100) {
            for record in &advance.records {
                if record.kind != RecordKind::MissingPrewrite {
                    self.log
                        .records
                        .insert(record.id(), self.disk.current.prewrites[&record.start_ts].clone());
                } else if self.log.records.contains_key(&record.id()) {
                    self.pairing.found_in_log(record.id());
                } else {
                    continue;
                }
                self.unflushed.push(record.start_ts);
            }
            self.log.watermark = advance.watermark;
            if advance.records.is_empty() {
                self.write_batch();
            }
        }
        let all = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
        self.log.gaps =
            [self.pairing.commit_gaps(all, usize::MAX), self.pairing.lost_gaps(all)].concat();
    }

    /// False: a flush is running already.
    pub(super) fn begin_flush(&mut self) -> bool {
        if self.flushing.is_some() {
            return false;
        }
        self.flushing = Some(std::mem::take(&mut self.unflushed));
        self.pairing.forget_flushed();
        self.write_batch();
        true
    }

    pub(super) fn end_flush(&mut self) {
        self.disk.flushed_records = self.log.records.clone();
        let obsolete = self.flushing.take().unwrap();
        self.disk.write(obsolete.iter().map(|start_ts| Entry::Prewrite(*start_ts, None)).collect());
        self.disk.write(obsolete.iter().map(|start_ts| Entry::Marker(*start_ts, None)).collect());
    }
}
