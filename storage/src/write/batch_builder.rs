//! Builds a batch: validates each write against the earlier binlogs of its transaction, and adds it
//! unless it is a duplicate.

use binlog_types::{CommitTs, StartTs};
use bytes::Bytes;
use parking_lot::MutexGuard;

use crate::format::bundle::BundleBuilder;
use crate::format::keys::{BundleId, LogKey, PendingKey, bundle_key, commit_key};
use crate::format::location::{MarkerLocation, PrewriteLocation};
use crate::format::marker::{self, MarkerKind};
use crate::format::record;
use crate::pairing::actions::{
    CommitAction, LostOutcomeAction, OldCommitAction, PrewriteAction, RollbackAction,
};
use crate::pairing::record::PrewriteInfo;
use crate::pairing::{Pairing, record as pairing_record};
use crate::rocks::{Batch, Cf, Db};
use crate::shared::Shared;
use crate::write::bundles;
use crate::write::fragments::{Fragments, PackedPrewrite, SizeClass, check_ts};
use crate::{Commit, Error, Prewrite, Write, WriteResult};

/// The maximum length of a commit's extra bytes. TiDB puts the primary key in them.
const MAX_EXTRA_LEN: usize = 64 << 10;
/// The size at which a bundle is closed. To read one of its prewrites, the store must read the
/// whole bundle.
const MAX_BUNDLE_BYTES: usize = 256 << 10;

/// Buffers that the writer reuses across batches.
#[derive(Debug, Default)]
pub(crate) struct Buffers {
    value: Vec<u8>,
    bundle_builder: BundleBuilder,
}

/// A batch that is ready to be written.
pub(crate) struct BuiltBatch<'db> {
    pub(crate) batch: Batch<'db>,
    /// The largest commit_ts so far.
    pub(crate) max_commit_ts: CommitTs,
    /// Whether the batch has commits above the last known timestamp of the oracle.
    pub(crate) has_commits_ahead: bool,
    /// The size of the values for the column families `bundle` and `pending`.
    pub(crate) prewrite_bytes: usize,
    /// The number of writes that were already stored.
    pub(crate) duplicates: usize,
    /// Whether to sync the batch even if it is empty.
    pub(crate) must_sync: bool,
}

/// What to do with a late commit, besides refusing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum IfLate {
    RecordGap,
    ChangeNothing,
}

/// Builds one batch. The pairing state is locked until the batch is built.
pub(crate) struct BatchBuilder<'a, 'db> {
    shared: &'a Shared,
    db: &'db Db,
    pairing: MutexGuard<'a, Pairing>,
    batch: Batch<'db>,
    buffers: &'a mut Buffers,
    /// The id of the bundle that is being built in `buffers`, if there is one.
    open_bundle: Option<BundleId>,
    /// The number of commits above the oracle's last known timestamp before this batch.
    ahead_before: usize,
    prewrite_bytes: usize,
    duplicates: usize,
    must_sync: bool,
}

impl<'a, 'db> BatchBuilder<'a, 'db> {
    pub(crate) fn new(
        shared: &'a Shared,
        db: &'db Db,
        buffers: &'a mut Buffers,
        capacity: usize,
    ) -> Self {
        let batch = db.batch(capacity);
        let pairing = shared.pairing.lock();
        let ahead_before = pairing.commits_ahead();
        buffers.bundle_builder.clear();
        BatchBuilder {
            shared,
            db,
            pairing,
            batch,
            buffers,
            open_bundle: None,
            ahead_before,
            prewrite_bytes: 0,
            duplicates: 0,
            must_sync: false,
        }
    }

    /// Checks a write, and adds what has to be stored. An error affects only this write.
    pub(crate) fn add_write(
        &mut self,
        write: Write,
        packed: Option<PackedPrewrite>,
    ) -> WriteResult {
        match write {
            Write::Prewrite(prewrite) => self.add_prewrite(&prewrite, packed),
            Write::Commit(commit) => self.add_commit(commit, IfLate::RecordGap),
            Write::CommitUnlessLate(commit) => self.add_commit(commit, IfLate::ChangeNothing),
            Write::Rollback(start_ts) => self.add_rollback(start_ts),
            Write::OutcomeLost { start_ts, through } => self.lose_outcome(start_ts, through),
            Write::Fake(ts) => self.add_fake(ts),
            Write::Probe => {
                self.must_sync = true;
                Ok(())
            }
        }
    }

