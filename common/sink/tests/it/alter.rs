//! Existing rows when their table changes.

mod type_matrix;

use std::sync::Arc;

use binlog_catalog::{Column, ColumnType, Event, SchemaChange, Table, TableRef, Value, tp};
use binlog_types::Zone;

use crate::support::{Database, builder, created, ddl, in_db, insert, int, txn};

fn number(tp: u8, flen: i64, decimal: i64) -> ColumnType {
    ColumnType { tp, flen, decimal, ..ColumnType::int() }
}

fn of_names(tp: u8, names: &[&str]) -> ColumnType {
    ColumnType { tp, ..ColumnType::enumeration(names.iter().copied()) }
}

fn binary(length: u32) -> ColumnType {
    ColumnType { tp: tp::STRING, ..ColumnType::varbinary(length) }
}

/// A table with a key, and a column `c` of this type.
fn table(ty: ColumnType) -> TableRef {
    in_db(
        builder(1, "t")
            .column("id", ColumnType::int())
            .column("c", ty)
            .primary_key(&["id"])
            .index("ic", &["c"])
            .build(),
    )
}

fn changed(table: &TableRef, change: impl FnOnce(&mut Table)) -> TableRef {
    let mut next = (*table.table).clone();
    change(&mut next);
    for (offset, column) in next.columns.iter_mut().enumerate() {
        column.offset = offset;
    }
    TableRef { schema: table.schema.clone(), table: Arc::new(next) }
}

fn alter(before: &TableRef, after: &TableRef, zone: Option<Zone>) -> Event {
    let change = SchemaChange::AlterTable { before: before.clone(), after: after.clone() };
    match ddl(1 << 50, "alter", vec![change]) {
        Event::Ddl(ddl) => Event::Ddl(binlog_catalog::Ddl { zone, ..ddl }),
        other => other,
    }
}

/// A value as the test helpers read it from a SQLite file.
fn shown(value: &Value, column: &Column) -> String {
    match (value, value.to_text(column)) {
        (Value::Bit(number), _) => number.to_string(),
        (Value::Year(year), _) => year.to_string(),
        (_, None) => "NULL".to_owned(),
        (_, Some(bytes)) if column.ty.is_bytes() => {
            bytes.iter().fold("0x".to_owned(), |hex, byte| format!("{hex}{byte:02X}"))
        }
        (_, Some(text)) => String::from_utf8(text).unwrap(),
    }
}

#[tokio::test]
async fn a_value_that_does_not_fit_its_new_type_is_an_error() {
    let before = table(ColumnType::varchar(20));
    let after = changed(&before, |t| (t.columns[1].id, t.columns[1].ty) = (9, ColumnType::int()));
    let database = Database::file();
    let mut sink = database.open().await;
    let row = vec![int(1), Some(Value::Text("no number".into()))];
    let fill = txn(110, vec![insert(&before, row)]);
    sink.apply(vec![created(100, &[&before]), fill]).await.unwrap();
    let error = sink.apply(vec![alter(&before, &after, None)]).await.unwrap_err().to_string();
    assert!(
        error.contains("`d`.`t`") && error.contains("no number") && error.contains("column c"),
        "{error}"
    );
    // Nothing has changed.
    assert_eq!(database.rows("d", "t").await, ["1,no number"]);
}

/// More rows than one read returns, and a table whose columns use all names of the row ID.
#[tokio::test]
async fn all_rows_are_converted() {
    for names in [["a", "b", "c"], ["rowid", "_rowid_", "oid"]] {
        let mut builder = builder(1, "t");
        for name in names {
            builder = builder.column(name, ColumnType::bigint());
        }
        let before = in_db(builder.build());
        let after = changed(&before, |t| t.columns[2].ty = ColumnType::decimal(20, 1));
        let rows = (0..1234).map(|n| insert(&before, vec![int(n - 600), int(7), int(n)]));
        let database = Database::file();
        let mut sink = database.open().await;
        let fill = txn(110, rows.collect());
        sink.apply(vec![created(100, &[&before]), fill, alter(&before, &after, None)])
            .await
            .unwrap();
        let mut found = database.rows("d", "t").await;
        let mut expected: Vec<String> = (0..1234).map(|n| format!("{},7,{n}.0", n - 600)).collect();
        found.sort();
        expected.sort();
        assert_eq!(found, expected, "{names:?}");
    }
}

