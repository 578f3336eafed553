//! Copies the schema history of a TiDB cluster into the store. This runs in the background and
//! never delays writes.

use std::time::Duration;

use binlog_catalog::same_object;
use binlog_cluster::{POLL_INTERVAL, PdClient, SchemaFollower, SchemaStorage, SchemaStorageError};
use binlog_proto::store::SchemaObject;
use binlog_storage::{SchemaEntry, Store};
use binlog_types::SchemaVersion;
use prost::Message as _;

use crate::context::SharedContext;
use crate::serving::grpc::schema::encode_entry;

/// After a request, the follower polls at short intervals for this long.
const EAGER_DURATION: Duration = Duration::from_secs(5);
/// The store's metadata entry with the highest job id that was read. The next start reads only
/// newer jobs.
const HIGHEST_JOB_META: &str = "schema-job-mark";

/// Runs until the pump stops.
pub(crate) async fn run(context: SharedContext, pd: PdClient) {
    let storage = PumpSchemaStorage(context.clone());
    let mut follower =
        SchemaFollower::new(pd, storage, context.schema.job_requests(), context.clock.clone());
    let mut eager_until = Duration::ZERO;
    let mut last_failure = String::new();
    context.schema.set_followed_through(follower.complete_at());
    loop {
        let is_complete = tokio::select! {
            () = context.stop.cancelled() => return,
            polled = follower.poll() => match polled {
                Ok(is_complete) => {
                    last_failure.clear();
                    is_complete
                }
                Err(error) => {
                    let failure = error.to_string();
                    if failure != last_failure {
                        tracing::warn!(%error, "cannot update the schema history; trying again. \
                            The pump still stores binlogs, but drainers may have to wait for new \
                            table definitions");
                        last_failure = failure;
                    }
                    true
                }
            },
        };
        context.schema.set_followed_through(follower.complete_at());
        let is_eager = !is_complete || context.clock.monotonic() < eager_until;
        let pause = if is_eager { POLL_INTERVAL.busy } else { POLL_INTERVAL.idle };
        tokio::select! {
            () = context.stop.cancelled() => return,
            () = tokio::time::sleep(pause) => {}
            () = context.schema.wait_for_poll_request() => {
                eager_until = context.clock.monotonic() + EAGER_DURATION;
                // Limits the rate of polls when many readers wait.
                tokio::time::sleep(POLL_INTERVAL.busy / 5).await;
            }
        }
    }
}

/// Lets the follower store schema objects in the pump's store.
struct PumpSchemaStorage(SharedContext);

impl SchemaStorage for PumpSchemaStorage {
    fn complete_version(&self) -> SchemaVersion {
        self.0.store.schema_version()
    }

    fn highest_job(&self) -> Result<i64, SchemaStorageError> {
        let bytes = self.0.store.get_meta(HIGHEST_JOB_META)?;
        Ok(bytes.and_then(|b| b.as_ref().try_into().ok()).map_or(0, i64::from_be_bytes))
    }

    async fn save_highest_job(&self, job: i64) -> Result<(), SchemaStorageError> {
        let store = self.0.store.clone();
        run_blocking(move || store.put_meta(HIGHEST_JOB_META, &job.to_be_bytes())).await
    }

    fn has_object(&self, object: &SchemaObject) -> Result<bool, SchemaStorageError> {
        let entry = encode_entry(object)?;
        Ok(!self.0.store.schema_object(entry.kind, entry.id)?.is_empty())
    }

    fn newest_objects(
        &self,
        through: SchemaVersion,
    ) -> Result<Vec<SchemaObject>, SchemaStorageError> {
        Ok(binlog_capture::newest_objects(&self.0.store, through)?)
    }

    async fn save(
        &self,
        objects: Vec<SchemaObject>,
        complete: SchemaVersion,
    ) -> Result<(), SchemaStorageError> {
        let entries = objects.iter().map(encode_entry).collect::<Result<Vec<_>, _>>()?;
        let store = self.0.store.clone();
        run_blocking(move || match store.put_schema(entries.clone(), complete) {
            Err(binlog_storage::Error::SchemaConflict { .. }) => {
                store.put_schema(without_known_entries(&store, entries)?, complete)
            }
            result => result,
        })
        .await?;
        self.0.schema.notify_readers(&self.0.store);
        Ok(())
    }
}

/// Removes the entries that the store already has, possibly encoded differently. The encoding can
/// differ if an object was read from TiKV before its job reached the history. An entry that
/// contradicts the store stays in the list, and the store refuses it.
fn without_known_entries(
    store: &Store,
    entries: Vec<SchemaEntry>,
) -> Result<Vec<SchemaEntry>, binlog_storage::Error> {
    let mut new_entries = Vec::with_capacity(entries.len());
    for entry in entries {
        let known = store.schema_object(entry.kind, entry.id)?;
        let known = known.into_iter().find(|known| known.schema_version == entry.schema_version);
        let is_stored = known.is_some_and(|known| {
            let decode = |entry: &SchemaEntry| SchemaObject::decode(entry.value.clone());
            matches!((decode(&known), decode(&entry)), (Ok(a), Ok(b)) if same_object(&a, &b))
        });
        if !is_stored {
            new_entries.push(entry);
        }
    }
    Ok(new_entries)
}

async fn run_blocking(
    work: impl FnOnce() -> Result<(), binlog_storage::Error> + Send + 'static,
) -> Result<(), SchemaStorageError> {
    Ok(tokio::task::spawn_blocking(work).await??)
}
