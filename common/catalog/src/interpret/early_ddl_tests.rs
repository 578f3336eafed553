//! Tests for rows that are written while a DDL runs.

use binlog_types::DoubtCause;
use serde_json::json;

use super::tests::{database, ddl, dml, event, interpret, job, job_with_json, row, spec, table};
use super::*;
use crate::encode::{insert_row, prewrite_value, update_row};
use crate::meta::{JobSpec, JobStep, job_json, job_type, objects_of_job, parse_table};
use crate::{ChangeKind, ColumnType, Row, SchemaChange, Table, TableBuilder, Value};

/// The job that takes effect at version 3, and ends at version 5 with the timestamp 50.
const JOB: i64 = 101;
/// When it began.
const BEGAN: u64 = 27;

/// Table 10 with a `partition` clause, as it is at a version whose step began at
/// `version * 10 - 2`.
fn partitioned(version: i64, partition: serde_json::Value) -> Table {
    let mut json: serde_json::Value =
        serde_json::from_slice(&table(10, "t", version).json).unwrap();
    json["partition"] = partition;
    json["update_timestamp"] = json!(version * 10 - 2);
    parse_table(&json.to_string().into(), SchemaVersion(version)).unwrap()
}

/// RANGE partitions by `expression`, each with its id and its bound.
fn ranges(version: i64, expression: &str, partitions: &[(i64, &str)]) -> Table {
    let definition = |(id, bound): &(i64, &str)| {
        json!({
            "id": id,
            "name": {"O": format!("p{id}"), "L": format!("p{id}")},
            "less_than": [bound],
        })
    };
    let definitions: Vec<_> = partitions.iter().map(definition).collect();
    partitioned(
        version,
        json!({"type": 1, "enable": true, "expr": expression, "definitions": definitions}),
    )
}

fn mark(kind: u8, table: &Table) -> SchemaObject {
    let step = JobStep::parse(
        job_json(&JobSpec { start_ts: BEGAN, ..spec(JOB, kind, 10, 0, None) }).into(),
    )
    .unwrap();
    step.mark_in_effect(SchemaVersion(3), &table.json).unwrap()
}

/// An interpreter that has read the creation of `before`, and knows the job that makes `after`.
fn during(kind: u8, before: &Table, after: &Table) -> Interpreter {
    let mut objects = vec![database(), mark(kind, after)];
    objects.extend(job_with_json(&spec(100, job_type::CREATE_TABLE, 10, 2, Some(before))));
    objects
        .extend(job_with_json(&JobSpec { start_ts: BEGAN, ..spec(JOB, kind, 10, 5, Some(after)) }));
    let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(1)));
    interpreter.add_schema_objects(objects, SchemaVersion(5)).unwrap();
    interpreter.move_ddls_early(CommitTs::new(1));
    event(&mut interpreter, 20, &ddl(100));
    interpreter
}

fn during_drop_partition(expression: &str) -> Interpreter {
    let before = ranges(2, expression, &[(11, "100"), (12, "MAXVALUE")]);
    during(job_type::DROP_TABLE_PARTITION, &before, &ranges(5, expression, &[(12, "MAXVALUE")]))
}

fn insert(version: i64, id: i64) -> PrewriteBody {
    dml(version, 10, vec![insert_row(&table(10, "t", 2), 0, &row(id, "a")).unwrap()])
}

fn changes(interpreter: &mut Interpreter, ts: u64, body: &PrewriteBody) -> Vec<ChangeKind> {
    let Event::Transaction(rows) = event(interpreter, ts, body) else { panic!("no rows") };
    rows.changes.into_iter().map(|change| change.kind).collect()
}

fn moved(interpreter: &mut Interpreter, ts: u64, body: &PrewriteBody) -> Ddl {
    match interpret(interpreter, ts, body).unwrap() {
        Interpreted::EarlyIndexDrop(ddl) => ddl,
        other => panic!("{other:?}"),
    }
}

