//! What a statement needs and costs. The oracle in `binlog-e2e` compares the answers with MySQL's.

use std::sync::{Arc, Mutex};

use binlog_catalog::{Column, ColumnType, Table, TableRef};

use super::*;
use crate::charset::Collation;
use crate::parse::{self, Mode};
use crate::result::{Relation, Value};
use crate::tree::Statement;
use crate::variables::Variables;

/// Leaves tables as they are, and notes which it was asked for.
#[derive(Debug, Default)]
struct Recorder(Mutex<Vec<String>>);

impl Definer for Recorder {
    fn stored(&self, table: &Table) -> Table {
        self.0.lock().unwrap().push(table.name.clone());
        table.clone()
    }

    fn create_table(&self, table: &Table) -> String {
        format!(r"CREATE TABLE `{}` (`key` enum('it\'s `a`'))", table.name)
    }

    fn collation(&self, _: &Table) -> Collation {
        Collation::DEFAULT
    }

    fn defined_at(&self, _: &Table) -> Option<u64> {
        None
    }
}

/// Has the tables `d.t_1` to `d.t_COUNT`, with these numbers as their ids.
fn schema_of(count: i64, definer: Arc<Recorder>) -> Schema {
    let mut schema = Schema::new(definer);
    for id in 1..=count {
        let columns = vec![Column { name: "a".into(), ty: ColumnType::int(), ..Column::default() }];
        let mut table = Table { name: format!("t_{id}"), columns, ..Table::default() };
        table.id.0 = id;
        schema.add_table(&TableRef { schema: "d".into(), table: Arc::new(table) });
    }
    schema
}

fn parsed(sql: &str) -> Statement {
    parse::statement(sql.as_bytes(), Mode::default()).unwrap()
}

const DATABASE: Option<&str> = Some("information_schema");

fn needs(sql: &str) -> RequiredMetadata {
    match parsed(sql) {
        Statement::Query(query) => RequiredMetadata::for_query(&query, DATABASE),
        Statement::Show(show) => RequiredMetadata::for_show(&show, DATABASE),
        other => panic!("{other:?}"),
    }
}

/// Returns the rows of a SHOW, or of a query's first table, before any condition is evaluated.
fn input(schema: &Schema, sql: &str) -> Relation {
    let estimates = &Estimates::from([(1, Estimate { rows: 7, data_bytes: 70, index_bytes: 0 })]);
    let variables = &Variables::new(Collation::DEFAULT);
    let lookup = Lookup { schema, estimates, variables, database: DATABASE };
    match parsed(sql) {
        Statement::Query(query) => lookup.relation(query.tables().next().unwrap(), &needs(sql)),
        Statement::Show(show) => lookup.show(&show),
        other => panic!("{other:?}"),
    }
    .unwrap()
}

#[test]
fn a_statement_about_one_table_describes_no_other() {
    let recorder = Arc::new(Recorder::default());
    let schema = schema_of(10_000, Arc::clone(&recorder));
    for sql in [
        "DESCRIBE d.T_77",
        "SHOW CREATE TABLE d.t_77",
        "SHOW TABLE STATUS FROM d LIKE 't_77'",
        "SHOW TABLE STATUS FROM d WHERE Name = 't_77'",
        r"SELECT * FROM COLUMNS WHERE TABLE_SCHEMA LIKE '%' AND TABLE_NAME LIKE 't\_77'",
        "SELECT * FROM COLUMNS c WHERE (1 AND c.table_name IN ('t_77', 'other'))",
        "SELECT 1 FROM COLUMNS c JOIN TABLES t USING (TABLE_NAME) WHERE t.TABLE_NAME = 't_77'",
        "SELECT 1 FROM COLUMNS c, TABLES t
         WHERE 't_77' = t.TABLE_NAME AND t.TABLE_NAME = c.TABLE_NAME",
        "SELECT 1 FROM COLUMNS c JOIN TABLES t ON c.TABLE_NAME = t.TABLE_NAME
         LEFT JOIN STATISTICS s ON s.TABLE_NAME = c.TABLE_NAME WHERE c.TABLE_NAME = 't_77'",
    ] {
        assert_eq!(needs(sql).tables(&schema).len(), 1, "{sql}");
        assert_eq!(input(&schema, sql).rows.len(), 1, "{sql}");
    }
    assert_eq!(input(&schema, "SHOW FULL TABLES FROM d").rows.len(), 10_000);
    assert_eq!(*recorder.0.lock().unwrap(), ["t_77"]);
}

