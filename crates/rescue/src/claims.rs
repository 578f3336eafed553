//! Notes which rescue has begun to take a transaction back.
//!
//! With another `-where`, a user can choose the same transaction again, among other ones. A second
//! rescue would then correct its counters twice.

use std::collections::HashMap;

use anyhow::{Result, ensure};
use binlog_database::Session;
use binlog_task::bookkeeping::own_tables::RESCUE_ROWS;
use binlog_types::RecordId;

/// The id of transactions that only `-where` has chosen contains this.
pub(crate) const CHOSEN: &str = "-whole-";
const CHUNK_ROWS: usize = 1000;

/// It stands in the place of a row's hash.
fn key_of(record: &RecordId) -> String {
    format!("{}-{}", record.commit_ts, record.start_ts)
}

/// The id of the rescue that has claimed each of these transactions, if any has.
pub(crate) async fn owners(
    session: &mut Session,
    records: &[RecordId],
) -> Result<HashMap<RecordId, String>> {
    let mut owners = HashMap::new();
    for chunk in records.chunks(CHUNK_ROWS) {
        let by_key: HashMap<String, RecordId> =
            chunk.iter().map(|one| (key_of(one), *one)).collect();
        let keys = Vec::from_iter(by_key.keys().map(String::as_str)).join("','");
        let among = format!("WHERE row_hash IN ('{keys}')");
        let rows = RESCUE_ROWS.select(session, "row_hash, reason", &among).await?;
        owners.extend(
            rows.iter().filter_map(|row| Some((*by_key.get(row[0].as_ref()?)?, row[1].clone()?))),
        );
    }
    Ok(owners)
}

/// Call this under the lock of the rescues, before the first change. A loop that has grown since
/// its first rescue may share transactions with that.
pub(crate) async fn claim(session: &mut Session, id: &str, records: &[RecordId]) -> Result<()> {
    if records.is_empty() {
        return Ok(());
    }
    for owner in owners(session, records).await?.values() {
        ensure!(
            owner == id || !(id.contains(CHOSEN) || owner.contains(CHOSEN)),
            "the rescue of {owner} has some of these transactions, so nothing was changed. Finish \
             that one with its own command. For the others, list them again with -where"
        );
    }
    RESCUE_ROWS.create(session).await?;
    for chunk in records.chunks(CHUNK_ROWS) {
        let values =
            chunk.iter().map(|one| format!("(0, '{}', 'claimed', '', 0, '{id}')", key_of(one)));
        let sql = format!(
            "INSERT IGNORE INTO {} (incident, row_hash, state, table_name, copies, reason) \
             VALUES {}",
            RESCUE_ROWS.quoted(session),
            Vec::from_iter(values).join(", ")
        );
        session.execute_with_retry(&sql).await?;
    }
    Ok(())
}
