//! Tests `Store::watermark_reaches`.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use binlog_storage::{Error, FailPoint, FailPoints, Store};
use binlog_types::CommitTs;

use crate::support::{barrier, commit, eventually, open, options, prewrite, quick_dir};

const TARGET: CommitTs = CommitTs::new(105);

/// A task that the test polls by hand, so that a lost wake-up fails the test instead of hanging it.
#[derive(Default)]
struct Task {
    is_woken: AtomicBool,
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::SeqCst);
    }
}

impl Task {
    fn is_woken(&self) -> bool {
        self.is_woken.load(Ordering::SeqCst)
    }
}

/// Polls once. The `Send` bound checks that multi-threaded runtimes can spawn the future.
fn poll<F: Future + Send>(task: &Arc<Task>, future: Pin<&mut F>) -> Poll<F::Output> {
    future.poll(&mut Context::from_waker(&Waker::from(Arc::clone(task))))
}

/// Starts waiting for [`TARGET`], runs `event`, and returns the result of the wait.
fn wait_across(store: &Store, event: impl FnOnce()) -> Poll<Result<(), Error>> {
    let task = Arc::new(Task::default());
    let mut wait = pin!(store.watermark_reaches(TARGET));
    assert!(poll(&task, wait.as_mut()).is_pending());
    event();
    eventually("the task is woken", || task.is_woken());
    poll(&task, wait)
}

#[test]
fn the_wait_ends_when_the_watermark_reaches_the_target() {
    let dir = quick_dir();
    let store = open(dir.path());
    store.write(prewrite(100)).unwrap();
    store.offer_ts(CommitTs::new(110));
    let result = wait_across(&store, || store.write(commit(100, 105)).unwrap());
    assert_eq!(result, Poll::Ready(Ok(())));
}

#[test]
fn closing_the_store_ends_the_wait() {
    let dir = quick_dir();
    let store = open(dir.path());
    let result = wait_across(&store, || store.close().unwrap());
    assert_eq!(result, Poll::Ready(Err(Error::Closed)));
}

#[test]
fn poisoning_the_store_ends_the_wait() {
    let dir = quick_dir();
    let is_armed = Arc::new(AtomicBool::new(false));
    let fails = Arc::clone(&is_armed);
    let mut options = options();
    options.tuning.failpoints = FailPoints::new(move |point| {
        (point == FailPoint::BeforeBatch && fails.load(Ordering::SeqCst)).then(|| "EIO".to_owned())
    });
    let store = Store::open(dir.path(), options).unwrap();
    let result = wait_across(&store, || {
        is_armed.store(true, Ordering::SeqCst);
        store.write(prewrite(100)).unwrap_err();
    });
    assert!(matches!(result, Poll::Ready(Err(Error::Poisoned { .. }))), "{result:?}");
}

#[test]
fn a_read_only_store_answers_immediately() {
    let dir = quick_dir();
    open(dir.path()).close().unwrap();
    let store = Store::open_read_only(dir.path()).unwrap();
    let task = Arc::new(Task::default());
    let reached = pin!(store.watermark_reaches(store.watermark()));
    assert_eq!(poll(&task, reached), Poll::Ready(Ok(())));
    let beyond = pin!(store.watermark_reaches(CommitTs::MAX));
    assert_eq!(poll(&task, beyond), Poll::Ready(Err(Error::ReadOnly)));
}

#[test]
fn only_the_latest_waker_is_woken_and_only_at_the_target() {
    let dir = quick_dir();
    let store = open(dir.path());
    let (first, second) = (Arc::new(Task::default()), Arc::new(Task::default()));
    let mut wait = pin!(store.watermark_reaches(TARGET));
    assert!(poll(&first, wait.as_mut()).is_pending());
    assert!(poll(&second, wait.as_mut()).is_pending());

    store.offer_ts(CommitTs::new(104));
    barrier(&store);
    assert!(!second.is_woken());

    store.offer_ts(TARGET);
    eventually("the task is woken", || second.is_woken());
    assert!(!first.is_woken());
}

#[test]
fn a_cancelled_wait_releases_its_waker() {
    let dir = quick_dir();
    let store = open(dir.path());
    let task = Arc::new(Task::default());
    let mut wait = Box::pin(store.watermark_reaches(TARGET));
    assert!(poll(&task, wait.as_mut()).is_pending());
    drop(wait);
    eventually("the waker is dropped", || Arc::strong_count(&task) == 1);
}
