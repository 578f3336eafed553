//! What an undo plans for equal keys, and after later DDL.

use binlog_catalog::meta::job_type::DROP_COLUMN;
use binlog_catalog::{ColumnType as Type, Event, SchemaChange, Table};
use binlog_hints::loss::LOST_COLUMNS;
use binlog_net_changes::MemoryLimits;
use binlog_render::masks::Masks;
use binlog_types::TableId;
use serde_json::json;

use super::tests::{Stream, collated, columns, keyed};
use crate::{UndoBuilder, UndoReport};

/// How many rows the plan undoes, leaves as conflicts, and cannot undo.
#[derive(Debug, PartialEq, Eq)]
struct Rows {
    undone: u64,
    conflicts: u64,
    impossible: u64,
}

const NO_ROWS: Rows = Rows { undone: 0, conflicts: 0, impossible: 0 };

/// Plans the undo by column.
#[track_caller]
fn expect(stream: &Stream, expected: Rows) -> UndoReport {
    let mut undo = UndoBuilder::new(Stream::scope(), MemoryLimits::default());
    undo.rules.options.by_column = true;
    for event in &stream.events {
        undo.add_event(event).unwrap();
    }
    let through = stream.events.last().unwrap().commit_ts();
    let report = undo.finish(through, &Masks::default()).unwrap().report().clone();
    let rows = Rows {
        undone: report.tables.values().map(|counts| counts.total()).sum(),
        conflicts: report.conflict_count,
        impossible: report.impossible_rows.values().sum(),
    };
    assert_eq!(rows, expected, "{report}");
    report
}

fn with_key(ty: Type) -> Stream {
    Stream::new(keyed([ty, Type::int()]))
}

#[test]
fn a_later_row_with_an_equal_key_is_a_conflict() {
    let mut prefixed = keyed([Type::varchar(9), Type::int()]);
    prefixed.indexes[0].columns[0].prefix = Some(2);
    for (stream, deleted, inserted) in [
        (with_key(collated("utf8mb4_general_ci")), "e|1>", ">É|2"),
        (with_key(collated("utf8mb4_bin")), "e|1>", ">e |2"),
        (with_key(Type::double()), "0|1>", ">-0|2"),
        (Stream::new(prefixed), "abc|1>", ">abd|2"),
    ] {
        expect(&stream.commit(&[deleted]).commit(&[inserted]), Rows { conflicts: 1, ..NO_ROWS });
    }
}

#[test]
fn rows_of_a_cluster_with_old_collations_are_not_merged_in_silence() {
    let stream = || with_key(collated("utf8mb4_general_ci"));
    for stream in [
        stream().commit(&["a|1>", "A|2>"]),
        stream().commit(&[">a|1", ">A|2"]),
        stream().commit(&["a|1>a|0"]).commit(&["A|2>A|3"]),
        with_key(collated("utf8mb4_bin")).commit(&["a|1>"]).commit(&["a |2>"]),
    ] {
        let report = expect(&stream, Rows { impossible: 1, ..NO_ROWS });
        assert!(report.to_string().contains("-old-collations"), "{report}");
    }
    let respelled = stream().commit(&["a|1>A|1", "A|1>", ">á|2"]);
    expect(&respelled, Rows { undone: 1, ..NO_ROWS });
}

#[test]
fn rows_are_followed_through_a_wider_key() {
    for (old, new, [first, second]) in [
        (Type::int(), Type::bigint().unsigned(), ["1", "2"]),
        (Type::int(), Type::decimal(20, 2), ["1", "2"]),
        (Type::decimal(4, 1), Type::decimal(9, 3), ["1.5", "2.5"]),
        (Type::char(2), Type::varchar(9), ["x", "y"]),
        (Type::date(), Type::datetime(3), ["2024-01-01", "2024-01-02"]),
        (Type::enumeration(["x", "y"]), Type::enumeration(["w", "x", "y"]), ["x", "y"]),
    ] {
        let stream = with_key(old)
            .commit(&[&format!("{first}|1>"), &format!("{second}|1>")])
            .modify(0, new)
            .commit(&[&format!(">{second}|2")]);
        expect(&stream, Rows { undone: 1, conflicts: 1, impossible: 0 });
    }
}

#[test]
fn rows_are_not_followed_through_other_values_of_their_key() {
    for new in [Type::int(), Type::varchar(9)] {
        let stream = with_key(Type::decimal(4, 1)).commit(&["1.5|1>"]).modify(0, new);
        let report = expect(&stream, Rows { impossible: 1, ..NO_ROWS });
        assert!(report.to_string().contains("changed the values of its key (a)"), "{report}");
    }
}

#[test]
fn keyless_rows_are_followed_through_added_and_wider_columns() {
    let stream = Stream::new(columns([Type::int(), Type::int()]).build())
        .commit(&["1|1>", "2|2>", "2|2>"])
        .add_column(Type::int(), Some("5"))
        .modify(0, Type::bigint())
        .modify(2, Type::decimal(12, 1))
        .commit(&[">1|1|6", ">2|2|5", ">2|2|5"]);
    expect(&stream, Rows { undone: 1, ..NO_ROWS });
    let narrower = Stream::new(columns([Type::int(), Type::int()]).build())
        .commit(&["1|1>"])
        .alter(|table| table.columns.truncate(1));
    expect(&narrower, Rows { impossible: 1, ..NO_ROWS });
}

