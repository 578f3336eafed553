//! Builds the DDL jobs of the *bank*, the sample database that the workload writes to, in TiDB's
//! JSON.

use binlog_catalog::sql::backtick;
use serde_json::{Value as Json, json};

// TiDB's states of a table or database.
const STATE_NONE: u8 = 0;
const STATE_PUBLIC: u8 = 5;
/// TiDB's state of a DDL job that all TiDB servers have loaded.
const JOB_SYNCED: u8 = 6;
// TiDB's types of DDL jobs.
const CREATE_DATABASE: u8 = 1;
const DROP_DATABASE: u8 = 2;
const CREATE_TABLE: u8 = 3;

// MySQL's flags and types of columns.
const NOT_NULL: u64 = 1;
const PRIMARY: u64 = 2;
const BINARY: u64 = 128;
const AUTO_INCREMENT: u64 = 512;
const NO_DEFAULT: u64 = 4096;
const BIGINT: u8 = 8;
const DATETIME: u8 = 12;
const VARCHAR: u8 = 15;
const DECIMAL: u8 = 246;
const ENUM: u8 = 247;
const TEXT: u8 = 252;

/// The types of accounts, in the order of the ENUM.
pub(crate) const ACCOUNT_KINDS: &[&str] = &["checking", "savings", "business"];

/// A column of a table.
#[derive(Debug)]
pub(crate) struct ColumnDef {
    name: &'static str,
    column_type: u8,
    flags: u64,
    length: i64,
    decimals: i64,
    enum_values: &'static [&'static str],
}

const fn column(
    name: &'static str,
    column_type: u8,
    flags: u64,
    length: i64,
    decimals: i64,
) -> ColumnDef {
    ColumnDef { name, column_type, flags, length, decimals, enum_values: &[] }
}

/// A table of the bank.
#[derive(Debug)]
pub(crate) struct TableDef {
    pub(crate) name: &'static str,
    /// The integer key is the first column, if there is one.
    pub(crate) columns: &'static [ColumnDef],
    pub(crate) has_integer_key: bool,
    /// The column definitions in CREATE TABLE, in the form that TiDB writes into binlogs.
    columns_sql: &'static str,
}

/// The indexes of the tables in [`TABLES`].
pub(crate) const ACCOUNTS: usize = 0;
pub(crate) const TRANSFERS: usize = 1;
pub(crate) const AUDIT: usize = 2;

/// All tables of the bank.
pub(crate) static TABLES: [TableDef; 3] = [
    TableDef {
        name: "accounts",
        columns: &[
            column("id", BIGINT, NOT_NULL | PRIMARY | NO_DEFAULT, 20, 0),
            column("owner", VARCHAR, NOT_NULL | NO_DEFAULT, 64, 0),
            ColumnDef {
                enum_values: ACCOUNT_KINDS,
                ..column("kind", ENUM, NOT_NULL | NO_DEFAULT, 8, 0)
            },
            column("balance", DECIMAL, NOT_NULL | NO_DEFAULT, 14, 2),
            column("opened", DATETIME, NOT_NULL | BINARY | NO_DEFAULT, 19, 0),
            column("note", VARCHAR, 0, 200, 0),
        ],
        has_integer_key: true,
        columns_sql: "`id` BIGINT NOT NULL PRIMARY KEY,`owner` VARCHAR(64) NOT NULL,`kind` \
                      ENUM('checking','savings','business') NOT NULL,`balance` DECIMAL(14,2) NOT \
                      NULL,`opened` DATETIME NOT NULL,`note` VARCHAR(200)",
    },
    TableDef {
        name: "transfers",
        columns: &[
            column("id", BIGINT, NOT_NULL | PRIMARY | AUTO_INCREMENT, 20, 0),
            column("src", BIGINT, NOT_NULL | NO_DEFAULT, 20, 0),
            column("dst", BIGINT, NOT_NULL | NO_DEFAULT, 20, 0),
            column("amount", DECIMAL, NOT_NULL | NO_DEFAULT, 14, 2),
            column("at", DATETIME, NOT_NULL | BINARY | NO_DEFAULT, 23, 3),
            column("memo", TEXT, 0, 65535, 0),
        ],
        has_integer_key: true,
        columns_sql: "`id` BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY,`src` BIGINT NOT NULL,`dst` \
                      BIGINT NOT NULL,`amount` DECIMAL(14,2) NOT NULL,`at` DATETIME(3) NOT \
                      NULL,`memo` TEXT",
    },
    TableDef {
        name: "audit",
        columns: &[
            column("event", VARCHAR, NOT_NULL | NO_DEFAULT, 40, 0),
            column("account", BIGINT, 0, 20, 0),
            column("teller", VARCHAR, 0, 40, 0),
        ],
        has_integer_key: false,
        columns_sql: "`event` VARCHAR(40) NOT NULL,`account` BIGINT,`teller` VARCHAR(40)",
    },
];

