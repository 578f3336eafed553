//! Which tables a capture of some tables subscribes.

use binlog_catalog::internals::REPARO_SCHEMA;
use binlog_types::Ts;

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
