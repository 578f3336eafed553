//! Reads a table or a partition in batches. Skips the rows that earlier runs have committed.

use std::sync::Arc;

use binlog_database::names::{backtick, mysql_table};
use sqlx::mysql::MySqlRow;
use tokio::sync::mpsc::Sender;

use super::progress::{CommittedRows, Entry};
use crate::error::Error;
use crate::reader::SnapshotReader;
use crate::table_pair::TablePair;
use crate::text_rows::{select_list, text};

/// A batch ends at this size. Even with hexadecimal literals, its INSERT fits the smallest default
/// of `max_allowed_packet`.
const BATCH_BYTES: usize = 1 << 20;
/// Added to the length of each value when a batch is measured.
const VALUE_OVERHEAD_BYTES: usize = 24;

/// A table without partitions, or one partition.
pub(super) struct Part {
    /// Its id in TiKV.
    pub(super) id: i64,
    pub(super) table: TablePair,
    pub(super) columns: Vec<usize>,
    partition: Option<String>,
}

/// A batch of rows as the source has sent them.
pub(super) struct RawBatch {
    pub(super) part: Arc<Part>,
    pub(super) entry: Entry,
    pub(super) rows: Vec<MySqlRow>,
}

impl Part {
    /// Returns one part for each partition of `table`, or a single part if there are no partitions.
    pub(super) fn all_of(table: &TablePair, columns: &[usize]) -> Vec<Arc<Part>> {
        let part = |id, partition| {
            Arc::new(Part { id, table: table.clone(), columns: columns.to_vec(), partition })
        };
        let json: serde_json::Value =
            serde_json::from_slice(&table.source.table.json).unwrap_or_default();
        let partition = |json: &serde_json::Value| {
            Some(part(json["id"].as_i64()?, Some(json["name"]["O"].as_str()?.to_owned())))
        };
        if json["partition"]["enable"] == true
            && let Some(definitions) = json["partition"]["definitions"].as_array()
            && let Some(parts) = definitions.iter().map(partition).collect::<Option<Vec<_>>>()
        {
            return parts;
        }
        vec![part(table.source.table.id.0, None)]
    }

    /// Returns the query for the rows from the first missing one on. It sorts by the *handle*, a
    /// row's key in TiKV, so the order costs nothing:
    /// <https://docs.pingcap.com/tidb/stable/clustered-indexes/>. An extra last column has the
    /// handle if that is an integer, and otherwise NULL.
    fn query(&self, committed: &CommittedRows) -> String {
        let schema = &self.table.source.schema;
        let table = &self.table.source.table;
        let is_clustered = table.pk_is_handle || table.is_common_handle;
        let handle = match table.primary_key() {
            Some(key) if is_clustered => key
                .columns
                .iter()
                .map(|column| format!("t.{}", backtick(&column.name)))
                .collect::<Vec<_>>()
                .join(", "),
            _ => "_tidb_rowid".to_owned(),
        };
        let mut columns = select_list(table, &self.columns);
        columns.push(if table.is_common_handle { "NULL".to_owned() } else { handle.clone() });
        let partition = self
            .partition
            .as_ref()
            .map(|name| format!(" PARTITION ({})", backtick(name)))
            .unwrap_or_default();
        let select = format!(
            "SELECT {} FROM {}{partition} t",
            columns.join(", "),
            mysql_table(schema, &table.name)
        );
        match (committed.first_missing, committed.last_handle) {
            (0, _) => format!("{select} ORDER BY {handle}"),
            (_, Some(last)) => format!("{select} WHERE {handle} > {last} ORDER BY {handle}"),
            (rows, None) => {
                format!("{select} ORDER BY {handle} LIMIT {} OFFSET {rows}", 1_u64 << 62)
            }
        }
    }

    /// Sends the rows that are not committed to `batches`.
    pub(super) async fn read(
        self: Arc<Self>,
        reader: &mut SnapshotReader,
        committed: &CommittedRows,
        batches: &Sender<RawBatch>,
    ) -> Result<(), Error> {
        let mut stream = reader.stream(self.query(committed));
        let mut rows = Vec::new();
        let mut bytes = 0;
        let mut row_number = committed.first_missing;
        while let Some(row) = stream.next().await? {
            let is_committed = committed.has(row_number);
            // A batch is one range of row numbers, so it also ends before a committed row.
            if bytes >= BATCH_BYTES || (is_committed && !rows.is_empty()) {
                let entry = self.entry(&rows, row_number);
                self.send(batches, entry, std::mem::take(&mut rows)).await?;
                bytes = 0;
            }
            if !is_committed {
                let size = |index| VALUE_OVERHEAD_BYTES + text(&row, index).map_or(0, <[u8]>::len);
                bytes += (0..=self.columns.len()).map(size).sum::<usize>();
                rows.push(row);
            }
            row_number += 1;
        }
        // Batches commit out of order, so an earlier run may already have committed the last one.
        if committed.total.is_some() && rows.is_empty() {
            return Ok(());
        }
        let entry = Entry { is_last: true, ..self.entry(&rows, row_number) };
        self.send(batches, entry, rows).await
    }

    /// Returns the progress entry for `rows`, which end before the row number `end`.
    fn entry(&self, rows: &[MySqlRow], end: u64) -> Entry {
        let handle = |row| std::str::from_utf8(text(row, self.columns.len())?).ok()?.parse().ok();
        let count = rows.len() as u64;
        Entry {
            first_row: end - count,
            rows: count,
            last_handle: rows.last().and_then(handle),
            is_last: false,
        }
    }

    async fn send(
        self: &Arc<Self>,
        batches: &Sender<RawBatch>,
        entry: Entry,
        rows: Vec<MySqlRow>,
    ) -> Result<(), Error> {
        batches
            .send(RawBatch { part: Arc::clone(self), entry, rows })
            .await
            .map_err(|_| Error::ReceiverClosed)
    }
}