/// Existing rows get the zero value of a new NOT NULL column without a default, as TiDB shows it.
#[tokio::test]
async fn existing_rows_get_the_value_of_a_new_column() {
    let types = [
        ColumnType::int(),
        ColumnType::bigint().unsigned(),
        ColumnType::decimal(10, 2),
        ColumnType::double(),
        ColumnType::varchar(10),
        ColumnType::varbinary(10),
        binary(3),
        ColumnType::date(),
        ColumnType::datetime(3),
        ColumnType::timestamp(0),
        number(tp::DURATION, 10, 0),
        number(tp::YEAR, 4, 0),
        number(tp::BIT, 64, 0),
        of_names(tp::ENUM, &["x", "y"]),
        of_names(tp::SET, &["x", "y"]),
    ];
    for ty in types {
        let before =
            in_db(builder(1, "t").column("id", ColumnType::int()).primary_key(&["id"]).build());
        let after = in_db(
            builder(1, "t")
                .column("id", ColumnType::int())
                .column("c", ty.not_null())
                .primary_key(&["id"])
                .build(),
        );
        let column = &after.table.columns[1];
        let expected = shown(&column.origin_value().unwrap().unwrap(), column);
        let database = Database::file();
        let mut sink = database.open().await;
        let fill = txn(110, vec![insert(&before, vec![int(1)])]);
        sink.apply(vec![created(100, &[&before]), fill, alter(&before, &after, None)])
            .await
            .unwrap();
        assert_eq!(database.rows("d", "t").await, [format!("1,{expected}")], "{:#x}", column.ty.tp);
    }
}

/// A session with time zone +08:00 converted TIMESTAMPs to DATETIMEs, and the reverse.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn timestamps_are_converted_in_the_time_zone_of_the_session() {
    let at = |text: &str, column: &Column| Some(Value::from_text(text.as_bytes(), column).unwrap());
    let zone = Zone::of_location("UTC", 28_800);
    let before = in_db(
        builder(1, "t")
            .column("id", ColumnType::int())
            .column("a", ColumnType::timestamp(0))
            .column("b", ColumnType::datetime(0))
            .column("kept", ColumnType::timestamp(0))
            .primary_key(&["id"])
            .build(),
    );
    let after = changed(&before, |t| {
        t.columns[1].id = 9;
        t.columns[1].ty = ColumnType::datetime(0);
        t.columns[2].id = 10;
        t.columns[2].ty = ColumnType::timestamp(0);
        t.columns[2].default = Some(b"2020-01-01 00:00:00".to_vec());
    });
    let text = "2024-02-29 20:00:00";
    let row = |id: i64, table: &TableRef, text: &str| {
        let columns = &table.table.columns;
        vec![int(id), at(text, &columns[1]), at(text, &columns[2]), at(text, &columns[3])]
    };
    for database in Database::all() {
        let mut sink = database.open().await;
        let fill = txn(110, vec![insert(&before, row(1, &before, text))]);
        let mut partial = row(2, &after, text);
        partial[2] = None;
        let later = txn((1 << 50) + 1, vec![insert(&after, partial)]);
        sink.apply(vec![
            created(100, &[&before]),
            fill,
            alter(&before, &after, zone.clone()),
            later,
        ])
        .await
        .unwrap();
        assert_eq!(
            database.rows("d", "t").await,
            [
                "1,2024-03-01 04:00:00,2024-02-29 12:00:00,2024-02-29 20:00:00",
                "2,2024-02-29 20:00:00,2020-01-01 00:00:00,2024-02-29 20:00:00"
            ]
        );
    }
    // Neither the sink nor the server knows this time zone.
    for database in Database::servers() {
        let mut sink = database.open().await;
        sink.apply(vec![created(100, &[&before])]).await.unwrap();
        let unknown = Zone::of_location("Mars/Olympus", 0);
        let error =
            sink.apply(vec![alter(&before, &after, unknown)]).await.unwrap_err().to_string();
        assert!(error.contains("mysql_tzinfo_to_sql"), "{error}");
    }
}

