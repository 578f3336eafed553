//! Events: the row changes of a transaction, or the schema changes of a DDL.

use std::sync::Arc;

use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs, Zone};

use super::{Database, Table};
use crate::Value;

/// A table with the name of its database, at one position of the stream.
#[derive(Clone, Debug, PartialEq)]
pub struct TableRef {
    /// The database's name.
    pub schema: Arc<str>,
    /// The table's definition.
    pub table: Arc<Table>,
}

/// The values of a row, one for each entry of `table.columns`.
///
/// `None` means that the row has no value for the column, because the column is virtual, hidden,
/// not public yet, or newer than the row's schema version. On an insert, the downstream uses its
/// default.
///
/// Rows may have values for stored generated columns. Sinks must not write these: see
/// [`Column::is_writable`](crate::Column::is_writable).
pub type Row = Vec<Option<Value>>;

/// How a row changed.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs, reason = "the names say it")]
pub enum ChangeKind {
    Insert(Row),
    Update { before: Row, after: Row },
    Delete(Row),
}

/// A change of one row.
#[derive(Clone, Debug, PartialEq)]
pub struct RowChange {
    /// The table as it was when the transaction committed.
    pub table: TableRef,
    /// How the row changed.
    pub kind: ChangeKind,
}

/// The row changes of a transaction, in the order of the binlog: table by table, and in the order
/// of the statements within a table.
#[derive(Clone, Debug, PartialEq)]
pub struct Transaction {
    /// The transaction's start_ts.
    pub start_ts: StartTs,
    /// The transaction's commit_ts.
    pub commit_ts: CommitTs,
    /// The schema version that the transaction used.
    pub schema_version: SchemaVersion,
    /// The part of the transaction that `changes` covers.
    pub chunk: Chunk,
    /// The row changes.
    pub changes: Vec<RowChange>,
}

/// The position of a chunk within its transaction.
///
/// A transaction that is too large for memory arrives as consecutive chunks. Chunk boundaries are
/// deterministic: decoding the transaction again yields the same chunks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Chunk {
    /// Number of the transaction's row changes in earlier chunks, including filtered ones.
    pub before: u64,
    /// Number of the transaction's row changes up to the end of this chunk; `None` for the last
    /// chunk.
    pub through: Option<u64>,
}

impl Chunk {
    /// The only chunk of a transaction.
    pub const WHOLE: Chunk = Chunk { before: 0, through: None };
}

/// A change of a database or table. A DDL may cause several.
#[derive(Clone, Debug, PartialEq)]
pub enum SchemaChange {
    /// A new database, or one that FLASHBACK DATABASE restored. Its restored tables follow as
    /// `RecoverTable`.
    CreateDatabase(Arc<Database>),
    /// A new charset or collation.
    AlterDatabase {
        /// The database before the change; `None` if unknown.
        before: Option<Arc<Database>>,
        /// The database after the change.
        after: Arc<Database>,
    },
    /// A dropped database, and its tables.
    DropDatabase {
        /// The database.
        database: Arc<Database>,
        /// The database's tables, views and sequences.
        tables: Vec<TableRef>,
    },
    /// A new table, view or sequence.
    CreateTable(TableRef),
    /// New columns, indexes, attributes or partitions, or a replaced view. The name stays the same.
    /// The ID changes only with new partitioning and for views.
    AlterTable {
        /// The table before the change.
        before: TableRef,
        /// The table after the change.
        after: TableRef,
    },
    /// A new table name or database. All renames of a DDL happen at once, so two tables may swap
    /// their names.
    RenameTable {
        /// The table under its old name.
        before: TableRef,
        /// The table under its new name.
        after: TableRef,
    },
    /// A dropped table, view or sequence.
    DropTable(TableRef),
    /// A truncated table. TRUNCATE changes the ID.
    TruncateTable {
        /// The table under its old ID.
        before: TableRef,
        /// The table under its new ID.
        after: TableRef,
    },
    /// A restored table. No binlog contains the restored rows.
    RecoverTable(TableRef),
    /// `ALTER TABLE … DROP PARTITION` or `… TRUNCATE PARTITION`. No binlog contains the deleted
    /// rows. If the downstream table is partitioned differently, the sink must find these rows
    /// itself.
    DropPartitions {
        /// The table before the change.
        before: TableRef,
        /// The table after the change.
        after: TableRef,
    },
    /// A partition of `partitioned` was swapped with the table `plain`. No binlog contains the
    /// moved rows.
    ExchangePartition {
        /// The partitioned table.
        partitioned: TableRef,
        /// The other table after the exchange. Its new ID is the partition's old one.
        plain: TableRef,
    },
}

impl SchemaChange {
    /// The tables, views and sequences that the change affects. A modified one appears twice, with
    /// its old and its new definition.
    pub fn tables(&self) -> Vec<&TableRef> {
        match self {
            SchemaChange::CreateDatabase(_) | SchemaChange::AlterDatabase { .. } => Vec::new(),
            SchemaChange::DropDatabase { tables, .. } => tables.iter().collect(),
            SchemaChange::CreateTable(table)
            | SchemaChange::DropTable(table)
            | SchemaChange::RecoverTable(table) => vec![table],
            SchemaChange::AlterTable { before, after }
            | SchemaChange::RenameTable { before, after }
            | SchemaChange::TruncateTable { before, after }
            | SchemaChange::DropPartitions { before, after } => vec![before, after],
            SchemaChange::ExchangePartition { partitioned, plain } => vec![partitioned, plain],
        }
    }
}

/// A DDL statement, and the schema changes that it caused.
#[derive(Clone, Debug, PartialEq)]
pub struct Ddl {
    /// The DDL's start_ts.
    pub start_ts: StartTs,
    /// The DDL's commit_ts.
    pub commit_ts: CommitTs,
    /// The ID of TiDB's DDL job; 0 for an early index drop.
    pub job_id: JobId,
    /// TiDB's number for the kind of DDL job.
    pub job_type: u8,
    /// The default database for names in `query`.
    pub schema: String,
    /// The schema version that the job created.
    pub schema_version: SchemaVersion,
    /// The statement from the binlog, as TiDB rewrote it.
    pub query: String,
    /// The statement as the user wrote it; empty if unknown.
    pub user_query: String,
    /// The time zone of the user's session; `None` if UTC or unknown. Column type changes use it to
    /// convert TIMESTAMPs.
    pub zone: Option<Zone>,
    /// The schema changes. Empty if the DDL has no effect downstream, as with a placement policy.
    pub changes: Vec<SchemaChange>,
    /// Whether this is an early index drop, which has no record of its own. It drops unique indexes
    /// that TiDB no longer enforces, before the binlog of the real DDL arrives.
    ///
    /// Its commit_ts is the commit_ts of the record that follows it. Its start_ts is that record's
    /// start_ts minus one.
    pub early_index_drop: bool,
}

/// A decoded record: a transaction or a DDL.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs, reason = "the types say it")]
pub enum Event {
    Transaction(Transaction),
    Ddl(Ddl),
}

impl Event {
    /// The commit_ts of the event's record.
    pub fn commit_ts(&self) -> CommitTs {
        match self {
            Event::Transaction(t) => t.commit_ts,
            Event::Ddl(d) => d.commit_ts,
        }
    }
}
