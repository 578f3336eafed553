//! `Store/Schema`: sends the schema history, once it reaches the version that the reader needs.

use std::time::Duration;

use binlog_catalog::precedes_start;
use binlog_proto::store as wire;
use binlog_proto::store::{ObjectKind, SchemaObject, SchemaResponse as Response};
use binlog_storage::{SchemaEntry, SchemaRelevance, Store};
use binlog_types::{CommitTs, JobId, SchemaVersion};
use prost::Message;
use tonic::Status;

use super::{reader, status};
use crate::context::SharedContext;

const BATCH_BYTES: usize = 1 << 20;

/// Waits until the history contains the requested version and job, then returns the history in batches.
pub(super) async fn read(
    context: &SharedContext,
    request: &wire::SchemaRequest,
) -> Result<Vec<Response>, Status> {
    wait_for_history(context, request).await?;
    let store = context.store.clone();
    let (after, needed_job) = (SchemaVersion(request.after_version), request.need_job);
    let start = ReaderStart { version: SchemaVersion(request.base_version), ts: request.base_ts };
    let (entries, complete) = reader::run_blocking(move || {
        // Read the version first, so that `entries` includes everything up to `complete`.
        let complete = store.schema_version();
        let mut entries = if start.is_none() {
            store.schema(after)?
        } else {
            store.schema_for_reader(after, |entry| start.relevance_of(entry), ObjectKind::Job as u8)?
        };
        if needed_job > 0 {
            let job_entries = store.schema_object(ObjectKind::Job as u8, needed_job)?;
            entries.extend(job_entries.into_iter().filter(|entry| entry.schema_version <= after));
            entries.sort_by_key(|e| (e.schema_version, e.kind, e.id));
        }
        Ok::<_, binlog_storage::Error>((entries, complete))
    })
    .await
    .map_err(|e| e.into_status())?
    .map_err(|e| status::from_store_error(&e))?;
    to_responses(&entries, complete)
}

/// The position at which the client starts to read records. The client does not need schema versions that were
/// superseded before this position. See `base_version` in `store.proto`.
#[derive(Clone, Copy)]
struct ReaderStart {
    version: SchemaVersion,
    ts: u64,
}

impl ReaderStart {
    fn is_none(self) -> bool {
        self.version.0 <= 0 && self.ts == 0
    }

    /// Classifies an entry by whether it precedes this position and, if so, whether it drops its object.
    fn relevance_of(self, entry: &SchemaEntry) -> SchemaRelevance {
        // If an entry cannot be decoded, keep it, so that the reader gets an error that names the entry.
        let decoded = SchemaObject::decode(entry.value.clone()).ok();
        match decoded.filter(|object| precedes_start(object, self.version, CommitTs::new(self.ts))) {
            Some(object) if object.dropped => SchemaRelevance::NotNeeded,
            Some(_) => SchemaRelevance::NeededIfLast,
            None => SchemaRelevance::MayBeNeeded,
        }
    }
}

/// Deletes obsolete schema versions. For each object, only the newest version at or before `ts` can still be needed.
pub(crate) fn gc_history(store: &Store, ts: CommitTs) -> Result<usize, binlog_storage::Error> {
    let start = ReaderStart { version: SchemaVersion(0), ts: ts.raw() };
    store.gc_schema(|entry| start.relevance_of(entry), ObjectKind::Job as u8)
}

async fn wait_for_history(context: &SharedContext, request: &wire::SchemaRequest) -> Result<(), Status> {
    let start = context.clock.monotonic();
    let timeout = Duration::from_millis(request.wait_millis);
    let mut versions = context.schema.subscribe();
    loop {
        let known = *versions.borrow_and_update();
        let missing = find_missing(&context.store, known, request).await?;
        let Some(missing) = missing else { return Ok(()) };
        let missing = match missing {
            MissingHistory::Version(version) => {
                context.schema.request_poll();
                format!("version {version}")
            }
            MissingHistory::Job(job) => {
                context.schema.request_job(job);
                format!("job {job}")
            }
        };
        let remaining = timeout.saturating_sub(context.elapsed_since(start));
        if remaining.is_zero() {
            return Err(status::schema_not_yet(&missing, known));
        }
        tokio::select! {
            () = context.stop.cancelled() => return Err(status::stopping()),
            changed = versions.changed() => changed.map_err(|_| status::stopping())?,
            () = tokio::time::sleep(remaining) => {}
        }
    }
}

/// What the client needs and the history does not contain yet.
enum MissingHistory {
    Version(i64),
    Job(JobId),
}

async fn find_missing(
    store: &Store,
    known: SchemaVersion,
    request: &wire::SchemaRequest,
) -> Result<Option<MissingHistory>, Status> {
    if known.0 < request.need_version {
        return Ok(Some(MissingHistory::Version(request.need_version)));
    }
    if request.need_job > 0 {
        let (store, job) = (store.clone(), request.need_job);
        let job_entries = reader::run_blocking(move || store.schema_object(ObjectKind::Job as u8, job))
            .await
            .map_err(|e| e.into_status())?
            .map_err(|e| status::from_store_error(&e))?;
        if job_entries.is_empty() {
            return Ok(Some(MissingHistory::Job(JobId(request.need_job))));
        }
    }
    Ok(None)
}