/// The fields that all DDL jobs have.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JobHead {
    pub(crate) id: i64,
    /// The schema version that the job creates.
    pub(crate) version: i64,
    pub(crate) start_ts: u64,
    pub(crate) database_id: i64,
}

/// A finished DDL job.
#[derive(Debug)]
pub(crate) struct Job {
    /// The job in TiDB's JSON, for the schema history.
    pub(crate) json: Vec<u8>,
    /// The statement, in the form that TiDB writes into binlogs.
    pub(crate) query: String,
    /// The schema state that the job's object has reached.
    pub(crate) schema_state: i32,
}

/// The job of CREATE DATABASE.
pub(crate) fn create_database_job(head: JobHead, database: &str) -> Job {
    let info = json!({
        "SchemaVersion": head.version,
        "DBInfo": database_info(head.database_id, database, STATE_PUBLIC),
        "TableInfo": null,
    });
    job(
        head,
        CREATE_DATABASE,
        0,
        (database, ""),
        Json::Null,
        STATE_PUBLIC,
        info,
        format!("CREATE DATABASE {};", backtick(database)),
    )
}

/// The job of CREATE TABLE.
pub(crate) fn create_table_job(
    head: JobHead,
    database: &str,
    table_id: i64,
    def: &TableDef,
) -> Job {
    let info = json!({
        "SchemaVersion": head.version,
        "DBInfo": null,
        "TableInfo": table_info(table_id, def, head.start_ts),
    });
    let query = format!(
        "CREATE TABLE {}.{} ({});",
        backtick(database),
        backtick(def.name),
        def.columns_sql
    );
    job(head, CREATE_TABLE, table_id, (database, def.name), Json::Null, STATE_PUBLIC, info, query)
}

/// The job of DROP DATABASE.
pub(crate) fn drop_database_job(head: JobHead, database: &str, table_ids: &[i64]) -> Job {
    let info = json!({
        "SchemaVersion": head.version,
        "DBInfo": database_info(head.database_id, database, STATE_NONE),
        "TableInfo": null,
    });
    job(
        head,
        DROP_DATABASE,
        0,
        (database, ""),
        json!([table_ids]),
        STATE_NONE,
        info,
        format!("DROP DATABASE {};", backtick(database)),
    )
}

fn name_json(name: &str) -> Json {
    json!({"O": name, "L": name.to_lowercase()})
}

#[expect(clippy::too_many_arguments, reason = "the fields of one JSON object")]
fn job(
    head: JobHead,
    job_type: u8,
    table_id: i64,
    (database, table): (&str, &str),
    raw_args: Json,
    schema_state: u8,
    mut binlog_info: Json,
    query: String,
) -> Job {
    if let Some(fields) = binlog_info.as_object_mut() {
        fields.insert("FinishedTS".to_owned(), json!(head.start_ts));
        fields.insert("MultipleTableInfos".to_owned(), Json::Null);
    }
    let json = json!({
        "id": head.id,
        "type": job_type,
        "schema_id": head.database_id,
        "table_id": table_id,
        "schema_name": database,
        "table_name": table,
        "state": JOB_SYNCED,
        "warning": null,
        "err": null,
        "err_count": 0,
        "row_count": 0,
        "raw_args": raw_args,
        "schema_state": schema_state,
        "snapshot_ver": 0,
        "real_start_ts": head.start_ts,
        "start_ts": head.start_ts,
        "dependency_id": 0,
        "query": query,
        "binlog": binlog_info,
        "version": 1,
        "reorg_meta": null,
        "multi_schema_info": null,
        "priority": 0,
        "seq_num": head.version,
        "charset": "",
        "collate": "",
    });
    Job { json: json.to_string().into_bytes(), query, schema_state: i32::from(schema_state) }
}

