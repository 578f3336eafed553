//! A real MySQL judges random calculations.

use binlog_catalog::{ColumnType, TableBuilder, Value};
use binlog_testkit::Mysql;
use binlog_types::{SchemaVersion, TableId};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

const ROWS: [[&str; 4]; 5] = [
    ["1", "7", "19.99", "0.1"],
    ["2", "-13", "-0.05", "-2.5"],
    ["3", "0", "0.00", "0"],
    ["4", "NULL", "2.50", "NULL"],
    ["5", "9999", "-1234.56", "1234.5678"],
];
const OPERANDS: [&str; 10] = ["id", "i", "d", "d", "f", "3", "100", "0.1", "1.19", "-7"];
/// Calculations that the random ones leave out. MySQL cuts a quotient off, so it can judge only
/// those that end or are rounded.
const EDGES: [&str; 10] = [
    "d / 8 / 2",
    "1 + d / -4 * 3",
    "ROUND(d / i, 2)",
    "ROUND(i / 3)",
    "f / d",
    "i / 0",
    "d + NULL",
    "9007199254740993 + i",
    "18446744073709551615 - id",
    "d * 123456789012345678901234567890.123456789012345678901",
];

/// Most operators get no brackets, so that MySQL also judges their precedence.
fn calculation(rng: &mut SmallRng, operations: u32) -> String {
    if operations == 0 {
        return (*OPERANDS.choose(rng).unwrap()).to_owned();
    }
    let on_the_left = rng.random_range(0..operations);
    let left = calculation(rng, on_the_left);
    let right = calculation(rng, operations - 1 - on_the_left);
    let operator = ["+", "-", "*", "DIV", "%"].choose(rng).unwrap();
    let text = format!("{left} {operator} {right}");
    match rng.random_range(0..8) {
        0 => format!("({text})"),
        1 => format!("-({text})"),
        2 => format!("ROUND({text}, {})", rng.random_range(-1..3)),
        _ => text,
    }
}

fn holds(text: &str, row: [&str; 4]) -> bool {
    let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
        .column("id", ColumnType::int())
        .column("i", ColumnType::bigint())
        .column("d", ColumnType::decimal(10, 2))
        .column("f", ColumnType::double())
        .build();
    let values = row.into_iter().zip(&table.columns).map(|(text, column)| match text {
        "NULL" => Some(Value::Null),
        _ => Some(Value::from_text(text.as_bytes(), column).unwrap()),
    });
    let condition = Condition::parse(text).unwrap().bind("d", &table).unwrap();
    condition.matches(&table, &ChangeKind::Insert(values.collect()))
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn calculations_have_the_results_of_mysql() {
    let seed = std::env::var("BINLOG_SEED").map_or(1, |seed| seed.parse().unwrap());
    println!("to repeat: BINLOG_SEED={seed}");
    let mut rng = SmallRng::seed_from_u64(seed);
    let mut calculations = Vec::from(EDGES.map(str::to_owned));
    calculations.extend((0..500).map(|_| calculation(&mut rng, 3)));
    let rows = ROWS.map(|row| format!("({})", row.join(", "))).join(", ");
    let statements = format!(
        "CREATE DATABASE d; CREATE TABLE d.t (id INT, i BIGINT, d DECIMAL(10, 2), f DOUBLE); \
         INSERT INTO d.t VALUES {rows}; SELECT {} FROM d.t ORDER BY id",
        calculations.join(", ")
    );
    let answer = Mysql::start().unwrap().sql(&statements).unwrap();
    assert_eq!(answer.split_whitespace().count(), ROWS.len() * calculations.len());
    for (row, results) in ROWS.into_iter().zip(answer.lines()) {
        for (calculation, result) in calculations.iter().zip(results.split('\t')) {
            let text = format!("{calculation} <=> {result} AND NOT {calculation} <=> 0.123456789");
            assert!(holds(&text, row), "{text} for {row:?}");
        }
    }
}
