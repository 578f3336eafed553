//! Keeps the doubles in a backup's JSON exact, which MySQL 8.0 and 8.4 would round.

use binlog_catalog::ddl::unquoted_text;
use binlog_catalog::sql::TokenKind;
use binlog_formats::backup::Batch;
use binlog_sink::row_sql::json_with_exact_doubles;

use super::typed_columns::TypedColumns;

/// Rewrites the values of the JSON `columns` that have such doubles.
pub(super) fn keep_exact(columns: &TypedColumns, batch: &mut Batch) {
    columns.rewrite(batch, |value, sql| {
        // mydumper puts the string into a CONVERT.
        let text = value.iter().find(|word| word.kind == TokenKind::Text)?;
        // Our own backups write a value with hidden types exactly.
        if value.iter().any(|word| word.is_word("x") || word.is_word("JSON_REPLACE")) {
            return None;
        }
        json_with_exact_doubles(sql, &unquoted_text(text.text))
    });
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use binlog_catalog::TableFilter;
    use binlog_formats::backup::DumpForm;
    use binlog_sink::Doubts;
    use binlog_sql_client::{Destination, MySqlDestination};
    use binlog_testkit::fixtures::testdata_dir;
    use binlog_testkit::{ServerKind, SqlServer};

    use crate::{Load, LoadTable, SelectedBackup};

    async fn load_into_mysql_8(dir: &Path) -> SqlServer {
        let backup = SelectedBackup::read(dir, &TableFilter::default(), "").unwrap();
        let server = ServerKind::Mysql80.start(&[]).unwrap();
        let destination = Destination::MySql(MySqlDestination {
            host: "127.0.0.1".into(),
            port: server.port(),
            user: "root".into(),
            ..MySqlDestination::default()
        });
        let mut load_table = LoadTable::connect(&destination).await.unwrap();
        load_table.save_start("test").await.unwrap();
        let load = Load {
            backup: &Arc::new(backup),
            form: DumpForm { has_escapes: Some(true), ..DumpForm::default() },
            destination: &destination,
            new_name: &|_| None,
            workers: 1,
            compares_bytes: false,
            keeps_definitions: false,
            omissions: Doubts::default(),
        };
        load.run(&mut load_table).await.unwrap();
        server
    }

    #[tokio::test]
    #[ignore = "needs a server: ./dev test --all"]
    async fn a_frozen_backup_of_tidb_keeps_the_types_inside_json() {
        let server = load_into_mysql_8(&testdata_dir().join("formats/backup-json-types")).await;
        let types = |id, [a, b]: [&str; 2]| {
            let sql =
                format!("SELECT JSON_TYPE(j->'{a}'), JSON_TYPE(j->'{b}') FROM d.t WHERE id = {id}");
            server.sql(&sql).unwrap()
        };
        assert_eq!(types(1, ["$.n", "$.w"]), "INTEGER\tDOUBLE\n");
        assert_eq!(types(2, ["$[0]", "$[1]"]), "DATE\tSTRING\n");
    }

    #[tokio::test]
    #[ignore = "needs a server: ./dev test --all"]
    async fn mysql_8_loads_doubles_in_json_exactly() {
        let dir = tempfile::tempdir().unwrap();
        let rows = r#"INSERT INTO `t` VALUES (1,'[123456789.12345679]','[123456789.12345679]'),
            (2,NULL,CONVERT("{\"it's\": 123456789.12345679}" USING UTF8MB4)),(3,'',NULL);"#;
        for (name, text) in [
            ("d-schema-create.sql", "CREATE DATABASE `d`;"),
            ("d.t-schema.sql", "CREATE TABLE `t` (`id` int PRIMARY KEY, `s` text, `j` json);"),
            ("d.t.0.sql", rows),
        ] {
            std::fs::write(dir.path().join(name), format!("{text}\n")).unwrap();
        }
        let server = load_into_mysql_8(dir.path()).await;
        assert_eq!(
            server.sql("SELECT j FROM d.t WHERE j IS NOT NULL ORDER BY id").unwrap(),
            "[123456789.12345679]\n{\"it's\": 123456789.12345679}\n"
        );
        assert_eq!(server.sql("SELECT s FROM d.t WHERE id = 1").unwrap(), "[123456789.12345679]\n");
    }
}
