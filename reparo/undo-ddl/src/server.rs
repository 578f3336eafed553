//! The connection to the database that the undo modifies.

use std::collections::BTreeSet;
use std::str::FromStr;

use binlog_catalog::{Table, TableRef};
use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_range::ClusterAccess;
use binlog_runner::source_cluster::is_source;
use binlog_snapshot::{KeptVersions, SnapshotReader};
use binlog_sql_client::definitions::{self, ForeignKey, Query};
use binlog_sql_client::names::mysql_table;
use binlog_sql_client::{
    Destination, MAX_IDLE_SECONDS, MySqlDestination, Session, StatementOutcome,
};
use binlog_state_tables::own_tables::LOCK_TIMEOUT_SECONDS;
use binlog_types::{ClusterId, CommitTs, server_message_without_values};

/// Distinct from the restore lock, because the undo may itself run a restore.
const LOCK: &str = "tidb_binlog_reparo_undo_ddl";

pub(super) struct Server {
    pub(super) session: Session,
    pub(super) address: MySqlDestination,
    /// Whether this is the upstream TiDB, so that the timestamps in the binlogs are valid there.
    pub(super) is_source: bool,
}

pub(super) fn failed(error: binlog_sql_client::Error) -> Error {
    DdlUndoError::Database(error).into()
}

pub(super) fn unreadable(answer: impl std::fmt::Debug) -> Error {
    DdlUndoError::Unreadable { text: format!("{answer:?}") }.into()
}

pub(super) fn parse<T: FromStr>(text: &str) -> Result<T, Error> {
    text.parse().map_err(|_| unreadable(text))
}

/// Converts a query result into rows of `N` strings. NULL becomes the empty string.
pub(super) fn text_rows<const N: usize>(
    rows: Vec<Vec<Option<String>>>,
) -> Result<Vec<[String; N]>, Error> {
    let convert = |row: Vec<Option<String>>| {
        let texts: Vec<String> = row.into_iter().map(Option::unwrap_or_default).collect();
        texts.try_into().map_err(unreadable)
    };
    rows.into_iter().map(convert).collect()
}

pub(super) fn quoted(table: &TableRef) -> String {
    mysql_table(&table.schema, &table.table.name)
}

impl Server {
    pub(super) async fn connect(address: &MySqlDestination) -> Result<Self, Error> {
        let session = Session::open(&Destination::MySql(address.clone())).await.map_err(failed)?;
        Ok(Server { session, address: address.clone(), is_source: false })
    }

    pub(super) async fn keep_versions(
        &mut self,
        cluster: &ClusterAccess,
    ) -> Result<KeptVersions, Error> {
        let mut reader = SnapshotReader::connect(&self.address).await?;
        let kept = KeptVersions::of(&mut reader, &cluster.pd_urls, &cluster.tls).await;
        reader.close().await;
        Ok(kept)
    }

    /// Locks out other DDL undos until the connection ends.
    pub(super) async fn lock(&mut self) -> Result<(), Error> {
        let is_locked = self.session.lock(LOCK, LOCK_TIMEOUT_SECONDS, MAX_IDLE_SECONDS).await;
        if is_locked.map_err(failed)? { Ok(()) } else { Err(DdlUndoError::Running.into()) }
    }

    pub(super) async fn compare_clusters(&mut self, id: ClusterId, cluster: &ClusterAccess) {
        let answer = is_source(&mut self.session, id, &cluster.tls).await;
        self.is_source = answer.unwrap_or(true);
        match answer {
            Some(true) => {}
            Some(false) => tracing::warn!(
                "-into is not the TiDB that the binlogs come from. It must have everything up to \
                 the newest binlog, and nobody may delete rows or change keys there meanwhile"
            ),
            None => tracing::warn!(
                "-into does not name its cluster to this account: taking it for the one that the \
                 binlogs come from"
            ),
        }
    }

    /// Returns a timestamp above all commits so far, or `None` if the server is not the upstream.
    pub(super) async fn now(&mut self) -> Result<Option<CommitTs>, Error> {
        if !self.is_source {
            return Ok(None);
        }
        // Use a separate connection, because the session may be in a transaction.
        let mut reader = SnapshotReader::connect(&self.address).await?;
        reader.read_now().await?;
        let now = reader.position();
        reader.close().await;
        Ok(now)
    }

