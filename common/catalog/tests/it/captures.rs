//! Replays captured binlogs of a real TiDB into memory, and compares the result with the tables
//! that TiDB had.

use std::collections::BTreeSet;

use binlog_testkit::{Comparison, DatabaseContents, TableContents, assert_same, fixtures};
use binlog_types::Ts;

use crate::replay::{Memory, replay};

const SYSTEM: [&str; 2] = ["mysql", "sys"];

pub(crate) fn points(name: &str) -> Vec<(String, Ts)> {
    let mut points: Vec<(String, Ts)> =
        fixtures::points(name).unwrap().into_iter().map(|(point, at)| (point, at.tso)).collect();
    points.sort_by_key(|(_, ts)| *ts);
    points
}

/// The tables of the capture, without the columns that binlogs omit, and without the tables in
/// `left_out`.
fn expected(
    name: &str,
    point: &str,
    memory: &Memory,
    left_out: &[(&str, &str)],
) -> DatabaseContents {
    let columns = memory.columns();
    let mut contents = fixtures::contents(name, point).unwrap();
    for (name, table) in &mut contents.tables {
        let Some(kept) = columns.get(name) else { continue };
        let kept: BTreeSet<&String> = kept.iter().collect();
        let at: Vec<usize> =
            (0..table.columns.len()).filter(|i| kept.contains(&table.columns[*i])).collect();
        let columns = at.iter().map(|i| table.columns[*i].clone()).collect();
        let rows =
            table.rows.iter().map(|row| at.iter().map(|i| row[*i].clone()).collect()).collect();
        *table = TableContents::new(columns, rows);
    }
    left_out.iter().fold(contents, |contents, (schema, table)| contents.without(schema, table))
}

fn actual(memory: &Memory, left_out: &[(&str, &str)]) -> DatabaseContents {
    let mut contents = memory.contents();
    contents.tables.retain(|(schema, _), _| !SYSTEM.contains(&schema.as_str()));
    left_out.iter().fold(contents, |contents, (schema, table)| contents.without(schema, table))
}

fn check(name: &str, comparison: &Comparison, left_out: &[(&str, &str)]) -> Memory {
    replay(name, &points(name), |point, memory| {
        println!("{name}: point {point}");
        assert_same(
            &expected(name, point, memory, left_out),
            &actual(memory, left_out),
            comparison,
        );
    })
}

#[test]
fn seed() {
    let memory = check("seed", &Comparison::exact(), &[]);
    assert!(memory.ddls > 0 && memory.transactions > 0);
}

#[test]
fn txn() {
    let memory = check("txn", &Comparison::exact(), &[]);
    assert!(memory.transactions > 3000, "{}", memory.transactions);
}

#[test]
fn crash() {
    let memory = replay("crash", &[], |_, _| ());
    assert_same(
        &expected("crash", "end", &memory, &[]),
        &actual(&memory, &[]),
        &Comparison::exact(),
    );
}

#[test]
fn types() {
    // TiDB's TTL worker deletes rows without a binlog.
    check("types", &Comparison::with_mariadb(), &[("types_tidb", "ttlt")]);
}

#[test]
fn ddl() {
    check("ddl", &Comparison::exact(), &[]);
}
