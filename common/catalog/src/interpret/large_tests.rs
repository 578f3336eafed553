//! Tests for decoding large transactions in chunks.

use binlog_proto::binlog::{PrewriteValue, TableMutation};
use binlog_types::TableId;
use bytes::Bytes;
use prost::Message;

use super::tests::{DB, event, interpreter_at, job, row, table};
use std::sync::Arc;

use super::*;
use crate::encode::{Mutation, delete_row, insert_row, prewrite_value, update_row};
use crate::meta::{database_json, database_object, job_type};
use crate::undo_marks::REPARO_SCHEMA;
use crate::{Database, RowChange, Transaction};

#[derive(Debug)]
pub(super) struct InMemory(pub(super) Vec<u8>);

impl PayloadReader for InMemory {
    fn len(&self) -> u64 {
        self.0.len() as u64
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> std::io::Result<()> {
        let from = offset as usize;
        let bytes = self.0.get(from..from + out.len()).ok_or(std::io::ErrorKind::UnexpectedEof)?;
        out.copy_from_slice(bytes);
        Ok(())
    }
}

fn body(value: Bytes) -> PrewriteBody {
    PrewriteBody { prewrite_value: Some(value), ..PrewriteBody::default() }
}

fn begin(interpreter: &mut Interpreter, bytes: Vec<u8>) -> Result<InterpretedLarge, Error> {
    interpreter.begin_large(StartTs::new(30), CommitTs::new(31), Arc::new(InMemory(bytes)))
}

fn parts(interpreter: &mut Interpreter, body: &PrewriteBody) -> Result<Vec<Transaction>, Error> {
    let InterpretedLarge::Rows(mut large) = begin(interpreter, body.encode_to_vec())? else {
        panic!("no rows")
    };
    let mut parts = Vec::new();
    while let Some((part, _)) = interpreter.next_chunk(&mut large)? {
        parts.push(part);
    }
    Ok(parts)
}

fn mixed(count: i64, width: usize) -> Vec<Mutation> {
    let t = table(11, "t", 3);
    let text = "x".repeat(width);
    let change = |n: i64| match n % 3 {
        0 => insert_row(&t, 0, &row(n, &text)),
        1 => update_row(&t, 0, &row(n - 1, &text), &row(n - 1, "b")),
        _ => delete_row(&t, 0, &row(n - 2, "b")),
    };
    (0..count).map(|n| change(n).unwrap()).collect()
}

#[test]
fn the_chunks_of_a_large_transaction_have_all_its_rows() {
    let gone = insert_row(&table(10, "t", 2), 0, &row(1, "a")).unwrap();
    for (count, width, expected) in [(20_001, 10, 3), (300, 20_000, 4), (1, 300_000, 1)] {
        let tables = vec![
            (TableId(10), vec![gone.clone(); 5]),
            (TableId(11), mixed(count, width)),
            (TableId(10), vec![gone.clone()]),
            (TableId(11), mixed(3, 4)),
        ];
        let body = body(prewrite_value(SchemaVersion(3), tables));
        let mut interpreter = interpreter_at(Start::Version(SchemaVersion(3)));
        let Event::Transaction(whole) = event(&mut interpreter, 31, &body) else { panic!() };
        let mut interpreter = interpreter_at(Start::Version(SchemaVersion(3)));
        let parts = parts(&mut interpreter, &body).unwrap();
        assert_eq!((parts.len(), interpreter.skipped_rows()), (expected, 6));
        let mut before = 0;
        for (at, part) in parts.iter().enumerate() {
            assert_eq!((part.start_ts, part.commit_ts), (whole.start_ts, whole.commit_ts));
            assert_eq!(part.chunk.before, before);
            assert_eq!(part.chunk.through.is_none(), at + 1 == parts.len());
            before = part.chunk.through.unwrap_or(before);
        }
        let joined: Vec<RowChange> = parts.into_iter().flat_map(|part| part.changes).collect();
        assert_eq!(joined, whole.changes);
    }
}

#[test]
fn the_sequence_may_be_packed() {
    let mut mutation = TableMutation { table_id: 11, ..TableMutation::default() };
    for change in mixed(3, 4) {
        match change {
            Mutation::Insert(row) => mutation.inserted_rows.push(row),
            Mutation::Update(row) => mutation.updated_rows.push(row),
            Mutation::Delete(row) => mutation.deleted_rows.push(row),
        }
    }
    let mut packed = mutation.encode_to_vec();
    packed.extend([0x3a, 3, 0, 1, 4]);
    let value = [&[0x08, 3, 0x12, packed.len() as u8][..], &packed].concat();
    let body = body(value.into());
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(3)));
    let Event::Transaction(whole) = event(&mut interpreter, 31, &body) else { panic!() };
    assert_eq!(whole.changes.len(), 3);
    let parts = parts(&mut interpreter_at(Start::Version(SchemaVersion(3))), &body).unwrap();
    assert_eq!(parts.into_iter().flat_map(|part| part.changes).collect::<Vec<_>>(), whole.changes);
}

