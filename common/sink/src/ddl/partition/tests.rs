//! Tests for the conditions that select the rows of a partition.

use std::sync::Arc;

use binlog_catalog::{ColumnType, TableBuilder};
use binlog_types::{SchemaVersion, TableId};

use super::*;

fn mysql() -> Dialect {
    Dialect::new(DbKind::MySql, Default::default())
}

fn table(json: &str) -> TableRef {
    let table = Table { name: "p".into(), json: json.to_owned().into(), ..Table::default() };
    TableRef { schema: "d".into(), table: Arc::new(table) }
}

#[test]
fn rows_of_ranges_and_lists() {
    let definition = |id, name, bound| {
        format!(
            r#"{{"id":{id},"name":{{"O":"{name}","L":"{name}"}},"less_than":[{bound}],"in_values":null}}"#
        )
    };
    let of = |definitions: &[String]| {
        table(&format!(
            r#"{{"partition":{{"type":1,"expr":"`d`","columns":null,"definitions":[{}]}}}}"#,
            definitions.join(",")
        ))
    };
    let p0 = definition(1, "p0", "\"10\"");
    let p1 = definition(2, "p1", "\"20\"");
    let p2 = definition(3, "p2", "\"MAXVALUE\"");
    let before = of(&[p0, p1.clone(), p2]);
    let after = of(&[definition(9, "p0", "\"10\""), p1]);
    assert_eq!(
        delete_dropped_rows(&before, &after, &mysql()).unwrap(),
        [
            "DELETE FROM `d`.`p` WHERE ((`d`) IS NULL OR (`d`) < 10)",
            "DELETE FROM `d`.`p` WHERE ((`d`) >= 20)"
        ]
    );
    let list = r#"{"partition":{"type":3,"expr":"","columns":[{"O":"c","L":"c"}],"definitions":[{"id":1,"name":{"O":"a","L":"a"},"in_values":[["1"],["NULL"]]}]}}"#;
    let none = r#"{"partition":{"type":3,"definitions":[]}}"#;
    assert_eq!(
        delete_dropped_rows(&table(list), &table(none), &Dialect::sqlite()).unwrap(),
        ["DELETE FROM \"d.p\" WHERE (\"c\" IN (1) OR \"c\" IS NULL)"]
    );
}

#[test]
fn sqlite_does_not_guess_the_rows_of_a_collation() {
    let json = r#"{"partition":{"type":1,"expr":"","columns":[{"O":"b"}],"definitions":[{"id":1,"name":{"O":"p"},"less_than":["'h'"]}]}}"#;
    for (collate, is_known) in [("utf8mb4_bin", true), ("utf8mb4_general_ci", false)] {
        let ty = ColumnType { collate: collate.to_owned(), ..ColumnType::varchar(9) };
        let table = Table {
            json: json.into(),
            ..TableBuilder::new(TableId(1), "p", SchemaVersion(1)).column("b", ty).build()
        };
        let condition = |dialect: &Dialect| {
            PartitionInfo::of(&table).unwrap().partition_condition(&table, 0, dialect).is_some()
        };
        assert_eq!((condition(&mysql()), condition(&Dialect::sqlite())), (true, is_known));
    }
}

