//! What is uploaded can be read, whatever fails on the way.

use binlog_archive::{Archiver, Error, History, Upload};
use binlog_testkit::S3Fault;
use binlog_types::{CommitTs, GapReason, Range};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::pump::{ALL, Pump, hour, read};

#[test]
fn every_range_has_what_was_written() {
    let seed = std::env::var("BINLOG_SEED")
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or_else(rand::random);
    println!("to repeat: BINLOG_SEED={seed}");
    let mut rng = SmallRng::seed_from_u64(seed);
    let mut pump = Pump::start();
    let mut archiver = None;
    let mut fault_hits = 0;
    for number in 1..=30 {
        let sizes: Vec<usize> = (0..rng.random_range(0..4))
            .map(|_| *[1, 500, 10_000].choose(&mut rng).unwrap())
            .collect();
        pump.commit(hour(number), &sizes);
        let upload = Upload { max_bytes: rng.random_range(1..30_000), ..pump.upload() };
        let faults = [
            S3Fault::None,
            S3Fault::None,
            S3Fault::FailEvery(4),
            S3Fault::LoseEvery(5),
            S3Fault::ReadOnly,
        ];
        pump.server.set_fault(*faults.choose(&mut rng).unwrap());
        let connected = archiver
            .take()
            .map_or_else(|| Archiver::connect(&pump.history, "pump", CommitTs::ZERO), Ok);
        archiver =
            connected.and_then(|mut archiver| archiver.upload(upload).map(|_| archiver)).ok();
        fault_hits += pump.server.fault_hits();
        pump.server.set_fault(S3Fault::None);
        if rng.random_bool(0.2) && archiver.take().is_some() {
            // A crash after the segment, and before its manifest. GC has not seen this manifest.
            std::fs::remove_file(pump.objects("json").pop().unwrap()).unwrap();
            archiver = Some(pump.connect());
        }
        pump.store().gc(pump.history.archived_range().unwrap_or_default().through).unwrap();
    }
    assert!(fault_hits > 0, "no request has failed");
    let mut archiver = archiver.unwrap_or_else(|| pump.connect());
    archiver.upload(pump.upload()).unwrap();
    let alone = pump.archive_alone().unwrap();
    pump.commit(hour(31), &[7]);
    let ranges = (0..5).map(|_| Range {
        after: hour(rng.random_range(0..32)),
        through: hour(rng.random_range(0..32)),
    });
    for range in ranges.chain([ALL]) {
        assert!(read(&pump.history, range).unwrap() == pump.written(range), "{range}");
        let archived = Range { through: range.through.min(hour(30)), ..range };
        assert!(read(&alone, archived).unwrap() == pump.written(archived), "{range}");
    }
    assert_eq!((pump.history.snapshot().gaps(), alone.snapshot().gaps()), (vec![], vec![]));
    drop(alone);
    assert!(pump.temporary_dirs() <= 8, "the cache has {} segments", pump.temporary_dirs());
}

#[test]
fn what_gc_deleted_before_the_upload_is_a_gap() {
    let mut pump = Pump::start();
    let mut archiver = pump.connect();
    pump.commit(hour(1), &[10]);
    let archived = archiver.upload(pump.upload()).unwrap();
    pump.commit(hour(2), &[10]);
    pump.commit(hour(3), &[10]);
    // A drainer has read nothing, but it finds the first hour in the archive.
    pump.store().gc_recording_gap(hour(2), CommitTs::ZERO).unwrap();
    let check = |history: &History| {
        let gaps = history.snapshot().gaps();
        assert_eq!(
            gaps.iter().map(|gap| gap.range).collect::<Vec<_>>(),
            [Range { after: archived, through: hour(2) }]
        );
        assert_eq!(history.snapshot().first_gap(ALL, |_| false).as_ref(), gaps.first());
        assert_eq!(
            read(history, ALL).unwrap().iter().map(|f| f.commit_ts).collect::<Vec<_>>(),
            [hour(1), hour(3)]
        );
    };
    check(&pump.history);
    archiver.upload(pump.upload()).unwrap();
    check(&pump.history);
    check(&pump.archive_alone().unwrap());
}

#[test]
fn the_gaps_of_the_store_outlive_it() {
    let mut pump = Pump::start();
    let lost = Range { after: hour(1), through: hour(2) };
    pump.store().record_gap_of_other_pump(lost).unwrap();
    pump.commit(hour(3), &[10]);
    pump.connect().upload(pump.upload()).unwrap();
    pump.store().gc(hour(3)).unwrap();
    assert_eq!(pump.store().gaps(), []);
    for history in [&pump.history, &pump.archive_alone().unwrap()] {
        let gap = history.snapshot().first_gap(ALL, |_| false).unwrap();
        assert_eq!((gap.range, gap.reason), (lost, GapReason::OtherPump));
    }
}