#[test]
fn a_malformed_large_record_fails_before_its_first_chunk() {
    let value =
        PrewriteValue::decode(prewrite_value(SchemaVersion(3), vec![(TableId(11), mixed(30, 10))]))
            .unwrap();
    let spoilt = |spoil: &dyn Fn(&mut TableMutation)| {
        let mut value = value.clone();
        spoil(&mut value.mutations[0]);
        let body = body(value.encode_to_vec().into());
        begin(&mut interpreter_at(Start::Version(SchemaVersion(3))), body.encode_to_vec())
            .unwrap_err()
            .to_string()
    };
    let missing = spoilt(&|m| drop(m.updated_rows.pop()));
    assert!(missing.contains("more updated rows than the record has"), "{missing}");
    assert!(spoilt(&|m| m.sequence.truncate(29)).contains("missing in the sequence"));
    assert!(spoilt(&|m| m.sequence.push(2)).contains("unsupported kind"));
    assert!(spoilt(&|m| m.deleted_ids.push(2)).contains("missing in the sequence"));
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(3)));
    let bytes = body(value.encode_to_vec().into()).encode_to_vec();
    for cut in [1, 5, 40, bytes.len() - 10] {
        let error = begin(&mut interpreter, bytes[..cut].to_vec()).unwrap_err().to_string();
        assert!(error.contains("commit_ts 31") && error.contains("at byte"), "{error}");
    }
}

#[test]
fn a_large_record_asks_for_missing_versions() {
    let bytes =
        body(prewrite_value(SchemaVersion(9), vec![(TableId(11), mixed(3, 4))])).encode_to_vec();
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(3)));
    assert!(matches!(
        begin(&mut interpreter, bytes),
        Ok(InterpretedLarge::NeedVersion(SchemaVersion(9)))
    ));
    let ddl = PrewriteBody {
        ddl_query: Some("x".repeat(100).into()),
        ddl_job_id: 7,
        ..PrewriteBody::default()
    };
    assert!(matches!(begin(&mut interpreter, ddl.encode_to_vec()), Ok(InterpretedLarge::NoRows)));
}

#[test]
fn the_mark_of_an_undo_comes_first_only_for_readers_that_ask() {
    let version = SchemaVersion(3);
    let undo = table(12, "undo", 2);
    let mark = insert_row(&undo, 0, &row(1, "running")).unwrap();
    let tables = vec![(TableId(11), mixed(9000, 1)), (undo.id, vec![mark])];
    let body = body(prewrite_value(version, tables));
    let database = Database { id: DB, name: REPARO_SCHEMA.to_owned(), ..Database::default() };
    let mut objects = vec![database_object(&database_json(&database), SchemaVersion(1)).unwrap()];
    objects.extend(job(20, job_type::CREATE_TABLE, 12, 2, Some(&undo)));
    objects.extend(job(21, job_type::CREATE_TABLE, 11, 3, Some(&table(11, "t", 3))));
    let mut interpreter = Interpreter::new(Start::Version(version));
    interpreter.add_schema_objects(objects, version).unwrap();
    let position_of_mark = |interpreter: &mut Interpreter| {
        let chunks = parts(interpreter, &body).unwrap();
        let mut changes = chunks.into_iter().flat_map(|chunk| chunk.changes);
        changes.position(|change| change.table.table.id == undo.id)
    };
    assert_eq!(position_of_mark(&mut interpreter), Some(9000));
    interpreter.put_undo_marks_first();
    assert_eq!(position_of_mark(&mut interpreter), Some(0));
}
