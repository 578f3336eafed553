//! Runs statements in MariaDB, and commits their effects as TiDB would.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context as _, Result, bail};
use binlog_catalog::ddl::{TextSchema, split_statements};
use binlog_catalog::encode::prewrite_value;
use binlog_catalog::meta::job_type;
use binlog_catalog::sql::{backtick, tokens};
use binlog_catalog::{Database, SchemaChange, TableRef};
use binlog_testkit::Row;
use binlog_types::{CommitTs, SchemaVersion, TableId, Ts};
use bytes::Bytes;
use parking_lot::Mutex;

use super::definitions::{self, CHARSET, COLLATION, Definition};
use super::queries::quoted;
use super::rows;
use super::versions::{FROZEN, Version, Versions};
use crate::Connection;
use crate::source::binlog_writer::CommitTsChoice;
use crate::source::job::Job;
use crate::source::tidb::Tidb;

/// MariaDB's notes that IF EXISTS or IF NOT EXISTS has left a DDL nothing to do.
const NOTHING_DONE: [&str; 4] = ["1007", "1008", "1050", "1051"];

#[derive(Debug)]
pub(super) struct Engine {
    connection: Connection,
    pub(super) tidb: Tidb,
    versions: Arc<Mutex<Versions>>,
    /// The versions that the next commit makes visible, by quoted name.
    uncommitted: BTreeMap<String, Option<Version>>,
    texts: TextSchema,
    databases: BTreeMap<String, Database>,
    /// By quoted name.
    tables: BTreeMap<String, PresentTable>,
    schema_version: SchemaVersion,
    frozen_copies: u64,
    pub(super) last_commit: Ts,
}

#[derive(Debug)]
struct PresentTable {
    definition: Definition,
    rows: Vec<Row>,
}

#[derive(Default)]
struct Session {
    database: String,
    is_in_transaction: bool,
    /// All names in the writes since the last commit.
    names: BTreeSet<String>,
    output: String,
}

impl Engine {
    pub(super) fn new(connection: Connection, tidb: Tidb, versions: Arc<Mutex<Versions>>) -> Self {
        Engine {
            connection,
            tidb,
            versions,
            uncommitted: BTreeMap::new(),
            texts: TextSchema::default(),
            databases: BTreeMap::new(),
            tables: BTreeMap::new(),
            schema_version: SchemaVersion(0),
            frozen_copies: 0,
            last_commit: Ts::ZERO,
        }
    }

    pub(super) fn run(&mut self, sql: &str) -> Result<String> {
        let mut session = Session::default();
        let mut statements = split_statements(sql).into_iter();
        let result = statements.try_for_each(|sql| self.run_statement(sql, &mut session));
        self.connection.run("ROLLBACK; USE information_schema; SET sql_mode = DEFAULT")?;
        result.map(|()| session.output)
    }

    fn run_statement(&mut self, sql: &str, session: &mut Session) -> Result<()> {
        let mut names = tokens(sql).filter_map(|token| token.name());
        match names.next().unwrap_or_default().to_uppercase().as_str() {
            "CREATE" | "ALTER" | "DROP" | "RENAME" | "TRUNCATE" => {
                self.run_statement("COMMIT", session)?;
                let jobs = definitions::split_into_jobs(sql)?;
                return jobs.iter().try_for_each(|ddl| self.run_ddl(ddl, &session.database));
            }
            "USE" => session.database = names.next().unwrap_or_default(),
            "BEGIN" | "START" => session.is_in_transaction = true,
            "COMMIT" | "ROLLBACK" => session.is_in_transaction = false,
            "SELECT" | "SHOW" => {}
            _ => session.names.extend(names.chain([session.database.clone()])),
        }
        session.output += &self.connection.lines(sql)?;
        if session.is_in_transaction {
            return Ok(());
        }
        self.commit_rows(&std::mem::take(&mut session.names))
    }

    /// Makes the current rows of a table visible to snapshots from `now` on, without a binlog.
    pub(super) fn commit_unlogged(&mut self, database: &str, table: &str, now: Ts) -> Result<()> {
        let name = quoted(database, table);
        let table = self.tables.get_mut(&name).context("no such table")?;
        table.rows = rows::read(&mut self.connection, &name, &table.definition.in_tidb)?;
        self.freeze(&name)?;
        self.commit(async |_| Ok(now.raw()))
    }

