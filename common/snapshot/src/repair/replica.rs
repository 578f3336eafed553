//! Reads the rows of the table under repair, in a form that can be compared with the upstream rows.

use std::borrow::Cow;
use std::collections::BTreeMap;

use binlog_catalog::{Column, TableRef, Value};
use binlog_sink::bulk::replicated_columns;
use binlog_sql_client::{DbKind, Destination, Session};
use twox_hash::XxHash3_64;

use super::definition::Definition;
use super::error::RepairError;
use crate::compare::{JsonTypes, comparable};
use crate::error::Error;
use crate::ranges::{Lookup, Queries, RawRow, Rows, Side, comparable_json_columns};
use crate::table_pair::TablePair;

/// The most rows that one repair looks at.
pub(super) const MAX_ROWS: usize = 2000;

pub(super) type Key = Vec<Value>;
/// A key, byte for byte. A collation may take several of these as equal.
pub(super) type Identity = Vec<Option<Vec<u8>>>;
pub(super) type Summaries = BTreeMap<Identity, Summary>;

/// What a repair keeps of a row that it has read.
#[derive(Debug)]
pub(super) struct Summary {
    pub(super) key: Key,
    /// One for each of [`Replica::columns`]. `None` is NULL.
    pub(super) hashes: Vec<Option<u64>>,
    pub(super) bytes: usize,
}

#[derive(Debug)]
pub(super) struct Replica {
    pub(super) session: Session,
    pub(super) table: TablePair,
    pub(super) definition: Definition,
    /// The offsets of the source's columns that are written and compared.
    pub(super) columns: Vec<usize>,
    key: Vec<usize>,
    /// Those of `columns` whose JSON is written and compared with its types.
    typed_json: Vec<usize>,
    /// Whether reads lock their rows.
    pub(super) is_in_transaction: bool,
}

impl Replica {
    pub(super) async fn open(
        destination: &Destination,
        table: &TablePair,
    ) -> Result<Self, RepairError> {
        let needs_copy = |why: &str| RepairError::NeedsCopy(why.to_owned());
        let source = &table.source.table;
        let key = source.key_columns().ok_or_else(|| needs_copy("it has no key"))?;
        let mut session = Session::open(destination).await?;
        let definition = Definition::read(&mut session, &table.target).await?;
        let mut columns = Vec::new();
        for offset in replicated_columns(source, session.kind()) {
            let column = &source.columns[offset];
            match definition.column(&column.name) {
                Some(found) if !found.is_generated => columns.push(offset),
                _ => return Err(needs_copy(&format!("it has no plain column `{}`", column.name))),
            }
        }
        if let Some(hazard) = definition.hazard {
            return Err(needs_copy(hazard));
        }
        let is_json = |column: &Column| {
            definition.column(&column.name).is_some_and(|found| found.type_name() == "json")
        };
        let mut reads = Reads { session: &mut session, lock: "" };
        let typed_json = comparable_json_columns(&mut reads, source, is_json).await;
        let typed_json = typed_json.map_err(in_destination)?;
        let table = table.clone();
        Ok(Replica {
            session,
            table,
            definition,
            columns,
            key,
            typed_json,
            is_in_transaction: false,
        })
    }

    pub(super) fn quoted_name(&self) -> String {
        let TableRef { schema, table } = &self.table.target;
        self.session.quoted_table_name(schema, &table.name)
    }

    /// The source's definitions of [`Replica::columns`].
    pub(super) fn source_columns(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().map(|offset| &self.table.source.table.columns[*offset])
    }

    pub(super) fn lookup(&self) -> Lookup<'_> {
        let Replica { table, columns, key, typed_json, .. } = self;
        Lookup { table: &table.source, columns, key, typed_json }
    }

    /// The conditions that together find the rows with these keys in the destination.
    pub(super) fn conditions(&self, keys: &[Key]) -> Vec<String> {
        self.lookup().conditions(self.session.kind(), keys)
    }

    pub(super) async fn read_source(
        &mut self,
        source: &mut Side,
        keys: &[Key],
    ) -> Result<Summaries, Error> {
        let kind = self.session.kind();
        let lookup = self.lookup();
        let mut rows = Vec::new();
        lookup.for_each(source, keys, |row| rows.push(summarise(&lookup, &row, kind))).await?;
        rows.into_iter().collect()
    }

    pub(super) async fn read(&mut self, keys: &[Key]) -> Result<Summaries, RepairError> {
        let conditions = self.conditions(keys);
        self.read_where(&conditions).await
    }

    pub(super) async fn read_where(
        &mut self,
        conditions: &[String],
    ) -> Result<Summaries, RepairError> {
        let kind = self.session.kind();
        let lock = if self.is_in_transaction { self.session.row_lock_clause() } else { "" };
        let Replica { session, table, columns, key, typed_json, .. } = self;
        let lookup = Lookup { table: &table.target, columns, key, typed_json };
        let mut summaries = Summaries::new();
        for condition in conditions {
            let mut rows = Vec::new();
            let visit = |row| rows.push(summarise(&lookup, &row, kind));
            // One row more than allowed shows that there are too many.
            let mut reads = Reads { session, lock };
            let condition = format!("{condition} LIMIT {}", MAX_ROWS + 1);
            lookup.for_each_where(&mut reads, &condition, visit).await.map_err(in_destination)?;
            for row in rows {
                let (identity, summary) = row?;
                summaries.insert(identity, summary);
            }
            if summaries.len() > MAX_ROWS {
                return Err(RepairError::TooLarge);
            }
        }
        Ok(summaries)
    }
}

/// Runs queries in the repair's session.
struct Reads<'a> {
    session: &'a mut Session,
    /// The clause that ends each query.
    lock: &'static str,
}

impl Queries for Reads<'_> {
    fn kind(&self) -> DbKind {
        self.session.kind()
    }

    fn query(&mut self, sql: String) -> Result<Rows<'_>, Error> {
        Rows::in_session(self.session, format!("{sql} {}", self.lock))
    }
}

/// Keeps the message about a locked row from blaming the source's snapshot.
fn in_destination(error: Error) -> RepairError {
    match error {
        Error::Live(error) => error.into(),
        other => other.into(),
    }
}

fn summarise(
    lookup: &Lookup<'_>,
    row: &RawRow,
    replica: DbKind,
) -> Result<(Identity, Summary), Error> {
    let mut identity = Identity::new();
    let mut hashes = Vec::new();
    for (index, offset) in lookup.columns.iter().enumerate() {
        let is_typed = lookup.typed_json.contains(offset);
        let json_types = if is_typed { JsonTypes::NumbersAndTimes } else { JsonTypes::Ignored };
        let column = &lookup.table.table.columns[*offset];
        let value = comparable(row, index, column, replica, json_types);
        hashes.push(value.as_deref().map(XxHash3_64::oneshot));
        if lookup.key.contains(offset) {
            identity.push(value.map(Cow::into_owned));
        }
    }
    Ok((identity, Summary { key: lookup.key_of(row)?, hashes, bytes: row.size() }))
}
