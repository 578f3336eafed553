//! Writes transactions and DDLs as SQL text, for people and scripts to run.

use std::collections::HashSet;
use std::str::FromStr;

use binlog_catalog::sql::tokens;
use binlog_catalog::{ChangeKind, Ddl, Row, Transaction};
use binlog_sql_client::{DbKind, literal};

use crate::ddl;
use crate::ddl::dialect::Dialect;
use crate::ddl::recycle_bin::BinContents;
use crate::dml::statement;
use crate::sql::layout::Layout;
use crate::warn_once::WarnOnce;

/// Session settings that this crate's SQL text needs. Write them at the start of a script.
///
/// Some settings exist in only one kind of server, and the others reject them. The stock clients
/// strip server-specific comments, so the script detects the server by its version. The comments
/// remain for a TiDB that hides its name.
pub const SESSION_SQL: &str = "SET NAMES utf8mb4;\nSET time_zone = '+00:00';\n\
    SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES';\n\
    SET autocommit = 1, sql_safe_updates = 0;\n\
    SET foreign_key_checks = 0 /*M! , check_constraint_checks = 0 */ /*T! , \
    allow_auto_random_explicit_insert = 1 */;\n\
    SET @own_settings = CASE WHEN @@version_comment LIKE '%TiDB%' THEN 'SET \
    allow_auto_random_explicit_insert = 1, tidb_txn_mode = ''pessimistic''' WHEN VERSION() LIKE \
    '%MariaDB%' THEN 'SET check_constraint_checks = 0' ELSE 'SET foreign_key_checks = 0' END;\n\
    PREPARE own_settings FROM @own_settings;\nEXECUTE own_settings;\nDEALLOCATE PREPARE \
    own_settings;\n";

/// Starts a transaction in which each statement reports conflicts immediately. In optimistic mode,
/// TiDB would report some of them only at COMMIT. Other servers ignore the comment.
pub const BEGIN_SQL: &str = "BEGIN /*T! PESSIMISTIC */";

/// The database for which to write SQL text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SqlDialect {
    /// MariaDB. MySQL accepts most of it.
    #[default]
    MariaDb,
    /// MySQL.
    MySql,
    /// TiDB. A DDL keeps its original text if it has details that only TiDB supports, such as
    /// partitions.
    TiDb,
}

impl FromStr for SqlDialect {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "mariadb" => Ok(SqlDialect::MariaDb),
            "mysql" => Ok(SqlDialect::MySql),
            "tidb" => Ok(SqlDialect::TiDb),
            other => Err(format!("{other:?} is not one of mariadb, mysql, tidb")),
        }
    }
}

impl From<SqlDialect> for DbKind {
    fn from(dialect: SqlDialect) -> Self {
        match dialect {
            SqlDialect::MariaDb => DbKind::MariaDb,
            SqlDialect::MySql => DbKind::MySql,
            SqlDialect::TiDb => DbKind::TiDb,
        }
    }
}

/// Writes a transaction as SQL. Returns one line with one statement for each change.
pub fn render_dml_sql(txn: &Transaction, dialect: SqlDialect) -> Vec<String> {
    txn.changes
        .iter()
        .map(|change| {
            // Users also run the default dialect in MySQL and TiDB.
            let layout = Layout::for_server(
                &change.table,
                (dialect != SqlDialect::MariaDb).then(|| dialect.into()),
            );
            let condition = |row: &Row| match layout.key_offsets {
                Some(_)
                    if layout.check_value_count(row, txn.commit_ts).is_ok()
                        && layout.has_key_values(row) =>
                {
                    statement::key_condition(&layout, row)
                }
                _ => statement::best_row_condition(&layout, row),
            };
            match &change.kind {
                ChangeKind::Insert(row) => statement::insert_row("INSERT", &layout, row) + ";",
                ChangeKind::Update { before, after } => {
                    let assignments = statement::assignments(&layout, after);
                    statement::update_where(&layout, &assignments, &condition(before)) + ";"
                }
                ChangeKind::Delete(row) => {
                    statement::delete_where(&layout, &condition(row), 1) + ";"
                }
            }
        })
        .collect()
}