    /// Commits what has changed in the tables whose database and name are among `names`.
    pub(super) fn commit_rows(&mut self, names: &BTreeSet<String>) -> Result<()> {
        let mut changes = Vec::new();
        let mut changed_tables = Vec::new();
        for (name, table) in &mut self.tables {
            let Definition { declared, in_tidb } = &table.definition;
            if !names.contains(&*declared.schema) || !names.contains(&in_tidb.name) {
                continue;
            }
            let rows = rows::read(&mut self.connection, name, in_tidb)?;
            if rows != table.rows {
                changes.push((in_tidb.id, rows::mutations(in_tidb, &table.rows, &rows)?));
                changed_tables.push(name.clone());
                table.rows = rows;
            }
        }
        if changes.is_empty() {
            return Ok(());
        }
        changed_tables.iter().try_for_each(|name| self.freeze(name))?;
        let values = vec![prewrite_value(self.schema_version, changes)];
        self.commit(async |tidb| {
            tidb.transactions(values, CommitTsChoice::Distinct).await.context("nothing committed")
        })
    }

    pub(super) fn commit_outside_tables_and_writes(&mut self) -> Result<()> {
        let mut names = BTreeSet::new();
        let all = "SELECT table_schema, table_name FROM information_schema.tables \
                   WHERE table_type = 'BASE TABLE'";
        for row in self.connection.texts(all)? {
            let [database, table] = &row[..] else { bail!("{all} gives {row:?}") };
            let name = quoted(database, table);
            if self.databases.contains_key(database) && !self.tables.contains_key(&name) {
                let shown = self.connection.texts(&format!("SHOW CREATE TABLE {name}"))?;
                self.commit_ddl(&shown.concat().pop().context("no definition")?, database)?;
                // Its rows are in no binlog yet.
                self.tables.get_mut(&name).context("the table is not created")?.rows.clear();
            }
            names.extend(row);
        }
        self.commit_rows(&names)
    }

    /// The keys and values that TiKV would have for the current rows of a table.
    pub(super) fn stored_rows(
        &self,
        database: &str,
        table: &str,
    ) -> Result<BTreeMap<Bytes, Bytes>> {
        let table = self.tables.get(&quoted(database, table)).context("no such table")?;
        table.rows.iter().map(|row| rows::stored(&table.definition.in_tidb, row)).collect()
    }

    fn run_ddl(&mut self, ddl: &str, database: &str) -> Result<()> {
        self.connection.run(ddl)?;
        let notes = self.connection.texts("SHOW WARNINGS")?;
        if notes.iter().flatten().any(|value| NOTHING_DONE.contains(&value.as_str())) {
            return Ok(());
        }
        self.commit_ddl(ddl, database)
    }

    /// Sends the binlog of a DDL that MariaDB has run.
    fn commit_ddl(&mut self, ddl: &str, database: &str) -> Result<()> {
        let with_database = format!("USE {}; {ddl}", backtick(database));
        let changes = self.texts.apply_text(&with_database, CommitTs::ZERO);
        let Ok([change]) = changes.as_deref() else {
            bail!("the stand-in cannot follow {ddl}: {changes:?}");
        };
        self.schema_version.0 += 1;
        match change {
            SchemaChange::CreateDatabase(database) => self.create_database(ddl, &database.name),
            SchemaChange::DropDatabase { database, tables } => {
                for table in tables {
                    self.remove(table)?;
                }
                self.commit_database_job(job_type::DROP_SCHEMA, ddl, &database.name)
            }
            _ => self.change_table(ddl, change),
        }
    }

    pub(super) fn create_view(&mut self, database: &str, name: &str, query: &str) -> Result<()> {
        let view = quoted(database, name);
        let ddl = format!("CREATE VIEW {view} AS {query}");
        let columns = self.connection.texts(&format!("{ddl}; SHOW COLUMNS FROM {view}"))?;
        self.schema_version.0 += 1;
        let view = definitions::view(name, query, &columns, self.schema_version)?;
        let database = self.database(database)?;
        let job = job(job_type::CREATE_VIEW, &ddl, &database);
        self.commit_job(&Job { table: Some(&view), table_id: view.id, ..job })
    }

    fn create_database(&mut self, ddl: &str, name: &str) -> Result<()> {
        let database = Database {
            id: self.schema_version.0,
            name: name.to_owned(),
            charset: CHARSET.to_owned(),
            collate: COLLATION.to_owned(),
            version: self.schema_version,
        };
        self.databases.insert(name.to_owned(), database);
        self.commit_database_job(job_type::CREATE_SCHEMA, ddl, name)
    }