fn doubts(interpreter: &mut Interpreter) -> Vec<(String, DoubtCause, Option<JobId>)> {
    interpreter
        .take_remarks()
        .doubts
        .into_iter()
        .map(|d| (d.name(), d.cause, d.after_job))
        .collect()
}

fn in_doubt() -> Vec<(String, DoubtCause, Option<JobId>)> {
    vec![("d.t".into(), DoubtCause::DdlUnderWrites, None)]
}

#[test]
fn a_partition_is_dropped_before_the_rows_that_the_next_one_takes() {
    let mut interpreter = during_drop_partition("`id`");
    assert_eq!(changes(&mut interpreter, 25, &insert(2, 1)).len(), 1);
    let drop = moved(&mut interpreter, 31, &insert(3, 2));
    assert!(matches!(drop.changes[..], [SchemaChange::DropPartitions { .. }]), "{drop:?}");
    assert_eq!(
        (drop.job_id, drop.commit_ts, drop.early_index_drop),
        (JobId(JOB), CommitTs::new(31), false)
    );
    assert_eq!(changes(&mut interpreter, 31, &insert(3, 2)), [ChangeKind::Insert(row(2, "a"))]);
    assert!(interpreter.is_inside_ddl(CommitTs::new(31)));

    assert!(matches!(interpret(&mut interpreter, 50, &ddl(JOB)).unwrap(), Interpreted::Skipped(_)));
    assert!(!interpreter.is_inside_ddl(CommitTs::new(50)));
    assert_eq!(
        (interpreter.schema_version(), doubts(&mut interpreter)),
        (SchemaVersion(5), in_doubt())
    );
}

#[test]
fn a_late_commit_into_the_dropped_partition_leaves_nothing() {
    let mut interpreter = during_drop_partition("`id`");
    moved(&mut interpreter, 31, &insert(3, 2));
    let update = |old, new| {
        dml(2, 10, vec![update_row(&table(10, "t", 2), 0, &row(old, "a"), &row(new, "b")).unwrap()])
    };
    assert_eq!(changes(&mut interpreter, 32, &insert(2, 99)), []);
    assert_eq!(changes(&mut interpreter, 33, &insert(2, 100)), [ChangeKind::Insert(row(100, "a"))]);
    assert_eq!(changes(&mut interpreter, 34, &update(5, 200)), [ChangeKind::Insert(row(200, "b"))]);
    assert_eq!(changes(&mut interpreter, 35, &update(100, 5)), [ChangeKind::Delete(row(100, "a"))]);
    assert_eq!(doubts(&mut interpreter), in_doubt());
}

/// A transaction that was open across the DDL states its old version, although it has seen the new
/// partitions.
#[test]
fn a_row_that_commits_after_the_job_stays_whatever_its_version() {
    let mut interpreter = during_drop_partition("`id`");
    assert!(matches!(event(&mut interpreter, 49, &ddl(JOB)), Event::Ddl(_)));
    assert_eq!(changes(&mut interpreter, 51, &insert(2, 5)), [ChangeKind::Insert(row(5, "a"))]);
    assert_eq!(doubts(&mut interpreter), []);
}

#[test]
fn only_a_row_in_the_dropped_range_during_the_job_makes_a_doubt() {
    for (commit_ts, id, expected) in [(BEGAN, 5, vec![]), (31, 100, vec![]), (31, 5, in_doubt())] {
        let mut interpreter = during_drop_partition("`id`");
        assert_eq!(changes(&mut interpreter, commit_ts, &insert(2, id)).len(), 1);
        event(&mut interpreter, 49, &ddl(JOB));
        assert_eq!(changes(&mut interpreter, 50, &insert(2, 101)).len(), 1);
        assert_eq!(doubts(&mut interpreter), expected, "row {id} at {commit_ts}");
    }
}

#[test]
fn a_reader_that_starts_during_the_job_cannot_rule_such_a_row_out() {
    for (start, expected) in [(BEGAN, vec![]), (32, in_doubt())] {
        let mut interpreter = during_drop_partition("`id`");
        interpreter.move_ddls_early(CommitTs::new(start));
        event(&mut interpreter, 49, &ddl(JOB));
        assert_eq!(doubts(&mut interpreter), expected, "start at {start}");
    }
}