/// Writes a DDL as SQL. Returns a comment with the reason if the database does not support the DDL.
pub fn render_ddl_sql(ddl: &Ddl, dialect: SqlDialect) -> Vec<String> {
    let is_tidb = dialect == SqlDialect::TiDb;
    let dialect = Dialect::new(dialect.into(), HashSet::new());
    match ddl::plan(&dialect, ddl, &BinContents::default(), false, &mut WarnOnce::default()) {
        Ok(statements) => {
            let mut lines = Vec::new();
            for statement in statements {
                if let Some(schema) = &statement.default_schema {
                    lines.push(format!("USE {};", binlog_sql_client::names::backtick(schema)));
                }
                if let Some(zone) = &statement.time_zone {
                    lines.push(format!("SET time_zone = {};", literal::text(zone.name())));
                }
                let modes = statement.sql_modes.join(",");
                if !modes.is_empty() {
                    lines.push(format!("SET sql_mode = CONCAT(@@sql_mode, ',{modes}');"));
                }
                let sql = if is_tidb {
                    uncomment_tidb_clauses(&statement.sql)
                } else {
                    statement.sql.to_string()
                };
                lines.push(format!("{};", sql.trim().trim_end_matches(';')));
                if !modes.is_empty() {
                    let reset = "SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES';";
                    lines.push(reset.to_owned());
                }
                if statement.time_zone.is_some() {
                    lines.push("SET time_zone = '+00:00';".to_owned());
                }
            }
            lines
        }
        Err(error) => vec![format!("-- {}", error.to_string().replace(['\n', '\r'], " "))],
    }
}

/// Makes plain text of the clauses in `/*T! … */`, because the stock clients drop these comments.
fn uncomment_tidb_clauses(sql: &str) -> String {
    let mut out = String::new();
    let mut copied = 0;
    for token in tokens(sql) {
        let between = sql.get(copied..token.start).unwrap_or_default();
        out.push_str(if between.trim().is_empty() { between } else { " " });
        out.push_str(token.text);
        copied = token.end();
    }
    out
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::{Chunk, ColumnType, RowChange, TableBuilder, TableRef, Value};
    use binlog_types::{CommitTs, SchemaVersion, StartTs, TableId};

    use super::*;

    #[test]
    fn no_clause_for_tidb_stays_in_a_comment() {
        let sql = "CREATE TABLE t (a BIGINT KEY /*T![auto_rand] AUTO_RANDOM(5) */ COMMENT '/*T! x \
                   */') /*T! PRE_SPLIT_REGIONS=2 */";
        let plain =
            "CREATE TABLE t (a BIGINT KEY AUTO_RANDOM(5) COMMENT '/*T! x */') PRE_SPLIT_REGIONS=2";
        assert_eq!(uncomment_tidb_clauses(sql), plain);
    }

    #[test]
    fn each_change_becomes_one_statement() {
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("id", ColumnType::int())
            .column("raw", ColumnType::blob())
            .primary_key(&["id"])
            .build();
        let table = TableRef { schema: "d".into(), table: Arc::new(table) };
        let row = |id: i64, raw: &'static [u8]| {
            vec![Some(Value::Int(id)), Some(Value::Bytes(bytes::Bytes::from_static(raw)))]
        };
        let change = |kind| RowChange { table: table.clone(), kind };
        let txn = Transaction {
            start_ts: StartTs::new(1),
            commit_ts: CommitTs::new(2),
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes: vec![
                change(ChangeKind::Insert(row(1, b"\x00'"))),
                change(ChangeKind::Update { before: row(1, b""), after: row(2, b"x") }),
                change(ChangeKind::Delete(row(2, b"x"))),
            ],
        };
        assert_eq!(
            render_dml_sql(&txn, SqlDialect::MariaDb),
            [
                "INSERT INTO `d`.`t` (`id`,`raw`) VALUES (1,0x0027);",
                "UPDATE `d`.`t` SET `id` = 2,`raw` = 0x78 WHERE `id` = 1 LIMIT 1;",
                "DELETE FROM `d`.`t` WHERE `id` = 2 LIMIT 1;",
            ]
        );
    }
}
