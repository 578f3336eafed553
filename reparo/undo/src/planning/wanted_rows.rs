//! Finds the rows whose later changes an undo must see, so that pumps can skip all others.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::undone_job;
use binlog_catalog::{
    ChangeKind, ColumnType, Ddl, Row, RowChange, SchemaChange, Table, TableRef, Value,
};
use binlog_index::{Lookup, RowKey};
use binlog_net_changes::equal_values::{Collation, key_index};
use binlog_types::TableId;

/// With more keys, false positives would let most blocks of their tables pass the filters.
const MAX_KEYS: usize = 10_000;
/// Limits the size of the request.
const MAX_KEY_BYTES: usize = 256 << 10;

/// Collects the rows to request from the pumps. Add the selected changes and all DDLs in stream
/// order.
#[derive(Debug, Default)]
pub(crate) struct WantedRows {
    tables: BTreeMap<TableId, Rows>,
    /// For each DDL other than a DROP, the IDs of its tables before and after it.
    ddls: Vec<Vec<TableId>>,
    /// For each case-folded name, the table that was most recently renamed away from it.
    former_names: BTreeMap<QualifiedName, TableId>,
    key_count: usize,
    key_bytes: usize,
}

#[derive(Debug)]
enum Rows {
    All,
    Keys { columns: Vec<String>, values: BTreeSet<Vec<Vec<u8>>> },
}

impl WantedRows {
    pub(crate) fn add_selected(&mut self, change: &RowChange) {
        let table = &change.table.table;
        match &change.kind {
            ChangeKind::Insert(row) | ChangeKind::Delete(row) => self.add_row(table, row),
            ChangeKind::Update { before, after } => {
                self.add_row(table, before);
                self.add_row(table, after);
            }
        }
    }

    pub(crate) fn add_table(&mut self, table: TableId) {
        self.tables.insert(table, Rows::All);
    }

    fn add_row(&mut self, table: &Table, row: &Row) {
        let rows = self
            .tables
            .entry(table.id)
            .or_insert_with(|| Rows::Keys { columns: key_names(table), values: BTreeSet::new() });
        let Rows::Keys { values, .. } = rows else { return };
        let has_room = self.key_count < MAX_KEYS && self.key_bytes < MAX_KEY_BYTES;
        let Some(key) = key_text(table, row).filter(|_| has_room) else {
            *rows = Rows::All;
            return;
        };
        let bytes: usize = key.iter().map(Vec::len).sum();
        if values.insert(key) {
            self.key_count += 1;
            self.key_bytes += bytes;
        }
    }

    pub(crate) fn add_ddl(&mut self, ddl: &Ddl) {
        for change in &ddl.changes {
            match change {
                SchemaChange::DropDatabase { .. } | SchemaChange::DropTable(_) => {}
                SchemaChange::RenameTable { before, after } => self.add_rename(before, after),
                // Undoing a DROP may restore selected rows into this table.
                SchemaChange::CreateTable(new) if undone_job(ddl).is_some() => {
                    self.tables.insert(new.table.id, Rows::All);
                }
                _ => self.ddls.push(change.tables().iter().map(|one| one.table.id).collect()),
            }
        }
    }

    /// Records a RENAME, because the undo may follow a name to the table that takes it over.
    fn add_rename(&mut self, before: &TableRef, after: &TableRef) {
        let retired = self.former_names.remove(&QualifiedName::of(after).folded());
        self.former_names.insert(QualifiedName::of(before).folded(), before.table.id);
        self.ddls.push(retired.into_iter().chain([after.table.id]).collect());
    }

    /// Returns the lookups. A table with a DDL is requested in full, and so is its successor,
    /// because the DDL may change the text of a key or the ID with which the index hashes it. In
    /// addition, the position of a DDL in the stream may depend on any row that was written while
    /// it ran.
    pub(crate) fn lookups(mut self) -> Vec<Lookup> {
        for ids in self.ddls {
            if ids.iter().any(|id| self.tables.contains_key(id)) {
                self.tables.extend(ids.into_iter().map(|id| (id, Rows::All)));
            }
        }
        let mut lookups = Vec::new();
        for (id, rows) in self.tables {
            match rows {
                Rows::All => lookups.push(Lookup::Table(id)),
                Rows::Keys { columns, values } => lookups.extend(
                    values
                        .into_iter()
                        .map(|values| Lookup::Row(id, RowKey { columns: columns.clone(), values })),
                ),
            }
        }
        lookups
    }
}