#[test]
fn a_row_that_no_partition_takes_any_more_is_certainly_lost() {
    let before = ranges(2, "`id`", &[(11, "100"), (12, "200")]);
    let mut interpreter =
        during(job_type::DROP_TABLE_PARTITION, &before, &ranges(5, "`id`", &[(11, "100")]));
    changes(&mut interpreter, 31, &insert(2, 150));
    event(&mut interpreter, 48, &ddl(JOB));
    assert_eq!(changes(&mut interpreter, 49, &insert(5, 151)), []);
    assert_eq!(doubts(&mut interpreter), []);
}

#[test]
fn a_late_commit_into_a_truncated_hash_partition_leaves_nothing() {
    let hashed = |version, ids: [i64; 2]| {
        let definitions = ids.map(|id| json!({"id": id, "name": {"O": "p", "L": "p"}}));
        partitioned(
            version,
            json!({"type": 2, "enable": true, "expr": "`id`", "definitions": definitions}),
        )
    };
    let mut interpreter =
        during(job_type::TRUNCATE_TABLE_PARTITION, &hashed(2, [11, 12]), &hashed(5, [11, 13]));
    moved(&mut interpreter, 31, &insert(3, 1));
    let kept = [-3, -2, 2, 3].map(|id| changes(&mut interpreter, 32, &insert(2, id)).len());
    assert_eq!(kept, [0, 1, 1, 0]);
}

#[test]
fn a_late_commit_whose_partition_is_unknown_puts_the_table_in_doubt() {
    let mut interpreter = during_drop_partition("`id` DIV 2");
    moved(&mut interpreter, 31, &insert(3, 2));
    changes(&mut interpreter, 31, &insert(3, 2));
    assert_eq!(doubts(&mut interpreter), in_doubt());
    assert_eq!(changes(&mut interpreter, 32, &insert(2, 1)).len(), 1);
    assert_eq!(doubts(&mut interpreter), [("d.t".into(), DoubtCause::DdlUnderWrites, None)]);
}

#[test]
fn rows_keep_the_column_that_a_running_alter_has_added() {
    let builder = TableBuilder::new(TableId(10), "t", SchemaVersion(5))
        .column("id", ColumnType::bigint())
        .column("v", ColumnType::varchar(20))
        .column("c", ColumnType::bigint());
    let mut json: serde_json::Value =
        serde_json::from_slice(&builder.primary_key(&["id"]).build().json).unwrap();
    json["update_timestamp"] = json!(48);
    let after = parse_table(&json.to_string().into(), SchemaVersion(5)).unwrap();
    let mut interpreter = during(job_type::MULTI_SCHEMA_CHANGE, &table(10, "t", 2), &after);
    let wide: Row = [row(1, "a"), vec![Some(Value::Int(7))]].concat();
    let body = dml(3, 10, vec![insert_row(&after, 0, &wide).unwrap()]);

    let alter = moved(&mut interpreter, 31, &body);
    let [SchemaChange::AlterTable { before, after }] = &alter.changes[..] else {
        panic!("{alter:?}")
    };
    assert_eq!((before.table.columns.len(), after.table.columns.len()), (2, 3));
    assert_eq!(changes(&mut interpreter, 31, &body), [ChangeKind::Insert(wide)]);
}

