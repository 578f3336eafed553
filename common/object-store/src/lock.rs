//! A lease that ensures that a prefix has a single writer.
//!
//! The holder renews the object `.lock` every few seconds with a conditional write, which fails if
//! anyone else has changed it. Another process may take over the lock once it has observed no
//! change for [`TAKEOVER_AFTER`]. The clocks of different machines are never compared.
//!
//! **Invariant:** [`WriterLock::check`] fails before another owner can take the lock.

use std::sync::Arc;
use std::time::Duration;

use object_store::{PutMode, UpdateVersion};
use parking_lot::Mutex;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::Error;
use crate::object::ObjectHandle;
use crate::request;

pub(crate) const LOCK_NAME: &str = ".lock";
const RENEW_INTERVAL: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long after a renewal the holder may begin an upload.
const VALID_FOR: Duration = Duration::from_secs(20);
const TAKEOVER_AFTER: Duration = Duration::from_secs(30);
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// The right to write to a prefix. Dropping it releases the lock.
#[derive(Debug)]
pub struct WriterLock {
    holder: Arc<Holder>,
    renewals: AbortHandle,
}

#[derive(Debug)]
struct Holder {
    object: ObjectHandle,
    /// The prefix, for messages.
    url: String,
    owner: String,
    /// A random id that distinguishes this holder from earlier ones with the same owner.
    token: String,
    state: Mutex<State>,
}

#[derive(Clone, Debug)]
struct State {
    /// When the last successful write began.
    renewed_at: Instant,
    /// Why the last renewal failed.
    failure: Option<Error>,
}

/// The content of the object, and its version.
struct Entry {
    owner: String,
    token: String,
    version: UpdateVersion,
}

impl WriterLock {
    pub(crate) fn take(object: ObjectHandle, url: String, owner: &str) -> Result<Self, Error> {
        let owner = owner.replace('\n', " ");
        let token = format!("{:016x}", rand::random::<u64>());
        let state = Mutex::new(State { renewed_at: Instant::now(), failure: None });
        let holder = Arc::new(Holder { object, url, owner, token, state });
        let taking = Arc::clone(&holder);
        let version = request::run(async move {
            let version = taking.take().await?;
            taking.check_conditional_writes().await?;
            Ok(version)
        })?;
        let renewals = request::spawn(Arc::clone(&holder).renew(version))?;
        Ok(WriterLock { holder, renewals })
    }

    /// Checks that this process is still the only writer. Call it before each upload.
    ///
    /// # Errors
    /// [`Error::Locked`] if another process has taken the lock, and [`Error::Local`] if the renewal
    /// task has crashed. Otherwise the reason why the lock was not renewed in time.
    pub fn check(&self) -> Result<(), Error> {
        // Read this first: the task also ends after it has recorded the loss of the lock.
        let has_ended = self.renewals.is_finished();
        match self.holder.check() {
            lost @ Err(Error::Locked { .. }) => lost,
            // The error must not be transient, or the caller would wait for a renewal forever.
            _ if has_ended => Err(Error::Local(format!(
                "the task that renews the lock on {} has crashed, which is a defect",
                self.holder.url
            ))),
            result => result,
        }
    }
}

impl Drop for WriterLock {
    fn drop(&mut self) {
        self.renewals.abort();
        if self.holder.check().is_ok() {
            let holder = Arc::clone(&self.holder);
            // If this fails, the next owner has to wait.
            let _ = request::run(async move {
                timeout(RELEASE_TIMEOUT, holder.release()).await.unwrap_or(Ok(()))
            });
        }
    }
}

impl Holder {
    fn check(&self) -> Result<(), Error> {
        let State { renewed_at, failure } = self.state.lock().clone();
        if let Some(error @ Error::Locked { .. }) = failure {
            return Err(error);
        }
        if renewed_at.elapsed() < VALID_FOR {
            return Ok(());
        }
        Err(failure.unwrap_or_else(|| self.unavailable("the store does not answer")))
    }

    async fn take(&self) -> Result<UpdateVersion, Error> {
        let mut first_seen: Option<(UpdateVersion, Instant)> = None;
        for _ in 0..2 * TAKEOVER_AFTER.as_millis() / POLL_INTERVAL.as_millis() {
            let previous = match self.read().await? {
                None => None,
                // Our earlier write succeeded, but its response was lost.
                Some(entry) if entry.token == self.token => return Ok(entry.version),
                Some(entry) if entry.owner == self.owner => Some(entry.version),
                Some(Entry { owner, version, .. }) => {
                    let (first_version, seen_at) = first_seen.get_or_insert_with(|| {
                        tracing::info!(
                            url = self.url,
                            owner,
                            "waiting to see whether the last writer still runs"
                        );
                        (version.clone(), Instant::now())
                    });
                    if version != *first_version {
                        return Err(Error::Locked { url: self.url.clone(), owner });
                    }
                    if seen_at.elapsed() < TAKEOVER_AFTER {
                        sleep(POLL_INTERVAL).await;
                        continue;
                    }
                    Some(version)
                }
            };
            if let Some(version) = self.write(previous).await? {
                return Ok(version);
            }
        }
        Err(self.unavailable("the lock keeps changing"))
    }

