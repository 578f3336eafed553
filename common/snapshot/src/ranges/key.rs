//! Generates the SQL conditions that select a range of a key, or a list of its values.

use std::collections::BTreeMap;

use binlog_catalog::{Column, ColumnType, Table, Value, tp};
use binlog_sql_client::names::backtick;
use binlog_sql_client::{DbKind, literal};
use sqlx::Row as _;

use super::bound::{Bound, KeyRange, KeyValue};
use super::side::RawRow;
use crate::text_rows::{is_wide_set, read_expression, text};

/// The handle of a table without a clustered key:
/// <https://docs.pingcap.com/tidb/stable/clustered-indexes/>.
const ROW_ID: &str = "_tidb_rowid";
const MAX_LIST_KEYS: usize = 1000;
const MAX_LIST_BYTES: usize = 256 << 10;
/// With more `IN` lists in a condition, MySQL may choose to scan the table.
const MAX_LIST_GROUPS: usize = 100;

/// The columns of a key in one database.
#[derive(Clone, Debug)]
pub(super) struct Key {
    pub(super) columns: Vec<Column>,
    pub(super) kind: DbKind,
}

#[derive(Clone, Copy)]
enum Relation {
    Above,
    Below,
    AtMost,
    Equal,
}

impl Relation {
    fn operator(self) -> &'static str {
        match self {
            Relation::Above => ">",
            Relation::Below => "<",
            Relation::AtMost => "<=",
            Relation::Equal => "=",
        }
    }

    fn holds(self, left: i128, right: i128) -> bool {
        match self {
            Relation::Above => left > right,
            Relation::Below => left < right,
            Relation::AtMost => left <= right,
            Relation::Equal => left == right,
        }
    }
}

impl Key {
    pub(super) fn new(table: &Table, offsets: &[usize], kind: DbKind) -> Self {
        let columns = offsets.iter().filter_map(|offset| table.columns.get(*offset));
        Key { columns: columns.cloned().collect(), kind }
    }

    pub(super) fn row_id() -> Self {
        let ty = ColumnType { tp: tp::LONGLONG, ..ColumnType::default() };
        let column = Column { name: ROW_ID.to_owned(), ty, ..Column::default() };
        Key { columns: vec![column], kind: DbKind::TiDb }
    }

    /// The type of a key that is one integer.
    pub(super) fn integer_type(&self) -> Option<&ColumnType> {
        let [Column { ty, .. }] = &self.columns[..] else { return None };
        ty.is_integer().then_some(ty)
    }

    pub(super) fn names(&self) -> String {
        self.columns.iter().map(quoted_name).collect::<Vec<_>>().join(", ")
    }

    /// The expressions whose results [`Key::bound`] takes.
    pub(super) fn select_list(&self) -> Vec<String> {
        let expression = |column: &Column| match column.ty.tp {
            // DOUBLE(M, D) would print only D digits.
            tp::DOUBLE => format!("({} + 0E0)", quoted_name(column)),
            _ if column.ty.is_integer() => quoted_name(column),
            _ => read_expression(column, self.kind),
        };
        self.columns.iter().map(expression).collect()
    }

    /// Reads a key from the column offsets `places` of `row`. Returns `None` if it contains a NULL.
    pub(super) fn bound(&self, row: &RawRow, places: impl Iterator<Item = usize>) -> Option<Bound> {
        let values = self.columns.iter().zip(places);
        let values = values.map(|(column, place)| stored_value(row, place, column));
        values.collect::<Option<_>>().map(Bound)
    }

    /// Writes an ORDER BY. `direction` is `ASC` or `DESC`.
    pub(super) fn order(&self, direction: &str) -> String {
        let items = self.columns.iter().map(|column| self.operand(column) + " " + direction);
        format!("ORDER BY {}", items.collect::<Vec<_>>().join(", "))
    }

