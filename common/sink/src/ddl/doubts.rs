//! Detects DDLs that may leave the downstream rows inconsistent with the upstream, and flags their
//! tables as suspect.
//!
//! A flag that depends on querying the downstream must be saved before its DDL runs. The other
//! flags are derived again after a crash.

use binlog_catalog::meta::job_type;
use binlog_catalog::{Ddl, SchemaChange, TableKind, TableRef, doubt_about};
use binlog_sql_client::names::mysql_table;
use binlog_types::{Doubt, DoubtCause};

use super::dialect::Dialect;
use super::partition::{delete_dropped_rows, exchange_rows, exchanged_condition, is_unchecked};
use crate::Error;
use crate::sql::names::{Syntax, TableName};

/// The suspect flags for the rows that a DDL adds or removes, and that a destination cannot know.
pub(crate) fn unknown_rows(ddl: &Ddl, dialect: &Dialect) -> Vec<Doubt> {
    const PARTITION: (DoubtCause, &str) =
        (DoubtCause::Definition, "the binlogs do not say which rows a partition had");
    const RECOVERED: (DoubtCause, &str) =
        (DoubtCause::MissingRows, "it was recovered, and no binlog has its rows");
    let mut doubts = Vec::new();
    for change in &ddl.changes {
        let (cause, reason) = match change {
            SchemaChange::RecoverTable(table) if table.table.kind == TableKind::Table => RECOVERED,
            _ if dialect.is_tidb() => continue,
            SchemaChange::DropPartitions { before, after }
                if delete_dropped_rows(before, after, dialect).is_none() =>
            {
                PARTITION
            }
            SchemaChange::ExchangePartition { partitioned, plain }
                if exchange_rows(partitioned, plain, &ddl.query, dialect).is_none() =>
            {
                PARTITION
            }
            _ => continue,
        };
        doubts.extend(
            change
                .tables()
                .into_iter()
                .map(|table| doubt_about(table, ddl.commit_ts, cause, reason)),
        );
    }
    doubts
}

/// A table that a DDL creates. The destination may already have rows under its name, which only an
/// operator may replace.
///
/// The source's later statements reach these rows, so they are copied before the DDL is recorded.
/// A run after a crash either finds that record, or finds the rows untouched and copies them again.
pub(crate) struct NewTable {
    pub(crate) name: TableName,
    pub(crate) source: TableRef,
    /// False for a RENAME from outside the filter. Each online schema change ends with one, and the
    /// replication would wait for a copy of the whole table.
    pub(crate) must_be_saved: bool,
    /// Returns a row if there are such rows. Fails if there is no such table.
    pub(crate) query: String,
    /// The suspect flag to add if the query returns a row.
    pub(crate) doubt: Doubt,
}

impl NewTable {
    pub(crate) fn all_of(ddl: &Ddl, syntax: Syntax) -> Vec<Self> {
        // The table filter turns a rename from a name that it excludes into a creation.
        let is_rename = is_rename(ddl);
        let reason = if is_rename {
            "a RENAME has brought it from outside the filter, while the downstream still has the \
             rows of an earlier table with its name"
        } else {
            "it had rows in the downstream before it was replicated"
        };
        let mut tables = Vec::new();
        for change in &ddl.changes {
            if let SchemaChange::CreateTable(table) | SchemaChange::RecoverTable(table) = change
                && table.table.kind == TableKind::Table
                && !is_renamed_away(ddl, table)
            {
                tables.push(NewTable {
                    name: TableName::of(table),
                    source: table.clone(),
                    must_be_saved: !is_rename,
                    query: format!("SELECT 1 FROM {} LIMIT 1", TableName::of(table).quoted(syntax)),
                    doubt: doubt_about(table, ddl.commit_ts, DoubtCause::Differs, reason),
                });
            }
        }
        tables
    }

    pub(crate) fn log_saved(&self, saved_in: &str) {
        let table = self.doubt.name();
        tracing::warn!(table, %saved_in, "the earlier rows of a new table are saved");
    }

    /// Logs what helps, and returns an error that quarantines no table.
    pub(crate) fn not_saved(&self, cause: sqlx::Error) -> Error {
        tracing::error!(
            table = self.doubt.name(),
            "the upstream creates a table that has rows in the downstream, and they cannot be \
             saved. Rename or empty that table in the downstream, then start again"
        );
        Error::cannot("save the earlier rows of a new table")(cause)
    }
}

/// Whether the source has run a RENAME. If a table enters the filter, its change is a creation.
pub(crate) fn is_rename(ddl: &Ddl) -> bool {
    matches!(ddl.job_type, job_type::RENAME_TABLE | job_type::RENAME_TABLES)
}

/// Whether the DDL itself frees the name of `table`.
pub(crate) fn is_renamed_away(ddl: &Ddl, table: &TableRef) -> bool {
    ddl.changes.iter().any(|change| {
        let SchemaChange::RenameTable { before, .. } = change else { return false };
        TableName::of(before) == TableName::of(table)
    })
}

/// An EXCHANGE PARTITION … WITHOUT VALIDATION, which may put rows into a partition where their
/// values do not belong.
#[derive(Clone, Debug)]
pub(crate) struct UncheckedExchange {
    pub(crate) partitioned: TableRef,
    /// A query that returns a row if the exchange would misplace rows. Run it before the exchange.
    /// `None` if the destination cannot evaluate the partition's condition.
    pub(crate) query: Option<String>,
}

impl UncheckedExchange {
    pub(crate) fn of(ddl: &Ddl, dialect: &Dialect) -> Option<Self> {
        let [SchemaChange::ExchangePartition { partitioned, plain }] = ddl.changes.as_slice()
        else {
            return None;
        };
        if !is_unchecked(&ddl.query) {
            return None;
        }
        let condition = match Syntax::of(dialect.kind) {
            Syntax::MySql => exchanged_condition(partitioned, &ddl.query, dialect),
            Syntax::Sqlite => None,
        };
        let plain = mysql_table(&plain.schema, &plain.table.name);
        let query = condition.map(|condition| {
            format!("SELECT 1 FROM {plain} WHERE {condition} IS NOT TRUE LIMIT 1")
        });
        Some(UncheckedExchange { partitioned: partitioned.clone(), query })
    }
}