#[test]
fn expired_segments_are_purged_and_deleted() {
    let mut pump = Pump::start();
    let mut archiver = pump.connect();
    let hours = [1, 5, 25, 29, 33, 49, 53];
    for number in hours {
        pump.commit(hour(number), &[10]);
        archiver.upload(pump.upload()).unwrap();
    }
    // What the store still has does not expire.
    pump.store().gc(hour(26)).unwrap();
    archiver.upload(Upload { expires_through: hour(50), ..pump.upload() }).unwrap();
    archiver.clean_up().unwrap();
    // Left are the last manifest of the second day, the one that was replaced less than an hour
    // ago, and the newest two.
    assert_eq!(["sst", "json", "gz"].map(|kind| pump.objects(kind).len()), [4, 4, 2]);
    let safe_point = CommitTs::new(hour(25).raw() + 1);
    let alone = pump.archive_alone().unwrap();
    let kept = Range { after: safe_point, ..ALL };
    assert_eq!(read(&alone, ALL), Err(binlog_storage::Error::Purged { safe_point }.into()));
    assert!(
        read(&alone, kept).unwrap() == pump.written(kept) && alone.snapshot().gaps().is_empty()
    );
}

#[test]
fn before_the_bucket_answers_archived_binlogs_are_not_called_purged() {
    let mut pump = Pump::start();
    pump.commit(hour(1), &[10]);
    pump.connect().upload(pump.upload()).unwrap();
    pump.store().gc(hour(1)).unwrap();
    let bucket =
        binlog_object_store::Bucket::open(&pump.server.url("archive").parse().unwrap()).unwrap();
    let restarted = History::new(pump.store().clone(), pump.history.index().clone());
    assert_eq!(restarted.safe_point(), hour(1));
    let restarted = restarted.with_archive(&bucket, &std::env::temp_dir());
    assert_eq!(
        (restarted.safe_point(), read(&restarted, ALL)),
        (CommitTs::ZERO, Err(Error::NotConnected))
    );
}

#[test]
fn an_old_copy_of_the_store_records_a_gap_and_does_not_hide_archived_records() {
    let mut pump = Pump::start();
    let mut archiver = pump.connect();
    pump.commit(hour(1), &[10]);
    let copied = archiver.upload(pump.upload()).unwrap();
    let remembered = pump.store().get_meta("archived-ranges").unwrap().unwrap();
    pump.commit(hour(2), &[10]);
    let archived = archiver.upload(pump.upload()).unwrap();
    drop(archiver);
    pump.store().put_meta("archived-ranges", &remembered).unwrap();
    let mut archiver = Archiver::connect(&pump.history, "pump", hour(3)).unwrap();
    pump.commit(hour(4), &[10]);
    archiver.upload(pump.upload()).unwrap();
    let gaps = |history: &History| {
        history.snapshot().gaps().iter().map(|gap| gap.range).collect::<Vec<_>>()
    };
    assert_eq!(gaps(&pump.history), [Range { after: copied, through: hour(3) }]);
    assert_eq!(gaps(&pump.archive_alone().unwrap()), [Range { after: archived, through: hour(3) }]);
}

#[test]
fn a_start_with_another_prefix_does_not_cost_the_schema_history() {
    let mut pump = Pump::start();
    pump.commit(hour(1), &[10]);
    pump.connect().upload(pump.upload()).unwrap();
    pump.store().gc(hour(1)).unwrap();
    let mistyped =
        binlog_object_store::Bucket::open(&pump.server.url("archiv").parse().unwrap()).unwrap();
    let other = pump.history.clone().with_archive(&mistyped, &std::env::temp_dir());
    Archiver::connect(&other, "pump", hour(1)).unwrap().upload(pump.upload()).unwrap();
    assert_eq!((other.safe_point(), other.schema_needed_after()), (hour(1), CommitTs::ZERO));
}

#[test]
fn a_reader_lists_its_range_and_still_notices_what_is_missing_before_it() {
    let mut pump = Pump::start();
    let mut archiver = pump.connect();
    for number in [1, 100, 200, 210, 220, 300] {
        pump.commit(hour(number), &[10]);
        archiver.upload(pump.upload()).unwrap();
    }
    let folder = format!("archive/store-{}", pump.store().uuid());
    pump.server.add_phantoms(12_000, move |number| {
        let after = hour(2).raw() + number;
        format!("{folder}/{after:020}-{:020}.index", after + 1)
    });

    let before = pump.server.requests();
    let late = pump.archive_after(hour(205)).unwrap();
    assert!(pump.server.requests() - before < 12);
    assert_eq!(late.snapshot().gaps(), []);
    let range = Range { after: hour(205), ..ALL };
    assert!(read(&late, range).unwrap() == pump.written(range));
    assert!(read(&late, ALL).unwrap() == pump.written(ALL));
    // This segment begins days before the range.
    assert_eq!(pump.archive_after(hour(290)).unwrap().snapshot().gaps(), []);

    std::fs::remove_file(&pump.objects("sst")[2]).unwrap();
    let error = read(&late, ALL).unwrap_err().to_string();
    assert!(error.contains("an object of the archive is missing"), "{error}");
}
