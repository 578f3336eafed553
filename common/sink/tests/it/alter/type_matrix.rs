//! Converts values between many pairs of column types, and expects the results that TiDB has.

use binlog_catalog::{Column, ColumnType, Projection, Row, Value, tp};
use binlog_types::Zone;

use super::{alter, binary, changed, number, of_names, shown, table};
use crate::support::{Database, builder, created, in_db, insert, int, txn};

/// Types, values of each, and the types that they are converted to.
fn matrix() -> Vec<(ColumnType, &'static [&'static str], Vec<ColumnType>)> {
    let int_type = ColumnType::int();
    let big = ColumnType::bigint();
    let text = ColumnType::varchar(40);
    let second = ColumnType::datetime(0);
    let milli = ColumnType::datetime(3);
    let micro = ColumnType::datetime(6);
    let stamp = ColumnType::timestamp(0);
    let date = ColumnType::date();
    let time = number(tp::DURATION, 10, 0);
    let year = number(tp::YEAR, 4, 0);
    let bit = number(tp::BIT, 10, 0);
    let cents = ColumnType::decimal(10, 2);
    let double = ColumnType::double();
    let names = of_names(tp::ENUM, &["x", "y"]);
    let set = of_names(tp::SET, &["x", "y"]);
    vec![
        (
            int_type.clone(),
            &["7", "0"],
            vec![
                big.clone(),
                big.clone().unsigned(),
                cents.clone(),
                text.clone(),
                double.clone(),
                ColumnType::json(),
            ],
        ),
        (int_type.clone(), &["20240229"], vec![date.clone(), second.clone()]),
        (int_type.clone(), &["24", "2001"], vec![year.clone()]),
        (int_type.clone(), &["1", "2"], vec![names.clone(), bit.clone()]),
        (
            big.clone().unsigned(),
            &["18446744073709551615", "5"],
            vec![text.clone(), ColumnType::decimal(30, 2)],
        ),
        (
            cents.clone(),
            &["2.50", "-10.05", "99999999.99"],
            vec![
                ColumnType::decimal(12, 4),
                ColumnType::decimal(10, 1),
                int_type.clone(),
                text.clone(),
                double.clone(),
            ],
        ),
        (
            double.clone(),
            &["2.5", "-3.75"],
            vec![int_type.clone(), cents.clone(), text.clone(), number(tp::FLOAT, 12, -1)],
        ),
        (
            text.clone(),
            &["7", "-12.5", " 1e2 "],
            vec![int_type.clone(), cents, double, ColumnType::char(3)],
        ),
        (
            text.clone(),
            &["y"],
            vec![
                names.clone(),
                set.clone(),
                ColumnType::varbinary(20),
                binary(4),
                ColumnType::text(),
            ],
        ),
        (
            text.clone(),
            &["2024-02-29 23:59:59.6", "1999-01-01"],
            vec![date.clone(), second.clone(), stamp.clone(), micro.clone()],
        ),
        (
            second.clone(),
            &["2024-02-29 23:59:59", "0000-00-00 00:00:00"],
            vec![milli.clone(), date.clone(), text.clone()],
        ),
        (
            micro,
            &["2024-02-29 23:59:59.999950"],
            vec![milli, second.clone(), date.clone(), big, time.clone()],
        ),
        (
            stamp.clone(),
            &["2024-02-29 20:00:00", "0000-00-00 00:00:00"],
            vec![second.clone(), text.clone(), date],
        ),
        (second, &["2024-03-01 04:00:00"], vec![stamp]),
        (
            time,
            &["-12:34:56", "838:59:59"],
            vec![number(tp::DURATION, 14, 3), int_type.clone(), text.clone()],
        ),
        (year, &["2024"], vec![int_type.clone(), text.clone()]),
        (bit, &["\u{1}\u{2}"], vec![int_type.clone(), text.clone(), number(tp::BIT, 64, 0)]),
        (
            names,
            &["y", "x"],
            vec![
                of_names(tp::ENUM, &["y", "x"]),
                of_names(tp::ENUM, &["x", "y", "z"]),
                int_type.clone(),
                text.clone(),
                set,
            ],
        ),
        (ColumnType::json(), &["7"], vec![int_type, text]),
    ]
}

