//! Which tables a capture of some tables subscribes.

use binlog_catalog::undo_marks::REPARO_SCHEMA;
use binlog_types::{TableId, Ts};

use super::*;

fn snapshot() -> SchemaSnapshot {
    let object = |kind: ObjectKind, id: i64, parent_id: i64, name: &str, keys: &str| SchemaObject {
        kind: kind as i32,
        id,
        parent_id,
        json: format!(r#"{{"id": {id}, "name": "{name}", "fk_info": [{keys}]}}"#).into(),
        ..SchemaObject::default()
    };
    let refers_to = |table: &str| {
        let action = r#""on_delete": 2, "state": 5, "version": 1"#;
        format!(r#"{{"ref_schema": "shop", "ref_table": "{table}", {action}}}"#)
    };
    let objects = vec![
        object(ObjectKind::Database, 1, 0, "shop", ""),
        object(ObjectKind::Database, 2, 0, REPARO_SCHEMA, ""),
        object(ObjectKind::Table, 10, 1, "items", &refers_to("orders")),
        object(ObjectKind::Table, 11, 1, "orders", &refers_to("customers")),
        object(ObjectKind::Table, 12, 1, "customers", ""),
        object(ObjectKind::Table, 13, 1, "prices", &refers_to("products")),
        object(ObjectKind::Table, 20, 2, "undo", ""),
        object(ObjectKind::Table, 21, 2, "undo_rows_1", ""),
    ];
    SchemaSnapshot { ts: Ts::new(5), version: SchemaVersion(1), objects }
}

fn customers() -> TableFilter {
    TableFilter::user_tables(&[], &[("shop".into(), "customers".into())], &[], &[]).unwrap()
}

#[test]
fn a_pump_captures_the_marks_of_undos_with_its_tables() {
    let mut schema = Schema::of_tables(&snapshot(), customers()).unwrap();
    assert_eq!(schema.take_new_ids(std::iter::empty()), [12, 20, meta::JOB_TABLE_ID]);
    assert!(schema.target(20).is_some());
    assert_eq!(schema.selected_count(), 1);
}

#[test]
fn a_reader_of_tikv_gets_the_marks_and_may_follow_cascades() {
    let ids = |reach| {
        let selection = Selection::new(customers(), reach);
        Schema::new(&snapshot(), Some(selection)).unwrap().selected_ids()
    };
    assert_eq!(ids(Reach::Named), [12, 20]);
    assert_eq!(ids(Reach::Cascades), [10, 11, 12, 20]);
}

/// See `finishJobRenameTable` in <https://github.com/pingcap/tidb/tree/v8.5.0/pkg/ddl>.
#[test]
fn a_renamed_table_is_captured_until_readers_learn_its_new_name() {
    let mut schema = Schema::of_tables(&snapshot(), customers()).unwrap();
    let table = r#"{"id": 12, "name": "clients"}"#;
    let first_step = SchemaWrites {
        removed: vec![MetaKey::Table { database: 1, id: TableId(12) }],
        written: vec![SchemaObject {
            kind: ObjectKind::Table as i32,
            id: 12,
            parent_id: 2,
            json: table.into(),
            ..SchemaObject::default()
        }],
        ..SchemaWrites::default()
    };
    schema.apply(first_step, CommitTs::new(6)).unwrap();
    assert!(schema.target(12).is_some());

    // The job has renamed several tables, and `table_id` is another one.
    let job = format!(
        r#"{{"id": 30, "type": 47, "schema_id": 2, "table_id": 13, "state": 4, "binlog": {{
            "SchemaVersion": 3, "MultipleTableInfos": [{{"id": 13, "name": "fees"}}, {table}]}}}}"#
    );
    let ended_jobs = vec![JobStep::parse(job.into()).unwrap()];
    schema.apply(SchemaWrites { ended_jobs, ..SchemaWrites::default() }, CommitTs::new(7)).unwrap();
    assert!(schema.target(12).is_none());
}

#[test]
fn a_capture_that_begins_during_a_rename_finds_the_old_name_in_the_job() {
    let job = |job_type: u8, state: u8, args: &str| {
        let json = format!(
            r#"{{"id": 30, "type": {job_type}, "table_id": 13, "table_name": "customers",
                "state": {state}, "schema_state": 5, "raw_args": {args}}}"#
        );
        JobStep::parse(json.into()).unwrap()
    };
    let named = r#"{"rename_table_infos": [
        {"table_id": 13, "old_schema_id": 1, "old_table_name": {"O": "Customers"}}]}"#;
    for (job_type, state, args, is_kept) in [
        (14, 1, "[1]", true),
        (14, 1, r#"{"old_schema_id": 1}"#, true),
        (14, 1, "[2]", false),
        (14, 4, "[1]", false),
        (47, 1, r#"[[1], [1], [], [13], [], [{"O": "customers"}]]"#, true),
        (47, 1, r#"[[1], [1], [], [13], [], [{"O": "fees"}]]"#, false),
        (47, 1, "[[1], [1], [], [13], []]", true),
        (47, 1, named, true),
        (12, 1, "[1]", false),
    ] {
        let mut schema = Schema::of_tables(&snapshot(), customers()).unwrap();
        schema.add_running_job(&job(job_type, state, args)).unwrap();
        assert_eq!(schema.take_new_ids(std::iter::empty()).contains(&13), is_kept, "{args}");
        assert_eq!(schema.target(13).is_some(), is_kept, "{args}");
        let ended_jobs = vec![job(job_type, 3, args)];
        let last_step = SchemaWrites { ended_jobs, ..SchemaWrites::default() };
        schema.apply(last_step, CommitTs::new(7)).unwrap();
        assert!(schema.target(13).is_none());
    }
    let mut schema = Schema::of_tables(&snapshot(), customers()).unwrap();
    let error = schema.add_running_job(&job(47, 1, "{}")).unwrap_err();
    assert!(error.to_string().contains("unknown arguments"), "{error}");
}
