//! Looks up rows by key.

use binlog_catalog::{Column, Row, TableRef, Value};
use binlog_sql_client::{DbKind, literal};

use super::bound::{Bound, KeyValue};
use super::json_types::add_json_types;
use super::key::Key;
use super::scan::Scan;
use super::side::{Queries, RawRow, Side};
use crate::error::Error;
use crate::text_rows::unreadable;

/// Finds rows by the collation of the database, so the key `a` may find the row `A`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lookup<'a> {
    pub(crate) table: &'a TableRef,
    /// The columns to read.
    pub(crate) columns: &'a [usize],
    /// The columns to search by.
    pub(crate) key: &'a [usize],
    /// The columns whose JSON is read with its types. With these, the key must be unique.
    pub(crate) typed_json: &'a [usize],
}

impl Lookup<'_> {
    /// Returns the key of a row that was read with these columns, in any database.
    pub(crate) fn key_of(&self, row: &RawRow) -> Result<Vec<Value>, Error> {
        let value = |offset: &usize| {
            let place = self.columns.iter().position(|column| column == offset);
            let place = place.ok_or_else(|| Error::Config("the key was not read".to_owned()))?;
            row.value(place, &self.table.table.columns[*offset]).map_err(unreadable(self.table))
        };
        self.key.iter().map(value).collect()
    }

    /// Writes conditions of limited size that together select `keys`. A key with a NULL selects
    /// nothing.
    pub(crate) fn conditions(&self, kind: DbKind, keys: &[Vec<Value>]) -> Vec<String> {
        let key = Key::new(&self.table.table, self.key, kind);
        let bounds: Vec<Bound> =
            keys.iter().flat_map(|values| stored_forms(&key, values)).collect();
        key.list_conditions(bounds.iter())
    }

    /// Calls `visit` for each row that has one of `keys`.
    pub(crate) async fn for_each(
        &self,
        side: &mut Side,
        keys: &[Vec<Value>],
        mut visit: impl FnMut(RawRow) + Send,
    ) -> Result<(), Error> {
        for condition in self.conditions(side.kind(), keys) {
            self.for_each_where(side, &condition, &mut visit).await?;
        }
        Ok(())
    }

    /// Calls `visit` for each row that meets `condition`.
    pub(crate) async fn for_each_where(
        &self,
        side: &mut dyn Queries,
        condition: &str,
        mut visit: impl FnMut(RawRow) + Send,
    ) -> Result<(), Error> {
        let scan = self.scan(side.kind());
        let mut stream = side.query(scan.select_rows(condition))?;
        let mut untyped = Vec::new();
        while let Some(row) = stream.next().await? {
            if self.typed_json.is_empty() { visit(row) } else { untyped.push(row) }
        }
        drop(stream);
        Box::pin(add_json_types(side, &scan, &mut untyped)).await?;
        untyped.into_iter().for_each(visit);
        Ok(())
    }

    /// Calls `visit` for up to `limit` rows whose key begins with a value between the values of
    /// `first` and `last`. For neighbours, this is much cheaper than a list of keys. But it may
    /// miss any row, because the database may have another order.
    pub(crate) async fn for_some_between(
        &self,
        side: &mut Side,
        first: &RawRow,
        last: &RawRow,
        limit: usize,
        mut visit: impl FnMut(RawRow) + Send,
    ) -> Result<(), Error> {
        let scan = self.scan(side.kind());
        let (Ok(first), Ok(last)) = (self.key_of(first), self.key_of(last)) else { return Ok(()) };
        let Some(condition) = scan.key.begins_between(&first, &last) else { return Ok(()) };
        let mut rows = side.query(format!("{} LIMIT {limit}", scan.select_rows(&condition)))?;
        while let Some(row) = rows.next().await? {
            visit(row);
        }
        Ok(())
    }

    /// Reads the rows that have one of `keys`, to write them elsewhere. The key must be unique.
    pub(crate) async fn values(
        &self,
        side: &mut Side,
        keys: &[Vec<Value>],
    ) -> Result<Vec<Row>, Error> {
        let scan = self.scan(side.kind());
        let mut rows = Vec::new();
        self.for_each(side, keys, |row| rows.push(scan.parse(&row))).await?;
        rows.into_iter().collect()
    }

    fn scan(&self, kind: DbKind) -> Scan {
        let key = Key::new(&self.table.table, self.key, kind);
        let mut scan = Scan::new(self.table, self.columns, key);
        scan.typed_json = self.typed_json.to_vec();
        scan
    }
}

/// Returns the forms that a key may have in the database. In a latin1 column, TiDB keeps the bytes
/// that a client has sent. So what a replica shows as `é` may be UTF-8 or latin1 there.
fn stored_forms(key: &Key, values: &[Value]) -> Vec<Bound> {
    let mut forms = vec![Bound(Vec::with_capacity(values.len()))];
    for (column, value) in key.columns.iter().zip(values) {
        let Some(value) = KeyValue::of(value, column, key.kind) else { return Vec::new() };
        let mut other_forms = Vec::new();
        if key.kind == DbKind::TiDb
            && let Some(bytes) = value.as_text().and_then(|text| latin1_bytes(text, column))
        {
            other_forms.clone_from(&forms);
            other_forms.iter_mut().for_each(|form| form.0.push(KeyValue::bytes(&bytes)));
        }
        forms.iter_mut().for_each(|form| form.0.push(value.clone()));
        forms.append(&mut other_forms);
    }
    forms
}

/// Encodes the text of a latin1 column. `None`: a replica would not take the result for latin1.
fn latin1_bytes(text: &str, column: &Column) -> Option<Vec<u8>> {
    if text.is_ascii() || !literal::is_latin1(column) {
        return None;
    }
    let alphabet = literal::decode_text(&Vec::from_iter(0..=u8::MAX), column);
    let byte = |wanted| u8::try_from(alphabet.chars().position(|other| other == wanted)?).ok();
    let bytes: Vec<u8> = text.chars().map(byte).collect::<Option<_>>()?;
    std::str::from_utf8(&bytes).is_err().then_some(bytes)
}