/// SQLite's sink skips an event whose position is not above the previous one.
#[test]
fn ddls_that_move_before_the_same_record_have_ascending_positions() {
    let kind = job_type::MULTI_SCHEMA_CHANGE;
    let mut objects = vec![database()];
    let mut mutations = Vec::new();
    for (id, name) in [(10, "a"), (11, "b"), (12, "c")] {
        let [before, after] = [id - 8, id - 5].map(|version| table(id, name, version));
        objects.extend(job(id + 90, job_type::CREATE_TABLE, id, id - 8, Some(&before)));
        let running = JobStep::parse(job_json(&spec(id + 190, kind, id, 0, None)).into()).unwrap();
        objects.push(running.mark_in_effect(after.version, &after.json).unwrap());
        mutations.push((TableId(id), vec![insert_row(&after, 0, &row(1, "a")).unwrap()]));
    }
    let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(4)));
    interpreter.add_schema_objects(objects, SchemaVersion(7)).unwrap();
    interpreter.move_ddls_early(CommitTs::new(40));
    let prewrite_value = Some(prewrite_value(SchemaVersion(7), mutations));
    let body = PrewriteBody { prewrite_value, ..PrewriteBody::default() };

    let positions = [(); 3].map(|()| moved(&mut interpreter, 81, &body).start_ts.raw());
    // The record has the start_ts 80, and an early index drop would have 79.
    assert_eq!(positions, [76, 77, 78]);
    assert_eq!(changes(&mut interpreter, 81, &body).len(), 3);
}

#[test]
fn the_result_of_one_part_is_not_that_of_a_running_alter() {
    let half = table(10, "t", 3);
    let done = job_json(&spec(JOB, job_type::MULTI_SCHEMA_CHANGE, 10, 3, Some(&half)));
    let mut json: serde_json::Value = serde_json::from_slice(done.as_ref()).unwrap();
    for (state, has_result) in [(1, false), (4, true), (6, true)] {
        json["state"] = json!(state);
        let step = JobStep::parse(json.to_string().into()).unwrap();
        assert_eq!(step.last_table().is_some(), has_result, "state {state}");
        assert_eq!(step.last_version().is_some(), has_result, "state {state}");
    }
}

#[test]
fn an_alter_moves_whole_although_an_older_pump_has_marked_half_of_it() {
    let builder = || {
        TableBuilder::new(TableId(10), "t", SchemaVersion(2))
            .column("id", ColumnType::bigint())
            .column("v", ColumnType::varchar(20))
    };
    let before = builder().unique("u", &["id"]).build();
    let half = builder().column("c", ColumnType::int()).unique("u", &["id"]).build();
    let whole = builder().column("c", ColumnType::int()).build();
    let running = job_json(&spec(JOB, job_type::MULTI_SCHEMA_CHANGE, 10, 0, None));
    let running = JobStep::parse(running.into()).unwrap();
    for versions in [[3, 4, 5], [5, 4, 3], [5, 3, 4]] {
        let mut objects = vec![database()];
        objects.extend(job_with_json(&spec(100, job_type::CREATE_TABLE, 10, 2, Some(&before))));
        objects.extend(versions.map(|version| {
            let marked = if version == 5 { &whole } else { &half };
            running.mark_in_effect(SchemaVersion(version), &marked.json).unwrap()
        }));
        let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(1)));
        interpreter.add_schema_objects(objects, SchemaVersion(5)).unwrap();
        interpreter.move_ddls_early(CommitTs::new(1));
        event(&mut interpreter, 20, &ddl(100));

        let alter = moved(&mut interpreter, 31, &insert(3, 1));
        let [SchemaChange::AlterTable { after, .. }] = &alter.changes[..] else {
            panic!("{alter:?}")
        };
        assert_eq!((after.table.columns.len(), after.table.indexes.len()), (3, 0), "{versions:?}");
        assert_eq!(doubts(&mut interpreter), in_doubt());
    }
}

