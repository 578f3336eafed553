//! Tests for the changes that no row carries.

use binlog_types::Doubt;
use serde_json::json;

use prost::Message as _;

use super::tests::{database, ddl, interpret, job_with_json, spec, table};
use super::*;
use crate::Table;
use crate::meta::{JobSpec, job_type, parse_table};

fn with_field(table: &Table, name: &str, value: serde_json::Value) -> Table {
    let mut json: serde_json::Value = serde_json::from_slice(&table.json).unwrap();
    json[name] = value;
    parse_table(&json.to_string().into(), table.version).unwrap()
}

/// An interpreter that has read the creation of the table `t` (10) and the sequence `s` (11).
fn interpreter() -> Interpreter {
    let sequence = with_field(&table(11, "s", 3), "sequence", json!({"sequence_start": 1}));
    let mut objects = vec![database()];
    objects.extend(job_with_json(&spec(
        100,
        job_type::CREATE_TABLE,
        10,
        2,
        Some(&table(10, "t", 2)),
    )));
    objects.extend(job_with_json(&spec(101, job_type::CREATE_SEQUENCE, 11, 3, Some(&sequence))));
    let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(2)));
    interpreter.add_schema_objects(objects, SchemaVersion(3)).unwrap();
    interpret(&mut interpreter, 30, &ddl(101)).unwrap();
    interpreter
}

/// The names of the tables in doubt, and the values of sequences.
fn remarks(
    interpreter: &mut Interpreter,
    body: &PrewriteBody,
) -> (Vec<String>, Vec<(String, i64)>) {
    interpret(interpreter, 40, body).unwrap();
    let Remarks { doubts, sequences, .. } = interpreter.take_remarks();
    let sequences = sequences.into_iter().map(|s| (s.sequence.table.name.clone(), s.value));
    (doubts.iter().map(Doubt::name).collect(), sequences.collect())
}

fn doubts_of_job(job_type: u8, query: &str, table: &Table) -> Vec<String> {
    let spec = JobSpec { query, ..spec(102, job_type, table.id.0, 4, Some(table)) };
    let mut interpreter = interpreter();
    interpreter.add_schema_objects(job_with_json(&spec), SchemaVersion(4)).unwrap();
    remarks(&mut interpreter, &ddl(102)).0
}

#[test]
fn the_frozen_notice_is_read_and_written() {
    let frozen = include_bytes!("../../../../testdata/formats/notice-1.bin");
    let body = PrewriteBody::decode(&frozen[..]).unwrap();
    assert_eq!(
        remarks(&mut interpreter(), &body),
        (vec!["d.t".into(), "*.*".into()], vec![("s".into(), 1000)])
    );

    let mut notice = Notice::default();
    notice.imported_tables = vec![10, 10];
    notice.unknown_tables = vec![77];
    notice.sequences.insert(11, 1000);
    assert_eq!(notice.into_payload(SchemaVersion(3)), frozen);
}

#[test]
fn late_rows_of_a_known_table_are_no_reason_for_doubt() {
    let mut notice = Notice::default();
    notice.unknown_tables = vec![10];
    let body = PrewriteBody::decode(notice.into_payload(SchemaVersion(3)).as_slice()).unwrap();
    assert_eq!(remarks(&mut interpreter(), &body), (vec![], vec![]));
}

#[test]
fn a_setval_binlog_gives_the_value_of_its_sequence() {
    let body = PrewriteBody { ddl_query: Some("SELECT SETVAL(`D`.`s`, 23);".into()), ..ddl(1) };
    assert_eq!(remarks(&mut interpreter(), &body), (vec![], vec![("s".into(), 23)]));
}

#[test]
fn a_table_that_br_creates_is_in_doubt() {
    let new = table(12, "u", 4);
    assert_eq!(
        doubts_of_job(job_type::CREATE_TABLE, "/*from(br)*/CREATE TABLE `u` (…)", &new),
        ["d.u"]
    );
    assert_eq!(doubts_of_job(job_type::CREATE_TABLE, "CREATE TABLE `u` (…)", &new), [""; 0]);
}

#[test]
fn a_restore_touches_only_the_tables_that_it_creates() {
    use crate::history::imports::{ImportScope, ImportedTable};
    const SHOWN: &str = "CREATE TABLE `u` (\n  `id` int\n)";
    let checkpoint = |id, kind: &str| {
        let name = format!("__TiDB_BR_Temporary_{kind}_Restore_Checkpoint");
        let json = crate::meta::database_json(&crate::Database { id, name, ..Default::default() });
        SchemaObject {
            finished_ts: 35,
            ..crate::meta::database_object(&json, SchemaVersion(3)).unwrap()
        }
    };
    let since = CommitTs::new(40);
    let only_u = vec![ImportedTable { database: "d".into(), table: "u".into(), since }];
    let snapshot = || checkpoint(50, "Snapshot");
    for (databases, query, is_flagged, scope) in [
        (vec![snapshot()], SHOWN, true, ImportScope::Tables(only_u)),
        (vec![snapshot()], "CREATE TABLE u (id INT)", false, ImportScope::NoEvidence),
        (vec![snapshot(), checkpoint(51, "Log")], SHOWN, true, ImportScope::AnyTable),
        // The batch also names a table that exists already.
        (
            vec![snapshot()],
            &format!("{SHOWN};{};", SHOWN.replace("`u`", "`t`")),
            true,
            ImportScope::AnyTable,
        ),
        // A dump is loaded.
        (vec![], SHOWN, false, ImportScope::NoEvidence),
        // An incremental restore also writes into existing tables.
        (vec![], "/*from(br)*/CREATE TABLE `u` (…)", true, ImportScope::NoEvidence),
    ] {
        let new = table(12, "u", 4);
        let job = JobSpec { query, ..spec(102, job_type::CREATE_TABLE, 12, 4, Some(&new)) };
        let mut interpreter = interpreter();
        let objects = [databases, job_with_json(&job)].concat();
        interpreter.add_schema_objects(objects, SchemaVersion(4)).unwrap();
        let period = binlog_types::Range { after: CommitTs::new(30), through: CommitTs::new(50) };
        assert_eq!(interpreter.history.scope_of_restore(period), scope, "{query}");
        assert_eq!(remarks(&mut interpreter, &ddl(102)).0 == ["d.u"], is_flagged, "{query}");
    }

    // A failed restore has left its checkpoint database behind, and a dump is loaded a day later.
    let new = table(12, "u", 4);
    let job = JobSpec { query: SHOWN, ..spec(102, job_type::CREATE_TABLE, 12, 4, Some(&new)) };
    let mut interpreter = interpreter();
    let objects = [vec![snapshot()], job_with_json(&job)].concat();
    interpreter.add_schema_objects(objects, SchemaVersion(4)).unwrap();
    let next_day = binlog_types::Ts::compose(86_400_000, 0).raw();
    tests::event(&mut interpreter, next_day, &ddl(102));
    assert_eq!(interpreter.take_remarks().doubts, []);
}

