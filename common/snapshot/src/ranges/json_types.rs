//! Queries a server for the types that the text form of a JSON value loses: see [`PrintedJson`].
//!
//! SQL cannot return binary JSON. After each page, additional queries therefore select the same
//! rows by key, with a `JSON_TYPE` for each path that is ambiguous in any of them.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::RangeInclusive;

use binlog_catalog::codec::PrintedJson;
use binlog_catalog::{Column, Table, tp};
use binlog_sink::row_sql::json_type_position;
use binlog_sql_client::DbKind;
use binlog_sql_client::names::backtick;

use super::bound::Bound;
use super::scan::Scan;
use super::side::{Queries, RawRow, fetch};
use crate::error::Error;

/// Each row of a query is asked about all its paths, so few paths waste less work if rows have
/// different shapes. But each query reads its rows again, so a large document needs many paths.
const PATHS_PER_QUERY: RangeInclusive<usize> = 128..=16_384;
/// How often a document is read again, within the bounds of [`PATHS_PER_QUERY`].
const READS_PER_DOCUMENT: usize = 32;
/// In vectorized mode, TiDB would copy the whole document for each path.
const ROW_MODE_HINT: &str = "/*+ SET_VAR(tidb_enable_vectorized_expression=0) */ ";

/// The offsets of a table's JSON columns for which `is_wanted` is true.
pub(crate) fn json_columns(table: &Table, is_wanted: impl Fn(&Column) -> bool) -> Vec<usize> {
    let is_chosen = |column: &Column| column.ty.tp == tp::JSON && is_wanted(column);
    (0..table.columns.len()).filter(|offset| is_chosen(&table.columns[*offset])).collect()
}

/// The offsets of the source's JSON columns whose inner types can be compared with `replica`.
/// `is_json` says whether the replica's column has the type JSON.
pub(crate) async fn comparable_json_columns(
    replica: &mut dyn Queries,
    source: &Table,
    is_json: impl Fn(&Column) -> bool + Send,
) -> Result<Vec<usize>, Error> {
    let mut columns = json_columns(source, |column| !column.is_generated() && is_json(column));
    // Early versions of MySQL print whole doubles like integers, too.
    if !columns.is_empty() && replica.kind() != DbKind::TiDb {
        let sql = "SELECT 1 FROM DUAL WHERE CAST(JSON_ARRAY(1e0) AS CHAR) = '[1.0]'";
        if fetch(replica, sql.to_owned()).await?.is_empty() {
            columns.clear();
        }
    }
    Ok(columns)
}

/// An ambiguous scalar.
struct Question {
    row: usize,
    /// The index of its path among all paths of the column, and later among those of its query.
    path: usize,
    /// One of [`PrintedJson::HIDDEN_TYPES`], or empty.
    answer: &'static str,
}

/// Adds the exact values of [`Scan::typed_json`] to those `rows` whose text hides a type. `side`
/// must still be at the snapshot of the rows.
pub(super) async fn add_json_types(
    side: &mut dyn Queries,
    scan: &Scan,
    rows: &mut [RawRow],
) -> Result<(), Error> {
    let kind = side.kind();
    let typed = |(_, offset): &(usize, &usize)| scan.typed_json.contains(offset);
    for (place, offset) in scan.columns.iter().enumerate().filter(typed) {
        let column = &scan.table.table.columns[*offset];
        let parse =
            |row: &RawRow| PrintedJson::parse(&row.text(place, column)?, kind == DbKind::TiDb);
        let (paths, mut questions) = list_questions(rows.iter().map(parse));
        let per_query = paths_per_query(&questions);
        let mut by_query = BTreeMap::<usize, Vec<&mut Question>>::new();
        for question in &mut questions {
            let query = question.path / per_query;
            question.path %= per_query;
            by_query.entry(query).or_default().push(question);
        }
        for (paths, questions) in paths.chunks(per_query).zip(by_query.into_values()) {
            ask(side, scan, column, rows, paths, questions).await?;
        }
        for of_row in questions.chunk_by(|one, other| one.row == other.row) {
            let row = &mut rows[of_row[0].row];
            if of_row.iter().any(|question| !question.answer.is_empty())
                && let Some(printed) = parse(row)
            {
                let types = Vec::from_iter(of_row.iter().map(|question| question.answer));
                let json = printed.with_types(&types);
                let json = json.map_err(|error| scan.error(error.to_string()))?;
                row.set_typed_json(place, json);
            }
        }
    }
    Ok(())
}

