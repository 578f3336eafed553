//! Prevents a second arbiter from applying the same topic to the same downstream, where it would
//! overwrite newer rows with older ones.

use std::time::Duration;

use binlog_fs::FileLock;
use binlog_sql_client::{Destination, Session, lock_file};

use crate::error::Error;
use crate::settings::Settings;

/// After an arbiter was killed, the server releases its lock with a short delay.
const WAIT_SECONDS: u32 = 5;
/// After this time, the server releases the lock of an arbiter whose machine has failed.
const IDLE_SECONDS: u32 = 60;
const RENEW_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) enum Lock {
    Server { session: Session, name: String, topic: String },
    File { _lock: FileLock },
}

impl Lock {
    pub(crate) async fn take(settings: &Settings) -> Result<Self, Error> {
        let topic = settings.topic.clone();
        if let Destination::Sqlite(path) = &settings.destination {
            let path = path.with_added_extension(format!("{topic}.lock"));
            let lock = lock_file(&path, 0)
                .await
                .map_err(Error::system(format!("lock {}", path.display())))?;
            return lock.map(|lock| Lock::File { _lock: lock }).ok_or(Error::Locked { topic });
        }
        let unavailable =
            |error: binlog_sql_client::Error| Error::DestinationUnavailable(error.into());
        let mut session = Session::open(&settings.destination).await.map_err(unavailable)?;
        let name = format!("tidb_binlog_arbiter_{}", settings.sink.cluster_id);
        if !session.lock(&name, WAIT_SECONDS, IDLE_SECONDS).await.map_err(unavailable)? {
            return Err(Error::Locked { topic });
        }
        Ok(Lock::Server { session, name, topic })
    }

    /// Keeps the lock, and takes it again after a lost connection. Returns only if another arbiter
    /// has taken it.
    pub(crate) async fn keep(&mut self) -> Error {
        let Lock::Server { session, name, topic } = self else {
            return std::future::pending().await;
        };
        loop {
            tokio::time::sleep(RENEW_INTERVAL).await;
            match session.lock(name, WAIT_SECONDS, IDLE_SECONDS).await {
                Ok(true) => {}
                Ok(false) => return Error::Locked { topic: topic.clone() },
                // Do not give up here: the sink stops the arbiter if the server stays down.
                Err(error) => {
                    tracing::warn!(%error, "cannot renew the lock of the topic; trying again")
                }
            }
        }
    }
}
