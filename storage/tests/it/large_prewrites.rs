//! A large prewrite holds up no small write.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use binlog_storage::{Error, FailPoint, FailPoints, Store};
use binlog_types::Ts;

use crate::failures::Answers;
use crate::support::*;

/// The compression of each fragment ends only after a small write has got its result.
#[test]
fn no_small_write_waits_for_the_compression_of_a_large_prewrite() {
    let dir = quick_dir();
    let (begin, begun) = std::sync::mpsc::channel();
    let (end, may_end) = std::sync::mpsc::channel::<()>();
    let may_end = Mutex::new(may_end);
    let mut hooked = unsynced();
    let fragments = large_payload(10).len().div_ceil(hooked.tuning.fragment_bytes) as u64;
    hooked.tuning.failpoints = FailPoints::new(move |at| {
        if at == FailPoint::BeforePacking {
            begin.send(()).unwrap();
            may_end.lock().unwrap().recv().unwrap();
        }
        None
    });
    let store = Store::open(dir.path(), hooked).unwrap();
    // If the test fails, this must be dropped before the store, which waits for its threads.
    let end = end;
    let large: Arc<Answers> = Arc::default();
    store.submit(vec![(1, prewrite_of(10, large_payload(10)))], &large.sink());
    for start in 100..100 + fragments {
        eventually("a compression begins", || begun.try_recv().is_ok());
        let small: Arc<Answers> = Arc::default();
        store.submit(vec![(1, prewrite(start)), (2, rollback(start))], &small.sink());
        assert!(small.failed(2).is_empty());
        assert!(large.0.lock().unwrap().is_empty(), "its last fragment is not stored yet");
        end.send(()).unwrap();
    }
    assert!(large.failed(1).is_empty());
    store.write(commit(10, 999)).unwrap();
    barrier(&store);
    assert_eq!(rows(&store), [Row { payload: large_payload(10), ..Row::of(10, 999) }]);
}

#[test]
fn a_failure_or_panic_of_the_packer_poisons_the_store_and_loses_nothing() {
    for panics in [false, true] {
        let dir = quick_dir();
        let mut hooked = unsynced();
        let passes = AtomicUsize::new(0);
        hooked.tuning.failpoints = FailPoints::new(move |at| {
            let fails =
                at == FailPoint::BeforePacking && passes.fetch_add(1, Ordering::SeqCst) == 5;
            assert!(!(fails && panics), "a bug in the packer");
            fails.then(|| "no memory".to_owned())
        });
        let store = Store::open(dir.path(), hooked).unwrap();
        store.write(prewrite(20)).unwrap();
        let result = store.write(prewrite_of(10, large_payload(10)));
        assert!(matches!(result, Err(Error::Poisoned { .. })), "{result:?}");
        assert!(store.poison_reason().is_some());
        drop(store);
        let store = open(dir.path());
        assert_eq!(store.lookup(Ts::new(10)).unwrap(), [], "no fragment is left");
        store.write(commit(20, 21)).unwrap();
        barrier(&store);
        assert_eq!(rows(&store), [Row::of(20, 21)]);
    }
}

#[test]
fn small_writes_overtake_a_large_prewrite_that_arrives_with_them() {
    let dir = quick_dir();
    let store = Store::open(dir.path(), unsynced()).unwrap();
    let answers: Arc<Answers> = Arc::default();
    let writes = [
        prewrite_of(10, large_payload(10)),
        prewrite(20),
        rollback(10),
        prewrite_of(30, large_payload(30)),
        commit(20, 98),
    ];
    store.submit((1..).zip(writes).collect(), &answers.sink());
    eventually("all are answered", || answers.0.lock().unwrap().len() == 5);
    let order = Vec::from_iter(answers.0.lock().unwrap().iter().map(|(token, _)| *token));
    assert_eq!(order, [2, 5, 1, 3, 4], "the rollback stays behind its prewrite");
    assert!(answers.failed(5).is_empty());
    store.write(commit(30, 99)).unwrap();
    barrier(&store);
    let large = Row { payload: large_payload(30), ..Row::of(30, 99) };
    assert_eq!(rows(&store), [Row::of(20, 98), large]);
}
