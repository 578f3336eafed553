//! Tests writes: which ones are refused, and what becomes of repeated, large and fake binlogs.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use binlog_storage::{Error, ErrorKind, Store, Write, WriteCallback, WriteResult};
use binlog_types::CommitTs;
use bytes::Bytes;

use crate::support::*;

#[test]
fn a_callback_gets_each_token_once_in_one_call_per_batch() {
    #[derive(Default)]
    struct Sink {
        results: Mutex<Vec<(u64, WriteResult)>>,
        calls: AtomicUsize,
    }
    impl WriteCallback for Sink {
        fn completed(&self, results: Vec<(u64, WriteResult)>) {
            self.results.lock().unwrap().extend(results);
            self.calls.fetch_add(1, Ordering::SeqCst);
        }
    }
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let sink = Arc::new(Sink::default());
    let writes = vec![
        (1, prewrite(10)),
        (2, commit(10, 20)),
        (3, commit(10, 21)),
        (4, commit(30, 30)),
        (5, Write::Fake(CommitTs::new(40))),
    ];
    store.submit(writes, &(Arc::clone(&sink) as Arc<dyn WriteCallback>));
    barrier(&store);
    let results = std::mem::take(&mut *sink.results.lock().unwrap());
    let kinds: Vec<_> =
        results.iter().map(|(token, r)| (*token, r.as_ref().err().map(Error::kind))).collect();
    assert_eq!(
        kinds,
        [
            (1, None),
            (2, None),
            (3, Some(ErrorKind::Corrupted)),
            (4, Some(ErrorKind::Invalid)),
            (5, None)
        ]
    );
    assert_eq!(sink.calls.load(Ordering::SeqCst), 1);
    store.close().unwrap();
    store.submit(vec![(6, prewrite(50))], &(Arc::clone(&sink) as Arc<dyn WriteCallback>));
    assert_eq!(*sink.results.lock().unwrap(), [(6, Err(Error::Closed))]);
    assert_eq!(store.scan(range(0, 9)).unwrap_err(), Error::Closed);
    assert_eq!(store.put_meta("x", b"y"), Err(Error::Closed));
    assert_eq!(store.close(), Ok(()));
}

#[test]
fn invalid_timestamps_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    for write in [
        prewrite(0),
        prewrite(u64::MAX),
        commit(9, 8),
        commit(9, u64::MAX),
        Write::Fake(CommitTs::ZERO),
    ] {
        assert_eq!(store.write(write).unwrap_err().kind(), ErrorKind::Invalid);
    }
    barrier(&store);
    assert_eq!((store.unresolved_count(), store.max_commit_ts().raw()), (0, 0));
}

#[test]
fn keys_and_extras_have_a_limit() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let with_key = |start, length| {
        let Write::Prewrite(prewrite) = prewrite(start) else { unreachable!() };
        store.write(Write::Prewrite(binlog_storage::Prewrite {
            key: vec![b'k'; length].into(),
            ..prewrite
        }))
    };
    with_key(10, 32 << 10).unwrap();
    assert_eq!(key_of(&store, 10).len(), 32 << 10);
    assert_eq!(with_key(20, (32 << 10) + 1).unwrap_err().kind(), ErrorKind::Invalid);
    let Write::Commit(commit) = commit(10, 20) else { unreachable!() };
    let with_extra = |length| {
        store.write(Write::Commit(binlog_storage::Commit {
            extra: vec![0; length].into(),
            ..commit.clone()
        }))
    };
    assert_eq!(with_extra((64 << 10) + 1).unwrap_err().kind(), ErrorKind::Invalid);
    with_extra(64 << 10).unwrap();
    // A long extra is not kept in memory, but read back.
    let image = crash_image(dir.path());
    assert_eq!(rows(&Store::open_read_only(image.path()).unwrap())[0].extra.len(), 64 << 10);
    for store in [store, open(image.path())] {
        barrier(&store);
        assert_eq!(rows(&store)[0].extra.len(), 64 << 10);
    }
}

#[test]
fn a_prewrite_after_its_rollback_in_one_batch_survives_a_crash() {
    let dir = quick_dir();
    let store = open(dir.path());
    write_together(&store, vec![prewrite(10), prewrite(20), rollback(20), prewrite(20)]).unwrap();
    let image = crash_image(dir.path());
    for store in [store, open(image.path())] {
        assert_eq!(store.unresolved_count(), 2);
        write_together(&store, vec![commit(10, 30), commit(20, 40)]).unwrap();
        barrier(&store);
        assert_eq!(rows(&store), [Row::of(10, 30), Row::of(20, 40)]);
        store.flush().unwrap();
        assert_eq!(metric(&store, "bundles"), 0);
    }
}