#[test]
fn rows_of_a_default_hash_or_key_partition() {
    let of = |partition: &str| {
        let mut table = TableBuilder::new(TableId(1), "p", SchemaVersion(1))
            .column("a", ColumnType::int())
            .column("b", ColumnType::varchar(9))
            .build();
        table.json = format!(r#"{{"partition":{partition}}}"#).into();
        TableRef { schema: "d".into(), table: Arc::new(table) }
    };
    let name = |name: &str| format!(r#"{{"O":"{name}","L":"{name}"}}"#);
    let truncated = |head: &str| {
        let numbered = |first: i64| {
            let p0 = name("p0");
            let p1 = name("p1");
            of(&format!(
                r#"{{{head},"definitions":[{{"id":1,"name":{p0},"in_values":[["1"]]}},{{"id":{first},"name":{p1},"in_values":[["DEFAULT"]]}}]}}"#
            ))
        };
        (numbered(2), numbered(3))
    };
    let rows = |head: &str, dialect: &Dialect| {
        let (before, after) = truncated(head);
        delete_dropped_rows(&before, &after, dialect)
            .map(|s| s.join(";").split_once(" WHERE ").unwrap().1.to_owned())
    };
    let hash = r#""type":2,"num":2,"expr":"`a`""#;
    assert_eq!(
        rows(hash, &mysql()).unwrap(),
        "(COALESCE(ABS(MOD(CAST((`a`) AS SIGNED), 2)), 0) = 1)"
    );
    assert_eq!(rows(hash, &Dialect::sqlite()).unwrap(), "(coalesce(abs((`a`) % 2), 0) = 1)");
    assert_eq!(rows(r#""type":2,"num":2,"expr":"year(`b`)""#, &Dialect::sqlite()), None);
    let key = |column: &str| format!(r#""type":4,"num":2,"expr":"","columns":[{}]"#, name(column));
    assert_eq!(
        rows(&key("a"), &mysql()).unwrap(),
        "(MOD(CRC32(CONCAT(COALESCE(CAST(`a` + 0 AS CHAR), CHAR(0)))), 2) = 1)"
    );
    assert_eq!((rows(&key("a"), &Dialect::sqlite()), rows(&key("b"), &mysql())), (None, None));
    assert_eq!(
        rows(r#""type":3,"expr":"`a`""#, &mysql()).unwrap(),
        "((`a`) NOT IN (1) OR (`a`) IS NULL)"
    );
}

#[test]
fn the_clause_has_each_partition_by_its_name() {
    for (partition, expected) in [
        (
            r#""type":1,"expr":"YEAR(`d`)","definitions":[{"id":1,"name":{"O":"P"},"less_than":["MAXVALUE"]}]"#,
            " PARTITION BY RANGE (YEAR(`d`)) (PARTITION `P` VALUES LESS THAN (MAXVALUE))",
        ),
        (
            r#""type":3,"columns":[{"O":"a"},{"O":"b"}],"definitions":[{"id":1,"name":{"O":"p"},"in_values":[["1","'x'"],["2","NULL"]]}]"#,
            " PARTITION BY LIST COLUMNS (`a`,`b`) (PARTITION `p` VALUES IN ((1,'x'),(2,NULL)))",
        ),
        (
            r#""type":2,"expr":"`k`","definitions":[{"id":1,"name":{"O":"even"}},{"id":2,"name":{"O":"odd"}}]"#,
            " PARTITION BY HASH (`k`) (PARTITION `even`, PARTITION `odd`)",
        ),
    ] {
        let json = format!(r#"{{"partition":{{{partition}}}}}"#);
        let table = Table { partitioned: true, json: json.into(), ..Table::default() };
        assert_eq!(definition::partition_clause(&table).unwrap(), expected);
    }
}

#[test]
fn sqlite_gets_a_bound_as_it_stores_that_value() {
    let text = ColumnType::varchar(9);
    let bytes = ColumnType { charset: "binary".into(), collate: "binary".into(), ..text.clone() };
    let time = ColumnType { tp: tp::DATETIME, decimal: 0, ..bytes.clone() };
    for (ty, bound, expected) in [
        (&text, r"'a\\tb'", Some(r"'a\tb'")),
        (&text, r"'it\'s'", Some("'it''s'")),
        (&bytes, "'a'", Some("x'61'")),
        (&bytes, "0x61", Some("x'61'")),
        (&time, "'2026-1-2'", Some("'2026-01-02 00:00:00'")),
        (&time, "'26-01-02'", None),
    ] {
        let definition = serde_json::json!({"id": 1, "name": {"O": "p"}, "in_values": [[bound]]});
        let json = format!(
            r#"{{"partition":{{"type":3,"columns":[{{"O":"b"}}],"definitions":[{definition}]}}}}"#
        );
        let table = TableBuilder::new(TableId(1), "p", SchemaVersion(1)).column("b", ty.clone());
        let table = Table { json: json.into(), ..table.build() };
        let found =
            PartitionInfo::of(&table).unwrap().partition_condition(&table, 0, &Dialect::sqlite());
        assert_eq!(found, expected.map(|value| format!("(\"b\" IN ({value}))")), "{bound}");
    }
}

#[test]
fn each_key_partition_is_searched_for_misplaced_rows() {
    let json = r#"{"partition":{"type":4,"num":2,"expr":"","columns":[{"O":"k"}],"definitions":[{"id":1,"name":{"O":"p0"}}]}}"#;
    let queries = |ty| {
        let table = TableBuilder::new(TableId(1), "p", SchemaVersion(1)).column("k", ty).build();
        let table = Table { json: json.into(), partitioned: true, ..table };
        misplaced_row_queries(&TableRef { schema: "d".into(), table: Arc::new(table) })
    };
    let search = |belongs| {
        [format!("SELECT 1 FROM `d`.`p` PARTITION (`p0`) WHERE IF({belongs}, 0, 1) LIMIT 1")]
    };
    assert_eq!(
        queries(ColumnType::varchar(9)),
        search(
            "(MOD(CRC32(CONCAT(COALESCE(CAST(WEIGHT_STRING(`k`) AS BINARY), CHAR(0)))), 2) = 0)"
        )
    );
    assert_eq!(queries(ColumnType::enumeration(["a"])), search("FALSE"));
}
