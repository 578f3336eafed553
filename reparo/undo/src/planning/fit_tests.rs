//! Values of all types pass through an ALTER, and are then checked against their column.

use binlog_catalog::{ColumnType as Type, Row, flag, tp};
use binlog_row_changes::guarded_change::{Guard, GuardedChange};

use crate::planning::tables::FollowedTables;
use crate::planning::tables::tests::{Stream, keyed};

const NO_FIT: &str = "d.t: an earlier value no longer fits column b";

fn deleted(ty: &Type, value: &str) -> Stream {
    Stream::new(keyed([Type::int(), ty.clone()])).commit(&[&format!("1|{value}>")])
}

fn reinserted(stream: &Stream, mut tables: FollowedTables) -> Result<Option<Row>, String> {
    let wanted = Some(stream.convert(&mut tables, false).unwrap());
    let table = stream.table.clone();
    let mut change = GuardedChange { table, expected: None, wanted, copies: 1, guard: Guard::Row };
    tables.fit(&mut change).map(|()| change.wanted)
}

fn sized(tp: u8, flen: i64, decimal: i64) -> Type {
    Type { tp, flen, decimal, ..Type::varbinary(0) }
}

#[test]
fn a_value_comes_back_whole_or_not_at_all() {
    let text = || Type::varchar(300);
    let in_charset = |name: &str| Type { charset: name.into(), ..text() };
    let set = |names: &[&str]| Type { tp: tp::SET, ..Type::enumeration(names.iter().copied()) };
    let long = "é".repeat(128);
    for (old, new, fitting, too_much) in [
        (Type::int(), sized(tp::SHORT, 6, 0), "32767", "32768"),
        (Type::int(), sized(tp::INT24, 9, 0), "-8388608", "-8388609"),
        (Type::int(), Type::int().unsigned(), "0", "-1"),
        (Type::bigint().unsigned(), Type::bigint(), "9223372036854775807", "9223372036854775808"),
        (Type::int(), Type::int().not_null(), "0", "NULL"),
        (Type::int(), Type::varchar(2), "99", "100"),
        (Type::int(), sized(tp::YEAR, 4, 0), "2155", "2156"),
        (Type::decimal(10, 2), Type::decimal(4, 2), "-99.99", "12345.67"),
        (Type::decimal(10, 3), Type::decimal(2, 2), "0.994", "0.995"),
        (Type::decimal(4, 2), Type::decimal(4, 2).unsigned(), "0", "-0.01"),
        (Type::double(), sized(tp::FLOAT, 12, -1), "3e38", "4e38"),
        (Type::double(), sized(tp::FLOAT, 4, 2), "99.99", "100"),
        (Type::double(), Type::double().unsigned(), "1", "-1"),
        (text(), Type::varchar(2), "éé", "abc"),
        (text(), Type::char(2), "éé", "abc"),
        (text(), Type::varbinary(2), "é", "éa"),
        (text(), sized(tp::STRING, 2, 0), "a", "abc"),
        (text(), Type { tp: tp::TINY_BLOB, ..Type::text() }, &long[2..], long.as_str()),
        (text(), in_charset("utf8"), "€", "😀"),
        (text(), in_charset("ascii"), "e", "é"),
        (text(), in_charset("latin1"), "é", "я"),
        (text(), in_charset("gbk"), "中", "각"),
        (text(), Type::int(), "7", "seven"),
        (text(), Type::json(), "[1]", "["),
        (text(), Type::date(), "2024-02-29", "2023-02-29"),
        (text(), sized(tp::DURATION, 10, 0), "838:59:59", "35 00:00:00"),
        (Type::datetime(0), Type::timestamp(0), "2038-01-19 03:14:07", "2038-01-19 03:14:08"),
        (sized(tp::BIT, 8, 0), sized(tp::BIT, 2, 0), "\u{3}", "\u{4}"),
        (Type::enumeration(["x", "y"]), Type::enumeration(["y"]), "y", "x"),
        (Type::enumeration(["1", "2", "5"]), Type::enumeration(["1", "5"]), "5", "2"),
        (set(&["x", "y"]), set(&["y"]), "y", "x,y"),
    ] {
        let stream = deleted(&old, fitting).modify(1, new.clone());
        let row = stream.row(&format!("1|{fitting}"));
        assert_eq!(reinserted(&stream, FollowedTables::for_undo()), Ok(row), "{fitting}");
        let stream = deleted(&old, too_much).modify(1, new).add_column(Type::int(), None);
        let refused = reinserted(&stream, FollowedTables::for_undo());
        assert_eq!(refused, Err(NO_FIT.to_owned()), "{too_much}");
    }
}

#[test]
fn existing_rows_are_cut_as_by_the_alter_and_wanted_ones_wait_for_a_wider_column() {
    for (old, new, value, stored) in [
        (Type::int(), sized(tp::SHORT, 6, 0), "70000", "32767"),
        (Type::int(), Type::int().unsigned(), "-5", "0"),
        (Type::decimal(10, 2), Type::decimal(4, 2), "-12345.67", "-99.99"),
        (Type::varchar(9), Type::varchar(2), "ééé", "éé"),
    ] {
        let stream = deleted(&old, value).modify(1, new).modify(1, old);
        let existing = stream.convert(&mut FollowedTables::for_undo(), true);
        assert_eq!(existing.ok(), stream.row(&format!("1|{stored}")));
        let wanted = reinserted(&stream, FollowedTables::for_undo());
        assert_eq!(wanted, Ok(stream.row(&format!("1|{value}"))));
    }
}

#[test]
fn a_later_column_without_a_default_gets_the_implicit_one() {
    let counter = Type { flag: flag::NOT_NULL | flag::AUTO_INCREMENT, ..Type::int() };
    let stream = deleted(&Type::int(), "2")
        .add_column(Type::int().not_null(), None)
        .add_column(Type::enumeration(["x"]).not_null(), None)
        .add_column(Type::int().not_null(), Some("5"))
        .add_column(Type::int(), None)
        .add_column(counter, None);
    assert_eq!(reinserted(&stream, FollowedTables::for_undo()), Ok(stream.row("1|2|0|x|?|?|?")));
    assert_eq!(reinserted(&stream, FollowedTables::default()), Ok(stream.row("1|2|?|?|?|?|?")));
}