/// TiDB rounds times that lose their fraction, and removes the time from dates. MariaDB would cut
/// the fraction off.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn removed_fractions_are_rounded() {
    let before = table(ColumnType::datetime(2));
    let column = &before.table.columns[1];
    let late = Value::from_text(b"1999-12-31 23:59:59.99", column).unwrap();
    for (new, expected) in
        [(ColumnType::datetime(0), "2000-01-01 00:00:00"), (ColumnType::date(), "1999-12-31")]
    {
        let after = changed(&before, |t| (t.columns[1].id, t.columns[1].ty) = (9, new.clone()));
        let [mariadb, _, file] = Database::all();
        for database in [mariadb, file] {
            let mut sink = database.open().await;
            let fill = txn(110, vec![insert(&before, vec![int(1), Some(late.clone())])]);
            sink.apply(vec![created(100, &[&before]), fill, alter(&before, &after, None)])
                .await
                .unwrap();
            assert_eq!(database.rows("d", "t").await, [format!("1,{expected}")]);
        }
    }
}

/// `DEFAULT CURRENT_DATE` is an expression, not a value.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn current_date_is_a_default() {
    let with = |names: &[(&str, ColumnType)]| {
        let mut builder = builder(1, "t").column("id", ColumnType::int());
        for (name, ty) in names {
            builder = builder.column(*name, ty.clone()).default_value("CURRENT_DATE");
        }
        let mut table = builder.primary_key(&["id"]).build();
        table.columns.iter_mut().for_each(|c| c.origin_default = c.default.clone());
        in_db(table)
    };
    let before = with(&[("d", ColumnType::date())]);
    let after = with(&[("d", ColumnType::date()), ("t", ColumnType::datetime(0))]);
    for database in Database::all() {
        let mut sink = database.open().await;
        let old = txn(110, vec![insert(&before, vec![int(1), None])]);
        sink.apply(vec![created(100, &[&before]), old, alter(&before, &after, None)])
            .await
            .unwrap();
        let rows = database.rows("d", "t").await;
        // 2^50 is a timestamp in 1970.
        let (date, rest) = rows[0].strip_prefix("1,").unwrap().split_once(',').unwrap();
        assert!(date.starts_with("20") && date.len() == 10, "{rows:?}");
        assert_eq!(rest, "1970-02-19 00:00:00");
    }
}

/// The servers of the tests have no tables of time zones. TiDB takes the repeated hour as winter
/// time.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_datetime_becomes_a_timestamp_by_the_offset_of_its_own_season() {
    let before = table(ColumnType::datetime(0));
    let after = table(ColumnType::timestamp(0));
    let column = &before.table.columns[1];
    let local = ["2026-01-15 12:00:00", "2026-07-15 12:00:00", "2026-10-25 02:30:00"];
    let row = |(id, text): (i64, &str)| {
        insert(&before, vec![int(id), Some(Value::from_text(text.as_bytes(), column).unwrap())])
    };
    for database in Database::all() {
        let fill = txn(110, (1..).zip(local).map(row).collect());
        let zone = Zone::of_location("Europe/Berlin", 0);
        database
            .open()
            .await
            .apply(vec![created(100, &[&before]), fill, alter(&before, &after, zone)])
            .await
            .unwrap();
        let utc = ["1,2026-01-15 11:00:00", "2,2026-07-15 10:00:00", "3,2026-10-25 01:30:00"];
        assert_eq!(database.rows("d", "t").await, utc, "{}", database.name());
    }
}
