//! `Store/Schema`: sends the schema history, once it reaches the version that the reader needs.

use std::time::Duration;

use binlog_catalog::{TableFilter, precedes_start};
use binlog_proto::store as wire;
use binlog_proto::store::{ObjectKind, SchemaObject, SchemaResponse as Response};
use binlog_storage::{SchemaEntry, SchemaRelevance, Store};
use binlog_types::{CommitTs, JobId, SchemaVersion};
use futures::stream::try_unfold;
use prost::Message;
use tonic::Status;

use super::pump::Responses;
use super::{reader, status};
use crate::context::SharedContext;
use crate::schema_outline::{Chosen, ReaderStart, Wanted};

const BATCH_BYTES: usize = 1 << 20;

/// Keeps the outline of the history current until the pump stops.
pub(crate) async fn keep_outline_current(context: SharedContext) {
    let mut versions = context.schema.subscribe();
    loop {
        let shared = context.clone();
        // Ignore errors here: the next reader gets the same error, and reports it.
        let _ = reader::run_blocking(move || {
            shared.schema_outline.preload(&shared.store, || shared.stop.is_cancelled())
        })
        .await;
        if !matches!(context.stop.run_until_cancelled(versions.changed()).await, Some(Ok(()))) {
            return;
        }
    }
}

/// Waits until the history contains the requested version and job, then reads the history batch by
/// batch.
pub(super) async fn read(
    context: &SharedContext,
    request: &wire::SchemaRequest,
    tables: Option<TableFilter>,
) -> Result<Responses<wire::SelectedSchemaResponse>, Status> {
    wait_for_history(context, request).await?;
    let shared = context.clone();
    let store = context.store.clone();
    let after = SchemaVersion(request.after_version);
    let needed_job = request.need_job;
    let base = ReaderStart {
        version: SchemaVersion(request.base_version),
        ts: CommitTs::new(request.base_ts),
    };
    // Read the version first, so that the objects include everything up to it.
    let complete = store.schema_version();
    let chosen = reader::run_blocking(move || {
        let mut chosen =
            shared.schema_outline.choose(&shared.store, &Wanted { after, base, tables })?;
        if needed_job > 0 {
            let job = shared.store.schema_object(ObjectKind::Job as u8, needed_job)?;
            chosen.objects.extend(
                job.iter().map(SchemaEntry::schema_id).filter(|id| id.schema_version <= after),
            );
            chosen.objects.sort();
        }
        Ok::<_, binlog_storage::Error>(chosen)
    });
    let Chosen { objects, omitted_tables, omitted_jobs } =
        chosen.await.map_err(|e| e.into_status())?.map_err(|e| status::from_store_error(&e))?;
    let entries = objects.into_iter().map(move |id| {
        let entry = store.schema_entry(id).map_err(|e| status::from_store_error(&e))?;
        entry.ok_or_else(|| {
            Status::unavailable("GC has changed the schema history meanwhile: ask again")
        })
    });
    // There is at least one response, because the client needs `complete_version`.
    let first = wire::SelectedSchemaResponse { schema: None, omitted_tables, omitted_jobs };
    Ok(Box::pin(try_unfold(Some((entries, first)), move |rest| async move {
        let Some((mut entries, mut response)) = rest else { return Ok(None) };
        let next = reader::run_blocking(move || {
            response.schema = Some(next_response(&mut entries, complete)?);
            let has_more = entries.len() > 0;
            let rest = has_more.then(|| (entries, wire::SelectedSchemaResponse::default()));
            Ok(Some((response, rest)))
        });
        next.await.map_err(|e| e.into_status())?
    })))
}

/// Deletes obsolete schema versions. For each object, only the newest version at or before `ts` can
/// still be needed.
pub(crate) fn gc_history(store: &Store, ts: CommitTs) -> Result<usize, binlog_storage::Error> {
    let relevance = |entry: &SchemaEntry| {
        // If an entry cannot be decoded, keep it, so that a reader gets an error that names the
        // entry.
        let decoded = SchemaObject::decode(entry.value.clone()).ok();
        match decoded.filter(|object| precedes_start(object, SchemaVersion(0), ts)) {
            Some(object) if object.dropped => SchemaRelevance::NotNeeded,
            Some(_) => SchemaRelevance::NeededIfLast,
            None => SchemaRelevance::MayBeNeeded,
        }
    };
    store.gc_schema(relevance, ObjectKind::Job as u8)
}

async fn wait_for_history(
    context: &SharedContext,
    request: &wire::SchemaRequest,
) -> Result<(), Status> {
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
        let store = store.clone();
        let job = request.need_job;
        let job_entries =
            reader::run_blocking(move || store.schema_object(ObjectKind::Job as u8, job))
                .await
                .map_err(|e| e.into_status())?
                .map_err(|e| status::from_store_error(&e))?;
        if job_entries.is_empty() {
            return Ok(Some(MissingHistory::Job(JobId(request.need_job))));
        }
    }
    Ok(None)
}

/// Builds a response from the next entries, about 1 MiB of them.
fn next_response(
    entries: &mut impl Iterator<Item = Result<SchemaEntry, Status>>,
    complete: SchemaVersion,
) -> Result<Response, Status> {
    let mut response = Response { complete_version: complete.0, ..Response::default() };
    let mut bytes = 0;
    while bytes < BATCH_BYTES
        && let Some(entry) = entries.next().transpose()?
    {
        let object = decode_entry(&entry)?;
        match object.kind() {
            ObjectKind::EnforcedIndexes => response.steps.push(object),
            _ => response.objects.push(object),
        }
        bytes += entry.value.len();
    }
    Ok(response)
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
        return Err(format!(
            "schema object id {id} version {schema_version} has the unknown kind {kind}"
        ));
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
        let mut entries = (0..5).map(|id| Ok(entry(id, BATCH_BYTES / 2)));
        for expected in [&[0, 1][..], &[2, 3], &[4], &[]] {
            let response = next_response(&mut entries, SchemaVersion(9)).unwrap();
            assert_eq!(Vec::from_iter(response.objects.iter().map(|o| o.id)), expected);
            assert_eq!(response.complete_version, 9);
        }
    }

    #[test]
    fn gc_keeps_the_objects_that_the_oldest_record_needs() {
        use ObjectKind::{EnforcedIndexes, Job, Table};
        let object = |kind: ObjectKind, id, version, made, dropped| {
            let json = if dropped { bytes::Bytes::new() } else { format!("{id}@{version}").into() };
            let kind = kind as i32;
            let finished_ts = made;
            let object = SchemaObject {
                kind,
                id,
                schema_version: version,
                finished_ts,
                json,
                dropped,
                parent_id: 1,
            };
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
        // The oldest record is above 250. It needs table 7 as of 200, and table 9, which is dropped
        // only later.
        assert_eq!(gc_history(&store, CommitTs::new(250)), Ok(6));
        assert_eq!(
            remaining(&store),
            [(53, 0), (9, 1), (7, 2), (7, 2), (7, 3), (51, 3), (7, 3), (9, 4)]
        );
        assert_eq!(gc_history(&store, CommitTs::new(250)), Ok(0));
        assert_eq!(gc_history(&store, CommitTs::new(400)), Ok(6));
        assert_eq!(remaining(&store), [(7, 3), (7, 3)], "the table, and its last step");
    }

    #[test]
    fn objects_without_kind_are_refused() {
        let error = encode_entry(&SchemaObject::default()).unwrap_err();
        assert!(error.contains("has the unknown kind 0"), "{error}");
    }
}