    /// Writes the condition for a range whose bounds are equal in exactly the first `shared`
    /// columns, not counting the last column.
    ///
    /// It is an OR of terms that are each one interval of the index. For `(a, b) > (1, 2)`, or for
    /// an AND of two ORs, a server would seek by the first column at best.
    pub(super) fn range_condition(&self, range: &KeyRange, shared: usize) -> String {
        if self.kind == DbKind::Sqlite {
            return self.tuple_condition(range);
        }
        let Some(either) = range.after.as_ref().or(range.through.as_ref()) else {
            return all_of(&[]);
        };
        let count = self.columns.len();
        let above = |bound: &Bound, index| self.compare(bound, index, Relation::Above);
        let below = |bound: &Bound, index| {
            let relation = if index + 1 == count { Relation::AtMost } else { Relation::Below };
            self.compare(bound, index, relation)
        };
        let mut between = self.equalities(either, shared);
        between.extend(range.after.iter().map(|after| above(after, shared)));
        between.extend(range.through.iter().map(|through| below(through, shared)));
        let mut terms = vec![all_of(&between)];
        for index in shared + 1..count {
            let term = |bound: &Bound, last: String| {
                format!("{} AND {last}", all_of(&self.equalities(bound, index)))
            };
            terms.extend(range.after.iter().map(|after| term(after, above(after, index))));
            terms.extend(range.through.iter().map(|through| term(through, below(through, index))));
        }
        terms.join(" OR ")
    }

    /// SQLite seeks by tuples: <https://www.sqlite.org/rowvalue.html#scrolling_window_queries>.
    fn tuple_condition(&self, range: &KeyRange) -> String {
        let compare = |bound: &Bound, operator: &str| {
            let values: Vec<_> = bound.0.iter().map(|value| value.literal(self.kind)).collect();
            format!("({}) {operator} ({})", self.names(), values.join(", "))
        };
        let lower = range.after.iter().map(|after| compare(after, ">"));
        let upper = range.through.iter().map(|through| compare(through, "<="));
        all_of(&lower.chain(upper).collect::<Vec<_>>())
    }

    /// Writes the condition for the rows that equal both bounds up to the column `index`. The
    /// bounds must be equal before that column.
    pub(super) fn equals_both(&self, after: &Bound, through: &Bound, index: usize) -> String {
        let mut conditions = self.equalities(after, index);
        let [low, high] = [after, through].map(|bound| bound.0[index].literal(self.kind));
        conditions.push(format!("{} BETWEEN {high} AND {low}", self.operand(&self.columns[index])));
        all_of(&conditions)
    }

    /// Writes the condition that the first column is between its values in two keys. `None`: they
    /// have the same value, or a server might not seek in that type.
    pub(super) fn begins_between(&self, low: &[Value], high: &[Value]) -> Option<String> {
        let column = self.columns.first()?;
        let literal = |key: &[Value]| {
            KeyValue::of(key.first()?, column, self.kind).map(|value| value.literal(self.kind))
        };
        let low = literal(low)?;
        let high = literal(high)?;
        let can_seek = !matches!(column.ty.tp, tp::ENUM | tp::SET | tp::BIT);
        let name = quoted_name(column);
        (can_seek && low != high).then(|| format!("{name} >= {low} AND {name} <= {high}"))
    }

