//! Uploads closed binlog files on its own thread, and deletes old objects.
//!
//! **Invariant:** an upload begins only after the previous one has completed, so the bucket never
//! has a gap.

use std::collections::VecDeque;
use std::fs;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use binlog_object_store::{Bucket, WriterLock};
use binlog_types::Backoff;
use parking_lot::{Condvar, Mutex};

use crate::files::upload_dir::list_objects;
use crate::files::{Error, FileInfo};

const FIRST_PAUSE: Duration = Duration::from_millis(200);
const MAX_PAUSE: Duration = Duration::from_secs(10);

/// Selects the oldest objects for deletion. The newest object always stays.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OldObjects {
    /// Selects objects that were written at or before this time, in milliseconds since 1970.
    pub(crate) through_millis: u64,
    /// Objects with this number or a higher one are kept.
    pub(crate) keep_from: u64,
}

/// The handle of the thread. Dropping it stops the thread after its current request, and does not
/// wait.
#[derive(Debug)]
pub(crate) struct Uploader {
    shared: Arc<Shared>,
    thread: JoinHandle<()>,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// The files that are not in the bucket yet, oldest first.
    files: VecDeque<FileInfo>,
    to_delete: Option<OldObjects>,
    /// The last attempt has failed.
    is_failing: bool,
    must_stop: bool,
    /// Why the thread has ended.
    end: Option<Result<(), Error>>,
}

impl Shared {
    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state.lock());
        self.changed.notify_all();
    }

    /// Returns whether `is_done` became true within `timeout`.
    fn wait(&self, timeout: Duration, is_done: impl Fn(&State) -> bool) -> bool {
        let mut state = self.state.lock();
        self.changed.wait_while_for(&mut state, |state| !is_done(state), timeout);
        is_done(&state)
    }
}

impl Uploader {
    pub(crate) fn start(bucket: Bucket, lock: WriterLock) -> Self {
        let shared = Arc::new(Shared::default());
        let worker = Worker { bucket, lock, shared: Arc::clone(&shared) };
        let thread = thread::spawn(move || {
            let end = worker.run();
            let shared = Arc::clone(&worker.shared);
            // This releases the lock.
            drop(worker);
            shared.change(|state| state.end = Some(end));
        });
        Uploader { shared, thread }
    }

    /// Uploads the file after the earlier ones, and then removes it.
    pub(crate) fn upload(&self, file: FileInfo) {
        self.shared.change(|state| state.files.push_back(file));
    }

    /// Starts to delete objects.
    pub(crate) fn delete(&self, old: OldObjects) {
        self.shared.change(|state| state.to_delete = Some(old));
    }

    /// How many files are not in the bucket yet.
    pub(crate) fn waiting(&self) -> usize {
        self.shared.state.lock().files.len()
    }

    /// Fails if the thread has ended.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let is_finished = self.thread.is_finished();
        match self.shared.state.lock().end.take() {
            Some(end) => end,
            None if is_finished => Err(Error::UploadsEnded),
            None => Ok(()),
        }
    }

    /// Waits until all files are uploaded. Does not wait for the end of an outage.
    pub(crate) fn wait_for_uploads(&self, timeout: Duration) {
        self.shared.wait(timeout, |state| {
            state.files.is_empty() || state.is_failing || state.end.is_some()
        });
    }

    /// Stops the thread, and waits until it has released the lock. Does not wait for the end of an
    /// outage.
    pub(crate) fn stop(self, timeout: Duration) {
        self.shared.change(|state| state.must_stop = true);
        self.shared.wait(timeout, |state| state.is_failing || state.end.is_some());
    }
}

impl Drop for Uploader {
    fn drop(&mut self) {
        self.shared.change(|state| state.must_stop = true);
    }
}

struct Worker {
    bucket: Bucket,
    lock: WriterLock,
    shared: Arc<Shared>,
}

impl Worker {
    fn run(&self) -> Result<(), Error> {
        loop {
            let mut state = self.shared.state.lock();
            let is_idle = |state: &mut State| {
                !state.must_stop && state.files.is_empty() && state.to_delete.is_none()
            };
            self.shared.changed.wait_while(&mut state, is_idle);
            if state.must_stop {
                return Ok(());
            }
            let file = state.files.front().cloned();
            let to_delete = state.to_delete.take();
            drop(state);
            if let Some(file) = file {
                self.upload(&file)?;
            }
            if let Some(old) = to_delete
                && let Err(error) = self.delete(old)
            {
                tracing::warn!(%error, "cannot delete old binlog files; trying again in an hour");
            }
        }
    }

    /// Tries until the upload is complete, or the thread must stop.
    fn upload(&self, file: &FileInfo) -> Result<(), Error> {
        let name = &file.name.text;
        let mut backoff = Backoff::new(FIRST_PAUSE, MAX_PAUSE);
        while let Err(error) = self.lock.check().and_then(|()| self.bucket.upload(name, &file.path))
        {
            if !error.is_transient() {
                return Err(error.into());
            }
            let pause = backoff.next_pause();
            tracing::warn!(%error, file = name, ?pause, "cannot upload a binlog file; the \
                checkpoint waits. Trying again");
            self.shared.change(|state| state.is_failing = true);
            if self.shared.wait(pause, |state| state.must_stop) {
                return Ok(());
            }
        }
        tracing::info!(file = name, "uploaded a binlog file");
        // After a stop, the directory may belong to the next writer.
        if !self.must_stop() {
            fs::remove_file(&file.path).map_err(Error::writing(&file.path))?;
        }
        self.shared.change(|state| {
            state.files.pop_front();
            state.is_failing = false;
        });
        Ok(())
    }

    fn delete(&self, OldObjects { through_millis, keep_from }: OldObjects) -> Result<(), Error> {
        let mut objects = list_objects(&self.bucket)?;
        // The next start needs the number and the last record of the newest object.
        objects.pop();
        let old = objects.iter().take_while(|(name, object)| {
            name.index < keep_from && object.modified_millis <= through_millis
        });
        for (name, _) in old {
            if self.must_stop() {
                break;
            }
            self.lock.check()?;
            self.bucket.delete(&name.text)?;
            tracing::info!(
                file = name.text,
                "deleted a binlog file that is older than the retention"
            );
        }
        Ok(())
    }

    fn must_stop(&self) -> bool {
        self.shared.state.lock().must_stop
    }
}
