//! Finds the row changes of a transaction, from the rows before and after it.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use binlog_catalog::encode::{Mutation, delete_row, insert_row, update_row};
use binlog_catalog::sql::backtick;
use binlog_catalog::{Column, Table, Value, flag, tp};
use binlog_testkit::Row;
use bytes::Bytes;

use crate::{Connection, new_row_id};

/// Returns the query for the exact values of the table `name`.
pub(super) fn query(name: &str, table: &Table) -> String {
    let expression = |column: &Column| match column.ty.tp {
        tp::ENUM | tp::SET | tp::BIT => format!("CAST({} AS UNSIGNED)", backtick(&column.name)),
        tp::FLOAT => format!("CAST({} AS DOUBLE)", backtick(&column.name)),
        _ => backtick(&column.name),
    };
    let list = Vec::from_iter(table.columns.iter().map(expression)).join(", ");
    format!("SELECT {list} FROM {name}")
}

/// Returns the rows of the table `name`, sorted.
pub(super) fn read(connection: &mut Connection, name: &str, table: &Table) -> Result<Vec<Row>> {
    let mut rows = connection.rows(&query(name, table))?;
    rows.sort_unstable();
    Ok(rows)
}

/// Returns the net changes between two results of [`read`], in an order that no unique index
/// forbids.
pub(super) fn mutations(table: &Table, before: &[Row], after: &[Row]) -> Result<Vec<Mutation>> {
    let removed = only_in(before, after);
    let added = only_in(after, before);
    // Several rows may trade unique values, which updates can only do in several steps. So a row
    // whose unique values change is deleted and inserted, unless it is the only one.
    let is_alone = removed.len() == 1 && added.len() == 1;
    let identity = |row: &Row| -> Row {
        let unique = table.indexes.iter().filter(|index| index.unique && !is_alone);
        unique.flat_map(|index| &index.columns).map(|part| row[part.offset].clone()).collect()
    };
    let mut unpaired: BTreeMap<Row, Vec<&Row>> = BTreeMap::new();
    for row in removed {
        unpaired.entry(identity(row)).or_default().push(row);
    }
    let mut writes = Vec::new();
    for row in added {
        let new = typed(table, row)?;
        writes.push(match unpaired.get_mut(&identity(row)).and_then(Vec::pop) {
            Some(old) => update_row(table, new_row_id(), &typed(table, old)?, &new)?,
            None => insert_row(table, new_row_id(), &new)?,
        });
    }
    let mut mutations = Vec::new();
    for row in unpaired.into_values().flatten() {
        mutations.push(delete_row(table, new_row_id(), &typed(table, row)?)?);
    }
    mutations.append(&mut writes);
    Ok(mutations)
}

/// Returns the key and the value of a row in TiKV. The value has TiDB's old row format, as a deleted
/// row in a binlog does, but lacks the primary key.
pub(super) fn stored(table: &Table, row: &Row) -> Result<(Bytes, Bytes)> {
    let mut values = typed(table, row)?;
    let is_handle = |column: &Column| table.pk_is_handle && column.ty.flag & flag::PRI_KEY != 0;
    let handle = table.columns.iter().position(is_handle).and_then(|at| values[at].take());
    let Some(Value::Int(handle)) = handle else { bail!("{} has no integer key", table.name) };
    let comparable = |number: i64| (number ^ i64::MIN).to_be_bytes();
    let key = [&b"t"[..], &comparable(table.id.0), b"_r", &comparable(handle)].concat();
    let Mutation::Delete(value) = delete_row(table, new_row_id(), &values)? else {
        bail!("no delete")
    };
    Ok((key.into(), value))
}

/// Subtracts one sorted list from another. Equal rows count one by one.
fn only_in<'a>(rows: &'a [Row], others: &[Row]) -> Vec<&'a Row> {
    let mut others = others.iter().peekable();
    let is_unmatched = |row: &&Row| {
        while others.next_if(|other| other < row).is_some() {}
        others.next_if(|other| other == row).is_none()
    };
    rows.iter().filter(is_unmatched).collect()
}

fn typed(table: &Table, row: &Row) -> Result<binlog_catalog::Row> {
    let value = |(text, column): (&Option<Vec<u8>>, &Column)| {
        Ok(Some(match (text, column.ty.tp) {
            (None, _) => Value::Null,
            (Some(text), tp::ENUM) => Value::Enum(str::from_utf8(text)?.parse()?),
            (Some(text), tp::SET) => Value::Set(str::from_utf8(text)?.parse()?),
            (Some(text), tp::BIT) => Value::Bit(str::from_utf8(text)?.parse()?),
            (Some(text), _) => Value::from_text(text, column)?,
        }))
    };
    row.iter().zip(&table.columns).map(value).collect()
}
