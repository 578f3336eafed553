//! Reads the next page of a copy from TiKV. The copy's header holds all the state needed to resume
//! after a restart.

use binlog_anomaly::damage::{DamagedTable, json_of};
use binlog_catalog::meta::counter_key;
use binlog_catalog::row::StoredRows;
use binlog_cluster::KeyValue;
use binlog_proto::saved::{Cursor, Page, SavedCopy, StoredRow};
use binlog_types::Ts;
use prost::Message as _;

use crate::ddls::Loss;
use crate::error::Error;
use crate::page::with_rows;
use crate::tikv::Tikv;

const MAX_ROWS_PER_REQUEST: usize = 256;

#[derive(Debug)]
pub(crate) struct Scan {
    pub(crate) loss: Loss,
    /// A timestamp at which the tables' auto-ID counters still existed.
    pub(crate) job_start: Ts,
    /// A row can be several megabytes, so this starts small and adapts to the observed row sizes.
    rows_per_request: usize,
}

pub(crate) struct ScannedPage {
    pub(crate) page: Page,
    /// The number of bytes read from TiKV for this page.
    pub(crate) read_bytes: usize,
}

impl Scan {
    pub(crate) fn new(loss: Loss) -> Self {
        Scan { loss, job_start: Ts::ZERO, rows_per_request: 1 }
    }

    /// Reads a page of about `bytes`, and updates the counters and the cursor in `copy`. Returns
    /// `None` once all tables have been read.
    pub(crate) async fn next(
        &mut self,
        tikv: &Tikv,
        copy: &mut SavedCopy,
        bytes: usize,
    ) -> Result<Option<ScannedPage>, Error> {
        let mut cursor = copy.next.clone().unwrap_or_default();
        let tables = &self.loss.tables;
        let position = tables.partition_point(|one| one.before.table.id.0 < cursor.table_id);
        let Some(table) = tables.get(position) else { return Ok(None) };
        let table_id = table.before.table.id.0;
        if cursor.table_id != table_id {
            cursor = Cursor { table_id, ..Cursor::default() };
            self.rows_per_request = 1;
        }
        let ids = table.damage.storage_ids(&table.before.table);
        let next_id =
            |cursor: &Cursor| ids.iter().copied().filter(|id| *id >= cursor.storage_id).min();
        let mut rows = Vec::new();
        let mut read_bytes = 0;
        while read_bytes < bytes
            && let Some(id) = next_id(&cursor)
        {
            // If the request fails, the next one starts again with a single row.
            let limit = std::mem::replace(&mut self.rows_per_request, 1);
            let found =
                tikv.rows(id, &cursor.handle, limit as u32, Ts::new(copy.snapshot_ts)).await?;
            let sizes = found.iter().map(|row| row.key.len() + row.value.len());
            let fitting = bytes / sizes.clone().max().unwrap_or(0).max(1);
            self.rows_per_request = fitting.clamp(1, MAX_ROWS_PER_REQUEST.min(4 * limit));
            read_bytes += sizes.sum::<usize>();
            cursor = match found.get(limit - 1) {
                Some(last) => Cursor {
                    table_id,
                    storage_id: id,
                    handle: [&last.key[..], &[0]].concat().into(),
                },
                None => Cursor { table_id, storage_id: id + 1, ..Cursor::default() },
            };
            rows.extend(found);
        }

        let mut page = Page { number: copy.pages, table_id, ..Page::default() };
        if next_id(&cursor).is_none() {
            page.ends_table = true;
            page.next_id = self.counter_of(tikv, table).await?;
            cursor = Cursor { table_id: table_id + 1, ..Cursor::default() };
            self.rows_per_request = 1;
        }
        let page = with_rows(page, with_columns(table, &copy.columns, rows)?)?;
        copy.pages += 1;
        copy.rows += page.row_count;
        copy.bytes += page.encoded_len() as u64;
        copy.next = Some(cursor);
        Ok(Some(ScannedPage { page, read_bytes }))
    }

    /// Reads the table's next AUTO_INCREMENT or AUTO_RANDOM value. Other tables may still reference
    /// deleted rows, so their IDs must not be reused.
    async fn counter_of(&self, tikv: &Tikv, table: &DamagedTable) -> Result<u64, Error> {
        let table = &table.before.table;
        let json = json_of(table);
        let is_set = |field: &str| json[field].as_i64().filter(|value| *value > 0);
        let kinds: &[&str] = match is_set("auto_random_bits") {
            Some(_) => &["TARID"],
            None if table.auto_increment => &["IID", "TID"],
            None => &[],
        };
        // The counter of a renamed table may still be stored under its original database.
        let database = is_set("old_schema_id").unwrap_or(self.loss.database);
        for kind in kinds {
            let value =
                tikv.get_meta(&counter_key(database, kind, table.id), self.job_start).await?;
            let reserved = value.and_then(|text| str::from_utf8(&text).ok()?.parse::<i64>().ok());
            if let Some(reserved) = reserved.filter(|reserved| *reserved != 0) {
                return Ok((reserved as u64).saturating_add(1));
            }
        }
        Ok(0)
    }
}

/// Reduces the rows to `columns`. If that is empty, whole rows are stored without decoding, so that
/// values of types unknown to this release are preserved.
fn with_columns(
    table: &DamagedTable,
    columns: &[i64],
    rows: Vec<KeyValue>,
) -> Result<Vec<StoredRow>, Error> {
    let mut rows =
        Vec::from_iter(rows.into_iter().map(|row| StoredRow { handle: row.key, value: row.value }));
    if !columns.is_empty() {
        let mut decoder = StoredRows::new(&table.before.table, columns)?;
        for row in &mut rows {
            row.value = decoder.reduce(&row.handle, &row.value)?;
        }
    }
    Ok(rows)
}