    /// Runs a statement without retrying. Returns the number of matched rows.
    pub(super) async fn execute(&mut self, sql: &str) -> Result<u64, Error> {
        self.session.execute(sql).await.map_err(failed)
    }

    /// Runs a query without retrying, in the open transaction if there is one.
    pub(super) async fn fetch(&mut self, sql: &str) -> Result<Vec<Vec<Option<String>>>, Error> {
        self.session.fetch_in_transaction(sql).await.map_err(failed)
    }

    /// Like [`Server::fetch`], for a query of [`definitions`] about `table`.
    pub(super) async fn read<T>(
        &mut self,
        query: fn(&str, &str) -> Query<T>,
        table: &TableRef,
    ) -> Result<T, Error> {
        let query = query(&table.schema, &table.table.name);
        let rows = self.fetch(query.sql()).await?;
        Ok(query.parse(rows))
    }

    /// Reads the foreign keys from or to `table`. No transaction may be open.
    pub(super) async fn keys(
        &mut self,
        query: fn(&str, &str) -> Query<Vec<ForeignKey>>,
        table: &TableRef,
    ) -> Result<Vec<ForeignKey>, Error> {
        self.session.read(query(&table.schema, &table.table.name)).await.map_err(failed)
    }

    /// Runs a query and returns its non-NULL values.
    pub(super) async fn values<T: FromStr>(&mut self, sql: &str) -> Result<Vec<T>, Error> {
        self.fetch(sql).await?.iter().flatten().flatten().map(|text| parse(text)).collect()
    }

    /// Runs a query whose result is one number. NULL counts as 0.
    pub(super) async fn number(&mut self, sql: &str) -> Result<u64, Error> {
        Ok(self.values(sql).await?.pop().unwrap_or(0))
    }

    /// Runs a DDL in `database`. Returns the server's message if it rejects the DDL.
    pub(super) async fn try_ddl(
        &mut self,
        database: &str,
        sql: &str,
    ) -> Result<Option<String>, Error> {
        tracing::info!("running {sql}");
        if self.is_source {
            // Our sessions ignore placement policies by default, because a replica does not have
            // them. TiDB 5 supports neither the policies nor this variable.
            if let Err(error) = self.execute("SET SESSION tidb_placement_mode = 'strict'").await {
                tracing::debug!(%error, "the server has no placement policies");
            }
        }
        let message = match self.session.execute_ddl(Some(database), sql, false).await {
            Ok(StatementOutcome::Done) => return Ok(None),
            Ok(
                StatementOutcome::AlreadyDone(message)
                | StatementOutcome::Unsupported(message)
                | StatementOutcome::HasPrimaryKey(message)
                | StatementOutcome::NoPartition(message),
            ) => message,
            Err(error) if error.is_retryable() => return Err(failed(error)),
            Err(error) => error.cause().to_string(),
        };
        Ok(Some(format!("{}; statement: {sql}", server_message_without_values(&message))))
    }

    pub(super) async fn has_table(&mut self, schema: &str, name: &str) -> Result<bool, Error> {
        self.session.has_table(schema, name).await.map_err(failed)
    }

    /// Reads the current columns and indexes of the table that has the name of `table`.
    pub(super) async fn describe(&mut self, table: &TableRef) -> Result<Table, Error> {
        let found = self.session.describe(&table.schema, &table.table.name).await;
        let missing = || Error::NoSuchTable { tables: quoted(table) };
        found.map_err(failed)?.ok_or_else(missing)
    }

    pub(super) async fn show_create(&mut self, table: &TableRef) -> Result<String, Error> {
        let statement = self.read(definitions::create_table, table).await?;
        statement.ok_or_else(|| unreadable(quoted(table)))
    }

    /// See [`definitions::storage_ids`]. Empty for servers other than TiDB.
    pub(super) async fn storage_ids(&mut self, table: &TableRef) -> Result<BTreeSet<i64>, Error> {
        if !self.session.is_tidb() {
            return Ok(BTreeSet::new());
        }
        self.read(definitions::storage_ids, table).await
    }
}