#[test]
fn a_reader_that_has_applied_half_of_an_alter_says_so_at_its_record() {
    let kind = job_type::MULTI_SCHEMA_CHANGE;
    let builder = || {
        TableBuilder::new(TableId(10), "t", SchemaVersion(2))
            .column("id", ColumnType::bigint())
            .column("v", ColumnType::varchar(20))
    };
    let before = builder().unique("u", &["id"]).build();
    let half = builder().column("c", ColumnType::int()).unique("u", &["id"]).build();
    let whole = builder().column("c", ColumnType::int()).build();
    for (marked, expected) in [(&half, in_doubt()), (&whole, Vec::new())] {
        let mut objects = vec![database(), mark(kind, marked)];
        objects.extend(job_with_json(&spec(100, job_type::CREATE_TABLE, 10, 2, Some(&before))));
        let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(1)));
        interpreter.add_schema_objects(objects, SchemaVersion(3)).unwrap();
        interpreter.move_ddls_early(CommitTs::new(1));
        event(&mut interpreter, 20, &ddl(100));
        moved(&mut interpreter, 31, &insert(3, 1));
        assert_eq!(doubts(&mut interpreter), []);

        let end = job_with_json(&spec(JOB, kind, 10, 5, Some(&whole)));
        interpreter.add_schema_objects(end, SchemaVersion(5)).unwrap();
        interpret(&mut interpreter, 49, &ddl(JOB)).unwrap();
        let causes = interpreter.remarks.replica_doubts.iter().map(|doubt| doubt.cause);
        assert_eq!(Vec::from_iter(causes), vec![DoubtCause::Definition; expected.len()]);
        assert_eq!(doubts(&mut interpreter), expected);
    }
}

/// A killed run may have applied the DDL there already. At its own record, it would run again.
#[test]
fn a_ddl_moves_again_after_a_restart_between_its_last_change_and_its_record() {
    let mut interpreter = during_drop_partition("`id`");
    // Another DDL has ended between the steps of this one.
    interpreter.start = Start::Version(SchemaVersion(4));
    interpreter.move_ddls_early(CommitTs::new(48));
    assert_eq!(moved(&mut interpreter, 49, &insert(3, 2)).job_id, JobId(JOB));
    assert!(matches!(interpret(&mut interpreter, 50, &ddl(JOB)).unwrap(), Interpreted::Skipped(_)));
}

#[test]
fn a_job_that_an_earlier_run_has_begun_always_moves() {
    // A skip that was ordered since, and a restore that resumes in the job's last step.
    for (after, stop) in [(30, Some(49)), (48, None)] {
        let mut interpreter = during_drop_partition("`id`");
        interpreter.start = Start::At(CommitTs::new(after));
        interpreter.move_ddls_early(CommitTs::new(after));
        interpreter.set_next_stop(stop.map(CommitTs::new));
        interpreter.set_begun_jobs(vec![JobId(JOB)]);
        assert_eq!(moved(&mut interpreter, after + 1, &insert(3, 2)).job_id, JobId(JOB));
    }
}

#[test]
fn a_job_that_runs_at_the_start_is_remarked() {
    for (after, expected) in [(BEGAN - 1, vec![]), (BEGAN, vec![JobId(JOB)])] {
        let mut interpreter = during_drop_partition("`id`");
        interpreter.take_remarks();
        interpreter.move_ddls_early(CommitTs::new(after));
        event(&mut interpreter, 49, &ddl(JOB));
        assert_eq!(interpreter.take_remarks().jobs_across_start, expected);
    }
}

/// The user may stop just before the DDL, to get the partition back.
#[test]
fn a_ddl_does_not_move_across_a_stop() {
    let mut interpreter = during_drop_partition("`id`");
    interpreter.set_next_stop(Some(CommitTs::new(49)));
    assert_eq!(changes(&mut interpreter, 31, &insert(3, 2)).len(), 1);
    assert_eq!(
        doubts(&mut interpreter),
        [("d.t".into(), DoubtCause::DdlUnderWrites, Some(JobId(JOB)))]
    );
    assert!(matches!(event(&mut interpreter, 50, &ddl(JOB)), Event::Ddl(_)));
}

#[test]
fn a_ddl_without_rows_in_its_steps_stays_at_its_record() {
    let mut interpreter = during_drop_partition("`id`");
    assert!(matches!(event(&mut interpreter, 50, &ddl(JOB)), Event::Ddl(_)));
    assert_eq!(
        changes(&mut interpreter, 51, &insert(3, 2)).len(),
        1,
        "it was written after the drop"
    );
    assert_eq!(doubts(&mut interpreter), []);
}

