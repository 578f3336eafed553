//! Reads a table or a partition in batches, without those that are committed.

use std::sync::Arc;

use binlog_database::names::{backtick, mysql_table};
use sqlx::mysql::MySqlRow;
use tokio::sync::mpsc::Sender;

use super::progress::{Done, Entry};
use crate::error::Error;
use crate::reader::SnapshotReader;
use crate::table_pair::TablePair;
use crate::text_rows::{select_list, text};

/// A batch ends at this size. In hexadecimal, it still fits the smallest default of
/// `max_allowed_packet`.
const BATCH_BYTES: usize = 1 << 20;
/// What a value counts for besides its text.
const VALUE_BYTES: usize = 24;

/// A table without partitions, or one partition.
pub(super) struct Part {
    /// Its id in TiKV.
    pub(super) id: i64,
    pub(super) table: TablePair,
    pub(super) columns: Vec<usize>,
    partition: Option<String>,
}

pub(super) struct ReadRows {
    pub(super) part: Arc<Part>,
    pub(super) entry: Entry,
    pub(super) rows: Vec<MySqlRow>,
}

impl Part {
    pub(super) fn all_of(table: &TablePair, columns: &[usize]) -> Vec<Arc<Part>> {
        let part = |id, partition| {
            Arc::new(Part { id, table: table.clone(), columns: columns.to_vec(), partition })
        };
        let json: serde_json::Value =
            serde_json::from_slice(&table.source.table.json).unwrap_or_default();
        let partition = |json: &serde_json::Value| {
            Some(part(json["id"].as_i64()?, Some(json["name"]["O"].as_str()?.to_owned())))
        };
        let partitions = json["partition"]["definitions"]
            .as_array()
            .filter(|_| json["partition"]["enable"] == true);
        partitions
            .and_then(|all| all.iter().map(partition).collect())
            .unwrap_or_else(|| vec![part(table.source.table.id.0, None)])
    }

    /// The query for the rows after `done`. Its last column is the row's handle, if that is an
    /// integer. TiKV stores rows by their handle, so TiDB need not sort:
    /// <https://docs.pingcap.com/tidb/stable/clustered-indexes/>.
    fn query(&self, done: &Done) -> String {
        let schema = &self.table.source.schema;
        let table = &self.table.source.table;
        let handle =
            match table.primary_key().filter(|_| table.pk_is_handle || table.is_common_handle) {
                Some(key) => key
                    .columns
                    .iter()
                    .map(|column| format!("t.{}", backtick(&column.name)))
                    .collect::<Vec<_>>()
                    .join(", "),
                None => "_tidb_rowid".to_owned(),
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
        match (done.first_missing, done.last_handle) {
            (0, _) => format!("{select} ORDER BY {handle}"),
            (_, Some(last)) => format!("{select} WHERE {handle} > {last} ORDER BY {handle}"),
            (rows, None) => {
                format!("{select} ORDER BY {handle} LIMIT {} OFFSET {rows}", 1_u64 << 62)
            }
        }
    }

    pub(super) async fn read(
        self: Arc<Self>,
        reader: &mut SnapshotReader,
        done: &Done,
        batches: &Sender<ReadRows>,
    ) -> Result<(), Error> {
        let mut stream = reader.stream(self.query(done));
        let mut rows = Vec::new();
        let mut bytes = 0;
        let mut number = done.first_missing;
        while let Some(row) = stream.next().await? {
            let is_done = done.has(number);
            if bytes >= BATCH_BYTES || is_done && !rows.is_empty() {
                self.send(batches, std::mem::take(&mut rows), number, false).await?;
                bytes = 0;
            }
            if !is_done {
                let size = |index| VALUE_BYTES + text(&row, index).map_or(0, <[u8]>::len);
                bytes += (0..=self.columns.len()).map(size).sum::<usize>();
                rows.push(row);
            }
            number += 1;
        }
        // An earlier run may have committed the last batch before some others.
        if done.total.is_some() && rows.is_empty() {
            Ok(())
        } else {
            self.send(batches, rows, number, true).await
        }
    }

    async fn send(
        self: &Arc<Self>,
        batches: &Sender<ReadRows>,
        rows: Vec<MySqlRow>,
        end: u64,
        is_last: bool,
    ) -> Result<(), Error> {
        let handle = |row| std::str::from_utf8(text(row, self.columns.len())?).ok()?.parse().ok();
        let count = rows.len() as u64;
        let entry = Entry {
            first_row: end - count,
            rows: count,
            last_handle: rows.last().and_then(handle),
            is_last,
        };
        batches
            .send(ReadRows { part: Arc::clone(self), entry, rows })
            .await
            .map_err(|_| Error::ReceiverClosed)
    }
}
