//! Tests of the definitions that texts make.

use binlog_catalog::Value;

use super::*;

fn apply(definitions: &mut Definitions, text: &str) -> Result<Vec<SchemaChange>, String> {
    definitions.apply(&Statement::parse(&format!("use `d`; {text};")))
}

fn table_after(texts: &[&str]) -> Arc<Table> {
    let mut definitions = Definitions::default();
    for text in texts {
        apply(&mut definitions, text).unwrap();
    }
    definitions.table("D", "T").unwrap().table.clone()
}

#[test]
fn columns_keep_their_ids_and_a_new_one_never_gets_an_old_one() {
    let table = table_after(&[
        "CREATE TABLE `t` (`a` INT,`first` INT UNIQUE KEY,`c` INT,PRIMARY KEY(`a`),INDEX(`c`),INDEX(`first`, `a`))",
        "ALTER TABLE `t` DROP COLUMN `c`, ADD COLUMN `d` INT COMMENT 'first', CHANGE `first` `b` BIGINT FIRST",
        "DROP INDEX `first` ON `t`",
    ]);
    let columns: Vec<_> = table.columns.iter().map(|column| (column.name.as_str(), column.id)).collect();
    assert_eq!(columns, [("b", 2), ("a", 1), ("d", 4)]);
    let indexes: Vec<_> = table.indexes.iter().map(|index| index.name.as_str()).collect();
    assert_eq!((indexes, table.key_columns()), (vec!["PRIMARY", "first_2"], Some(vec![1])));
}

#[test]
fn existing_rows_get_the_default_of_a_new_column() {
    for (definition, expected) in [
        ("INT DEFAULT -7 NOT NULL", Value::Int(-7)),
        ("INT DEFAULT x'0100'", Value::Int(256)),
        ("INT DEFAULT _UTF8MB4'12'", Value::Int(12)),
        ("INT NOT NULL", Value::Int(0)),
        ("INT DEFAULT NULL", Value::Null),
        ("DECIMAL(5,2) DEFAULT 1.5", Value::Decimal("1.50".into())),
        ("BIT(9) DEFAULT b'100000001'", Value::Bit(257)),
        ("BIT(9) DEFAULT 3", Value::Bit(3)),
        ("VARCHAR(9) DEFAULT _UTF8MB4'it''s'", Value::Text("it's".into())),
        ("ENUM('a','b') DEFAULT 'b'", Value::Enum(2)),
    ] {
        let table = table_after(&["CREATE TABLE t (a INT)", &format!("ALTER TABLE t ADD c {definition}")]);
        assert_eq!(table.columns[1].origin_value().unwrap(), Some(expected), "{definition}");
    }
}

#[test]
fn what_the_text_does_not_tell_is_an_error() {
    let mut definitions = Definitions::default();
    apply(&mut definitions, "CREATE TABLE t (a INT)").unwrap();
    for text in [
        "ALTER TABLE t DROP PARTITION p0",
        "RECOVER TABLE u",
        "ALTER TABLE u ADD b INT",
        "ALTER TABLE t ADD b NONSENSE",
        "ALTER TABLE t ADD b INT AFTER c",
        "CREATE TABLE u (",
    ] {
        assert!(apply(&mut definitions, text).is_err(), "{text}");
    }
}