    /// Checks that the store enforces conditional writes, with two writes that must fail. Google
    /// Cloud Storage, for example, ignores the conditions.
    async fn check_conditional_writes(&self) -> Result<(), Error> {
        let wrong = UpdateVersion { e_tag: Some(format!("\"{:032x}\"", 0)), version: None };
        if self.put(None).await?.is_none() && self.put(Some(wrong)).await?.is_none() {
            return Ok(());
        }
        self.release().await?;
        let problem = "the store ignores the conditions of writes (If-Match, If-None-Match), so a \
                       second writer could replace objects. Use a store that supports them";
        Err(Error::Url { url: self.url.clone(), problem: problem.to_owned() })
    }

    async fn renew(self: Arc<Self>, mut version: UpdateVersion) {
        let mut pause = RENEW_INTERVAL;
        loop {
            sleep(pause).await;
            let failure = self.renew_once(&mut version).await.err();
            let is_lost = matches!(failure, Some(Error::Locked { .. }));
            pause = if failure.is_some() { POLL_INTERVAL } else { RENEW_INTERVAL };
            self.state.lock().failure = failure;
            if is_lost {
                return;
            }
        }
    }

    async fn renew_once(&self, version: &mut UpdateVersion) -> Result<(), Error> {
        let mut written = self.write(Some(version.clone())).await?;
        if written.is_none() {
            // The answer to one of our own writes may have been lost.
            let entry = self.read().await?;
            if let Some(other) = entry.as_ref().filter(|entry| entry.token != self.token) {
                return Err(Error::Locked { url: self.url.clone(), owner: other.owner.clone() });
            }
            // If the object is gone, another writer may have come and left.
            let Some(entry) = entry else {
                return Err(Error::Locked {
                    url: self.url.clone(),
                    owner: "it has removed the lock".to_owned(),
                });
            };
            written = self.write(Some(entry.version)).await?;
        }
        *version = written.ok_or_else(|| self.unavailable("the lock keeps changing"))?;
        Ok(())
    }

    async fn release(&self) -> Result<(), Error> {
        match self.read().await? {
            Some(entry) if entry.token == self.token => self.object.delete().await,
            _ => Ok(()),
        }
    }

    async fn read(&self) -> Result<Option<Entry>, Error> {
        let (bytes, meta) = match self.object.get(None).await {
            Err(Error::NotFound { .. }) => return Ok(None),
            result => result?,
        };
        let text = String::from_utf8_lossy(&bytes);
        let mut lines = text.lines().map(str::to_owned);
        let owner = lines.next().unwrap_or_default();
        let token = lines.next().unwrap_or_default();
        Ok(Some(Entry {
            owner,
            token,
            version: UpdateVersion { e_tag: meta.e_tag, version: meta.version },
        }))
    }

    /// Writes the lock object if it still has the version `previous` (compare-and-swap). Returns
    /// the new version, or `None` on a conflict.
    async fn write(&self, previous: Option<UpdateVersion>) -> Result<Option<UpdateVersion>, Error> {
        let written = self.put(previous.clone()).await?;
        if written.is_some() {
            return Ok(written);
        }
        let Some(previous) = previous else { return Ok(None) };
        if self.read().await?.is_none_or(|entry| entry.version.e_tag != previous.e_tag) {
            return Ok(None);
        }
        // The write was refused although the ETag matches. Retry without the ETag's quotes, as many
        // Ceph gateways require: https://github.com/slatedb/slatedb/issues/1818
        let e_tag = previous.e_tag.map(|tag| tag.trim_matches('"').to_owned());
        self.put(Some(UpdateVersion { e_tag, ..previous })).await
    }

    async fn put(&self, previous: Option<UpdateVersion>) -> Result<Option<UpdateVersion>, Error> {
        let started_at = Instant::now();
        // The version is a hash of the content, so each write needs new content.
        let text = format!("{}\n{}\n{:016x}\n", self.owner, self.token, rand::random::<u64>());
        let written =
            self.object.put(text.into(), previous.map_or(PutMode::Create, PutMode::Update)).await?;
        if written.is_some() {
            self.state.lock().renewed_at = started_at;
        }
        Ok(written.map(UpdateVersion::from))
    }

    fn unavailable(&self, reason: &str) -> Error {
        Error::Unavailable { action: "lock", url: self.url.clone(), reason: reason.to_owned() }
    }
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;

    use super::*;

    #[tokio::test]
    async fn a_crash_of_the_renewal_is_a_permanent_error_and_the_lock_is_still_released() {
        let url = "s3://binlog/x".to_owned();
        let store = Arc::new(InMemory::new());
        let object = ObjectHandle { store, path: LOCK_NAME.into(), url: url.clone() };
        // Only S3's answers are classified as `NotFound`, so take over an existing lock.
        object.put("me\nan earlier token\n".into(), PutMode::Create).await.unwrap();
        let mut lock = WriterLock::take(object.clone(), url, "me").unwrap();
        lock.check().unwrap();
        lock.renewals.abort();
        lock.renewals = request::spawn(async { panic!("a bug in the renewal") }).unwrap();
        while !lock.renewals.is_finished() {
            sleep(Duration::from_millis(1)).await;
        }
        let error = lock.check().unwrap_err();
        assert!(!error.is_transient() && error.to_string().contains("has crashed"), "{error}");
        drop(lock);
        assert!(object.get(None).await.is_err(), "the lock was not released");
    }
}
