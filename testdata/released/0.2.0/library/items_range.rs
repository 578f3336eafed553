//! The public items of `binlog_range`, with their variants, fields, and methods without type parameters.

fn main() {
    use binlog_range::Backup as _;
    let _ = |v: &binlog_range::Backup| {
        let _ = (&v.tso, &v.cluster, &v.description, &v.kind);
    };
    let _ = binlog_range::Backup::read;
    let _ = binlog_range::Backup::read_with_tso;
    use binlog_range::Bounds as _;
    let _ = |v: &binlog_range::Bounds| {
        let _ = (&v.after, &v.through, &v.cluster, &v.notes);
    };
    let _ = binlog_range::Bounds::resolve;
    let _ = binlog_range::Bounds::starting_after;
    use binlog_range::BoundsSettings as _;
    let _ = |v: &binlog_range::BoundsSettings| {
        let _ = (
            &v.start_datetime,
            &v.start_tso,
            &v.after_tso,
            &v.full_backup,
            &v.txn,
            &v.stop_datetime,
            &v.stop_tso,
            &v.before,
        );
    };
    let _ = binlog_range::BoundsSettings::has_start;
    let _ = binlog_range::BoundsSettings::has_stop;
    use binlog_range::CheckedRange as _;
    let _ = |v: &binlog_range::CheckedRange| {
        let _ = (&v.feed, &v.range, &v.requested_range, &v.stop, &v.gaps);
    };
    let _ = binlog_range::CheckedRange::open;
    let _ = binlog_range::CheckedRange::open_with_gaps;
    let _ = binlog_range::CheckedRange::open_unchecked;
    let _ = binlog_range::CheckedRange::check_and_wait;
    let _ = binlog_range::CheckedRange::accept_gaps;
    let _ = binlog_range::CheckedRange::select_tables;
    let _ = binlog_range::CheckedRange::open_reader;
    let _ = binlog_range::CheckedRange::open_selective_reader;
    use binlog_range::ClusterAccess as _;
    let _ = |v: &binlog_range::ClusterAccess| {
        let _ = (&v.pd_urls, &v.cluster_dir, &v.tls);
    };
    let _ = binlog_range::ClusterAccess::has_registry;
    let _ = binlog_range::ClusterAccess::pd;
    use binlog_range::CountedInterval as _;
    let _ = |v: &binlog_range::CountedInterval| {
        let _ = (&v.transactions, &v.tables);
    };
    use binlog_range::Counting as _;
    let _ = |v: &binlog_range::Counting| {
        let _ = (&v.interval_millis, &v.top, &v.uncounted);
    };
    use binlog_range::Error as _;
    use binlog_range::Error::{
        Archive as _, ArchiveFailed as _, CaptureFailed as _, ClusterUnavailable as _,
        EndsAboveWatermark as _, Gap as _, InvalidBackup as _, InvalidRecord as _,
        InvalidRegistryEntry as _, InvalidSettings as _, MixedClusters as _, NoDefinition as _,
        NoPump as _, NotCaptured as _, PumpNotNamed as _, PumpUnreachable as _, Purged as _,
        ReadFailed as _, ReaderPanicked as _, RelayLogFailed as _, RelayLogTooShort as _,
        Stalled as _, StartsBeforePumps as _, StartsBeforeTikv as _, StoreFailed as _,
        StoreNotGiven as _, UnknownName as _, UnusableStore as _,
    };
    use binlog_range::FileDecoding as _;
    let _ = |v: &binlog_range::FileDecoding| {
        let _ = (&v.time_zone, &v.derives_definitions);
    };
    use binlog_range::Files as _;
    let _ = binlog_range::Files::open;
    let _ = binlog_range::Files::recovered_tables;
    use binlog_range::Holding as _;
    let _ = |v: &binlog_range::Holding| {
        let _ = (&v.name, &v.range, &v.gaps);
    };
    use binlog_range::NamedSources as _;
    let _ = |v: &binlog_range::NamedSources| {
        let _ = (&v.pd, &v.reads_tikv, &v.pumps, &v.clusters, &v.stores, &v.binlog_files);
    };
    let _ = binlog_range::NamedSources::parse;
    use binlog_range::PumpInfo as _;
    let _ = |v: &binlog_range::PumpInfo| {
        let _ = (&v.member, &v.watermark, &v.safe_point, &v.begins_after, &v.gaps, &v.is_original);
    };
    use binlog_range::Pumps as _;
    let _ = |v: &binlog_range::Pumps| {
        let _ = (&v.cluster, &v.running, &v.offline, &v.unreachable);
    };
    let _ = binlog_range::Pumps::open;
    let _ = binlog_range::Pumps::open_records;
    use binlog_range::RangeFeed as _;
    use binlog_range::RangeFeed::{Files as _, Pumps as _};
    let _ = binlog_range::RangeFeed::holdings;
    let _ = binlog_range::RangeFeed::complete_after;
    let _ = binlog_range::RangeFeed::complete_ranges;
    let _ = binlog_range::RangeFeed::open;
    let _ = binlog_range::RangeFeed::cluster;
    let _ = binlog_range::RangeFeed::is_relay_log;
    let _ = binlog_range::RangeFeed::is_captured;
    let _ = binlog_range::RangeFeed::source_name;
    let _ = binlog_range::RangeFeed::part_names;
    let _ = binlog_range::RangeFeed::notes;
    let _ = binlog_range::RangeFeed::newest_commit_ts;
    let _ = binlog_range::RangeFeed::check;
    let _ = binlog_range::RangeFeed::wait_for_watermark;
    let _ = binlog_range::RangeFeed::open_reader;
    let _ = binlog_range::RangeFeed::open_selective_reader;
    use binlog_range::RangeReader as _;
    let _ = binlog_range::RangeReader::position;
    let _ = binlog_range::RangeReader::gaps;
    let _ = binlog_range::RangeReader::read_bytes;
    let _ = binlog_range::RangeReader::take_counted_intervals;
    let _ = binlog_range::RangeReader::next;
    use binlog_range::RangeSettings as _;
    let _ = |v: &binlog_range::RangeSettings| {
        let _ = (
            &v.source,
            &v.cluster,
            &v.bounds,
            &v.tables,
            &v.required_names,
            &v.renames,
            &v.allow_gaps,
            &v.unknown_ddl,
            &v.spool_dir,
        );
    };
    let _ = binlog_range::RangeSettings::new;
    use binlog_range::ReadBytes as _;
    let _ = |v: &binlog_range::ReadBytes| {
        let _ = (&v.read, &v.skipped);
    };
    use binlog_range::Renames as _;
    let _ = binlog_range::Renames::parse;
    let _ = binlog_range::Renames::add;
    let _ = binlog_range::Renames::is_empty;
    let _ = binlog_range::Renames::is_new_name;
    let _ = binlog_range::Renames::new_name;
    let _ = binlog_range::Renames::old_name;
    let _ = binlog_range::Renames::rename_event;
    use binlog_range::RequiredNames as _;
    let _ = |v: &binlog_range::RequiredNames| {
        let _ = (&v.databases, &v.tables);
    };
    let _ = binlog_range::RequiredNames::is_empty;
    use binlog_range::RowKey as _;
    let _ = |v: &binlog_range::RowKey| {
        let _ = (&v.columns, &v.values);
    };
    use binlog_range::RunningPumps as _;
    use binlog_range::RunningPumps::{Addresses as _, None as _, Registered as _};
    use binlog_range::Selection as _;
    let _ = |v: &binlog_range::Selection| {
        let _ = (&v.tables, &v.keys, &v.counting);
    };
    let _ = binlog_range::Selection::is_everything;
    let _ = binlog_range::Selection::from_wire;
    let _ = binlog_range::Selection::to_wire;
    use binlog_range::Source as _;
    use binlog_range::Source::{Files as _, Pumps as _, Tikv as _};
    let _ = binlog_range::Source::stores;
    let _ = binlog_range::Source::has_stores;
    let _ = binlog_range::Source::is_files;
    let _ = binlog_range::Source::may_lack_definitions;
    use binlog_range::StoreDir as _;
    let _ = |v: &binlog_range::StoreDir| {
        let _ = (&v.path, &v.history);
    };
    let _ = binlog_range::StoreDir::open_all;
    let _ = binlog_range::StoreDir::store;
    let _ = binlog_range::StoreDir::is_archive;
    use binlog_range::UnreachablePump as _;
    let _ = |v: &binlog_range::UnreachablePump| {
        let _ = (&v.host, &v.message);
    };
    use binlog_range::fold_text as _;
}