#[test]
fn a_large_transaction_is_split_and_joined() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let body = Bytes::from((0..100_000_u32).flat_map(u32::to_be_bytes).collect::<Vec<_>>());
    store.write(prewrite_of(11, body.clone())).unwrap();
    store.write(commit(11, 12)).unwrap();
    barrier(&store);
    let expected = Row { payload: body.clone(), ..Row::of(11, 12) };
    assert_eq!(rows(&store), std::slice::from_ref(&expected));
    assert_eq!(try_scan(&store, 0, 12).unwrap().len(), body.len().div_ceil(1 << 10));
    // Another prewrite is unresolved during a restart, and then read back from its fragments.
    store.write(prewrite_of(13, body.clone())).unwrap();
    drop(store);
    let store = open(dir.path());
    store.write(commit(13, 14)).unwrap();
    barrier(&store);
    assert_eq!(rows(&store), [expected, Row { payload: body, ..Row::of(13, 14) }]);
    store.flush().unwrap();
    assert_eq!(metric(&store, "pending_keys"), 0);
}

#[test]
fn repeated_binlogs_change_nothing_even_after_a_flush() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.write(prewrite(10)).unwrap();
    store.write(commit(10, 20)).unwrap();
    barrier(&store);
    for _ in 0..3 {
        store.write(prewrite(10)).unwrap();
        store.write(commit(10, 20)).unwrap();
        barrier(&store);
        assert_eq!((store.unresolved_count(), rows(&store)), (0, vec![Row::of(10, 20)]));
        store.flush().unwrap();
    }
    assert_eq!(store.gaps(), []);
    let conflict = store.write(prewrite_of(10, Bytes::from("other")));
    // The store has forgotten the transaction. So the prewrite is unresolved until its commit is
    // repeated, too.
    assert_eq!(conflict, Ok(()));
    store.write(commit(10, 20)).unwrap();
    assert_eq!(rows(&store), [Row::of(10, 20)]);
}

#[test]
fn fake_binlogs_are_delivered() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.write(prewrite(10)).unwrap();
    for ts in [11, 11, 12] {
        store.write(Write::Fake(CommitTs::new(ts))).unwrap();
    }
    barrier(&store);
    assert_eq!(store.watermark().raw(), 0);
    store.write(commit(10, 20)).unwrap();
    store.write(Write::Fake(CommitTs::new(15))).unwrap();
    barrier(&store);
    let expected = [Row::fake(11), Row::fake(12), Row::of(10, 20)];
    // The watermark had passed 15 before it arrived, so there is no record.
    assert_eq!(rows(&store)[..2], expected[..2]);
    drop(store);
    assert_eq!(
        rows(&open(dir.path())).len(),
        rows(&Store::open_read_only(dir.path()).unwrap()).len()
    );
}

#[test]
fn bundles_are_not_flushed_with_every_log_file() {
    let dir = quick_dir();
    let mut roomy = options();
    roomy.tuning.prewrite_flush_bytes = 1 << 20;
    let store = Store::open(dir.path(), roomy).unwrap();
    let mut expected = Vec::new();
    for start in (10..2000).step_by(10) {
        write_together(&store, vec![prewrite(start), commit(start, start + 5)]).unwrap();
        expected.push(Row::of(start, start + 5));
    }
    eventually("log files are made", || metric(&store, "log_flushes") >= 5);
    assert_eq!(
        metric(&store, "bundle_file_bytes"),
        0,
        "what is written there would be deleted soon after"
    );
    let image = crash_image(dir.path());
    let again = open(image.path());
    assert_eq!(rows(&again), expected);
    drop(again);
    store.close().unwrap();
    assert_eq!(rows(&open(dir.path())), expected);
}

#[test]
fn a_scan_knows_the_length_of_a_record_with_any_number_of_fragments() {
    let dir = quick_dir();
    let store = open(dir.path());
    for halves in 1..=70 {
        let start = 10 * halves as u64;
        let length = halves * options().tuning.fragment_bytes / 2;
        store.write(prewrite_of(start, vec![7; length].into())).unwrap();
        store.write(commit(start, start + 1)).unwrap();
        barrier(&store);
        let mut scan = store.scan(range(start, start + 1)).unwrap();
        let first = scan.next_batch(0).unwrap().remove(0);
        assert_eq!(scan.payload_len(&first), Ok(length as u64));
    }
}