#[test]
fn an_ingestion_names_its_table_as_it_was_called_then() {
    use crate::history::imports::ImportScope;
    let partitions = json!({"enable": true, "definitions": [{"id": 77}]});
    let renamed = with_field(&table(10, "renamed", 4), "partition", partitions);
    let mut interpreter = interpreter();
    let rename = spec(102, job_type::RENAME_TABLE, 10, 4, Some(&renamed));
    interpreter.add_schema_objects(job_with_json(&rename), SchemaVersion(4)).unwrap();
    let name = |id, ts| match interpreter.history.scope_of_ingestion(id, CommitTs::new(ts)) {
        ImportScope::Tables(tables) => tables[0].table.clone(),
        _ => String::new(),
    };
    assert_eq!(
        [name(10, 35), name(10, 45), name(77, 45), name(78, 45)],
        ["t", "renamed", "renamed", ""]
    );
}

#[test]
fn a_table_in_import_mode_is_in_doubt() {
    let in_mode = |mode: u8| with_field(&table(10, "t", 4), "mode", json!(mode));
    assert_eq!(doubts_of_job(job_type::ALTER_TABLE_MODE, "skip", &in_mode(1)), ["d.t"]);
    assert_eq!(doubts_of_job(job_type::ALTER_TABLE_MODE, "skip", &in_mode(0)), [""; 0]);
}

/// BR names the table in `involving_schema_info`, and the job describes no table.
#[test]
fn a_table_that_br_restores_from_a_log_backup_is_in_doubt() {
    let doubts = |involved: serde_json::Value| {
        let job = json!({
            "id": 102,
            "type": job_type::REFRESH_META,
            "schema_id": 2,
            "table_id": 10,
            "state": 6,
            "query": "skip",
            "involving_schema_info": involved,
            "binlog": {"SchemaVersion": 4},
        });
        let objects = crate::meta::objects_of_job(job.to_string().as_bytes()).unwrap();
        let mut interpreter = interpreter();
        interpreter.add_schema_objects(objects, SchemaVersion(4)).unwrap();
        remarks(&mut interpreter, &ddl(102)).0
    };
    assert_eq!(doubts(json!([{"database": "d", "table": "t"}])), ["d.t"]);
    assert_eq!(doubts(json!([{"database": "d", "table": "*"}])), [""; 0], "a database has no rows");
    assert_eq!(doubts(json!([])), ["*.*"]);
}

#[test]
fn jobs_of_later_versions_that_change_no_row_leave_no_doubt() {
    use job_type::{
        ADD_COLUMNAR_INDEX, ALTER_TABLE_AFFINITY, MODIFY_ENGINE_ATTRIBUTE, MODIFY_SCHEMA_READ_ONLY,
    };
    for kind in
        [ADD_COLUMNAR_INDEX, MODIFY_ENGINE_ATTRIBUTE, MODIFY_SCHEMA_READ_ONLY, ALTER_TABLE_AFFINITY]
    {
        assert_eq!(doubts_of_job(kind, "ALTER …", &table(10, "t", 4)), [""; 0], "job type {kind}");
    }
}

#[test]
fn a_ttl_is_named_once_when_it_is_turned_on() {
    let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(1)));
    interpreter.add_schema_objects(vec![database()], SchemaVersion(1)).unwrap();
    for (version, is_on, remarks) in [(2, false, 0), (3, true, 1), (4, true, 0)] {
        let mut visits = table(10, "visits", version);
        let mut json: serde_json::Value =
            serde_json::from_slice(&crate::meta::table_json(&visits)).unwrap();
        json["ttl_info"] = serde_json::json!({ "enable": is_on });
        visits.json = json.to_string().into();
        let kind = if version == 2 { job_type::CREATE_TABLE } else { job_type::ALTER_TTL_INFO };
        let objects = job_with_json(&spec(version, kind, 10, version, Some(&visits)));
        interpreter.add_schema_objects(objects, SchemaVersion(version)).unwrap();
        interpret(&mut interpreter, 10 * version as u64, &ddl(version)).unwrap();
        interpreter.remark_on_ttls();
        assert_eq!(interpreter.take_remarks().tables_with_ttl.len(), remarks);
        assert_eq!(interpreter.history().tables_with_ttl().len(), usize::from(is_on));
    }
}
