//! Table definitions and the schema changes of a DDL, as protobuf messages. Records carry them in
//! fields that the Go implementation ignores.

use std::sync::Arc;

use binlog_catalog::{Database, Ddl, SchemaChange, Table, TableRef, meta};
use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs, TableId, Zone};
use bytes::Bytes;
use prost::Message;

/// A [`TableRef`] as a message.
#[derive(Clone, PartialEq, Message)]
pub struct TableDetails {
    #[prost(string, tag = "1")]
    schema: String,
    /// `name` and `id` override the values in `json`. Some DDL jobs change them without a new JSON.
    #[prost(string, tag = "2")]
    name: String,
    #[prost(int64, tag = "3")]
    id: i64,
    #[prost(int64, tag = "4")]
    version: i64,
    /// TiDB's TableInfo.
    #[prost(bytes = "bytes", tag = "5")]
    json: Bytes,
}

impl From<&TableRef> for TableDetails {
    fn from(TableRef { schema, table }: &TableRef) -> Self {
        let json =
            if table.json.is_empty() { meta::table_json(table).into() } else { table.json.clone() };
        let schema = schema.to_string();
        let name = table.name.clone();
        TableDetails { schema, name, id: table.id.0, version: table.version.0, json }
    }
}

impl TableDetails {
    /// The table that the message was made from.
    ///
    /// # Errors
    /// Why the message is not a table definition.
    pub fn into_table(self) -> Result<TableRef, String> {
        let TableDetails { schema, name, id, version, json } = self;
        // Copy the JSON, or the table would keep the whole record's buffer alive.
        let table = meta::parse_table(&Bytes::copy_from_slice(&json), SchemaVersion(version))
            .map_err(|error| format!("the definition of {schema}.{name}: {error}"))?;
        Ok(TableRef {
            schema: schema.into(),
            table: Arc::new(Table { id: TableId(id), name, ..table }),
        })
    }
}

/// A [`Ddl`] as a message, without its commit_ts.
#[derive(Clone, PartialEq, Message)]
pub struct DdlDetails {
    #[prost(uint64, tag = "1")]
    start_ts: u64,
    #[prost(int64, tag = "2")]
    job_id: i64,
    #[prost(uint32, tag = "3")]
    job_type: u32,
    #[prost(string, tag = "4")]
    schema: String,
    #[prost(int64, tag = "5")]
    schema_version: i64,
    #[prost(string, tag = "6")]
    query: String,
    #[prost(string, tag = "7")]
    user_query: String,
    /// The session's time zone, as in TiDB's job: an offset in seconds, or a name if the offset
    /// is 0.
    #[prost(string, tag = "8")]
    zone_name: String,
    #[prost(sint32, tag = "9")]
    zone_offset: i32,
    #[prost(message, repeated, tag = "10")]
    changes: Vec<ChangeDetails>,
    #[prost(bool, tag = "11")]
    early_index_drop: bool,
}

impl From<&Ddl> for DdlDetails {
    fn from(ddl: &Ddl) -> Self {
        let fixed_zone = ddl.zone.as_ref().filter(|zone| zone.name().starts_with(['+', '-']));
        DdlDetails {
            start_ts: ddl.start_ts.raw(),
            job_id: ddl.job_id.0,
            job_type: ddl.job_type.into(),
            schema: ddl.schema.clone(),
            schema_version: ddl.schema_version.0,
            query: ddl.query.clone(),
            user_query: ddl.user_query.clone(),
            zone_name: ddl.zone.as_ref().map_or("", Zone::name).to_owned(),
            zone_offset: fixed_zone.and_then(|zone| zone.offset_at_utc(0)).unwrap_or(0) as i32,
            changes: ddl.changes.iter().map(ChangeDetails::from).collect(),
            early_index_drop: ddl.early_index_drop,
        }
    }
}

impl DdlDetails {
    /// The DDL that the message was made from.
    ///
    /// # Errors
    /// Why the message is not a DDL that this version knows.
    pub fn into_ddl(self, commit_ts: CommitTs) -> Result<Ddl, String> {
        Ok(Ddl {
            start_ts: StartTs::new(self.start_ts),
            commit_ts,
            job_id: JobId(self.job_id),
            job_type: u8::try_from(self.job_type)
                .map_err(|_| format!("unknown job type {}", self.job_type))?,
            schema: self.schema,
            schema_version: SchemaVersion(self.schema_version),
            query: self.query,
            user_query: self.user_query,
            zone: Zone::of_location(&self.zone_name, self.zone_offset),
            changes: self
                .changes
                .into_iter()
                .map(ChangeDetails::into_change)
                .collect::<Result<_, _>>()?,
            early_index_drop: self.early_index_drop,
        })
    }
}