fn database_info(id: i64, database: &str, state: u8) -> Json {
    json!({
        "id": id,
        "db_name": name_json(database),
        "charset": "utf8mb4",
        "collate": "utf8mb4_bin",
        "Deprecated": {},
        "state": state,
        "policy_ref_info": null,
    })
}

fn table_info(id: i64, def: &TableDef, start_ts: u64) -> Json {
    let columns: Vec<Json> =
        def.columns.iter().enumerate().map(|(offset, c)| column_info(offset, c)).collect();
    json!({
        "id": id,
        "name": name_json(def.name),
        "charset": "utf8mb4",
        "collate": "utf8mb4_bin",
        "cols": columns,
        "index_info": null,
        "constraint_info": null,
        "fk_info": null,
        "state": STATE_PUBLIC,
        "pk_is_handle": def.has_integer_key,
        "is_common_handle": false,
        "common_handle_version": 0,
        "comment": "",
        "auto_inc_id": 0,
        "auto_id_cache": 0,
        "auto_rand_id": 0,
        "max_col_id": columns.len(),
        "max_idx_id": 0,
        "update_timestamp": start_ts,
        "ShardRowIDBits": 0,
        "partition": null,
        "compression": "",
        "view": null,
        "sequence": null,
        "Lock": null,
        "version": 5,
        "tiflash_replica": null,
        "is_columnar": false,
        "temp_table_type": 0,
    })
}

fn column_info(index: usize, def: &ColumnDef) -> Json {
    let is_text = matches!(def.column_type, VARCHAR | TEXT | ENUM);
    let (charset, collate) =
        if is_text { ("utf8mb4", "utf8mb4_bin") } else { ("binary", "binary") };
    let enum_values = if def.enum_values.is_empty() { Json::Null } else { json!(def.enum_values) };
    json!({
        "id": index + 1,
        "name": name_json(def.name),
        "offset": index,
        "origin_default": null,
        "origin_default_bit": null,
        "default": null,
        "default_bit": null,
        "default_is_expr": false,
        "generated_expr_string": "",
        "generated_stored": false,
        "dependences": null,
        "type": {
            "Tp": def.column_type,
            "Flag": def.flags,
            "Flen": def.length,
            "Decimal": def.decimals,
            "Charset": charset,
            "Collate": collate,
            "Elems": enum_values,
            "ElemsIsBinaryLit": null,
            "Array": false,
        },
        "state": STATE_PUBLIC,
        "comment": "",
        "hidden": false,
        "change_state_info": null,
        "version": 2,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_have_the_fields_of_tidb() {
        let head = JobHead { id: 103, version: 2, start_ts: 7, database_id: 100 };
        let job = create_table_job(head, "ba`nk", 102, &TABLES[AUDIT]);
        let json: Json = serde_json::from_slice(&job.json).unwrap();
        assert_eq!(json["binlog"]["SchemaVersion"], 2);
        assert_eq!(json["binlog"]["FinishedTS"], 7);
        assert_eq!(json["binlog"]["TableInfo"]["cols"][1]["name"]["O"], "account");
        assert_eq!(json["binlog"]["TableInfo"]["pk_is_handle"], false);
        assert!(
            job.query.starts_with("CREATE TABLE `ba``nk`.`audit` (`event` VARCHAR(40) NOT NULL,"),
            "{}",
            job.query
        );
        let dropped: Json =
            serde_json::from_slice(&drop_database_job(head, "bank", &[1, 2]).json).unwrap();
        assert_eq!(dropped["raw_args"], json!([[1, 2]]));
    }

    #[test]
    fn the_ddl_text_has_the_same_columns_as_the_list() {
        for table in &TABLES {
            let names: Vec<&str> = table.columns_sql.split('`').skip(1).step_by(2).collect();
            let columns: Vec<&str> = table.columns.iter().map(|c| c.name).collect();
            assert_eq!(names, columns, "{}", table.name);
        }
    }
}