    pub(crate) fn finish(self) -> BuiltBatch<'db> {
        let BatchBuilder {
            shared,
            pairing,
            mut batch,
            buffers,
            open_bundle,
            mut prewrite_bytes,
            duplicates,
            must_sync,
            ..
        } = self;
        let max_commit_ts = pairing.max_commit_ts();
        let has_commits_ahead = pairing.commits_ahead() > self.ahead_before;
        // Unlock the pairing state before the slow compression of the bundle.
        drop(pairing);
        if let Some(id) = open_bundle {
            prewrite_bytes += put_bundle(shared, id, buffers, &mut batch);
        }
        BuiltBatch {
            batch,
            max_commit_ts,
            has_commits_ahead,
            prewrite_bytes,
            duplicates,
            must_sync,
        }
    }

    fn add_prewrite(&mut self, prewrite: &Prewrite, packed: Option<PackedPrewrite>) -> WriteResult {
        let written = packed.as_ref().map_or(0, |packed| packed.written);
        // The writer has checked the limit for a large prewrite before its first fragment.
        if written == 0 {
            check_transaction_limit(self.shared, &self.pairing)?;
        }
        let fragments = Fragments::of(prewrite, &self.shared.tuning)?;
        if fragments.size_class == SizeClass::Small {
            return self.add_to_bundle(prewrite, &fragments.get(0).0);
        }
        let start_ts = prewrite.start_ts;
        let location = PrewriteLocation::Fragments(fragments.count);
        let checksum =
            packed.as_ref().map_or_else(|| fragments.get(0).0.payload_checksum, |it| it.checksum);
        let is_new = self.register_prewrite(prewrite, location, checksum).inspect_err(|_| {
            bundles::delete_fragments(start_ts, written, &mut self.batch);
        })?;
        if is_new {
            // A large prewrite skips the packer only if its transaction is known. Then it is new
            // only if its own commit has overtaken it, which TiDB never causes.
            let packed = packed.unwrap_or_else(|| fragments.pack_all());
            self.prewrite_bytes += packed.written_bytes;
            for (fragment, value) in (written..).zip(&packed.values) {
                self.prewrite_bytes += value.len();
                self.batch.put(Cf::Pending, &PendingKey { start_ts, fragment }.encode(), value);
            }
        }
        Ok(())
    }

    fn add_to_bundle(&mut self, prewrite: &Prewrite, header: &record::Header) -> WriteResult {
        let Prewrite { start_ts, key, payload, .. } = prewrite;
        let id = self.bundle_for_prewrite(*start_ts);
        if self.register_prewrite(
            prewrite,
            PrewriteLocation::Bundle(id),
            header.payload_checksum,
        )? {
            record::encode(header, key, &[], &mut self.buffers.value);
            self.buffers.bundle_builder.add_prewrite(*start_ts, &self.buffers.value, payload);
            self.shared.bundles.lock().count_entry(id);
        }
        Ok(())
    }

    /// Adds a prewrite to the pairing state. Returns `false` if it is a duplicate.
    fn register_prewrite(
        &mut self,
        prewrite: &Prewrite,
        location: PrewriteLocation,
        checksum: u32,
    ) -> Result<bool, Error> {
        let Prewrite { start_ts, schema_version, ddl, key, payload } = prewrite;
        // Reading a prewrite back from `pending` needs no decompression, so it is not worth caching.
        let is_bundled = matches!(location, PrewriteLocation::Bundle(_));
        let info = PrewriteInfo {
            schema_version: *schema_version,
            ddl: *ddl,
            has_key: !key.is_empty(),
            location,
            payload_len: payload.len() as u64,
            checksum,
            cached_payload: is_bundled.then(|| payload.clone()),
        };
        let action = self.pairing.add_prewrite(*start_ts, info, self.shared.clock.monotonic())?;
        match action {
            PrewriteAction::Store => self.shared.counters.payload_bytes.add(payload.len()),
            PrewriteAction::AlreadyStored => self.duplicates += 1,
        }
        Ok(action == PrewriteAction::Store)
    }

    /// Returns the bundle for a small prewrite.
    ///
    /// If the same transaction was rolled back in this batch, this starts a new bundle. Otherwise
    /// the tombstone of the rolled back prewrite would also apply to the new one.
    fn bundle_for_prewrite(&mut self, start_ts: StartTs) -> BundleId {
        let id = self.bundle_with_room();
        if !self.shared.bundles.lock().has_tombstone(id, start_ts) {
            return id;
        }
        self.prewrite_bytes += put_bundle(self.shared, id, self.buffers, &mut self.batch);
        self.open_bundle = None;
        self.bundle_with_room()
    }

    /// Returns the bundle for the next small prewrite or commit. Starts a new one if the last one
    /// is full.
    fn bundle_with_room(&mut self) -> BundleId {
        let is_full = self.buffers.bundle_builder.bytes() >= MAX_BUNDLE_BYTES;
        if is_full && let Some(id) = self.open_bundle.take() {
            self.prewrite_bytes += put_bundle(self.shared, id, self.buffers, &mut self.batch);
        }
        *self.open_bundle.get_or_insert_with(|| self.shared.bundles.lock().begin())
    }

    fn add_commit(&mut self, commit: Commit, if_late: IfLate) -> WriteResult {
        let Commit { start_ts, commit_ts, extra } = commit;
        check_ts(start_ts.ts())?;
        check_ts(commit_ts.ts())?;
        if commit_ts.ts() <= start_ts.ts() {
            return Err(Error::invalid(format!(
                "transaction {start_ts}: its commit_ts {commit_ts} is not above its start_ts"
            )));
        }
        if extra.len() > MAX_EXTRA_LEN {
            return Err(Error::invalid(format!(
                "transaction {start_ts}: its commit is too long ({} bytes)",
                extra.len()
            )));
        }
        let id = self.bundle_with_room();
        match self.pairing.add_commit(
            start_ts,
            commit_ts,
            pairing_record::short_extra(&extra),
            MarkerLocation::Bundle(id),
        )? {
            CommitAction::Store { replaces_lost } => {
                if replaces_lost {
                    self.batch.delete(Cf::Commit, &commit_key(start_ts));
                }
                self.shared.warn_if_far_ahead(start_ts, commit_ts, self.pairing.oracle_ts());
                self.buffers.bundle_builder.add_commit(start_ts, commit_ts, &extra);
                self.shared.bundles.lock().count_entry(id);
            }
            CommitAction::AlreadyStored => self.duplicates += 1,
            CommitAction::LookIntoLog => {
                return self.add_old_commit(start_ts, commit_ts, &extra, if_late);
            }
        }
        Ok(())
    }

    /// Handles a commit at or below the watermark, which is either a retry or a late commit.
    fn add_old_commit(
        &mut self,
        start_ts: StartTs,
        commit_ts: CommitTs,
        extra: &Bytes,
        if_late: IfLate,
    ) -> WriteResult {
        let key = LogKey { commit_ts, start_ts, fragment: 0 }.encode();
        let db = self.db;
        // Unlock the pairing state during the disk read.
        let is_in_log = MutexGuard::unlocked(&mut self.pairing, || {
            db.get(Cf::Log, &key).map(|value| value.is_some())
        })?;
        // At or below the safe point, GC may have purged the record. If the transaction is still
        // tracked, though, it is not treated as purged.
        let was_recorded =
            is_in_log || (commit_ts <= self.shared.safe_point() && !self.pairing.knows(start_ts));
        if !was_recorded && if_late == IfLate::ChangeNothing {
            return Err(Error::LateCommit {
                start_ts,
                commit_ts,
                watermark: self.pairing.watermark(),
            });
        }
        match self.pairing.add_old_commit(start_ts, commit_ts, was_recorded) {
            OldCommitAction::Repeated { prewrite } => {
                self.duplicates += 1;
                self.delete_prewrite(start_ts, prewrite.unwrap_or(PrewriteLocation::NONE));
                Ok(())
            }
            OldCommitAction::RefuseLate => {
                self.put_marker(start_ts, commit_ts, MarkerKind::Late, extra);
                let error =
                    Error::LateCommit { start_ts, commit_ts, watermark: self.pairing.watermark() };
                self.shared.report_late_commit(&error);
                Err(error)
            }
        }
    }

    fn add_fake(&mut self, ts: CommitTs) -> WriteResult {
        check_ts(ts.ts())?;
        match self.pairing.add_fake(ts)? {
            CommitAction::Store { .. } => {
                self.shared.warn_if_far_ahead(StartTs::from(ts.ts()), ts, self.pairing.oracle_ts());
                self.put_marker(StartTs::from(ts.ts()), ts, MarkerKind::Fake, &[]);
            }
            CommitAction::AlreadyStored | CommitAction::LookIntoLog => self.duplicates += 1,
        }
        Ok(())
    }

    fn add_rollback(&mut self, start_ts: StartTs) -> WriteResult {
        match self.pairing.add_rollback(start_ts)? {
            RollbackAction::DeletePrewrite(location) => self.delete_prewrite(start_ts, location),
            RollbackAction::KeepGap => {
                tracing::debug!(%start_ts, "a rollback of a transaction whose outcome is lost; the \
                    gap stays")
            }
            RollbackAction::NoPrewrite => {
                tracing::debug!(%start_ts, "a rollback without prewrite")
            }
        }
        Ok(())
    }

    fn lose_outcome(&mut self, start_ts: StartTs, through: CommitTs) -> WriteResult {
        check_ts(through.ts())?;
        match self.pairing.lose_outcome(start_ts, through) {
            LostOutcomeAction::StoreMarker(range) => {
                marker::encode_lost(range, &mut self.buffers.value);
                self.batch.put(Cf::Commit, &commit_key(start_ts), &self.buffers.value);
            }
            LostOutcomeAction::DeletePrewrite(location) => self.delete_prewrite(start_ts, location),
            LostOutcomeAction::NoPrewrite => self.duplicates += 1,
        }
        Ok(())
    }

    fn put_marker(
        &mut self,
        start_ts: StartTs,
        commit_ts: CommitTs,
        kind: MarkerKind,
        extra: &[u8],
    ) {
        marker::encode(commit_ts, kind, extra, &mut self.buffers.value);
        self.batch.put(Cf::Commit, &commit_key(start_ts), &self.buffers.value);
    }

    fn delete_prewrite(&mut self, start_ts: StartTs, location: PrewriteLocation) {
        bundles::delete_prewrite(
            &mut self.shared.bundles.lock(),
            start_ts,
            location,
            &mut self.batch,
        );
    }
}