#[test]
fn no_table_that_can_matter_is_left_out() {
    let schema = schema_of(3, Arc::default());
    for rest in [
        "WHERE TABLE_NAME = 't_1' OR ENGINE = 'InnoDB'",
        "WHERE TABLE_NAME NOT IN ('t_1')",
        "WHERE TABLE_NAME IN ('t_1', @other)",
        "WHERE TABLE_NAME = 0",
        "WHERE TABLE_NAME LIKE 't|__' ESCAPE '|'",
        "WHERE TABLE_SCHEMA = 'd  '",
        "WHERE TABLE_NAME = 't_1' UNION SELECT 1 FROM TABLES",
        "WHERE EXISTS (SELECT 1 FROM COLUMNS WHERE TABLE_NAME = 't_1')",
        ", STATISTICS WHERE INDEX_SCHEMA = 'other'",
        ", COLUMNS c WHERE c.TABLE_NAME = 't_1'",
        "LEFT JOIN COLUMNS c ON t.TABLE_NAME = 't_1'",
        "JOIN COLUMNS c LEFT JOIN VIEWS ON t.TABLE_NAME = c.TABLE_NAME WHERE c.TABLE_NAME = 't_1'",
    ] {
        let rows = input(&schema, &format!("SELECT 1 FROM TABLES t {rest}")).rows;
        assert!(rows.iter().any(|row| row.contains(&"t_3".into())), "{rest}");
    }
    let show = "SHOW COLUMNS FROM d.t_1 WHERE Field IN (SELECT COLUMN_NAME FROM COLUMNS)";
    assert_eq!(needs(show).tables(&schema).len(), 3);
    assert_eq!(input(&schema, show).rows.len(), 1);
}

#[test]
fn the_source_is_asked_only_for_what_a_statement_shows() {
    for (sql, source, estimates) in [
        ("SELECT @@version", false, false),
        ("SHOW VARIABLES", false, false),
        ("SELECT * FROM COLLATIONS, ROUTINES", false, false),
        ("DESCRIBE STATISTICS", false, false),
        ("SHOW DATABASES", true, false),
        ("SELECT * FROM d.t_1", true, false),
        ("SELECT * FROM COLUMNS", true, false),
        ("SELECT TABLE_NAME, COUNT(*) FROM TABLES", true, false),
        ("SELECT TABLE_NAME FROM TABLES ORDER BY table_rows", true, true),
        ("SELECT * FROM PARTITIONS", true, true),
        ("SHOW TABLE STATUS FROM d", true, true),
    ] {
        let needs = needs(sql);
        assert_eq!((needs.source, needs.estimates), (source, estimates), "{sql}");
    }
}

#[test]
fn a_table_without_an_estimate_counts_as_large() {
    let status = input(&schema_of(2, Arc::default()), "SHOW TABLE STATUS FROM d");
    assert_eq!(status.rows[0][4..7], [7, 10, 70].map(Value::UInt));
    assert_eq!(status.rows[1][4], Value::UInt(1_000_000));
}

#[test]
fn a_definition_has_doubled_quotes() {
    let shown = input(&schema_of(1, Arc::default()), "SHOW CREATE TABLE d.t_1");
    assert_eq!(shown.rows[0][1], "CREATE TABLE `t_1` (`key` enum('it''s `a`'))".into());
}

#[test]
fn no_required_column_is_null() {
    let schema = schema_of(1, Arc::default());
    let selects = system::SYSTEM_TABLES
        .iter()
        .map(|own| format!("SELECT * FROM {}.{}", own.schema, own.table.name));
    for sql in selects.chain(["SHOW ENGINES", "SHOW PLUGINS"].map(String::from)) {
        let Relation { columns, rows } = input(&schema, &sql);
        for (column, value) in rows.iter().flat_map(|row| columns.iter().zip(row)) {
            let is_required = column.ty.has(crate::result::flag::NOT_NULL);
            assert!(!is_required || !value.is_null(), "{sql}: {}", column.name);
        }
    }
}
