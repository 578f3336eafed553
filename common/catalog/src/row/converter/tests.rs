//! Converts stored rows, and decodes the result as a reader does.

use std::sync::Arc;

use binlog_types::{SchemaVersion, TableId};
use proptest::prelude::*;

use super::*;
use crate::row::Plan;
use crate::{ChangeKind, ColumnType, TableBuilder};

/// The handle of the row with the id 7.
const HANDLE: &[u8] = &[0x80, 0, 0, 0, 0, 0, 0, 7];

/// The columns have the ids 1, 2 and 3.
fn table() -> Table {
    TableBuilder::new(TableId(5), "t", SchemaVersion(1))
        .column("id", ColumnType::bigint().not_null())
        .column("amount", ColumnType::int())
        .column("code", ColumnType::int())
        .primary_key(&["id"])
        .unique("code", &["code"])
        .build()
}

fn stored(columns: &[(i64, Datum)]) -> Option<Bytes> {
    let mut row = Vec::new();
    for (id, datum) in columns {
        Datum::Int(*id).encode(&mut row);
        datum.encode(&mut row);
    }
    Some(row.into())
}

fn decoded(table: &Table, mutation: &Mutation) -> ChangeKind {
    let table = Arc::new(table.clone());
    let plan = Plan::new(Arc::clone(&table), table).unwrap();
    match mutation {
        Mutation::Insert(row) => plan.insert(row),
        Mutation::Update(row) => plan.update(row),
        Mutation::Delete(row) => plan.delete(row),
    }
    .unwrap()
}

fn row(values: [Option<i64>; 3]) -> crate::Row {
    values.map(|value| Some(value.map_or(Value::Null, Value::Int))).to_vec()
}

#[test]
fn both_formats_get_the_key_and_the_columns_that_they_lack() {
    let mut table = table();
    table.columns[1].origin_default = Some(b"40".to_vec());
    let format2 = Bytes::from_static(&[0x80, 0, 1, 0, 0, 0, 2, 1, 0, 41]);
    let converted = RowConverter::new(&table, None).convert(
        HANDLE,
        Some(vec![NO_COLUMNS].into()),
        Some(format2),
    );
    let ConvertedRow { mutation, split } = converted.unwrap().unwrap();
    let before = row([Some(7), Some(40), None]);
    let after = row([Some(7), Some(41), None]);
    assert_eq!((decoded(&table, &mutation), split), (ChangeKind::Update { before, after }, None));
}

#[test]
fn an_update_of_a_unique_value_can_be_split() {
    let old = stored(&[(3, Datum::Int(1))]);
    let new = stored(&[(3, Datum::Int(2))]);
    let converted = RowConverter::new(&table(), None).convert(HANDLE, old, new).unwrap().unwrap();
    let expected = [
        ChangeKind::Delete(row([Some(7), None, Some(1)])),
        ChangeKind::Insert(row([Some(7), None, Some(2)])),
    ];
    assert_eq!(converted.split.unwrap().map(|mutation| decoded(&table(), &mutation)), expected);
}

#[test]
fn rows_keep_their_old_shape_while_a_column_is_converted() {
    let before = table();
    let text = || Datum::Bytes("12".into());
    let as_text = Column { id: 4, ty: ColumnType::varchar(10), ..before.columns[1].clone() };

    // TiDB first fills a hidden column of the new type.
    let mut filling = before.clone();
    filling.columns.push(Column {
        name: "_Col$_amount".into(),
        public: false,
        offset: 3,
        ..as_text.clone()
    });
    let old = stored(&[(2, Datum::Int(12))]);
    let new = stored(&[(2, Datum::Int(12)), (4, text())]);
    assert_eq!(RowConverter::new(&filling, Some(&before)).convert(HANDLE, old, new).unwrap(), None);

    // Then that column replaces the old one. The job may be done only some steps later.
    let mut replaced = before.clone();
    replaced.columns[1] = as_text;
    let converted =
        RowConverter::new(&replaced, Some(&before)).convert(HANDLE, None, stored(&[(4, text())]));
    let expected = ChangeKind::Insert(row([Some(7), Some(12), None]));
    assert_eq!(decoded(&before, &converted.unwrap().unwrap().mutation), expected);
}

#[test]
fn a_buffer_keeps_nothing_of_an_earlier_row() {
    let converter = RowConverter::new(&table(), None);
    let full = stored(&[(2, Datum::Int(1)), (3, Datum::Int(2))]);
    let images = [full, None, stored(&[(3, Datum::Int(3))]), Some(vec![NO_COLUMNS].into())];
    let mut buffer = RowBuffer::default();
    for old in &images {
        for new in &images {
            let row = buffer.convert(&converter, HANDLE, old.as_deref(), new.as_deref()).unwrap();
            let alone = converter.convert(HANDLE, old.clone(), new.clone()).unwrap();
            assert_eq!(row.map(|row| row.mutation(row.kind)), alone.map(|row| row.mutation));
        }
    }
}

proptest! {
    #[test]
    fn no_bytes_make_it_panic(handle: Vec<u8>, mut row: Vec<u8>, is_format2: bool) {
        row.splice(..0, is_format2.then_some(format2::FORMAT_BYTE));
        let converter = RowConverter::new(&table(), None);
        let _ = converter.convert(&handle, None, Some(row.clone().into()));
        let _ = converter.convert(HANDLE, Some(row.clone().into()), Some(row.into()));
    }
}

/// `ADD COLUMN v VECTOR NOT NULL` gives the old rows `[]`.
#[test]
fn an_old_row_has_the_default_of_a_new_vector() {
    let mut table = table();
    table.columns[1].ty =
        ColumnType { tp: crate::tp::VECTOR_FLOAT32, charset: "binary".into(), ..ColumnType::int() };
    let one = Datum::Vector([1u32.to_le_bytes(), 1f32.to_le_bytes()].concat().into());
    for default in ["[]", "[0,2.5]"] {
        table.columns[1].origin_default = Some(default.into());
        let converter = RowConverter::new(&table, None);
        let converted =
            converter.convert(HANDLE, Some(vec![NO_COLUMNS].into()), stored(&[(2, one.clone())]));
        let ChangeKind::Update { before, after } =
            decoded(&table, &converted.unwrap().unwrap().mutation)
        else {
            panic!("no update");
        };
        assert_eq!(before[1], Some(Value::Text(default.into())));
        assert_eq!(after[1], Some(Value::Text("[1]".into())));
    }
}
