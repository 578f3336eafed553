//! The public items of `binlog_storage`, with their variants, fields, and methods without type parameters.

fn main() {
    use binlog_storage::BatchObserver as _;
    use binlog_storage::BatchReport as _;
    let _ = |v: &binlog_storage::BatchReport| {
        let _ = (&v.bytes, &v.duration);
    };
    use binlog_storage::CaptureWriter as _;
    let _ = binlog_storage::CaptureWriter::complete_through;
    let _ = binlog_storage::CaptureWriter::write;
    use binlog_storage::Commit as _;
    let _ = |v: &binlog_storage::Commit| {
        let _ = (&v.start_ts, &v.commit_ts, &v.extra);
    };
    use binlog_storage::CorruptRange as _;
    let _ = |v: &binlog_storage::CorruptRange| {
        let _ = (&v.range, &v.problem);
    };
    use binlog_storage::Error as _;
    use binlog_storage::Error::{
        Captured as _, Closed as _, Conflict as _, Corrupt as _, CorruptWal as _, Internal as _,
        Invalid as _, LateCommit as _, Locked as _, NewerFormat as _, NoSpace as _, NotAStore as _,
        Poisoned as _, Purged as _, ReadOnly as _, SchemaConflict as _, TooFarAhead as _,
        TooManyGaps as _, WatermarkStuck as _, WrongCluster as _,
    };
    let _ = binlog_storage::Error::kind;
    use binlog_storage::ErrorKind as _;
    use binlog_storage::ErrorKind::{
        Closed as _, Corrupted as _, Internal as _, Invalid as _, NoSpace as _, Purged as _,
        Unavailable as _,
    };
    use binlog_storage::FailHook as _;
    use binlog_storage::FailPoint as _;
    use binlog_storage::FailPoint::{
        AfterBatch as _, AfterFragment as _, AfterLogFlush as _, AfterLogWrite as _,
        AfterOtherFlushes as _, AfterSafePoint as _, BeforeBatch as _, BeforeBundleDeletions as _,
        BeforeLogFlush as _, BeforeLogWrite as _, BeforeMarkerDeletions as _,
        BeforeOtherFlushes as _,
    };
    use binlog_storage::FailPoints as _;
    use binlog_storage::ImportedRecords as _;
    let _ = binlog_storage::ImportedRecords::open;
    let _ = binlog_storage::ImportedRecords::scan;
    use binlog_storage::LookupResult as _;
    use binlog_storage::LookupResult::{Commit as _, Prewrite as _, Record as _};
    use binlog_storage::Options as _;
    let _ = |v: &binlog_storage::Options| {
        let _ =
            (&v.cluster_id, &v.node_id, &v.clock, &v.oracle_ts, &v.retention, &v.sync, &v.tuning);
    };
    let _ = binlog_storage::Options::new;
    use binlog_storage::Origin as _;
    let _ = |v: &binlog_storage::Origin| {
        let _ = (&v.cluster_id, &v.node_id, &v.uuid, &v.captured_after);
    };
    use binlog_storage::Prewrite as _;
    let _ = |v: &binlog_storage::Prewrite| {
        let _ = (&v.start_ts, &v.schema_version, &v.ddl, &v.key, &v.payload);
    };
    use binlog_storage::Scan as _;
    let _ = binlog_storage::Scan::next_batch;
    let _ = binlog_storage::Scan::again;
    let _ = binlog_storage::Scan::complete_through;
    let _ = binlog_storage::Scan::through;
    let _ = binlog_storage::Scan::payload_len;
    use binlog_storage::SchemaEntry as _;
    let _ = |v: &binlog_storage::SchemaEntry| {
        let _ = (&v.kind, &v.id, &v.schema_version, &v.value);
    };
    let _ = binlog_storage::SchemaEntry::schema_id;
    use binlog_storage::SchemaId as _;
    let _ = |v: &binlog_storage::SchemaId| {
        let _ = (&v.schema_version, &v.kind, &v.id);
    };
    use binlog_storage::SchemaRelevance as _;
    use binlog_storage::SchemaRelevance::{MayBeNeeded as _, NeededIfLast as _, NotNeeded as _};
    use binlog_storage::Store as _;
    let _ = binlog_storage::Store::captured_after;
    let _ = binlog_storage::Store::stored_watermark;
    let _ = binlog_storage::Store::switch_to_capture;
    let _ = binlog_storage::Store::captured_tables;
    let _ = binlog_storage::Store::set_captured_tables;
    let _ = binlog_storage::Store::capture_after;
    let _ = binlog_storage::Store::origin;
    let _ = binlog_storage::Store::export;
    let _ = binlog_storage::Store::with_schema_only;
    let _ = binlog_storage::Store::empty_scan;
    let _ = binlog_storage::Store::gc;
    let _ = binlog_storage::Store::gc_recording_gap;
    let _ = binlog_storage::Store::expired_file_bytes;
    let _ = binlog_storage::Store::record_gap_of_other_pump;
    let _ = binlog_storage::Store::counters;
    let _ = binlog_storage::Store::metrics;
    let _ = binlog_storage::Store::poison_reason;
    let _ = binlog_storage::Store::can_recover_with;
    let _ = binlog_storage::Store::open;
    let _ = binlog_storage::Store::open_read_only;
    let _ = binlog_storage::Store::open_abandoned;
    let _ = binlog_storage::Store::watermark;
    let _ = binlog_storage::Store::on_watermark;
    let _ = binlog_storage::Store::scan;
    let _ = binlog_storage::Store::safe_point;
    let _ = binlog_storage::Store::max_commit_ts;
    let _ = binlog_storage::Store::unresolved;
    let _ = binlog_storage::Store::unresolved_count;
    let _ = binlog_storage::Store::oldest_unresolved;
    let _ = binlog_storage::Store::primary_key;
    let _ = binlog_storage::Store::lookup;
    let _ = binlog_storage::Store::gaps;
    let _ = binlog_storage::Store::corrupt_ranges;
    let _ = binlog_storage::Store::verify;
    let _ = binlog_storage::Store::put_schema;
    let _ = binlog_storage::Store::schema;
    let _ = binlog_storage::Store::schema_ids;
    let _ = binlog_storage::Store::schema_entry;
    let _ = binlog_storage::Store::schema_object;
    let _ = binlog_storage::Store::schema_version;
    let _ = binlog_storage::Store::put_meta;
    let _ = binlog_storage::Store::get_meta;
    let _ = binlog_storage::Store::submit;
    let _ = binlog_storage::Store::write;
    let _ = binlog_storage::Store::offer_ts;
    let _ = binlog_storage::Store::on_commit_ahead;
    let _ = binlog_storage::Store::report_rollback;
    let _ = binlog_storage::Store::flush;
    let _ = binlog_storage::Store::cluster_id;
    let _ = binlog_storage::Store::node_id;
    let _ = binlog_storage::Store::uuid;
    let _ = binlog_storage::Store::incarnation;
    let _ = binlog_storage::Store::close;
    use binlog_storage::Tuning as _;
    let _ = |v: &binlog_storage::Tuning| {
        let _ = (
            &v.log_file_bytes,
            &v.prewrite_flush_bytes,
            &v.payload_cache_bytes,
            &v.fragment_bytes,
            &v.batch_bytes,
            &v.max_tracked_transactions,
            &v.captured_flush_interval,
            &v.rewrite_after,
            &v.block_cache_bytes,
            &v.observer,
        );
    };
    use binlog_storage::Unresolved as _;
    let _ = |v: &binlog_storage::Unresolved| {
        let _ = (&v.start_ts, &v.has_key, &v.age, &v.recovered, &v.rolled_back);
    };
    use binlog_storage::VerifyReport as _;
    let _ = |v: &binlog_storage::VerifyReport| {
        let _ = (&v.range, &v.records, &v.bytes, &v.corrupt_ranges, &v.gaps);
    };
    use binlog_storage::WatermarkGuard as _;
    use binlog_storage::Write as _;
    use binlog_storage::Write::{
        Commit as _, CommitUnlessLate as _, Fake as _, OutcomeLost as _, Prewrite as _, Probe as _,
        Rollback as _,
    };
    use binlog_storage::WriteCallback as _;
    use binlog_storage::WriteResult as _;
}