// The kinds of schema changes. Files contain these numbers, so they never change.
const CREATE_DATABASE: u32 = 1;
const ALTER_DATABASE: u32 = 2;
const DROP_DATABASE: u32 = 3;
const CREATE_TABLE: u32 = 4;
const ALTER_TABLE: u32 = 5;
const RENAME_TABLE: u32 = 6;
const DROP_TABLE: u32 = 7;
const TRUNCATE_TABLE: u32 = 8;
const RECOVER_TABLE: u32 = 9;
const DROP_PARTITIONS: u32 = 10;
const EXCHANGE_PARTITION: u32 = 11;

/// A [`SchemaChange`]. Its databases and tables are in the order of the variant's fields.
#[derive(Clone, PartialEq, Message)]
struct ChangeDetails {
    #[prost(uint32, tag = "1")]
    kind: u32,
    #[prost(message, repeated, tag = "2")]
    databases: Vec<DatabaseDetails>,
    #[prost(message, repeated, tag = "3")]
    tables: Vec<TableDetails>,
}

impl From<&SchemaChange> for ChangeDetails {
    fn from(change: &SchemaChange) -> Self {
        use SchemaChange::*;
        let (kind, databases, tables): (u32, Vec<&Arc<Database>>, Vec<&TableRef>) = match change {
            CreateDatabase(database) => (CREATE_DATABASE, vec![database], vec![]),
            AlterDatabase { before, after } => {
                (ALTER_DATABASE, before.iter().chain([after]).collect(), vec![])
            }
            DropDatabase { database, tables } => {
                (DROP_DATABASE, vec![database], tables.iter().collect())
            }
            CreateTable(table) => (CREATE_TABLE, vec![], vec![table]),
            AlterTable { before, after } => (ALTER_TABLE, vec![], vec![before, after]),
            RenameTable { before, after } => (RENAME_TABLE, vec![], vec![before, after]),
            DropTable(table) => (DROP_TABLE, vec![], vec![table]),
            TruncateTable { before, after } => (TRUNCATE_TABLE, vec![], vec![before, after]),
            RecoverTable(table) => (RECOVER_TABLE, vec![], vec![table]),
            DropPartitions { before, after } => (DROP_PARTITIONS, vec![], vec![before, after]),
            ExchangePartition { partitioned, plain } => {
                (EXCHANGE_PARTITION, vec![], vec![partitioned, plain])
            }
        };
        ChangeDetails {
            kind,
            databases: databases
                .into_iter()
                .map(|database| DatabaseDetails::from(&**database))
                .collect(),
            tables: tables.into_iter().map(TableDetails::from).collect(),
        }
    }
}

impl ChangeDetails {
    fn into_change(self) -> Result<SchemaChange, String> {
        use SchemaChange::*;
        let databases: Vec<Arc<Database>> =
            self.databases.into_iter().map(|details| Arc::new(details.into())).collect();
        let tables: Vec<TableRef> =
            self.tables.into_iter().map(TableDetails::into_table).collect::<Result<_, _>>()?;
        Ok(match (self.kind, databases.as_slice(), tables.as_slice()) {
            (CREATE_DATABASE, [database], []) => CreateDatabase(database.clone()),
            (ALTER_DATABASE, [before @ .., after], []) => {
                AlterDatabase { before: before.first().cloned(), after: after.clone() }
            }
            (DROP_DATABASE, [database], _) => DropDatabase { database: database.clone(), tables },
            (CREATE_TABLE, [], [table]) => CreateTable(table.clone()),
            (ALTER_TABLE, [], [a, b]) => AlterTable { before: a.clone(), after: b.clone() },
            (RENAME_TABLE, [], [a, b]) => RenameTable { before: a.clone(), after: b.clone() },
            (DROP_TABLE, [], [table]) => DropTable(table.clone()),
            (TRUNCATE_TABLE, [], [a, b]) => TruncateTable { before: a.clone(), after: b.clone() },
            (RECOVER_TABLE, [], [table]) => RecoverTable(table.clone()),
            (DROP_PARTITIONS, [], [a, b]) => DropPartitions { before: a.clone(), after: b.clone() },
            (EXCHANGE_PARTITION, [], [a, b]) => {
                ExchangePartition { partitioned: a.clone(), plain: b.clone() }
            }
            (kind, ..) => {
                return Err(format!("unknown schema change {kind}; a newer version may read it"));
            }
        })
    }
}

#[derive(Clone, PartialEq, Message)]
struct DatabaseDetails {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(string, tag = "3")]
    charset: String,
    #[prost(string, tag = "4")]
    collate: String,
    #[prost(int64, tag = "5")]
    version: i64,
}

impl From<&Database> for DatabaseDetails {
    fn from(database: &Database) -> Self {
        let Database { id, name, charset, collate, version } = database.clone();
        DatabaseDetails { id, name, charset, collate, version: version.0 }
    }
}

impl From<DatabaseDetails> for Database {
    fn from(DatabaseDetails { id, name, charset, collate, version }: DatabaseDetails) -> Self {
        Database { id, name, charset, collate, version: SchemaVersion(version) }
    }
}
