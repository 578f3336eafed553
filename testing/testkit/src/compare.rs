//! Compares the contents of databases, and reports the first differences.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use crate::contents::line;
use crate::{DatabaseContents, Row, SqlClient, TableContents};

/// Which columns to compare in another way than byte by byte.
#[derive(Clone, Debug, Default)]
pub struct Comparison {
    numeric: BTreeSet<(String, String, String)>,
    single: BTreeSet<(String, String, String)>,
    json: BTreeSet<(String, String, String)>,
    ignored: BTreeSet<(String, String, String)>,
}

impl Comparison {
    /// Compares all columns byte by byte.
    pub fn exact() -> Self {
        Self::default()
    }

    /// Compares some columns of the captures as numbers, because MariaDB prints them in another way
    /// than TiDB (`ZEROFILL`, `FLOAT(M,D)`).
    pub fn with_mariadb() -> Self {
        let mut comparison = Self::default();
        for schema in ["types", "types_v1"] {
            comparison = comparison
                .numeric(schema, "ints", "z")
                .numeric(schema, "floats", "f2")
                .numeric(schema, "floats", "d2")
                .single(schema, "floats", "f")
                .single(schema, "floats", "uf");
        }
        comparison
    }

    /// Compares by value the columns of this server that TiDB and MySQL print in different ways.
    ///
    /// # Errors
    /// When the server fails.
    pub fn by_types_in(server: &SqlClient) -> anyhow::Result<Self> {
        let add = |comparison: Self, [schema, table, column, kind]: [String; 4]| match kind {
            _ if kind.starts_with("float") => comparison.single(&schema, &table, &column),
            _ if kind.starts_with("double") || kind.ends_with("zerofill") => {
                comparison.numeric(&schema, &table, &column)
            }
            _ if kind == "json" => comparison.json(&schema, &table, &column),
            _ => comparison,
        };
        Ok(server.columns()?.into_iter().fold(Self::exact(), add))
    }

    /// Compares a column as numbers.
    pub fn numeric(mut self, schema: &str, table: &str, column: &str) -> Self {
        self.numeric.insert((schema.into(), table.into(), column.into()));
        self
    }

    /// Compares a column as 32-bit floats with six digits, which is all that the text has.
    pub fn single(mut self, schema: &str, table: &str, column: &str) -> Self {
        self.single.insert((schema.into(), table.into(), column.into()));
        self
    }

    /// Compares a column as JSON. 1 and 1.0 are equal.
    pub fn json(mut self, schema: &str, table: &str, column: &str) -> Self {
        self.json.insert((schema.into(), table.into(), column.into()));
        self
    }

    /// Ignores a column.
    pub fn ignore(mut self, schema: &str, table: &str, column: &str) -> Self {
        self.ignored.insert((schema.into(), table.into(), column.into()));
        self
    }

    /// Describes the differences; `None` if there are none.
    pub fn difference(
        &self,
        expected: &DatabaseContents,
        actual: &DatabaseContents,
    ) -> Option<String> {
        let mut report = String::new();
        for name @ (schema, table) in
            expected.tables.keys().filter(|name| !actual.tables.contains_key(*name))
        {
            let _ = writeln!(
                report,
                "{schema}.{table}: missing ({} rows expected)",
                expected.tables[name].rows.len()
            );
        }
        for name @ (schema, table) in
            actual.tables.keys().filter(|name| !expected.tables.contains_key(*name))
        {
            let _ = writeln!(
                report,
                "{schema}.{table}: not expected ({} rows)",
                actual.tables[name].rows.len()
            );
        }
        for (name @ (schema, table), want) in &expected.tables {
            if let Some(have) = actual.tables.get(name) {
                self.difference_of_table(&mut report, schema, table, want, have);
            }
        }
        (!report.is_empty()).then_some(report)
    }

    fn difference_of_table(
        &self,
        report: &mut String,
        schema: &str,
        table: &str,
        want: &TableContents,
        have: &TableContents,
    ) {
        if want.columns != have.columns {
            let _ = writeln!(
                report,
                "{schema}.{table}: columns {:?}, expected {:?}",
                have.columns, want.columns
            );
            return;
        }
        let want_rows = self.comparable(schema, table, want);
        let have_rows = self.comparable(schema, table, have);
        let missing = only_in(&want_rows, &have_rows);
        let surplus = only_in(&have_rows, &want_rows);
        if missing.is_empty() && surplus.is_empty() {
            return;
        }
        let _ = writeln!(
            report,
            "{schema}.{table}: {} rows, expected {}; {} missing, {} not expected; columns {:?}",
            have_rows.len(),
            want_rows.len(),
            missing.len(),
            surplus.len(),
            want.columns
        );
        for (sign, rows) in [('-', &missing), ('+', &surplus)] {
            for row in rows.iter().take(5) {
                let text = String::from_utf8_lossy(row);
                let shown: String = text.chars().take(400).collect();
                let _ = writeln!(report, "  {sign} {shown}");
            }
        }
    }

