//! Reads all rows of a table, in a single query if possible.
//!
//! The text form of a JSON value loses the SQL types of its scalars. Determining them takes
//! additional queries, and the connection is free for those only between pages. In TiDB, a table
//! with JSON columns is therefore read page by page.

use binlog_catalog::TableRef;
use binlog_sql_client::definitions;
use binlog_sql_client::names::backtick;

use super::bound::KeyRange;
use super::scan::Scan;
use super::side::{Queries, RawRow, Rows, Side, quoted_table};
use super::walk::Walk;
use crate::error::Error;
use crate::reader::SnapshotReader;

/// What to read of a table.
pub(crate) struct Selection {
    pub(crate) table: TableRef,
    pub(crate) columns: Vec<usize>,
    /// The expression for each of `columns`.
    pub(crate) select_list: Vec<String>,
    /// The columns whose JSON is read with its types, if the database is TiDB.
    pub(crate) typed_json: Vec<usize>,
    /// Empty: the whole table.
    pub(crate) partitions: Vec<String>,
}

impl Selection {
    fn one_query(&self, side: &dyn Queries) -> String {
        let list = self.select_list.join(", ");
        let list = if list.is_empty() { "1" } else { &list };
        let mut name = quoted_table(&self.table, side.kind());
        if !self.partitions.is_empty() {
            let quoted = Vec::from_iter(self.partitions.iter().map(|name| backtick(name)));
            name += &format!(" PARTITION ({})", quoted.join(", "));
        }
        format!("SELECT {list} FROM {name}")
    }
}

/// The rows of a table.
pub(crate) enum AllRows<'a> {
    Streamed(Rows<'a>),
    Paged(Box<Pages<'a>>),
}

impl<'a> AllRows<'a> {
    pub(crate) fn in_server(reader: &'a mut SnapshotReader, selection: Selection) -> Self {
        if selection.typed_json.is_empty() || !reader.is_tidb() {
            let sql = selection.one_query(reader);
            return AllRows::Streamed(Rows::Server(reader.stream(sql)));
        }
        AllRows::Paged(Box::new(Pages {
            reader,
            unplanned: Some(selection),
            walks: Vec::new(),
            rest: KeyRange::default(),
            walked_rows: 0,
            page: Vec::new().into_iter(),
        }))
    }

    pub(crate) fn new(side: &'a mut Side, selection: Selection) -> Result<Self, Error> {
        let sql = selection.one_query(side);
        match side {
            Side::Server(reader) => Ok(Self::in_server(reader, selection)),
            Side::File(session) => Rows::in_session(session, sql).map(AllRows::Streamed),
        }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<RawRow>, Error> {
        match self {
            AllRows::Streamed(rows) => rows.next().await,
            AllRows::Paged(pages) => loop {
                if let Some(row) = pages.page.next() {
                    return Ok(Some(row));
                }
                if !Box::pin(pages.turn()).await? {
                    return Ok(None);
                }
            },
        }
    }
}

/// Walks the partitions of a table, one after the other.
pub(crate) struct Pages<'a> {
    reader: &'a mut SnapshotReader,
    /// Becomes `walks` before the first page.
    unplanned: Option<Selection>,
    /// The unfinished walks. The last one is running.
    walks: Vec<Walk>,
    rest: KeyRange,
    walked_rows: u64,
    page: std::vec::IntoIter<RawRow>,
}

impl Pages<'_> {
    /// Reads the next page. Returns false after the last one.
    async fn turn(&mut self) -> Result<bool, Error> {
        if let Some(selection) = self.unplanned.take() {
            self.walks = plan(self.reader, selection).await?;
        }
        let Some(walk) = self.walks.last_mut() else {
            self.reader.prepare_for_scan().await?;
            return Ok(false);
        };
        let page = walk.page(self.reader, &self.rest, u64::MAX).await?;
        let walked_rows = self.walked_rows + page.rows.len() as u64;
        if !page.is_last {
            self.walked_rows = walked_rows;
        } else if walk.has_found_all(self.reader, walked_rows).await? {
            self.walked_rows = 0;
            self.walks.pop();
        } else {
            return Ok(true);
        }
        self.rest.after = page.through;
        self.page = page.rows.into_iter();
        Ok(true)
    }
}

/// Returns a walk for each partition, the last one first.
async fn plan(reader: &mut SnapshotReader, selection: Selection) -> Result<Vec<Walk>, Error> {
    let Selection { table, columns, select_list, typed_json, mut partitions } = selection;
    let TableRef { schema, table: definition } = &table;
    // If the table is missing, the first page fails with the server's message.
    let found = reader.describe(schema, &definition.name).await?.unwrap_or_else(|| table.clone());
    if partitions.is_empty() {
        let all = reader.read(definitions::partitions(schema, &definition.name)).await?;
        partitions.extend(all.into_iter().map(|partition| partition.name));
    }
    let scan = Scan::by_own_key(&table, &columns, select_list, &found.table);
    let walks = scan.in_partitions(partitions).into_iter().rev().map(Walk::new);
    Ok(walks.map(|walk| walk.with_typed_json(&typed_json)).collect())
}
