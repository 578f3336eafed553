//! Derives table definitions from the texts of DDLs.

use binlog_catalog::ddl::TextSchema;
use binlog_catalog::{SchemaChange, TableRef};

use crate::files::fuzz::archive_targets::text_ddl;

const CREATE: &str =
    "CREATE TABLE t (id INT, u INT NOT NULL, at TIMESTAMP NULL, PRIMARY KEY (id), UNIQUE (u))";

/// Describes the table that the last statement leaves. The statements run in the database `d`,
/// after [`CREATE`].
fn after(statements: &[&str]) -> Result<String, String> {
    let mut schema = TextSchema::default();
    let mut result = Ok(Vec::new());
    for statement in [CREATE].iter().chain(statements) {
        let mut ddl = text_ddl(&format!("use `d`; {statement};;"));
        result = schema.complete_ddl(&mut ddl).map(|()| ddl.changes);
    }
    let describe = |change: &SchemaChange| match change {
        SchemaChange::CreateTable(after) | SchemaChange::AlterTable { after, .. } => {
            describe(after)
        }
        SchemaChange::RenameTable { before, after } => {
            format!(
                "{}.{} to {}.{}",
                before.schema, before.table.name, after.schema, after.table.name
            )
        }
        other => panic!("{other:?}"),
    };
    Ok(result?.iter().map(describe).collect::<Vec<_>>().join(", "))
}

/// The columns, with the values that they gave to existing rows, and the indexes. A unique one has
/// a `!`.
fn describe(TableRef { table, .. }: &TableRef) -> String {
    let columns = table.columns.iter().map(|column| {
        match column.origin_value().unwrap().unwrap().to_text(column) {
            Some(value) if column.origin_default.is_some() => {
                format!("{}={}", column.name, value.escape_ascii())
            }
            _ => column.name.clone(),
        }
    });
    let indexes = table.indexes.iter().map(|index| {
        let offsets: Vec<usize> = index.columns.iter().map(|part| part.offset).collect();
        format!("{}{}{offsets:?}", index.name, if index.unique { "!" } else { "" })
    });
    columns.chain(indexes).collect::<Vec<_>>().join(" ")
}

#[test]
fn statements_change_columns_and_keys() {
    for (statement, expected) in [
        ("ALTER TABLE t COMMENT = 'a, b', ALGORITHM = INSTANT", "id u at PRIMARY![0] u[1]"),
        ("ALTER TABLE t DROP PRIMARY KEY", "id u at u![1]"),
        ("ALTER TABLE t DROP u, ADD INDEX (at), ADD INDEX (at)", "id at PRIMARY![0] at[1] at_2[1]"),
        ("ALTER TABLE t CHANGE u v BIGINT FIRST", "v id at PRIMARY![1] u[0]"),
        ("DROP INDEX u ON t", "id u at PRIMARY![0]"),
        ("CREATE TABLE e.b LIKE t", "id u at PRIMARY![0] u[1]"),
        (
            "ALTER TABLE t ADD a DECIMAL(5,2) DEFAULT -1.5 NOT NULL AFTER id, ADD (b BIT(9) \
             DEFAULT b'101', c TEXT DEFAULT _UTF8MB4'x''y')",
            r"id a=-1.50 u at b=\x00\x05 c=x\'y PRIMARY![0] u[2]",
        ),
        ("RENAME TABLE t TO x, x TO e.y", "d.t to e.y"),
        ("RENAME TABLE t TO x, x TO y", "d.t to d.y"),
    ] {
        assert_eq!(after(&[statement]).unwrap(), expected, "{statement}");
    }
}

#[test]
fn a_statement_whose_effect_is_not_certain_is_an_error() {
    for (statement, expected) in [
        (
            "ALTER TABLE t ADD c DATETIME DEFAULT CURRENT_TIMESTAMP()",
            "which value the existing rows get",
        ),
        (
            "ALTER TABLE t ADD c TIMESTAMP DEFAULT '2020-01-01 00:00:00'",
            "which value the existing rows get",
        ),
        (
            "ALTER TABLE t ADD c DATETIME DEFAULT '2020-01-01 00:00:00.6'",
            "which value the existing rows get",
        ),
        ("ALTER TABLE t ADD c CHAR(36) DEFAULT (UUID())", "which value the existing rows get"),
        ("ALTER TABLE t ADD c ENUM('2','1') DEFAULT 1", "which value the existing rows get"),
        (r"ALTER TABLE t ADD c CHAR(5) DEFAULT 'a\\b'", "which value the existing rows get"),
        ("ALTER TABLE t MODIFY at DATETIME", "time zone"),
        ("ALTER TABLE t MODIFY at TIMESTAMP NOT NULL", "the time at which the DDL ran"),
        ("ALTER TABLE t TRUNCATE PARTITION p", "which rows the partition has"),
        ("ALTER TABLE t DROP INDEX other", "no index other"),
        ("ALTER TABLE t SHUFFLE", "SHUFFLE is not known"),
        ("ALTER TABLE other ADD c INT", "do not have the CREATE TABLE of d.other"),
        ("RECOVER TABLE gone", "in no binlog"),
        ("CREATE TABLE a (p POINT)", "the type point is not known"),
        ("CREATE TABLE a (b INT); CREATE TABLE c (d INT)", "several statements"),
    ] {
        let why = after(&[statement]).unwrap_err();
        assert!(why.contains(expected), "{statement}: {why}");
    }
    let why = after(&["CREATE TABLE e.t LIKE d.t", "RENAME TABLE t TO d.moved"]).unwrap_err();
    assert!(why.contains("does not name the database of t"), "{why}");
    let why = after(&["ALTER TABLE t MODIFY at DATE", "ALTER TABLE t DROP u"]).unwrap_err();
    assert!(why.contains("d.t is not known, because of the DDL at commit_ts 1"), "{why}");
}
