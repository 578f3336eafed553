//! Plans the statements for views and sequences. The DDL's own SQL text is used if it defines the
//! object. Otherwise, as for FLASHBACK DATABASE, the statement is generated from TiDB's JSON.

use binlog_catalog::ddl::creation_order;
use binlog_catalog::{SchemaChange, Table, TableKind, TableRef};
use binlog_sql_client::names::backtick;
use binlog_sql_client::{DbKind, literal};
use serde_json::Value as Json;

use super::planner::Planner;
use super::statement::DdlStatement;
use crate::Error;

impl Planner<'_> {
    /// Creates or alters a view or sequence with the DDL's own text.
    pub(super) fn use_original_text(&mut self, table: &TableRef) {
        self.create_from_text(table, self.ddl.query.clone());
    }

    fn create_from_text(&mut self, table: &TableRef, sql: String) {
        let is_supported = match self.dialect.kind {
            DbKind::TiDb | DbKind::MariaDb => true,
            DbKind::MySql => table.table.kind == TableKind::View,
            DbKind::Sqlite => false,
        };
        if !is_supported {
            let object = if table.table.kind == TableKind::View { "view" } else { "sequence" };
            let schema = &table.schema;
            let name = &table.table.name;
            let destination = self.dialect.name();
            let warning = format!(
                "{object} `{schema}`.`{name}` is not created: {destination} does not support it"
            );
            return self.warnings.report_omission(warning);
        }
        let statement = self.new_statement(&table.schema, &table.table.name, sql);
        self.statements.push(DdlStatement {
            // Take the database from the table, because the DDL job has its name in lower case.
            default_schema: Some(table.schema.to_string()),
            skip_if_refused: true,
            creates_view: table.table.kind == TableKind::View,
            ..statement
        });
    }

    /// Creates the views and sequences of a FLASHBACK DATABASE, after its tables. They have no rows,
    /// so their definitions are enough.
    pub(super) fn recover_views_and_sequences(&mut self) -> Result<(), Error> {
        let recovered = self.ddl.changes.iter().filter_map(|change| match change {
            SchemaChange::RecoverTable(object) if object.table.kind != TableKind::Table => {
                Some(object)
            }
            _ => None,
        });
        for object in creation_order(&Vec::from_iter(recovered)) {
            match create_view_or_sequence(&object.table, Definer::CurrentUser) {
                Some(sql) => self.create_from_text(object, sql),
                None => self.unsupported(
                    object,
                    "recovering a view or sequence whose definition is incomplete",
                    "Create it downstream, then skip this DDL (binlogctl skip)",
                )?,
            }
        }
        Ok(())
    }
}

/// Whose privileges a view with `SQL SECURITY DEFINER` uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Definer {
    /// The account that has defined it upstream.
    Upstream,
    /// The account that runs the statement. A downstream need not have the upstream's accounts.
    CurrentUser,
}

/// The statement for the object's own database. `None` for a table, or if the JSON is incomplete.
pub fn create_view_or_sequence(object: &Table, definer: Definer) -> Option<String> {
    let json: Json = serde_json::from_slice(&object.json).ok()?;
    match object.kind {
        TableKind::Table => None,
        TableKind::View => create_view(object, &json["view"], definer),
        TableKind::Sequence => create_sequence(object, &json["sequence"]),
    }
}

fn text(json: &Json) -> Option<&str> {
    json.as_str().filter(|text| !text.is_empty())
}

fn create_view(view: &Table, json: &Json, definer: Definer) -> Option<String> {
    let algorithm =
        ["UNDEFINED", "MERGE", "TEMPTABLE"].get(json["view_algorithm"].as_u64()? as usize)?;
    let security = ["DEFINER", "INVOKER"].get(json["view_security"].as_u64()? as usize)?;
    let definer = match definer {
        Definer::CurrentUser => "CURRENT_USER".to_owned(),
        Definer::Upstream => {
            let account = &json["view_definer"];
            let user = text(&account["AuthUsername"]).or(account["Username"].as_str())?;
            let host = text(&account["AuthHostname"]).or(account["Hostname"].as_str())?;
            format!("{}@{}", backtick(user), backtick(host))
        }
    };
    let columns = Vec::from_iter(view.columns.iter().map(|column| backtick(&column.name)));
    Some(format!(
        "CREATE ALGORITHM={algorithm} DEFINER={definer} SQL SECURITY {security} VIEW {} ({}) AS {}",
        backtick(&view.name),
        columns.join(", "),
        text(&json["view_select"])?
    ))
}

fn create_sequence(sequence: &Table, json: &Json) -> Option<String> {
    let mut sql = format!("CREATE SEQUENCE {}", backtick(&sequence.name));
    for (option, field) in [
        ("START WITH", "start"),
        ("MINVALUE", "min_value"),
        ("MAXVALUE", "max_value"),
        ("INCREMENT BY", "increment"),
    ] {
        sql += &format!(" {option} {}", json[format!("sequence_{field}")].as_i64()?);
    }
    match json["sequence_cache_value"]
        .as_u64()
        .filter(|size| *size > 0 && json["sequence_cache"] == true)
    {
        Some(size) => sql += &format!(" CACHE {size}"),
        None => sql += " NOCACHE",
    }
    sql += if json["sequence_cycle"] == true { " CYCLE" } else { " NOCYCLE" };
    sql.extend(
        text(&json["sequence_comment"]).map(|text| format!(" COMMENT={}", literal::text(text))),
    );
    Some(sql)
}