/// Encodes the finished bundle, and adds it to the batch if any of its entries is needed. Returns
/// its size.
fn put_bundle(
    shared: &Shared,
    id: BundleId,
    buffers: &mut Buffers,
    batch: &mut Batch<'_>,
) -> usize {
    if !shared.bundles.lock().finish(id, batch) {
        buffers.bundle_builder.clear();
        return 0;
    }
    let value = buffers.bundle_builder.finish();
    batch.put(Cf::Bundle, &bundle_key(id), value);
    value.len()
}

/// Fails if the store tracks too many transactions: the transactions above the watermark, plus gaps.
pub(super) fn check_transaction_limit(shared: &Shared, pairing: &Pairing) -> Result<(), Error> {
    let transactions = pairing.count_above_watermark();
    let gaps = pairing.gap_count();
    let limit = shared.tuning.max_tracked_transactions;
    if transactions + gaps < limit {
        return Ok(());
    }
    if gaps > limit / 2 {
        return Err(Error::TooManyGaps { gaps });
    }
    let commits_ahead = pairing.commits_ahead();
    if commits_ahead > limit / 2 {
        return Err(Error::TooFarAhead { commits: commits_ahead, oracle_ts: pairing.oracle_ts() });
    }
    let oldest = pairing.unresolved(1, shared.clock.monotonic());
    // If every prewrite has an outcome, the watermark can advance after this batch, which makes
    // room.
    oldest.first().map_or(Ok(()), |oldest| {
        Err(Error::WatermarkStuck { oldest: oldest.start_ts, age: oldest.age, transactions })
    })
}