fn key_names(table: &Table) -> Vec<String> {
    let offsets = table.key_columns().unwrap_or_default().into_iter();
    offsets.map(|offset| table.columns[offset].name.clone()).collect()
}

/// Returns `None` if the table is keyless, or if keys that the database considers equal may hash
/// differently in the index.
fn key_text(table: &Table, row: &Row) -> Option<Vec<Vec<u8>>> {
    let mut texts = Vec::new();
    for part in &key_index(table)?.columns {
        let column = &table.columns[part.offset];
        let value = row.get(part.offset)?.as_ref()?;
        if part.prefix.is_some() || !has_one_spelling(&column.ty, value) {
            return None;
        }
        texts.push(value.to_text(column)?);
    }
    Some(texts)
}

/// Whether all values equal to this one hash identically in the index. The index ignores trailing
/// spaces, but distinguishes `é` from `e`, `1.0` from `1`, and `-0` from `0`.
fn has_one_spelling(ty: &ColumnType, value: &Value) -> bool {
    if ty.is_text() {
        return matches!(Collation::named(&ty.collate), Collation::Bytes | Collation::PaddedBytes);
    }
    !matches!(value, Value::Decimal(_) | Value::Float(_) | Value::Double(_) | Value::Json(_))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::TableBuilder;
    use binlog_catalog::undo_marks::marker;
    use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs};

    use super::*;

    fn table(id: i64, key: ColumnType) -> TableRef {
        let builder = TableBuilder::new(TableId(id), "t", SchemaVersion(1)).column("k", key);
        TableRef { schema: "d".into(), table: Arc::new(builder.primary_key(&["k"]).build()) }
    }

    fn deleted(table: &TableRef, keys: impl IntoIterator<Item = Value>) -> WantedRows {
        let mut wanted = WantedRows::default();
        keys.into_iter().for_each(|key| wanted.add_row(&table.table, &vec![Some(key)]));
        wanted
    }

    fn ddl(query: &str, change: SchemaChange) -> Ddl {
        Ddl {
            start_ts: StartTs::new(1),
            commit_ts: CommitTs::new(2),
            job_id: JobId(3),
            job_type: 0,
            schema: "d".into(),
            schema_version: SchemaVersion(2),
            query: query.to_owned(),
            user_query: query.to_owned(),
            zone: None,
            changes: vec![change],
            early_index_drop: false,
        }
    }

    fn row(text: &str) -> Lookup {
        Lookup::Row(TableId(1), RowKey { columns: vec!["k".into()], values: vec![text.into()] })
    }

    #[test]
    fn a_table_is_read_whole_if_the_index_cannot_find_all_equal_keys() {
        let text = |collate: &str| {
            table(1, ColumnType { collate: collate.into(), ..ColumnType::varchar(9) })
        };
        let lookups = |table: &TableRef| deleted(table, [Value::Text("e".into())]).lookups();
        let whole = [Lookup::Table(TableId(1))];
        assert_eq!(lookups(&text("utf8mb4_bin")), [row("e")]);
        assert_eq!(lookups(&text("utf8mb4_general_ci")), whole);
        let mut with_prefix = text("utf8mb4_bin");
        Arc::make_mut(&mut with_prefix.table).indexes[0].columns[0].prefix = Some(1);
        assert_eq!(lookups(&with_prefix), whole);
        let many = (0..=MAX_KEYS as i64).map(Value::Int);
        assert_eq!(deleted(&table(1, ColumnType::int()), many).lookups(), whole);
    }

    #[test]
    fn rows_are_followed_into_new_keys_and_new_tables() {
        let first = table(1, ColumnType::int());
        let second = table(2, ColumnType::int());
        let after = |query: &str, change| {
            let mut wanted = deleted(&first, [Value::Int(5)]);
            wanted.add_ddl(&ddl(query, change));
            wanted.lookups()
        };
        let alter = |after| SchemaChange::AlterTable { before: first.clone(), after };
        let whole = |id| Lookup::Table(TableId(id));

        assert_eq!(after("", alter(table(1, ColumnType::decimal(12, 2)))), [whole(1)]);
        assert_eq!(after("", alter(second.clone())), [whole(1), whole(2)]);
        let create = SchemaChange::CreateTable(second);
        assert_eq!(after("", create.clone()), [row("5")]);
        assert_eq!(after(&marker(JobId(2)), create), [row("5"), whole(2)]);
    }
}