    /// The rows as sorted TSV lines, in a form in which equal values have equal text.
    fn comparable(&self, schema: &str, table: &str, contents: &TableContents) -> Vec<Vec<u8>> {
        let is_in = |set: &BTreeSet<(String, String, String)>| -> Vec<bool> {
            contents
                .columns
                .iter()
                .map(|c| set.contains(&(schema.into(), table.into(), c.clone())))
                .collect()
        };
        let numeric = is_in(&self.numeric);
        let single = is_in(&self.single);
        let ignored = is_in(&self.ignored);
        let json = is_in(&self.json);
        let mut lines: Vec<Vec<u8>> = contents
            .rows
            .iter()
            .map(|row| {
                let row: Row = row
                    .iter()
                    .enumerate()
                    .map(|(n, value)| match value {
                        _ if ignored[n] => None,
                        Some(text) if single[n] => {
                            Some(as_number(text, |number| format!("{:.5e}", number as f32)))
                        }
                        Some(text) if numeric[n] => {
                            Some(as_number(text, |number| number.to_string()))
                        }
                        Some(text) if json[n] => Some(as_json(text)),
                        other => other.clone(),
                    })
                    .collect();
                line(&row)
            })
            .collect();
        lines.sort_unstable();
        lines
    }
}

/// Panics with the first differences, unless both databases have the same contents.
#[track_caller]
pub fn assert_same(
    expected: &DatabaseContents,
    actual: &DatabaseContents,
    comparison: &Comparison,
) {
    if let Some(report) = comparison.difference(expected, actual) {
        panic!("the contents differ (-: expected, +: found):\n{report}");
    }
}

fn as_number(text: &[u8], show: impl Fn(f64) -> String) -> Vec<u8> {
    match std::str::from_utf8(text).ok().and_then(|text| text.parse::<f64>().ok()) {
        Some(number) => show(number).into_bytes(),
        None => text.to_vec(),
    }
}

fn as_json(text: &[u8]) -> Vec<u8> {
    fn plain(value: &mut serde_json::Value) {
        match value {
            // Servers print a whole double as 1 or as 1.0. TiDB pads its shortest digits with zeros,
            // as Rust does.
            serde_json::Value::Number(number) if number.is_f64() => {
                // Adding zero turns -0 into 0.
                let digits = number.as_f64().map(|double| (double + 0.0).to_string());
                let whole = digits.and_then(|digits| digits.parse().ok());
                if let Some(whole) = whole.and_then(serde_json::Number::from_i128) {
                    *number = whole;
                }
            }
            serde_json::Value::Array(values) => values.iter_mut().for_each(plain),
            serde_json::Value::Object(values) => values.values_mut().for_each(plain),
            _ => {}
        }
    }
    let Ok(mut value) = serde_json::from_slice(text) else { return text.to_vec() };
    plain(&mut value);
    value.to_string().into_bytes()
}

/// The lines in `a` that are not in `b`. Both are sorted. Duplicates count.
fn only_in<'a>(a: &'a [Vec<u8>], b: &[Vec<u8>]) -> Vec<&'a [u8]> {
    let mut others = b.iter().peekable();
    let mut found = Vec::new();
    for line in a {
        while others.next_if(|other| *other < line).is_some() {}
        if others.next_if(|other| *other == line).is_none() {
            found.push(line.as_slice());
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn contents(rows: &[&str]) -> DatabaseContents {
        let rows = rows.iter().map(|v| vec![Some(v.as_bytes().to_vec())]).collect();
        let table = TableContents::new(vec!["z".into()], rows);
        DatabaseContents {
            tables: [(("types".into(), "ints".into()), table)].into(),
            schema_sql: String::new(),
        }
    }

    #[test]
    fn differences_are_shown_and_repeated_rows_count() {
        let report = Comparison::exact()
            .difference(&contents(&["1", "1", "2"]), &contents(&["1", "3"]))
            .unwrap();
        assert!(report.contains("2 missing, 1 not expected"), "{report}");
        assert!(report.contains("- 2") && report.contains("+ 3"), "{report}");
        assert_same(&contents(&["1", "2"]), &contents(&["2", "1"]), &Comparison::exact());
    }

    #[test]
    fn numbers_may_be_padded() {
        assert_same(&contents(&["7"]), &contents(&["0000000007"]), &Comparison::with_mariadb());
        assert!(Comparison::exact().difference(&contents(&["7"]), &contents(&["07"])).is_some());
    }

    #[test]
    fn missing_tables_are_named() {
        let report =
            Comparison::exact().difference(&contents(&[]), &DatabaseContents::default()).unwrap();
        assert!(report.contains("types.ints: missing"), "{report}");
    }
}
