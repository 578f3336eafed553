//! Streams of one table, for the tests of row identity and of later DDL.

use std::sync::Arc;

use binlog_catalog::{
    ChangeKind, Chunk, Column, ColumnType, Event, Table, TableBuilder, Transaction, Value,
};
use binlog_types::{JobId, Range, SchemaVersion, StartTs};

use super::*;
use crate::UndoScope;

pub(crate) fn collated(collation: &str) -> ColumnType {
    ColumnType { collate: collation.into(), ..ColumnType::varchar(20) }
}

/// The table `t`, with the columns `a`, `b` and so on.
pub(crate) fn columns(types: impl IntoIterator<Item = ColumnType>) -> TableBuilder {
    let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1));
    types.into_iter().zip('a'..).fold(table, |table, (ty, name)| table.column(name, ty))
}

/// Like [`columns`], with the primary key `a`.
pub(crate) fn keyed(types: impl IntoIterator<Item = ColumnType>) -> Table {
    columns(types).primary_key(&["a"]).build()
}

/// The events of a table. Their commit_ts count from 1, and the first one is the mistake.
pub(crate) struct Stream {
    pub(crate) table: TableRef,
    pub(crate) events: Vec<Event>,
}

impl Stream {
    pub(crate) fn new(table: Table) -> Self {
        let table = TableRef { schema: "d".into(), table: Arc::new(table) };
        Stream { table, events: Vec::new() }
    }

    pub(crate) fn scope() -> UndoScope {
        let range = Range { after: CommitTs::ZERO, through: CommitTs::new(1) };
        UndoScope { range, ..UndoScope::default() }
    }

    /// Parses values with `|` between them. `?` is an absent value, and an empty text is no row.
    pub(crate) fn row(&self, text: &str) -> Option<Row> {
        let value = |(text, column): (&str, &Column)| match text {
            "?" => None,
            "NULL" => Some(Value::Null),
            _ => Some(Value::from_text(text.as_bytes(), column).unwrap()),
        };
        let values = text.split('|').zip(&self.table.table.columns).map(value);
        (!text.is_empty()).then(|| values.collect())
    }

    /// Parses `BEFORE>AFTER`.
    pub(crate) fn change(&self, text: &str) -> RowChange {
        let (before, after) = text.split_once('>').unwrap();
        let kind = match (self.row(before), self.row(after)) {
            (Some(before), Some(after)) => ChangeKind::Update { before, after },
            (Some(before), None) => ChangeKind::Delete(before),
            (None, after) => ChangeKind::Insert(after.unwrap()),
        };
        RowChange { table: self.table.clone(), kind }
    }

    pub(crate) fn commit(mut self, changes: &[&str]) -> Self {
        let count = self.events.len() as u64;
        self.events.push(Event::Transaction(Transaction {
            start_ts: StartTs::new(count),
            commit_ts: CommitTs::new(count + 1),
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes: changes.iter().map(|text| self.change(text)).collect(),
        }));
        self
    }

    pub(crate) fn alter(self, edit: impl FnOnce(&mut Table)) -> Self {
        self.ddl(edit, |before, after| SchemaChange::AlterTable { before, after })
    }

    /// Changes the type of a column. It gets a new id, as when TiDB rewrites its values.
    pub(crate) fn modify(self, offset: usize, ty: ColumnType) -> Self {
        self.alter(|table| {
            table.columns[offset].ty = ty;
            table.columns[offset].id += 100;
        })
    }

    pub(crate) fn add_column(self, ty: ColumnType, default: Option<&str>) -> Self {
        self.alter(|table| {
            let offset = table.columns.len();
            table.columns.push(Column {
                id: offset as i64 + 1,
                name: format!("added{offset}"),
                offset,
                ty,
                public: true,
                default: default.map(Vec::from),
                origin_default: default.map(Vec::from),
                ..Column::default()
            });
        })
    }

    pub(crate) fn ddl(
        mut self,
        edit: impl FnOnce(&mut Table),
        change: fn(TableRef, TableRef) -> SchemaChange,
    ) -> Self {
        let before = self.table.clone();
        edit(Arc::make_mut(&mut self.table.table));
        let count = self.events.len() as u64;
        self.events.push(Event::Ddl(Ddl {
            start_ts: StartTs::new(count),
            commit_ts: CommitTs::new(count + 1),
            job_id: JobId(1),
            job_type: 0,
            schema: "d".to_owned(),
            schema_version: SchemaVersion(1),
            query: "ALTER TABLE t".to_owned(),
            user_query: String::new(),
            zone: None,
            changes: vec![change(before, self.table.clone())],
            early_index_drop: false,
        }));
        self
    }

    /// Follows the table. Returns the first image of the mistake, in the present definition.
    pub(crate) fn convert(&self, tables: &mut FollowedTables, exists: bool) -> Result<Row, String> {
        let Event::Transaction(mistake) = &self.events[0] else { panic!("no mistake") };
        let change = &mistake.changes[0];
        tables.add_change(change, true);
        let mut report = UndoReport::new(Self::scope().range);
        for event in &self.events {
            if let Event::Ddl(ddl) = event {
                tables.add_ddl(ddl, false, &TableFilter::default(), &mut report);
            }
        }
        let ChangeKind::Delete(row) = &change.kind else { panic!("the mistake is no delete") };
        let mut versions = TableVersions::default();
        let image = Image { version: versions.add(&change.table), row: row.clone() };
        tables.convert_image(&versions, &image, exists)
    }
}

#[test]
fn an_update_is_split_unless_its_key_stays_equal() {
    let deletes = |mut tables: FollowedTables, table: Table, text: &str| -> Vec<bool> {
        let change = Stream::new(table).change(text);
        tables.keyed_changes(&change).iter().map(|change| change.after.is_none()).collect()
    };
    let types = || [collated("utf8mb4_general_ci")];
    let new = FollowedTables::for_undo;
    assert_eq!(deletes(new(), keyed(types()), "a>Á "), [false]);
    assert_eq!(deletes(new(), keyed(types()), "a>b"), [true, false]);
    assert_eq!(deletes(new(), columns(types()).build(), "a>A"), [true, false]);
    let mut old_collations = new();
    old_collations.ignore_collations();
    assert_eq!(deletes(old_collations, keyed(types()), "a>a "), [true, false]);
}

#[test]
fn the_default_follows_tables_as_released() {
    let deleted =
        || Stream::new(keyed([ColumnType::int(), ColumnType::int()])).commit(&["1|12345>"]);
    let widened = deleted().modify(0, ColumnType::bigint());
    let reason = widened.convert(&mut FollowedTables::default(), false).unwrap_err();
    assert!(reason.contains("its key changed from (a) to (a)"), "{reason}");
    let cut = deleted().modify(1, ColumnType::varchar(2));
    assert_eq!(cut.convert(&mut FollowedTables::default(), false).ok(), cut.row("1|12"));
}