    /// Writes conditions of limited size that together select `keys`. They have the form
    /// `(a = 1 AND b IN (2, 3)) OR …`, as in the sink, because servers compare tuples wrongly.
    pub(super) fn list_conditions<'a>(&self, keys: impl Iterator<Item = &'a Bound>) -> Vec<String> {
        let mut conditions = Vec::new();
        let mut list = KeyGroups::default();
        for key in keys {
            let mut parts = self.columns.iter().zip(&key.0);
            let Some((last_column, last_value)) = parts.next_back() else { continue };
            let mut head = String::new();
            for (column, value) in parts {
                let operand = self.operand_for(column, value);
                head += &format!("{operand} = {} AND ", value.literal(self.kind));
            }
            head += &self.operand_for(last_column, last_value);
            list.push(head, last_value.literal(self.kind));
            if list.is_full() {
                conditions.extend(std::mem::take(&mut list).condition());
            }
        }
        conditions.extend(list.condition());
        conditions
    }

    fn equalities(&self, bound: &Bound, count: usize) -> Vec<String> {
        (0..count).map(|index| self.compare(bound, index, Relation::Equal)).collect()
    }

    fn compare(&self, bound: &Bound, index: usize, relation: Relation) -> String {
        let column = &self.columns[index];
        let value = &bound.0[index];
        let operand = self.operand(column);
        // MySQL and MariaDB seek in an ENUM only for equal values.
        if column.ty.tp == tp::ENUM
            && self.kind != DbKind::TiDb
            && let Some(number) = value.integer()
        {
            let members = 0..=column.ty.elems.len() as i128;
            let members = members.filter(|member| relation.holds(*member, number));
            let list = members.map(|member| member.to_string()).collect::<Vec<_>>().join(",");
            return if list.is_empty() { "FALSE".into() } else { format!("{operand} IN ({list})") };
        }
        format!("{operand} {} {}", relation.operator(), value.literal(self.kind))
    }

    fn operand(&self, column: &Column) -> String {
        if is_wide_set(column) { read_expression(column, self.kind) } else { quoted_name(column) }
    }

    /// MySQL and MariaDB refuse to compare a column with a character that it cannot store.
    fn operand_for(&self, column: &Column, value: &KeyValue) -> String {
        let is_foreign =
            |text: &str| !text.is_ascii() && literal::lossy_text(text, column).is_some();
        if matches!(self.kind, DbKind::MySql | DbKind::MariaDb)
            && value.as_text().is_some_and(is_foreign)
        {
            return format!("CONVERT({} USING utf8mb4)", quoted_name(column));
        }
        self.operand(column)
    }
}

/// Keys, grouped by all but their last column.
#[derive(Default)]
struct KeyGroups {
    /// The last values, by the text before their `IN`.
    groups: BTreeMap<String, Vec<String>>,
    keys: usize,
    bytes: usize,
}

impl KeyGroups {
    fn push(&mut self, head: String, last_value: String) {
        self.keys += 1;
        self.bytes += head.len() + last_value.len();
        self.groups.entry(head).or_default().push(last_value);
    }

    fn is_full(&self) -> bool {
        self.keys >= MAX_LIST_KEYS
            || self.bytes >= MAX_LIST_BYTES
            || self.groups.len() >= MAX_LIST_GROUPS
    }

    fn condition(&self) -> Option<String> {
        let groups = self.groups.iter();
        let terms: Vec<_> =
            groups.map(|(head, values)| format!("({head} IN ({}))", values.join(","))).collect();
        (!terms.is_empty()).then(|| format!("({})", terms.join(" OR ")))
    }
}

fn quoted_name(column: &Column) -> String {
    if column.name == ROW_ID { ROW_ID.to_owned() } else { backtick(&column.name) }
}

fn all_of(conditions: &[String]) -> String {
    if conditions.is_empty() { "1 = 1".to_owned() } else { conditions.join(" AND ") }
}

fn stored_value(row: &RawRow, place: usize, Column { ty, .. }: &Column) -> Option<KeyValue> {
    match row {
        RawRow::Server(row, _) => {
            let bytes = text(row, place)?;
            let digits = || std::str::from_utf8(bytes).ok();
            Some(match ty.tp {
                tp::FLOAT | tp::DOUBLE => KeyValue::double(digits()?.parse().ok()?),
                tp::BIT => KeyValue::number(bytes.iter().fold(0, |n, b| n << 8 | u64::from(*b))),
                tp::NEW_DECIMAL | tp::YEAR | tp::ENUM | tp::SET => KeyValue::number(digits()?),
                _ if ty.is_integer() => KeyValue::number(digits()?.parse::<i128>().ok()?),
                _ if ty.is_bytes() => KeyValue::bytes(bytes),
                _ => KeyValue::text(bytes),
            })
        }
        // In SQLite, each value has its own type.
        RawRow::File(row) => {
            if let Ok(number) = row.try_get::<Option<i64>, _>(place) {
                number.map(KeyValue::number)
            } else if let Ok(number) = row.try_get(place) {
                Some(KeyValue::double(number))
            } else if let Ok(text) = row.try_get::<&str, _>(place) {
                Some(KeyValue::text(text.as_bytes()))
            } else {
                row.try_get(place).ok().map(KeyValue::bytes)
            }
        }
    }
}
