//! Recognises the rows of partitions that a table no longer has.
//!
//! A transaction of the old schema version can commit after a DROP or TRUNCATE PARTITION. Its rows in those partitions
//! are gone in the source. A binlog does not name the partition of a row, so this module computes it.

use serde_json::Value as Json;

use crate::codec::PackedTime;
use crate::meta::partition_ids;
use crate::sql::{Token, tokens};
use crate::{ChangeKind, Row, Table, Value, tp};

/// The day number of 1970-01-01, as `TO_DAYS` counts.
const DAYS_BEFORE_1970: i64 = 719_528;

/// The partitions of the table that a writer saw, and which of them are lost.
#[derive(Debug)]
pub(crate) struct LostPartitions {
    /// The position of the partitioning column in decoded rows.
    offset: usize,
    function: Function,
    method: Method,
    is_lost: Vec<bool>,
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
    /// The values of each partition. `None` is NULL.
    List(Vec<Vec<Option<i128>>>),
    Hash,
}

impl LostPartitions {
    /// Compares the writer's table with the one by which rows are decoded. `None`: this module cannot compute the partition.
    pub(crate) fn new(source: &Table, target: &Table) -> Option<Self> {
        let json: Json = serde_json::from_slice(&source.json).ok()?;
        let partition = json.get("partition")?;
        let (function, name) = match list(partition, "columns") {
            [] => parse_expression(partition.get("expr")?.as_str()?)?,
            [column] => (Function::Identity, column.get("O")?.as_str()?.to_owned()),
            _ => return None,
        };
        let id = source.column(&name)?.id;
        let (offset, column) = target.columns.iter().enumerate().find(|(_, column)| column.id == id)?;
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
                definitions.iter().map(|d| number(list(d, "less_than").first()?)?).collect::<Option<_>>()?,
            ),
            2 => Method::Hash,
            3 => {
                let values = |d| list(d, "in_values").iter().map(|value| number(value.get(0)?)).collect();
                Method::List(definitions.iter().map(values).collect::<Option<_>>()?)
            }
            _ => return None,
        };
        let kept = partition_ids(&target.json);
        let is_lost = partition_ids(&source.json).iter().map(|id| !kept.contains(id)).collect();
        Some(LostPartitions { offset, function, method, is_lost })
    }

    /// Returns what is left of a change in the partitions that the table still has.
    pub(crate) fn remains_of(&self, change: ChangeKind) -> Option<ChangeKind> {
        match change {
            ChangeKind::Insert(row) | ChangeKind::Delete(row) if self.has(&row) => None,
            ChangeKind::Update { before, after } => match (self.has(&before), self.has(&after)) {
                (true, true) => None,
                (true, false) => Some(ChangeKind::Insert(after)),
                (false, true) => Some(ChangeKind::Delete(before)),
                (false, false) => Some(ChangeKind::Update { before, after }),
            },
            change => Some(change),
        }
    }

    /// The number that selects the row's partition. `None` is NULL.
    pub(crate) fn value_of(&self, row: &Row) -> Option<i128> {
        row.get(self.offset).and_then(Option::as_ref).and_then(|value| self.number(value))
    }

    pub(crate) fn has(&self, row: &Row) -> bool {
        let number = self.value_of(row);
        let partition = match &self.method {
            // NULL is below every bound.
            Method::Range(bounds) => bounds.iter().position(|bound| number < Some(*bound)),
            Method::List(lists) => lists.iter().position(|values| values.contains(&number)),
            // TiDB reads an unsigned number as a signed one.
            Method::Hash => {
                let rest = (number.unwrap_or(0) as i64).checked_rem(self.is_lost.len() as i64);
                rest.map(|rest| rest.unsigned_abs() as usize)
            }
        };
        partition.and_then(|at| self.is_lost.get(at)).is_some_and(|is_lost| *is_lost)
    }

    /// `None` is NULL.
    fn number(&self, value: &Value) -> Option<i128> {
        match value {
            Value::Int(number) => Some((*number).into()),
            Value::UInt(number) => Some((*number).into()),
            Value::Time { packed, .. } => {
                let time = PackedTime::unpack(*packed).ok()?;
                match self.function {
                    Function::Identity => Some((*packed).into()),
                    Function::Year => Some(time.year.into()),
                    Function::ToDays => Some((time.seconds()?.div_euclid(86_400) + DAYS_BEFORE_1970).into()),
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
