//! Which rows must wait for each other because of a unique index.

use binlog_catalog::{ColumnType, Table};
use binlog_row_changes::guarded_change::{Guard, GuardedChange};
use binlog_row_changes::unique_values::{
    UniqueValueChange, unique_byte_changes, unique_value_changes,
};

use crate::planning::tables::tests::{Stream, collated, columns};

/// A table with the key `a`, and the unique column `c`.
fn table(collation: &str) -> Table {
    let types = [ColumnType::int(), collated(collation), collated(collation)];
    columns(types).primary_key(&["a"]).unique("c", &["c"]).build()
}

fn changes(table: &Table, expected: &str, wanted: &str, guard: Guard) -> Vec<UniqueValueChange> {
    let stream = Stream::new(table.clone());
    let expected = stream.row(expected);
    let wanted = stream.row(wanted);
    unique_value_changes(&GuardedChange { table: stream.table, expected, wanted, copies: 1, guard })
}

fn collide(table: &Table, holder: &str, wanted: &str) -> bool {
    let freed = changes(table, holder, "", Guard::Row);
    let needed = changes(table, "", wanted, Guard::Row);
    needed.iter().any(|needed| freed.iter().any(|freed| freed.lost == needed.gained))
}

#[test]
fn values_collide_by_collation_and_prefix() {
    let mut table = table("utf8mb4_unicode_ci");
    assert!(collide(&table, "1||Maße", "2||MASSÉ "));
    assert!(!collide(&table, "1||abc", "2||abd"));
    assert!(!collide(&table, "1||NULL", "2||NULL"));
    assert_eq!(changes(&table, "1|x|e", "1|y|É", Guard::Row), []);
    table.indexes[1].columns[0].prefix = Some(2);
    assert!(collide(&table, "1||abc", "2||abd"));
}

#[test]
fn virtual_values_collide_by_their_inputs() {
    let mut table = table("utf8mb4_bin");
    table.columns[2].generated_expr = "concat(`b`, 'a')".to_owned();
    assert!(collide(&table, "1|x|xa", "2|x|?"));
    assert!(!collide(&table, "1|x|?", "2|X|?"));
    assert!(!collide(&table, "1|NULL|?", "2|NULL|?"));
    table.columns[2].generated_expr = "lower(`b`)".to_owned();
    assert!(collide(&table, "1|x|?", "2|X|?"));
}

#[test]
fn stored_values_count_unless_they_are_missing_or_stale() {
    let mut table = table("utf8mb4_bin");
    table.columns[2].generated_expr = "left(`b`, 1)".to_owned();
    table.columns[2].generated_stored = true;
    assert!(collide(&table, "1|xy|x", "2|xz|x"));
    assert!(collide(&table, "1|xy|x", "2|xy|?"));
    let [inputs, stored] = changes(&table, "1|x|x", "1|y|x", Guard::Columns)[..] else {
        panic!("both kinds of values change")
    };
    assert!(inputs.gained.is_some() && stored.lost.is_some() && stored.gained.is_none());
}

#[test]
fn another_spelling_is_another_value_in_a_cluster_that_ignores_collations() {
    let stream = Stream::new(table("utf8mb4_general_ci"));
    let expected = stream.row("1||a");
    let wanted = stream.row("1||A");
    let change =
        GuardedChange { table: stream.table, expected, wanted, copies: 1, guard: Guard::Row };
    assert_eq!(unique_value_changes(&change), []);
    assert_eq!(unique_byte_changes(&change).len(), 1);
}