    fn commit_database_job(&mut self, kind: u8, ddl: &str, name: &str) -> Result<()> {
        let database = self.database(name)?;
        self.commit_job(&Job { makes_database: true, ..job(kind, ddl, &database) })
    }

    fn change_table(&mut self, ddl: &str, change: &SchemaChange) -> Result<()> {
        use SchemaChange::{AlterTable, CreateTable, DropTable, RenameTable, TruncateTable};
        let (kind, before, after) = match change {
            CreateTable(table) => (job_type::CREATE_TABLE, None, Some(table)),
            DropTable(table) => (job_type::DROP_TABLE, Some(table), None),
            RenameTable { before, after } => (job_type::RENAME_TABLE, Some(before), Some(after)),
            TruncateTable { before, after } => {
                (job_type::TRUNCATE_TABLE, Some(before), Some(after))
            }
            AlterTable { before, after } => {
                (definitions::kind_of_alter(&before.table, &after.table), Some(before), Some(after))
            }
            _ => bail!("the stand-in cannot follow {ddl}"),
        };
        let old = before.map(|table| self.remove(table)).transpose()?;
        let new = after.map(|table| self.add(table, old.as_ref())).transpose()?;
        let old_id = old.as_ref().map(|old| old.in_tidb.id);
        let Definition { declared, in_tidb } = new.or(old).context("a DDL without a table")?;
        let table_id = old_id.unwrap_or(in_tidb.id);
        let database = self.database(&declared.schema)?;
        self.commit_job(&Job { table: Some(&in_tidb), table_id, ..job(kind, ddl, &database) })
    }

    fn database(&self, name: &str) -> Result<Database> {
        self.databases.get(name).cloned().with_context(|| format!("no database {name:?}"))
    }

    fn add(&mut self, table: &TableRef, earlier: Option<&Definition>) -> Result<Definition> {
        let name = quoted(&table.schema, &table.table.name);
        let definition =
            definitions::complete(&mut self.connection, table, earlier, self.schema_version)?;
        let rows = rows::read(&mut self.connection, &name, &definition.in_tidb)?;
        self.tables.insert(name.clone(), PresentTable { definition: definition.clone(), rows });
        self.freeze(&name)?;
        Ok(definition)
    }

    fn remove(&mut self, table: &TableRef) -> Result<Definition> {
        let name = quoted(&table.schema, &table.table.name);
        let removed = self.tables.remove(&name).with_context(|| format!("no table {name}"))?;
        self.uncommitted.insert(name, None);
        Ok(removed.definition)
    }

    /// Copies the current state of a table, for the snapshots from the next commit on.
    fn freeze(&mut self, name: &str) -> Result<()> {
        self.frozen_copies += 1;
        let copy = format!("{FROZEN}.version_{}", self.frozen_copies);
        let rows = rows::query(name, &self.tables[name].definition.in_tidb);
        let shown = self.connection.texts(&format!(
            "CREATE TABLE {copy} LIKE {name};
             SET STATEMENT sql_mode = 'NO_AUTO_VALUE_ON_ZERO' FOR
             INSERT INTO {copy} {rows};
             SHOW CREATE TABLE {name}"
        ))?;
        let create_table = shown.concat().pop().context("no definition")?;
        self.uncommitted.insert(name.to_owned(), Some(Version { copy, create_table }));
        Ok(())
    }

    fn commit_job(&mut self, job: &Job<'_>) -> Result<()> {
        let version = self.schema_version;
        self.commit(async |tidb| tidb.ddl(version.0, version, job).await)
    }

    /// Lets `send` choose a commit_ts. Readers wait meanwhile, as they do for TiKV's locks.
    fn commit(&mut self, send: impl AsyncFnOnce(&Tidb) -> Result<u64>) -> Result<()> {
        let mut versions = self.versions.lock();
        self.last_commit = Ts::new(self.connection.block_on(send(&self.tidb))?);
        for (name, version) in std::mem::take(&mut self.uncommitted) {
            versions.add(name, self.last_commit, version);
        }
        Ok(())
    }
}

/// A finished job that names no table.
fn job<'a>(kind: u8, ddl: &str, database: &'a Database) -> Job<'a> {
    Job {
        kind,
        database,
        makes_database: false,
        table: None,
        table_id: TableId(0),
        query: ddl.to_owned(),
        done: true,
        offset: 0,
    }
}