#[test]
fn a_captured_transaction_with_the_commit_ts_of_the_ddl_raises_no_doubt() {
    let mut interpreter = during_drop_partition("`id`");
    event(&mut interpreter, 50, &ddl(JOB));
    assert_eq!(changes(&mut interpreter, 50, &insert(5, 2)).len(), 1);
    assert_eq!(doubts(&mut interpreter), []);
}

#[test]
fn the_frozen_mark_moves_its_job() {
    let frozen = include_bytes!("../../../../testdata/formats/job-in-effect-1.json");
    let after = ranges(5, "`id`", &[(12, "MAXVALUE")]);
    let mut objects = vec![database()];
    objects.push(SchemaObject {
        json: frozen[..].into(),
        ..mark(job_type::DROP_TABLE_PARTITION, &after)
    });
    let before = ranges(2, "`id`", &[(11, "100"), (12, "MAXVALUE")]);
    objects.extend(job_with_json(&spec(100, job_type::CREATE_TABLE, 10, 2, Some(&before))));
    let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(2)));
    interpreter.add_schema_objects(objects, SchemaVersion(3)).unwrap();
    interpreter.move_ddls_early(CommitTs::new(20));
    assert_eq!(moved(&mut interpreter, 31, &insert(3, 2)).job_id, JobId(JOB));
}

#[test]
fn an_update_under_the_new_version_does_not_bring_a_lost_row_back() {
    let mut interpreter = during_drop_partition("`id`");
    let update = |id| {
        dml(3, 10, vec![update_row(&table(10, "t", 2), 0, &row(id, "a"), &row(id, "b")).unwrap()])
    };
    moved(&mut interpreter, 31, &insert(3, 2));
    changes(&mut interpreter, 31, &insert(3, 2));
    let kept = [1, 2, 100].map(|id| changes(&mut interpreter, 32, &update(id)).len());
    assert_eq!(kept, [0, 1, 1]);
}

#[test]
fn a_keyless_table_is_in_doubt_after_writes_during_a_reorganisation() {
    let keyless = |version| {
        let table = TableBuilder::new(TableId(10), "t", SchemaVersion(version))
            .column("id", ColumnType::bigint());
        Table { comment: version.to_string(), ..table.column("v", ColumnType::varchar(20)).build() }
    };
    // A binlog comes before the end of its job at 50, and a captured record with it.
    for (written_at, ddl_at, expected) in [(25, 49, 0), (35, 49, 1), (35, 50, 1)] {
        let before = keyless(2);
        let after = keyless(5);
        let reorganise = JobSpec {
            start_ts: 30,
            ..spec(JOB, job_type::REORGANIZE_PARTITION, 10, 5, Some(&after))
        };
        let mut objects = vec![database()];
        objects.extend(job(100, job_type::CREATE_TABLE, 10, 2, Some(&before)));
        objects.extend(objects_of_job(&job_json(&reorganise)).unwrap());
        let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(2)));
        interpreter.add_schema_objects(objects, SchemaVersion(5)).unwrap();
        changes(
            &mut interpreter,
            written_at,
            &dml(2, 10, vec![insert_row(&before, 1, &row(1, "a")).unwrap()]),
        );
        event(&mut interpreter, ddl_at, &ddl(JOB));
        assert_eq!(doubts(&mut interpreter).len(), expected);
    }
}

#[test]
fn a_reader_that_starts_during_a_partition_drop_flags_an_update_that_may_be_of_a_new_row() {
    let before = ranges(2, "`id`", &[(11, "100"), (12, "MAXVALUE")]);
    let update = update_row(&before, 0, &row(5, "a"), &row(5, "b")).unwrap();
    let mut interpreter = during_drop_partition("`id`");
    interpreter.move_ddls_early(CommitTs::new(BEGAN + 10));
    event(&mut interpreter, 48, &ddl(JOB));
    interpreter.take_remarks();
    assert_eq!(changes(&mut interpreter, 49, &dml(4, 10, vec![update])), []);
    assert_eq!(interpreter.take_remarks().doubts[0].cause, DoubtCause::DdlUnderWrites);
}
