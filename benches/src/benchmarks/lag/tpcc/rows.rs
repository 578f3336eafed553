//! Creates TPC-C's tables in TiDB, and encodes changes of their rows as TiDB does in a binlog.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail};
use binlog_catalog::codec::PackedTime;
use binlog_catalog::encode::{Mutation, delete_row, insert_row, prewrite_value, update_row};
use binlog_catalog::{ColumnType, Row, Table, TableBuilder, TimeKind, Value, tp};
use binlog_testkit::SqlClient;
use binlog_types::{SchemaVersion, TableId};
use bytes::Bytes;
use rand::distr::{Alphanumeric, SampleString as _};
use rand::rngs::SmallRng;

/// Any time after 1970 will do.
const FIRST_SECOND: i64 = 1_800_000_000;

/// A row as it is now.
pub(super) struct Stored {
    table: &'static str,
    row_id: i64,
    values: Row,
}

/// Collects the changes of one transaction after the other.
pub(super) struct Rows {
    pub(super) random: SmallRng,
    tables: BTreeMap<String, Table>,
    version: SchemaVersion,
    last_row_id: i64,
    changes: BTreeMap<TableId, Vec<Mutation>>,
}

impl Rows {
    pub(super) fn create(tidb: SqlClient, random: SmallRng) -> Result<Self> {
        tidb.sql(concat!("CREATE DATABASE tpcc; USE tpcc;", include_str!("tables.sql")))?;
        let status = tidb.sql("ADMIN SHOW DDL")?;
        let version = SchemaVersion(status.split('\t').next().unwrap_or_default().parse()?);
        let ids = "SELECT table_name, tidb_table_id FROM information_schema.tables \
                   WHERE table_schema = 'tpcc'";
        let mut tables = BTreeMap::new();
        for line in tidb.sql(ids)?.lines() {
            let (name, id) = line.split_once('\t').context("a table without an id")?;
            let mut table = TableBuilder::new(TableId(id.parse()?), name, version);
            for column in tidb.sql(&format!("DESCRIBE tpcc.{name}"))?.lines() {
                let words: Vec<&str> = column.split(['\t', '(', ',', ')']).collect();
                table = table.column(words[0], column_type(&words[1..])?);
            }
            tables.insert(name.to_owned(), table.build());
        }
        Ok(Rows { random, tables, version, last_row_id: 0, changes: BTreeMap::new() })
    }

    /// Other columns get 1 or a random text.
    pub(super) fn insert(&mut self, name: &'static str, numbers: &[(&str, i64)]) -> Result<Stored> {
        let table = &self.tables[name];
        let mut values = Row::new();
        for column in &table.columns {
            let given = numbers.iter().find(|(name, _)| *name == column.name);
            let length = column.ty.flen as usize;
            let mut text =
                |length| Value::Text(Alphanumeric.sample_string(&mut self.random, length).into());
            values.push(Some(match column.ty.tp {
                tp::STRING => text(length),
                tp::VARCHAR => text(length * 4 / 5),
                _ => value_of(&column.ty, given.map_or(1, |(_, number)| *number))?,
            }));
        }
        self.last_row_id += 1;
        let change = insert_row(table, self.last_row_id, &values)?;
        self.changes.entry(table.id).or_default().push(change);
        Ok(Stored { table: name, row_id: self.last_row_id, values })
    }

    /// Adds these amounts to columns.
    pub(super) fn update(&mut self, row: &mut Stored, amounts: &[(&str, i64)]) -> Result<()> {
        let table = &self.tables[row.table];
        let before = row.values.clone();
        for (name, amount) in amounts {
            let column = table.column(name).context("no such column")?;
            let number = self.number(row, name)? + amount;
            row.values[column.offset] = Some(value_of(&column.ty, number)?);
        }
        let change = update_row(table, row.row_id, &before, &row.values)?;
        self.changes.entry(table.id).or_default().push(change);
        Ok(())
    }

    pub(super) fn delete(&mut self, row: &Stored) -> Result<()> {
        let table = &self.tables[row.table];
        let change = delete_row(table, row.row_id, &row.values)?;
        self.changes.entry(table.id).or_default().push(change);
        Ok(())
    }

    /// The reverse of [`value_of`].
    pub(super) fn number(&self, row: &Stored, name: &str) -> Result<i64> {
        let column = self.tables[row.table].column(name).context("no such column")?;
        Ok(match &row.values[column.offset] {
            Some(Value::Int(number)) => *number,
            Some(Value::Decimal(text)) => text.trim_end_matches(".00").parse()?,
            Some(Value::Time { packed, .. }) => {
                PackedTime::unpack(*packed)?.seconds().context("no time")? - FIRST_SECOND
            }
            _ => bail!("{name} has no number"),
        })
    }

    /// Returns the value for the transaction's prewrite.
    pub(super) fn commit(&mut self) -> Bytes {
        prewrite_value(self.version, std::mem::take(&mut self.changes).into_iter().collect())
    }
}

fn column_type(words: &[&str]) -> Result<ColumnType> {
    Ok(match words {
        ["int", ..] => ColumnType::int(),
        ["datetime", ..] => ColumnType::datetime(0),
        ["char", length, ..] => ColumnType::char(length.parse()?),
        ["varchar", length, ..] => ColumnType::varchar(length.parse()?),
        ["decimal", digits, "2", ..] => ColumnType::decimal(digits.parse()?, 2),
        _ => bail!("unknown type {words:?}"),
    })
}

/// A number stands for whole dollars in a DECIMAL, and for seconds in a DATETIME.
fn value_of(ty: &ColumnType, number: i64) -> Result<Value> {
    Ok(match ty.tp {
        tp::NEW_DECIMAL => Value::Decimal(format!("{number}.00").into()),
        tp::DATETIME => {
            let time = PackedTime::of_seconds(FIRST_SECOND + number, 0).context("no time")?;
            Value::Time { kind: TimeKind::DateTime, packed: time.pack(), fsp: 0 }
        }
        _ => Value::Int(number),
    })
}