#[test]
fn rows_are_followed_to_the_id_of_a_new_partitioning() {
    let stream = with_key(Type::int())
        .commit(&["1|1>", "2|2>"])
        .alter(|table| table.id = TableId(2))
        .commit(&[">2|3"]);
    expect(&stream, Rows { undone: 1, conflicts: 1, impossible: 0 });
}

#[test]
fn only_values_that_are_written_must_fit() {
    let stream = Stream::new(keyed([Type::int(), Type::int(), Type::enumeration(["x", "y"])]))
        .commit(&["1|5|x>1|0|x", "2|5|x>2|0|y"])
        .commit(&["1|0|x>1|0|y"])
        .modify(2, Type::enumeration(["y"]));
    expect(&stream, Rows { undone: 1, conflicts: 0, impossible: 1 });
}

#[test]
fn the_report_tells_of_rounding() {
    let stream = Stream::new(keyed([Type::int(), Type::decimal(9, 3)]))
        .commit(&["1|1.005>"])
        .modify(1, Type::decimal(9, 2));
    let report = expect(&stream, Rows { undone: 1, ..NO_ROWS });
    assert!(report.notes[0].ends_with("may round them"), "{report}");
}

/// Gives a table RANGE partitions. Each is its id and its upper bound.
fn partition(table: &mut Table, expression: &str, partitions: &[(i64, &str)]) {
    let definitions: Vec<_> =
        partitions.iter().map(|(id, bound)| json!({ "id": id, "less_than": [bound] })).collect();
    let mut info: serde_json::Value = serde_json::from_slice(&table.json).unwrap();
    info["partition"] =
        json!({ "enable": true, "type": 1, "expr": expression, "definitions": definitions });
    table.json = info.to_string().into();
    table.partitioned = true;
}

fn partitioned(mut table: Table, expression: &str) -> Stream {
    partition(&mut table, expression, &[(11, "10"), (12, "20"), (13, "30")]);
    Stream::new(table)
}

fn keep_partitions(stream: Stream, kept: &[(i64, &str)]) -> Stream {
    let change = |before, after| SchemaChange::DropPartitions { before, after };
    stream.ddl(|table| partition(table, "`a`", kept), change)
}

#[test]
fn only_the_rows_of_a_lost_partition_are_lost() {
    let deleted =
        |expression| partitioned(keyed([Type::int()]), expression).commit(&["15>", "25>"]);
    let unrelated = keep_partitions(deleted("`a`"), &[(12, "20"), (13, "30")]);
    assert!(expect(&unrelated, Rows { undone: 2, ..NO_ROWS }).losses.is_empty());
    let truncated = keep_partitions(unrelated, &[(14, "20"), (13, "30")]);
    assert_eq!(expect(&truncated, Rows { undone: 1, conflicts: 0, impossible: 1 }).losses.len(), 1);

    let unknown = keep_partitions(deleted("ABS(`a`)"), &[(12, "20"), (13, "30")]);
    let report = expect(&unknown, Rows { impossible: 2, ..NO_ROWS });
    assert!(report.to_string().contains("cannot compute which rows"), "{report}");

    let shorter = [(11, "10"), (12, "20"), (14, "22")];
    let reorganized = deleted("`a`").alter(|table| partition(table, "`a`", &shorter));
    let report = expect(&reorganized, Rows { undone: 1, conflicts: 0, impossible: 1 });
    assert!(report.to_string().contains("no longer has a partition"), "{report}");
}

#[test]
fn a_copy_that_was_inserted_after_a_truncate_is_not_the_selected_one() {
    let inserted = partitioned(columns([Type::int()]).build(), "`a`").commit(&[">5"]);
    let stream = keep_partitions(inserted, &[(14, "10"), (12, "20"), (13, "30")]).commit(&[">5"]);
    expect(&stream, Rows { impossible: 1, ..NO_ROWS });
}

#[test]
fn a_selected_drop_is_a_loss_without_selected_rows() {
    let causes = |stream: &Stream| -> Vec<&str> {
        expect(stream, NO_ROWS).losses.iter().map(|loss| loss.cause).collect()
    };
    let drop_column = |table: &mut Table| table.columns.truncate(1);
    assert_eq!(causes(&with_key(Type::int()).alter(drop_column)), [LOST_COLUMNS]);
    assert!(causes(&with_key(Type::int()).modify(1, Type::text()).alter(drop_column)).is_empty());
    let stream = keep_partitions(partitioned(keyed([Type::int()]), "`a`"), &[(13, "30")]);
    assert_eq!(causes(&stream), ["lost partitions"]);

    let unknown_before =
        with_key(Type::int()).ddl(drop_column, |_, after| SchemaChange::CreateTable(after));
    let hidden_before = with_key(Type::int())
        .ddl(drop_column, |_, after| SchemaChange::AlterTable { before: after.clone(), after });
    for mut stream in [unknown_before, hidden_before] {
        let Event::Ddl(ddl) = &mut stream.events[0] else { panic!("no DDL") };
        ddl.job_type = DROP_COLUMN;
        ddl.query.push_str(" DROP b");
        assert_eq!(causes(&stream), [LOST_COLUMNS]);
    }
}
