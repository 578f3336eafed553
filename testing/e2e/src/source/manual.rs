//! Tables and rows that a test chooses itself.

use std::collections::BTreeMap;

use binlog_catalog::encode::{Mutation, delete_row, insert_row, prewrite_value, update_row};
use binlog_catalog::meta::{job_type, table_json};
use binlog_catalog::{Database, Row, Table};
use binlog_types::{SchemaVersion, TableId};
use bytes::Bytes;

use super::Source;
use super::binlog_writer::CommitTsChoice;
use super::tables::LiveTable;

impl Source {
    /// Creates a table in the first database. `build` gets its id and schema version.
    ///
    /// # Errors
    /// When a pump refuses a binlog.
    pub async fn create(
        &mut self,
        build: impl FnOnce(TableId, SchemaVersion) -> Table,
    ) -> anyhow::Result<()> {
        if self.databases.is_empty() {
            self.create_database().await?;
        }
        let id = TableId(self.id());
        let version = self.next_version();
        let table = build(id, version);
        let table = Table { json: table_json(&table).into(), ..table };
        let database = self.databases[0].clone();
        let query = super::sql_text::create_table(&database.name, &table);
        self.run_on(&database, job_type::CREATE_TABLE, &table, id, query).await?;
        self.tables.push(LiveTable::new(&database.name, table));
        Ok(())
    }

    /// Like [`Source::create`], in a new database that the source then forgets: random steps leave
    /// it alone, and [`Source::contents`] omits it. Returns the name of the database, and the
    /// table.
    ///
    /// # Errors
    /// When a pump refuses a binlog.
    pub async fn create_untracked(
        &mut self,
        build: impl FnOnce(TableId, SchemaVersion) -> Table,
    ) -> anyhow::Result<(String, Table)> {
        let tracked = std::mem::take(&mut self.databases);
        let created = self.create(build).await;
        self.databases = tracked;
        created?;
        let live = self.tables.pop().ok_or_else(|| anyhow::anyhow!("no table"))?;
        Ok((live.database, live.table))
    }

    /// Commits changes of a table from [`Source::create_untracked`], in one transaction.
    ///
    /// # Errors
    /// When a pump refuses a binlog.
    pub async fn commit_untracked(
        &mut self,
        table: &Table,
        changes: Vec<Mutation>,
    ) -> anyhow::Result<()> {
        self.commit_in_tables(vec![(table.id, changes)]).await
    }

    /// Like [`Source::commit_untracked`], with the changes of several tables.
    ///
    /// # Errors
    /// When a pump refuses a binlog.
    pub async fn commit_in_tables(
        &mut self,
        changes: Vec<(TableId, Vec<Mutation>)>,
    ) -> anyhow::Result<()> {
        self.commit_together(vec![prewrite_value(self.version, changes)]).await
    }

    /// Creates an untracked database of this name.
    ///
    /// # Errors
    /// When a pump refuses a binlog.
    pub async fn create_named(&mut self, name: &str) -> anyhow::Result<Database> {
        let database = Database {
            id: self.id(),
            name: name.to_owned(),
            charset: "utf8mb4".to_owned(),
            collate: "utf8mb4_bin".to_owned(),
            version: self.next_version(),
        };
        let query = format!("CREATE DATABASE `{name}`");
        self.run_on_database(&database, job_type::CREATE_SCHEMA, query).await?;
        Ok(database)
    }

    /// Runs a DDL job of this `kind`, after which an untracked table is as `table.json` says.
    ///
    /// # Errors
    /// When a pump refuses a binlog.
    pub async fn define(
        &mut self,
        database: &Database,
        kind: u8,
        table: &Table,
        query: &str,
    ) -> anyhow::Result<()> {
        self.run_untracked(kind, database, Some((table.id, table)), query).await
    }

    /// Runs any DDL job on untracked objects. `table` has the table's id before the job, and its
    /// definition after it.
    ///
    /// # Errors
    /// When a pump refuses a binlog.
    pub async fn run_untracked(
        &mut self,
        kind: u8,
        database: &Database,
        table: Option<(TableId, &Table)>,
        query: &str,
    ) -> anyhow::Result<()> {
        // TiDB makes a schema version for each step of a job.
        self.version.0 += 4;
        match table {
            Some((id, table)) => self.run_on(database, kind, table, id, query.to_owned()).await,
            None => self.run_on_database(database, kind, query.to_owned()).await,
        }
    }

    /// Inserts, updates and deletes rows in one transaction, so that each handle then has the given
    /// row, or none.
    ///
    /// # Errors
    /// When the table does not exist, or a pump refuses a binlog.
    pub async fn put(
        &mut self,
        table: &str,
        rows: BTreeMap<i64, Option<Row>>,
    ) -> anyhow::Result<()> {
        let value = self.change_rows(table, rows)?;
        self.commit_together(vec![value]).await
    }

    /// Like [`Source::put`], with a transaction for each element of `transactions`. They run in
    /// parallel, and all have the same commit_ts. They must not change the same rows.
    ///
    /// # Errors
    /// When a table does not exist, or a pump refuses a binlog.
    pub async fn put_at_same_commit_ts(
        &mut self,
        transactions: Vec<(&str, BTreeMap<i64, Option<Row>>)>,
    ) -> anyhow::Result<()> {
        let values: anyhow::Result<Vec<_>> =
            transactions.into_iter().map(|(table, rows)| self.change_rows(table, rows)).collect();
        self.commit_together(values?).await
    }

    /// Changes the rows that the source expects. Returns the prewrite_value of the transaction.
    fn change_rows(
        &mut self,
        table: &str,
        rows: BTreeMap<i64, Option<Row>>,
    ) -> anyhow::Result<Bytes> {
        let live = self.tables.iter_mut().find(|live| live.table.name == table);
        let live = live.ok_or_else(|| anyhow::anyhow!("no table {table}"))?;
        let mut mutations = Vec::new();
        for (handle, row) in rows {
            mutations.extend(match (live.take(handle), &row) {
                (None, Some(new)) => Some(insert_row(&live.table, handle, new)?),
                (Some(old), Some(new)) => Some(update_row(&live.table, handle, &old, new)?),
                (Some(old), None) => Some(delete_row(&live.table, handle, &old)?),
                (None, None) => None,
            });
            if let Some(row) = row {
                live.put(handle, row);
            }
        }
        Ok(prewrite_value(self.version, vec![(live.table.id, mutations)]))
    }

    /// Runs transactions in parallel, with the same commit_ts.
    async fn commit_together(&mut self, values: Vec<Bytes>) -> anyhow::Result<()> {
        self.transactions += values.len() as u64;
        if let Some(last) = self.writer.transactions(values, CommitTsChoice::Shared).await? {
            self.last_commit = last;
        }
        Ok(())
    }
}
