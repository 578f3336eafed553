//! Computes the partition of a row from its values, because a binlog does not identify it.

use std::collections::HashMap;

use serde_json::Value as Json;

use crate::codec::PackedTime;
use crate::sql::{Token, tokens};
use crate::{Row, Table, Value, tp};

/// The day number of 1970-01-01, as `TO_DAYS` counts.
const DAYS_BEFORE_1970: i64 = 719_528;

/// The partitions of one version of a table.
#[derive(Debug)]
pub struct Partitioning {
    /// The position of the partitioning column in decoded rows.
    offset: usize,
    function: Function,
    method: Method,
    /// The ID of each partition.
    ids: Vec<i64>,
}

/// How the column's value becomes the number that selects a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Function {
    Identity,
    Year,
    ToDays,
    UnixTimestamp,
}

#[derive(Debug)]
enum Method {
    /// The upper bound of each partition.
    Range(Vec<i128>),
    /// The position of the partition that lists each value. `None` is NULL.
    List(HashMap<Option<i128>, usize>),
    Hash,
}

impl Partitioning {
    /// Parses the partitions of `source`, for rows with the columns of `target`. Returns `None` if
    /// the partitioning method or expression is not supported.
    pub fn new(source: &Table, target: &Table) -> Option<Self> {
        let json: Json = serde_json::from_slice(&source.json).ok()?;
        let partition = json.get("partition")?;
        let (function, name) = match list(partition, "columns") {
            [] => parse_expression(partition.get("expr")?.as_str()?)?,
            [column] => (Function::Identity, column.get("O")?.as_str()?.to_owned()),
            _ => return None,
        };
        let id = source.column(&name)?.id;
        let (offset, column) =
            target.columns.iter().enumerate().find(|(_, column)| column.id == id)?;
        let is_date = matches!(column.ty.tp, tp::DATE | tp::NEW_DATE | tp::DATETIME);
        let has_dates = is_date && function == Function::Identity;
        let is_known = match function {
            Function::Identity => is_date || column.ty.is_integer(),
            Function::Year | Function::ToDays => is_date,
            Function::UnixTimestamp => column.ty.tp == tp::TIMESTAMP,
        };
        if !is_known || (column.is_generated() && !column.generated_stored) {
            return None;
        }
        let number = |text: &Json| match text.as_str()? {
            text if text.eq_ignore_ascii_case("MAXVALUE") => Some(Some(i128::MAX)),
            text if text.eq_ignore_ascii_case("NULL") => Some(None),
            text if has_dates => {
                Some(Some(PackedTime::parse(text.trim_matches(['\'', '"'])).ok()?.pack().into()))
            }
            text => text.parse().ok().map(Some),
        };
        let definitions = list(partition, "definitions");
        let method = match partition.get("type")?.as_u64()? {
            1 => Method::Range(
                definitions
                    .iter()
                    .map(|d| number(list(d, "less_than").first()?)?)
                    .collect::<Option<_>>()?,
            ),
            2 => Method::Hash,
            3 => {
                let mut positions = HashMap::new();
                for (position, definition) in definitions.iter().enumerate() {
                    for value in list(definition, "in_values") {
                        positions.insert(number(value.get(0)?)?, position);
                    }
                }
                Method::List(positions)
            }
            _ => return None,
        };
        let ids = definitions
            .iter()
            .map(|definition| definition.get("id")?.as_i64())
            .collect::<Option<_>>()?;
        Some(Partitioning { offset, function, method, ids })
    }

    pub(crate) fn ids(&self) -> &[i64] {
        &self.ids
    }

    /// Whether one of the `kept` partitions takes over the value range of the dropped partition
    /// `id`.
    pub(crate) fn is_absorbed_by(&self, id: i64, kept: &[i64]) -> bool {
        let mut later = self.ids.iter().skip_while(|other| **other != id);
        matches!(self.method, Method::Range(_)) && later.any(|other| kept.contains(other))
    }

    /// The number that selects the row's partition. `None` is NULL.
    pub(crate) fn value_of(&self, row: &Row) -> Option<i128> {
        row.get(self.offset).and_then(Option::as_ref).and_then(|value| self.number(value))
    }

    /// The ID of the row's partition, or `None` if no partition accepts the row.
    pub fn partition_of(&self, row: &Row) -> Option<i64> {
        let number = self.value_of(row);
        let position = match &self.method {
            // NULL is below every bound.
            Method::Range(bounds) => bounds.partition_point(|bound| Some(*bound) <= number),
            Method::List(positions) => *positions.get(&number)?,
            // TiDB reinterprets an unsigned number as a signed one.
            Method::Hash => (number.unwrap_or(0) as i64)
                .checked_rem(self.ids.len() as i64)?
                .unsigned_abs() as usize,
        };
        self.ids.get(position).copied()
    }

    /// Applies the partitioning function to a value. Returns `None` for NULL.
    fn number(&self, value: &Value) -> Option<i128> {
        match value {
            Value::Int(number) => Some((*number).into()),
            Value::UInt(number) => Some((*number).into()),
            Value::Time { packed, .. } => {
                let time = PackedTime::unpack(*packed).ok()?;
                match self.function {
                    Function::Identity => Some((*packed).into()),
                    Function::Year => Some(time.year.into()),
                    Function::ToDays => {
                        Some((time.seconds()?.div_euclid(86_400) + DAYS_BEFORE_1970).into())
                    }
                    Function::UnixTimestamp => Some(time.seconds().unwrap_or(0).into()),
                }
            }
            _ => None,
        }
    }
}

fn list<'a>(object: &'a Json, name: &str) -> &'a [Json] {
    object.get(name).and_then(Json::as_array).map_or(&[], Vec::as_slice)
}

/// Reads `` `column` `` or ``FUNCTION(`column`)``.
fn parse_expression(text: &str) -> Option<(Function, String)> {
    let functions = [
        ("year", Function::Year),
        ("to_days", Function::ToDays),
        ("unix_timestamp", Function::UnixTimestamp),
    ];
    match tokens(text).collect::<Vec<Token<'_>>>().as_slice() {
        [column] => Some((Function::Identity, column.name()?)),
        [name, open, column, _] if open.is_symbol('(') => {
            Some((functions.iter().find(|(word, _)| name.is_word(word))?.1, column.name()?))
        }
        _ => None,
    }
}
