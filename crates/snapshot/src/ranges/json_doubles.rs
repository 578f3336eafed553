//! Finds the doubles in JSON that the server has printed like integers of another value.
//!
//! Older TiDB prints the double 86593400423993744 as `86593400423993740`: see `marshalFloat64To` in
//! <https://github.com/pingcap/tidb/blob/ad01574a71b3/types/json_binary.go>. Only `JSON_TYPE` tells
//! it from that integer. Below 2^53, a double and its digits have the same value, so we do not ask.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use binlog_catalog::{Row, Value, tp};
use binlog_database::names::backtick;
use binlog_database::{DbKind, literal};
use serde_json::Value as Json;

use super::bound::Bound;
use super::scan::Scan;
use super::side::{RawRow, Side};
use crate::error::Error;
use crate::text_rows::{parse_row, unreadable};

const MAX_EXACT_INTEGER: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;
/// The digits of [`MAX_EXACT_INTEGER`].
const MIN_DIGITS: usize = 16;

/// Rows, with all that is needed to parse them without loss.
pub(crate) struct ExactRows {
    scan: Arc<Scan>,
    rows: Vec<RawRow>,
    /// The paths of the doubles that look like integers.
    doubles: HashMap<Cell, Vec<String>>,
}

#[derive(PartialEq, Eq, Hash)]
struct Cell {
    row: usize,
    /// The position of the column in the table.
    offset: usize,
}

/// A path in a JSON column.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Location {
    offset: usize,
    path: String,
}

/// For each location, the keys and indexes of the rows that may have a double there.
type Suspects = BTreeMap<Location, HashMap<Bound, usize>>;

impl ExactRows {
    pub(super) async fn read(
        side: &mut Side,
        scan: Arc<Scan>,
        rows: Vec<RawRow>,
    ) -> Result<Self, Error> {
        let suspects = suspects(&scan, &rows)?;
        let mut exact = ExactRows { scan, rows, doubles: HashMap::new() };
        if !suspects.is_empty() && hides_doubles(side).await? {
            for (location, rows) in &suspects {
                exact.ask(side, location, rows).await?;
            }
        }
        Ok(exact)
    }

    async fn ask(
        &mut self,
        side: &mut Side,
        Location { offset, path }: &Location,
        rows: &HashMap<Bound, usize>,
    ) -> Result<(), Error> {
        let scan = &self.scan;
        let name = backtick(&scan.table.table.columns[*offset].name);
        let found = format!("JSON_TYPE(JSON_EXTRACT({name}, {}))", literal::text(path));
        let list = scan.key.select_list().join(", ");
        for keys in scan.key.list_conditions(rows.keys()) {
            let sql = scan.select(&list, &format!("{keys} AND {found} = 'DOUBLE'"));
            let keys = scan.fetch_keys(side, sql).await?;
            for row in keys.iter().filter_map(|key| rows.get(key)) {
                let cell = Cell { row: *row, offset: *offset };
                self.doubles.entry(cell).or_default().push(path.clone());
            }
        }
        Ok(())
    }

    /// Parses the rows. The columns that were not read get no value.
    pub(crate) fn parse(self) -> Result<Vec<Row>, Error> {
        let Scan { table, columns, .. } = &*self.scan;
        let parse =
            |row: RawRow| parse_row(table, columns, |place, column| row.value(place, column));
        let mut rows: Vec<Row> = self.rows.into_iter().map(parse).collect::<Result<_, _>>()?;
        for (Cell { row, offset }, paths) in self.doubles {
            if let Some(Value::Text(text)) = &rows[row][offset]
                && let Some(mut json) = with_long_numbers(text)
            {
                for_each_suspect(&mut json, "$", &mut |path, number| {
                    if paths.iter().any(|other| other == path) {
                        *number = number.as_f64().into();
                    }
                });
                let column = &table.table.columns[offset];
                let value = Value::from_text(json.to_string().as_bytes(), column);
                rows[row][offset] = Some(value.map_err(unreadable(table))?);
            }
        }
        Ok(rows)
    }
}

async fn hides_doubles(side: &mut Side) -> Result<bool, Error> {
    let Side::Server(reader) = side else { return Ok(false) };
    let sql = "SELECT CAST(JSON_ARRAY(1e16) AS CHAR) = '[10000000000000000]'";
    Ok(reader.kind() == DbKind::TiDb && reader.fetch_number(sql).await? == 1)
}

fn suspects(scan: &Scan, rows: &[RawRow]) -> Result<Suspects, Error> {
    let mut suspects = Suspects::new();
    for (place, &offset) in scan.columns.iter().enumerate() {
        let column = &scan.table.table.columns[offset];
        if column.ty.tp != tp::JSON {
            continue;
        }
        for (index, row) in rows.iter().enumerate() {
            let text = row.text(place, column);
            let Some(mut json) = text.as_deref().and_then(with_long_numbers) else { continue };
            let key = scan.key_of(row)?;
            for_each_suspect(&mut json, "$", &mut |path, _| {
                let location = Location { offset, path: path.to_owned() };
                suspects.entry(location).or_default().insert(key.clone(), index);
            });
        }
    }
    Ok(suspects)
}

/// Parses `text`, unless a quick look shows that it has no large integer.
fn with_long_numbers(text: &[u8]) -> Option<Json> {
    let mut numbers = text.split(|byte| !byte.is_ascii_digit() && *byte != b'.');
    numbers.find(|number| number.len() >= MIN_DIGITS && !number.contains(&b'.'))?;
    serde_json::from_slice(text).ok()
}

/// Visits the large integers whose digits are the shortest text of a double.
fn for_each_suspect(json: &mut Json, path: &str, visit: &mut impl FnMut(&str, &mut Json)) {
    match json {
        Json::Array(items) => {
            for (index, item) in items.iter_mut().enumerate() {
                for_each_suspect(item, &format!("{path}[{index}]"), visit);
            }
        }
        Json::Object(fields) => {
            for (name, item) in fields {
                for_each_suspect(item, &format!("{path}.{}", Json::from(name.as_str())), visit);
            }
        }
        Json::Number(number) if !number.is_f64() => {
            let double = number.as_f64().unwrap_or_default();
            if double.abs() >= MAX_EXACT_INTEGER && double.to_string() == number.to_string() {
                visit(path, json);
            }
        }
        _ => {}
    }
}