/// Existing rows get the values that later events will expect.
#[tokio::test]
async fn sqlite_converts_values_as_tidb_does() {
    let zone = Zone::of_location("Asia/Shanghai", 0);
    for (old, values, destinations) in matrix() {
        for new in destinations {
            let before = table(old.clone());
            let after = changed(&before, |t| {
                // TiDB gives a rewritten column a new ID.
                t.columns[1].id = 9;
                t.columns[1].ty = new.clone();
            });
            let from = &before.table.columns[1];
            let to = &after.table.columns[1];
            let mut rows: Vec<Row> = vec![vec![int(0), Some(Value::Null)]];
            for (id, text) in (1..).zip(values) {
                rows.push(vec![int(id), Some(Value::from_text(text.as_bytes(), from).unwrap())]);
            }
            let projection = Projection::new(before.table.clone(), after.table.clone())
                .unwrap()
                .in_zone(zone.clone());
            let expected: Vec<String> = (0..)
                .zip(&rows)
                .map(|(id, row)| {
                    let row = projection.row(row, true).unwrap();
                    format!("{id},{}", shown(row[1].as_ref().unwrap(), to))
                })
                .collect();
            let database = Database::file();
            let mut sink = database.open().await;
            let fill = txn(110, rows.iter().map(|row| insert(&before, row.clone())).collect());
            sink.apply(vec![created(100, &[&before]), fill, alter(&before, &after, zone.clone())])
                .await
                .unwrap();
            assert_eq!(database.rows("d", "t").await, expected, "{:#x} to {:#x}", old.tp, new.tp);
        }
    }
}

/// Servers have their own rules for conversions.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn servers_convert_values_as_tidb_does() {
    let json = ColumnType::json();
    let text = ColumnType::varchar(60);
    let float = number(tp::FLOAT, 12, -1);
    let bigint = ColumnType::bigint();
    let mut matrix = matrix();
    matrix.extend([
        (text.clone(), &["1.5", "-2.5", "1e3", "1.4"][..], vec![bigint.clone()]),
        (ColumnType::datetime(3), &["2020-12-31 23:59:59.678"], vec![bigint.clone(), json.clone()]),
        (
            number(tp::DURATION, 13, 2),
            &["12:34:56.78", "-100:00:00.50"],
            vec![bigint, json.clone()],
        ),
        (float.clone(), &["1.1", "1e20", "123456789", "-0.3"], vec![text.clone()]),
        (ColumnType::double(), &["1e20", "1.5e-20", "-1234567890123456.7", "0.1"], vec![text]),
        (ColumnType::date(), &["2020-01-02"], vec![json.clone()]),
        (of_names(tp::ENUM, &["x", "y"]), &["y"], vec![json.clone()]),
        (ColumnType::decimal(10, 5), &["1.5"], vec![json.clone()]),
        (
            json,
            &["\"12\"", "true", "\"2.5\"", "2.5"],
            vec![ColumnType::int(), ColumnType::decimal(10, 2), ColumnType::double()],
        ),
        (
            ColumnType::json(),
            &["false", "\" -7 \"", "-3.5", "9007199254740993"],
            vec![ColumnType::bigint()],
        ),
    ]);
    // A column for each pair of types, and a row for each value.
    let pairs: Vec<_> = matrix
        .iter()
        .flat_map(|(old, values, new)| new.iter().map(move |new| (old, *values, new)))
        .collect();
    let mut table = builder(1, "t").column("id", ColumnType::int());
    for (at, (old, ..)) in pairs.iter().enumerate() {
        table = table.column(format!("c{at}"), (*old).clone());
    }
    let before = in_db(table.primary_key(&["id"]).build());
    let after = changed(&before, |t| {
        for (column, (.., new)) in t.columns.iter_mut().skip(1).zip(&pairs) {
            column.id += 1000;
            column.ty = (*new).clone();
        }
    });
    let rows = (0..4).map(|id| {
        let values = before.table.columns.iter().skip(1).zip(&pairs);
        let value = |(column, (_, values, _)): (&Column, &(_, &[&str], _))| {
            Some(Value::from_text(values[id % values.len()].as_bytes(), column).unwrap())
        };
        std::iter::once(int(id as i64)).chain(values.map(value)).collect::<Row>()
    });
    let rows: Vec<Row> = rows.collect();
    let projection = Projection::new(before.table.clone(), after.table.clone()).unwrap();
    let mut wrong = Vec::new();
    for database in Database::servers() {
        let mut sink = database.open().await;
        let fill = txn(110, rows.iter().map(|row| insert(&before, row.clone())).collect());
        sink.apply(vec![created(100, &[&before]), fill, alter(&before, &after, None)])
            .await
            .unwrap();
        let found = database.contents().await;
        let found = &found.tables[&("d".to_owned(), "t".to_owned())].rows;
        for (row, found) in rows.iter().zip(found) {
            let expected = projection.row(row, true).unwrap();
            for (at, column) in after.table.columns.iter().enumerate().skip(1) {
                let expected = shown(expected[at].as_ref().unwrap(), column);
                let found = String::from_utf8_lossy(found[at].as_deref().unwrap_or(b"NULL"));
                if found != expected {
                    let (old, _, new) = pairs[at - 1];
                    wrong.push(format!(
                        "{}, {:#x} to {:#x}: {found:?}, not {expected:?}",
                        database.name(),
                        old.tp,
                        new.tp
                    ));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
