//! Reads the old names of tables from a RENAME that is between its two steps.
//!
//! TiDB first renames the tables, and ends the job when no transaction uses the old names any more.
//! A snapshot in between has only the new names. See `onRenameTables` in `pkg/ddl`, and
//! `RenameTableArgs` in `pkg/meta/model` of <https://github.com/pingcap/tidb>.

use binlog_catalog::Error;
use binlog_catalog::meta::{JobStep, job_type};
use binlog_types::TableId;
use serde_json::Value;

/// The `schema_state` of a RENAME after its first step.
const PUBLIC: i32 = 5;

/// The name that a table had before a RENAME.
#[derive(Debug)]
pub(super) struct OldName {
    pub(super) table: TableId,
    pub(super) database: i64,
    /// `None` if the job no longer has it. Some versions of TiDB drop the last argument.
    pub(super) name: Option<String>,
}

/// Returns nothing for other jobs, and for a RENAME before its first step or after its last.
pub(super) fn old_names(step: &JobStep) -> Result<Vec<OldName>, Error> {
    if step.has_ended() || step.schema_state != PUBLIC {
        return Ok(Vec::new());
    }
    let names = serde_json::from_slice(&step.json).ok().and_then(|job| parse(&job));
    names.ok_or_else(|| Error::Schema(format!("DDL job {} has unknown arguments", step.id)))
}

/// The arguments are a list in version 1 of a job, and an object in version 2.
fn parse(job: &Value) -> Option<Vec<OldName>> {
    let old_name = |table: &Value, database: &Value, name: &Value| {
        Some(OldName {
            table: TableId(table.as_i64()?),
            database: database.as_i64()?,
            name: name.as_str().map(str::to_owned),
        })
    };
    let args = &job["raw_args"];
    if job["type"] == job_type::RENAME_TABLE {
        let database = args.get(0).unwrap_or(&args["old_schema_id"]);
        Some(vec![old_name(&job["table_id"], database, &job["table_name"])?])
    } else if job["type"] != job_type::RENAME_TABLES {
        Some(Vec::new())
    } else if let Some(renames) = args["rename_table_infos"].as_array() {
        renames
            .iter()
            .map(|of| old_name(&of["table_id"], &of["old_schema_id"], &of["old_table_name"]["O"]))
            .collect()
    } else {
        let (databases, tables, names) = (&args[0], args[3].as_array()?, &args[5]);
        (0..tables.len()).map(|i| old_name(&tables[i], &databases[i], &names[i]["O"])).collect()
    }
}