fn paths_per_query(questions: &[Question]) -> usize {
    let of_rows = questions.chunk_by(|one, other| one.row == other.row);
    let largest = of_rows.clone().map(<[_]>::len).max().unwrap_or(0);
    let mut paths = largest.div_ceil(READS_PER_DOCUMENT).max(*PATHS_PER_QUERY.start());
    // If rows have different keys, the paths of one row are spread over many queries.
    let reads = |of_row: &[Question], paths: usize| {
        HashSet::<usize>::from_iter(of_row.iter().map(|question| question.path / paths)).len()
    };
    while of_rows.clone().any(|of_row| reads(of_row, paths) > READS_PER_DOCUMENT) {
        paths *= 2;
    }
    paths.min(*PATHS_PER_QUERY.end())
}

/// Returns the distinct paths, and the questions in the order of the rows.
fn list_questions(
    values: impl Iterator<Item = Option<PrintedJson>>,
) -> (Vec<String>, Vec<Question>) {
    let mut paths = Vec::new();
    let mut indexes = HashMap::<String, usize>::new();
    let mut questions = Vec::new();
    for (row, value) in values.enumerate() {
        let Some(value) = value else { continue };
        value.for_each_ambiguous(|path| {
            let index = indexes.get(path).copied().unwrap_or(paths.len());
            if index == paths.len() {
                paths.push(path.to_owned());
                indexes.insert(path.to_owned(), index);
            }
            questions.push(Question { row, path: index, answer: "" });
        });
    }
    (paths, questions)
}

/// Answers the `questions` about `paths`. The server returns one digit for each row and path.
async fn ask(
    side: &mut dyn Queries,
    scan: &Scan,
    column: &Column,
    rows: &[RawRow],
    paths: &[String],
    mut questions: Vec<&mut Question>,
) -> Result<(), Error> {
    let name = backtick(&column.name);
    let digit = |path: &String| {
        format!("IFNULL({}, 0)", json_type_position(&name, path, &PrintedJson::HIDDEN_TYPES))
    };
    let digits = Vec::from_iter(paths.iter().map(digit)).join(", ");
    let hint = if side.kind() == DbKind::TiDb { ROW_MODE_HINT } else { "" };
    let list = format!("{hint}CONCAT({digits}) AS types, {}", scan.key.select_list().join(", "));

    let mut by_row = Vec::from_iter(questions.chunk_by_mut(|one, other| one.row == other.row));
    let keys = by_row.iter().map(|of_row| scan.key_of(&rows[of_row[0].row]));
    let keys: Vec<Bound> = keys.collect::<Result<_, _>>()?;
    let mut answers = HashMap::new();
    let mut conditions = scan.key.list_conditions(keys.iter());
    // The second round finds the rows that are in the wrong partition.
    for _ in 0..2 {
        for condition in conditions {
            for answer in fetch(side, scan.select(&list, &condition)).await? {
                answers.extend(scan.key.bound(&answer, 1..).map(|key| (key, answer)));
            }
        }
        let missed =
            scan.key.list_conditions(keys.iter().filter(|key| !answers.contains_key(*key)));
        conditions = missed.iter().filter_map(|keys| scan.without_pruning(keys)).collect();
    }
    for (key, of_row) in keys.iter().zip(&mut by_row) {
        let digits = answers.get(key).and_then(|answer| answer.text(0, column));
        let digits = digits.ok_or_else(|| scan.error("a row is not found again by its key"))?;
        for question in of_row.iter_mut() {
            let digit = digits.get(question.path);
            let position = digit.and_then(|digit| digit.checked_sub(b'1'));
            let found = position.and_then(|at| PrintedJson::HIDDEN_TYPES.get(usize::from(at)));
            question.answer = found.copied().unwrap_or_default();
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_document_is_read_a_bounded_number_of_times() {
        let reads = |integers: usize| {
            let text = format!("[{}]", vec!["1"; integers].join(", "));
            let document = PrintedJson::parse(text.as_bytes(), true);
            let (paths, questions) = list_questions([document].into_iter());
            paths.len().div_ceil(paths_per_query(&questions))
        };
        assert_eq!([128, 129, 4097, 400_000, 524_289].map(reads), [1, 2, 32, 32, 33]);
    }

    #[test]
    fn so_is_a_document_whose_paths_are_spread_among_those_of_others() {
        let document = |keys: &mut dyn Iterator<Item = usize>| {
            let members = Vec::from_iter(keys.map(|key| format!("\"k{key}\": 1")));
            PrintedJson::parse(format!("{{{}}}", members.join(", ")).as_bytes(), true)
        };
        let dense = (0..100).map(|row| document(&mut (100 * row..100 * (row + 1))));
        let spread = document(&mut (0..10_000).step_by(100));
        let (paths, questions) = list_questions(dense.chain([spread]));
        assert_eq!(paths.len().div_ceil(paths_per_query(&questions)), 20);
    }
}