/// Distributes the entries over responses of about 1 MiB.
fn to_responses(entries: &[SchemaEntry], complete: SchemaVersion) -> Result<Vec<Response>, Status> {
    let mut responses = Vec::new();
    let empty_response = Response { complete_version: complete.0, ..Response::default() };
    let mut response = empty_response.clone();
    let mut bytes = 0;
    for entry in entries {
        let object = decode_entry(entry)?;
        match object.kind() {
            ObjectKind::EnforcedIndexes => response.steps.push(object),
            _ => response.objects.push(object),
        }
        bytes += entry.value.len();
        if bytes >= BATCH_BYTES {
            responses.push(std::mem::replace(&mut response, empty_response.clone()));
            bytes = 0;
        }
    }
    // Always send at least one response, because the client needs `complete_version`.
    if bytes > 0 || responses.is_empty() {
        responses.push(response);
    }
    Ok(responses)
}

fn decode_entry(entry: &SchemaEntry) -> Result<SchemaObject, Status> {
    SchemaObject::decode(entry.value.clone()).map_err(|e| {
        Status::data_loss(format!(
            "schema object kind {} id {} version {}: {e}",
            entry.kind, entry.id, entry.schema_version
        ))
    })
}

/// Encodes an object for the store.
pub(crate) fn encode_entry(object: &SchemaObject) -> Result<SchemaEntry, String> {
    if object.kind() == ObjectKind::Unspecified {
        let SchemaObject { id, schema_version, kind, .. } = object;
        return Err(format!("schema object id {id} version {schema_version} has the unknown kind {kind}"));
    }
    Ok(binlog_capture::schema_entry(object))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(id: i64, size: usize) -> SchemaEntry {
        let object = SchemaObject {
            kind: ObjectKind::Table as i32,
            id,
            json: vec![b'x'; size].into(),
            ..Default::default()
        };
        encode_entry(&object).unwrap()
    }

    #[test]
    fn large_histories_are_cut_and_empty_ones_are_answered() {
        let entries: Vec<_> = (0..5).map(|id| entry(id, BATCH_BYTES / 2)).collect();
        let responses = to_responses(&entries, SchemaVersion(9)).unwrap();
        assert!(responses.len() > 1);
        let ids: Vec<i64> = responses.iter().flat_map(|r| &r.objects).map(|o| o.id).collect();
        assert_eq!(ids, [0, 1, 2, 3, 4]);
        let empty_response = to_responses(&[], SchemaVersion(9)).unwrap();
        assert_eq!((empty_response.len(), empty_response[0].complete_version), (1, 9));
    }

    #[test]
    fn gc_keeps_the_objects_that_the_oldest_record_needs() {
        use ObjectKind::{EnforcedIndexes, Job, Table};
        let object = |kind: ObjectKind, id, version, made, dropped| {
            let json = if dropped { bytes::Bytes::new() } else { format!("{id}@{version}").into() };
            let (kind, finished_ts) = (kind as i32, made);
            let object =
                SchemaObject { kind, id, schema_version: version, finished_ts, json, dropped, parent_id: 1 };
            encode_entry(&object).unwrap()
        };
        let dir = tempfile::tempdir().unwrap();
        let node = binlog_types::NodeId::new("pump").unwrap();
        let clock = binlog_types::SystemClock::handle();
        let options = binlog_storage::Options::new(binlog_types::ClusterId(1), node, clock);
        let store = Store::open(dir.path(), options).unwrap();
        let entries = vec![
            object(Table, 7, 1, 100, false),
            object(Table, 7, 2, 200, false),
            object(Table, 7, 3, 300, false),
            object(Table, 8, 1, 100, false),
            object(Table, 8, 2, 150, true),
            // Two DDLs that dropped indexes.
            object(EnforcedIndexes, 7, 1, 90, false),
            object(EnforcedIndexes, 7, 2, 190, false),
            object(EnforcedIndexes, 7, 3, 290, false),
            object(Table, 9, 1, 100, false),
            object(Table, 9, 4, 300, true),
            object(Job, 50, 2, 200, false),
            object(Job, 51, 3, 300, false),
            // A job that was rolled back has no version.
            object(Job, 52, 0, 200, false),
            object(Job, 53, 0, 300, false),
        ];
        store.put_schema(entries, SchemaVersion(4)).unwrap();
        let remaining = |store: &Store| -> Vec<_> {
            let all = store.schema(SchemaVersion(-1)).unwrap();
            all.into_iter().map(|entry| (entry.id, entry.schema_version.0)).collect()
        };
        assert_eq!(gc_history(&store, CommitTs::new(89)), Ok(0));
        assert_eq!(remaining(&store).len(), 14);
        // The oldest record is above 250. It needs table 7 as of 200, and table 9, which is dropped only later.
        assert_eq!(gc_history(&store, CommitTs::new(250)), Ok(6));
        assert_eq!(remaining(&store), [(53, 0), (9, 1), (7, 2), (7, 2), (7, 3), (51, 3), (7, 3), (9, 4)]);
        assert_eq!(gc_history(&store, CommitTs::new(250)), Ok(0));
        assert_eq!(gc_history(&store, CommitTs::new(400)), Ok(6));
        assert_eq!(remaining(&store), [(7, 3), (7, 3)], "the table, and its last step");
    }

    #[test]
    fn objects_without_kind_are_refused() {
        assert!(encode_entry(&SchemaObject::default()).is_err());
    }
}
