//! Finds what the store holds under one timestamp, for debugging.
//!
//! A *commit marker* is the stored entry that holds a transaction's commit_ts. A *gap commit*
//! arrived without its prewrite, or after the watermark had passed it.

use binlog_types::{CommitTs, Fragment, Range, StartTs, Ts};
use bytes::{Bytes, BytesMut};

use crate::format::record;
use crate::pairing::queries::FoundCommit;
use crate::read::prewrite_reader::{self, PrewriteReader};
use crate::read::scan::Scan;
use crate::record::LookupResult;
use crate::rocks::Db;
use crate::shared::Shared;
use crate::{Commit, Error, Prewrite};
use std::sync::Arc;

/// The limit on payload bytes per lookup. A record can be gigabytes long, far more than debugging
/// needs.
const MAX_LOOKUP_BYTES: usize = 4 << 20;

/// Looks a timestamp up: first as the commit_ts of records, then as the start_ts of a transaction,
/// then as the commit_ts of a transaction whose record is missing.
pub(crate) fn lookup(shared: &Arc<Shared>, ts: Ts) -> Result<Vec<LookupResult>, Error> {
    let records = records_at(shared, CommitTs::from(ts), None)?;
    if !records.is_empty() {
        return Ok(records);
    }
    let db = shared.db()?;
    let start_ts = StartTs::from(ts);
    let found_commit = shared.pairing.lock().find_commit(start_ts);
    let known_commit_ts = found_commit.map(|commit| commit.commit_ts);
    if let Some(prewrite) = read_prewrite(shared, &db, start_ts, known_commit_ts)? {
        return Ok(vec![prewrite]);
    }
    let commit_result = |start_ts, commit_ts, marker_location| {
        let extra = match marker_location {
            Some(marker_location) => {
                PrewriteReader::default().read_extra(&db, start_ts, marker_location)?
            }
            None => Bytes::new(),
        };
        Ok(vec![LookupResult::Commit(Commit { start_ts, commit_ts, extra })])
    };
    if let Some(FoundCommit { commit_ts, marker_location }) = found_commit {
        // If the watermark has passed the transaction, its record is in the column family `log`.
        let record = records_at(shared, commit_ts, Some(start_ts))?;
        if !record.is_empty() {
            return Ok(record);
        }
        return commit_result(start_ts, commit_ts, marker_location);
    }
    let commit_ts = CommitTs::from(ts);
    let gap_commit = shared.pairing.lock().gap_commit_at(commit_ts);
    gap_commit.map_or(Ok(Vec::new()), |(start_ts, marker_location)| {
        commit_result(start_ts, commit_ts, Some(marker_location))
    })
}

/// The records at `commit_ts`, or only the one of the transaction `start_ts`.
fn records_at(
    shared: &Arc<Shared>,
    commit_ts: CommitTs,
    start_ts: Option<StartTs>,
) -> Result<Vec<LookupResult>, Error> {
    if commit_ts <= shared.safe_point() || commit_ts > shared.watermark() {
        return Ok(Vec::new());
    }
    let range = Range { after: CommitTs::from(commit_ts.ts().prev()), through: commit_ts };
    let mut scan = Scan::new(Arc::clone(shared), range)?;
    let mut fragments: Vec<Fragment> = Vec::new();
    let mut bytes = 0;
    while bytes <= MAX_LOOKUP_BYTES {
        let mut batch = scan.next_batch(1 << 20)?;
        if batch.is_empty() {
            break;
        }
        batch.retain(|fragment| start_ts.is_none_or(|start_ts| fragment.start_ts == start_ts));
        bytes += batch.iter().map(|fragment| fragment.payload.len()).sum::<usize>();
        fragments.extend(batch);
    }
    let records = fragments.chunk_by(|fragment, _| !fragment.last);
    Ok(records.map(|record| LookupResult::Record(record.to_vec())).collect())
}

/// Reads the primary key of an unresolved prewrite. Returns `None` if the prewrite does not exist
/// or has an outcome.
pub(crate) fn primary_key(shared: &Shared, start_ts: StartTs) -> Result<Option<Bytes>, Error> {
    let is_unresolved = || shared.pairing.lock().is_unresolved(start_ts);
    let Some(location) = shared.pairing.lock().prewrite_location(start_ts) else { return Ok(None) };
    let key = PrewriteReader::default()
        .read_fragment(&*shared.db()?, start_ts, location, 0)
        .and_then(|fragment_record| {
            let (_, key, _) = record::split(&fragment_record).map_err(|error| {
                error.with_position(|| prewrite_reader::position(start_ts, location, 0))
            })?;
            Ok(Bytes::copy_from_slice(key))
        });
    // A prewrite that was resolved during the read may have been deleted, so ignore any error in
    // that case.
    if is_unresolved() { key.map(Some) } else { Ok(None) }
}

/// Reads a prewrite. Truncates its payload after about [`MAX_LOOKUP_BYTES`].
fn read_prewrite(
    shared: &Shared,
    db: &Db,
    start_ts: StartTs,
    commit_ts: Option<CommitTs>,
) -> Result<Option<LookupResult>, Error> {
    let Some(location) = shared.pairing.lock().prewrite_location(start_ts) else { return Ok(None) };
    let mut prewrite: Option<Prewrite> = None;
    let mut payload = BytesMut::new();
    let mut payload_complete = true;
    for fragment in 0..location.fragments() {
        if payload.len() > MAX_LOOKUP_BYTES {
            payload_complete = false;
            break;
        }
        let value = PrewriteReader::default().read_fragment(db, start_ts, location, fragment)?;
        let fragment_record = record::decode(&value).map_err(|error| {
            error.with_position(|| prewrite_reader::position(start_ts, location, fragment))
        })?;
        payload.extend_from_slice(&fragment_record.payload);
        prewrite.get_or_insert_with(|| Prewrite {
            start_ts,
            schema_version: fragment_record.header.schema_version,
            ddl: fragment_record.header.ddl,
            key: fragment_record.attachment.clone(),
            payload: Bytes::new(),
        });
    }
    let Some(mut prewrite) = prewrite else { return Ok(None) };
    prewrite.payload = payload.freeze();
    Ok(Some(LookupResult::Prewrite { prewrite, commit_ts, payload_complete }))
}
