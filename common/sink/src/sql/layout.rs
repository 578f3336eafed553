//! Decides which columns of a table the sink writes, and by which columns it finds a row.

use binlog_catalog::{Column, IndexColumn, Row, Table, TableRef, Value};
use binlog_sql_client::DbKind;
use binlog_sql_client::literal::is_latin1;
use binlog_types::{CommitTs, hides_values};

use crate::dml::conflict::UniqueKeys;
use crate::dml::own_index::UniqueIndex;
use crate::{Error, ErrorLocation};

/// How a table differs between the destination and the source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TableDifferences {
    /// Positions of the source's columns that are missing or generated in the destination.
    pub(crate) unwritable_columns: Vec<usize>,
    /// The destination has columns that the source does not have. Their values must not change.
    pub(crate) has_extra_columns: bool,
    /// Positions of the source's generated columns that are plain ones in the destination.
    pub(crate) plain_columns: Vec<usize>,
    /// The unique indexes that only the destination has.
    pub(crate) own_indexes: Vec<UniqueIndex>,
}

/// How to write and look up the rows of a downstream table.
#[derive(Clone, Debug, PartialEq)]
pub struct Layout {
    /// The table, under its downstream name.
    pub table: TableRef,
    /// Positions of the columns that the sink writes: visible, and present but not generated
    /// downstream.
    pub written_columns: Vec<usize>,
    /// See [`TableDifferences::has_extra_columns`].
    pub(crate) has_extra_columns: bool,
    /// See [`crate::ChangeFilter`].
    pub(crate) lacks_changes: bool,
    /// The kind of the destination.
    pub(crate) kind: DbKind,
    /// The statements are for a script, and must run in MySQL, MariaDB and TiDB. `kind` is MariaDB
    /// then.
    pub(crate) is_portable: bool,
    /// A TIMESTAMP is written so that it means the same instant in any time zone.
    pub writes_instants: bool,

    /// Positions of the columns by which the sink finds a row. `None`: the table has no key.
    pub key_offsets: Option<Vec<usize>>,
    pub(crate) unique_keys: UniqueKeys,
    /// See [`TableDifferences::own_indexes`].
    pub(crate) own_indexes: Vec<UniqueIndex>,
}

impl Layout {
    /// Creates the layout for a downstream that has the same columns. The default kind is MariaDB.
    pub fn new(table: &TableRef) -> Self {
        Self::for_destination(table, &TableDifferences::default())
    }

    /// Creates the layout for a kind of server. `None`: for a script that runs in all of them.
    pub fn for_server(table: &TableRef, kind: Option<DbKind>) -> Self {
        Layout {
            kind: kind.unwrap_or(DbKind::MariaDb),
            is_portable: kind.is_none(),
            ..Self::new(table)
        }
    }

    /// Sets the kind of the destination.
    pub(crate) fn with_kind(self, kind: DbKind) -> Self {
        Layout { kind, ..self }
    }

    /// Creates the layout for a destination whose columns differ from the source's.
    pub(crate) fn for_destination(table: &TableRef, destination: &TableDifferences) -> Self {
        let mut written_columns = writable_columns(&table.table);
        written_columns.retain(|offset| !destination.unwritable_columns.contains(offset));
        written_columns.extend(&destination.plain_columns);
        written_columns.sort_unstable();
        let key_offsets = table.table.key_columns_among(|offset| written_columns.contains(&offset));
        let unique_keys = UniqueKeys::new(&table.table, key_offsets.as_deref());
        let table = table.clone();
        let has_extra_columns = destination.has_extra_columns;
        Layout {
            table,
            written_columns,
            has_extra_columns,
            lacks_changes: false,
            kind: DbKind::MariaDb,
            is_portable: false,
            writes_instants: false,

            key_offsets,
            unique_keys,
            own_indexes: destination.own_indexes.clone(),
        }
    }

    /// Whether the table gets its changes one by one, and no statement that overwrites other rows.
    pub(crate) fn is_guarded(&self) -> bool {
        let loses_columns = self.kind == DbKind::Sqlite && self.has_extra_columns;
        self.key_offsets.is_some() && (loses_columns || !self.own_indexes.is_empty())
    }

    /// The names and columns of the own indexes through which a change may displace a row. There
    /// are none if the row has values of the user, or if the log could not keep it.
    pub(crate) fn displacing_indexes(&self) -> Vec<(&str, Vec<IndexColumn>)> {
        if self.has_extra_columns || hides_values() {
            return Vec::new();
        }
        let indexes = self.own_indexes.iter();
        indexes.filter_map(|own| Some((&*own.name, own.columns_in(&self.table.table)?))).collect()
    }

    /// The column at this position.
    pub fn column(&self, offset: usize) -> Option<&Column> {
        self.table.table.columns.get(offset)
    }

    pub(crate) fn location_at(&self, commit_ts: CommitTs) -> ErrorLocation {
        ErrorLocation {
            schema: self.table.schema.clone(),
            table: self.table.table.name.clone(),
            commit_ts,
        }
    }

    /// Returns the positions of the written columns that have a value in `row`.
    pub fn columns_with_value(&self, row: &Row) -> Vec<usize> {
        self.written_columns
            .iter()
            .copied()
            .filter(|offset| row.get(*offset).is_some_and(Option::is_some))
            .collect()
    }

    /// Whether `row` has a value for each written column.
    pub(crate) fn has_all_values(&self, row: &Row) -> bool {
        self.written_columns.iter().all(|offset| row.get(*offset).is_some_and(Option::is_some))
    }

    /// Checks that a row has one value for each column.
    pub(crate) fn check_value_count(&self, row: &Row, commit_ts: CommitTs) -> Result<(), Error> {
        let columns = self.table.table.columns.len();
        if row.len() != columns {
            return Err(Error::WrongValueCount {
                location: self.location_at(commit_ts),
                values: row.len(),
                columns,
            });
        }
        Ok(())
    }

    /// Returns a column whose value is invalid text, which the server cannot store unchanged.
    pub(crate) fn invalid_text_column(&self, row: &Row) -> Option<&Column> {
        if matches!(self.kind, DbKind::TiDb | DbKind::Sqlite) {
            return None;
        }
        self.written_columns.iter().find_map(|offset| {
            match (row.get(*offset), self.column(*offset)) {
                (Some(Some(Value::Text(bytes))), Some(column)) => {
                    (std::str::from_utf8(bytes).is_err() && !is_latin1(column)).then_some(column)
                }
                _ => None,
            }
        })
    }

    /// Whether the row has values for its key. A value is missing while TiDB is dropping a key
    /// column.
    pub(crate) fn has_key_values(&self, row: &Row) -> bool {
        self.key_offsets
            .iter()
            .flatten()
            .all(|offset| row.get(*offset).is_some_and(Option::is_some))
    }

    /// Returns the positions of NOT NULL columns that belong to a unique key and have no value in
    /// `row`.
    pub(crate) fn missing_key_columns<'a>(
        &'a self,
        row: &'a Row,
    ) -> impl Iterator<Item = usize> + 'a {
        let parts = self.unique_keys.key_columns().flatten().map(|column| column.offset);
        parts.filter(move |offset| {
            self.written_columns.contains(offset)
                && self.column(*offset).is_some_and(|c| c.ty.is_not_null())
                && !row.get(*offset).is_some_and(Option::is_some)
        })
    }
}

fn writable_columns(table: &Table) -> Vec<usize> {
    table
        .columns
        .iter()
        .enumerate()
        .filter(|(_, c)| c.is_writable())
        .map(|(offset, _)| offset)
        .collect()
}
