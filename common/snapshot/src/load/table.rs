//! The downstream progress tables, which record how much of a backup is loaded.
//!
//! Each batch of rows is committed in one transaction with its progress entry. A crash therefore
//! neither loses nor duplicates rows.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_sql_client::{Destination, OwnTable, Session, definitions};

use crate::error::Error;

/// The schema for all state that reparo keeps downstream.
pub const SCHEMA: &str = "tidb_binlog_reparo";

/// The state of the last load, its complete files, and its committed batches.
pub const LOAD_TABLES: [OwnTable; 3] = [
    OwnTable::new(
        SCHEMA,
        "load",
        "id INT PRIMARY KEY, identity MEDIUMTEXT NOT NULL, complete INT NOT NULL",
    ),
    OwnTable::new(SCHEMA, "load_files", "file INT PRIMARY KEY, row_count BIGINT NOT NULL")
        .with_options("ENGINE=InnoDB"),
    OwnTable::new(
        SCHEMA,
        "load_batches",
        "file INT, batch BIGINT, row_count BIGINT NOT NULL, PRIMARY KEY (file, batch)",
    )
    .with_options("ENGINE=InnoDB"),
];

const STATE: OwnTable = LOAD_TABLES[0];
const FILES: OwnTable = LOAD_TABLES[1];
const BATCHES: OwnTable = LOAD_TABLES[2];

/// The saved state of the last load.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadRow {
    /// Identifies the backup and the selected tables. Only a command with the same identity resumes
    /// the load.
    pub identity: String,
    /// All rows are loaded and counted.
    pub is_complete: bool,
}

/// The files and batches that are already loaded.
#[derive(Clone, Debug, Default)]
pub(super) struct LoadedParts {
    /// The row count of each fully loaded file, keyed by file number.
    pub(super) files: BTreeMap<usize, u64>,
    /// The row count of each committed batch, keyed by file number and batch number.
    pub(super) batches: BTreeMap<usize, BTreeMap<u64, u64>>,
}

/// A connection for reading and writing the progress tables.
#[derive(Debug)]
pub struct LoadTable {
    /// The connection. Callers may run their own queries on it.
    pub session: Session,
}

fn table_error(source: impl Into<binlog_sink::Error>) -> Error {
    Error::OwnTable { source: source.into() }
}

impl LoadTable {
    /// Connects, without creating tables or taking locks.
    pub async fn connect(destination: &Destination) -> Result<Self, Error> {
        Ok(LoadTable { session: Session::open(destination).await.map_err(table_error)? })
    }

    /// Reads the last load. None: there was none, or the restore after it is complete.
    pub async fn read(&mut self) -> Result<Option<LoadRow>, Error> {
        let rows =
            STATE.select(&mut self.session, "identity, complete", "").await.map_err(table_error)?;
        Ok(rows.first().map(|row| match row.as_slice() {
            [Some(identity), complete] => LoadRow {
                identity: identity.clone(),
                is_complete: complete.as_deref() == Some("1"),
            },
            // A malformed row gets an identity that matches no command, so the user must decide
            // what to do.
            _ => LoadRow { identity: format!("{row:?}"), is_complete: false },
        }))
    }

    /// Records the start of a load. Deletes the progress of earlier loads.
    pub async fn save_start(&mut self, identity: &str) -> Result<(), Error> {
        self.delete().await?;
        for table in [FILES, BATCHES, STATE] {
            table.create(&mut self.session).await.map_err(table_error)?;
        }
        let values = format!("1, {}, 0", self.session.text_literal(identity));
        STATE.replace(&mut self.session, &values).await.map_err(table_error)
    }

    /// Marks the load as complete, so that resuming the subsequent restore does not load the backup
    /// again.
    pub(super) async fn save_end(&mut self) -> Result<(), Error> {
        let sql = format!("UPDATE {} SET complete = 1", STATE.quoted(&self.session));
        self.session.execute_with_retry(&sql).await.map(drop).map_err(table_error)
    }

    /// Deletes the load's progress once the subsequent restore has finished. Later runs decide
    /// based on which tables exist.
    pub async fn forget(&mut self) -> Result<(), Error> {
        let has_state = STATE.exists(&mut self.session).await.map_err(table_error)?;
        if has_state { self.delete().await } else { Ok(()) }
    }

    async fn delete(&mut self) -> Result<(), Error> {
        // The state table is dropped first. Without it, the other tables are ignored.
        for table in LOAD_TABLES {
            table.remove(&mut self.session).await.map_err(table_error)?;
        }
        Ok(())
    }

    /// Reads what is loaded.
    pub(super) async fn read_parts(&mut self) -> Result<LoadedParts, Error> {
        let mut parts = LoadedParts::default();
        let sql = format!("SELECT file, 0, row_count FROM {}", FILES.quoted(&self.session));
        for [file, _, rows] in self.read_numbers(&sql).await? {
            parts.files.insert(usize::try_from(file).unwrap_or(usize::MAX), rows);
        }
        let sql = format!("SELECT file, batch, row_count FROM {}", BATCHES.quoted(&self.session));
        for [file, batch, rows] in self.read_numbers(&sql).await? {
            let file = usize::try_from(file).unwrap_or(usize::MAX);
            parts.batches.entry(file).or_default().insert(batch, rows);
        }
        Ok(parts)
    }

    async fn read_numbers(&mut self, sql: &str) -> Result<Vec<[u64; 3]>, Error> {
        let rows = self.session.fetch_texts(sql).await.map_err(table_error)?;
        let number =
            |text: &Option<String>| text.as_deref().and_then(|text| text.parse::<u64>().ok());
        let numbers = rows.iter().map(|row| match row.as_slice() {
            [a, b, c] => Some([number(a)?, number(b)?, number(c)?]),
            _ => None,
        });
        let numbers: Option<Vec<_>> = numbers.collect();
        numbers.ok_or_else(|| Error::OwnTableUnreadable { row: format!("the result of {sql}") })
    }

    /// Returns the downstream tables in these databases, as `db.table` in lowercase.
    pub async fn existing_tables(
        &mut self,
        databases: &[String],
    ) -> Result<BTreeSet<String>, Error> {
        let databases: BTreeSet<String> =
            databases.iter().map(|database| database.folded()).collect();
        let mut tables = self.session.read(definitions::all_tables()).await.map_err(table_error)?;
        tables.retain(|name| databases.contains(&name.database.folded()));
        Ok(tables.iter().map(|name| name.folded().to_string()).collect())
    }

    /// Returns the databases of the destination, in lower case.
    pub(super) async fn databases(&mut self) -> Result<BTreeSet<String>, Error> {
        let names = self.session.read(definitions::databases()).await.map_err(table_error)?;
        Ok(names.iter().map(|name| name.folded()).collect())
    }

    /// Returns the columns of a table.
    pub(super) async fn columns(
        &mut self,
        QualifiedName { database, table }: &QualifiedName,
    ) -> Result<Vec<String>, Error> {
        let described = self.session.describe(database, table).await.map_err(table_error)?;
        let columns = described.into_iter().flat_map(|table| table.columns);
        Ok(columns.map(|column| column.name).collect())
    }

    pub(super) async fn count_rows(&mut self, schema: &str, table: &str) -> Result<u64, Error> {
        let name = self.session.quoted_table_name(schema, table);
        let count = self.session.fetch_number(&format!("SELECT COUNT(*) FROM {name}")).await;
        count.map_err(table_error)
    }

    /// Whether a table has no rows.
    pub async fn is_empty(&mut self, schema: &str, table: &str) -> Result<bool, Error> {
        Ok(!self.session.has_rows(schema, table).await.map_err(table_error)?)
    }

    /// Closes the connection.
    pub async fn close(self) {
        self.session.close().await;
    }
}

/// Returns the statement that records a batch. Run it in the same transaction as the batch's rows.
pub(super) fn save_batch_sql(session: &Session, file: usize, batch: u64, rows: u64) -> String {
    format!("INSERT INTO {} VALUES ({file}, {batch}, {rows})", BATCHES.quoted(session))
}

/// Returns the query that tells whether a batch is committed.
pub(super) fn find_batch_sql(session: &Session, file: usize, batch: u64) -> String {
    let table = BATCHES.quoted(session);
    format!("SELECT COUNT(*) FROM {table} WHERE file = {file} AND batch = {batch}")
}

/// Returns the statement that marks a file as fully loaded.
pub(super) fn save_file_sql(session: &Session, file: usize, rows: u64) -> String {
    format!("REPLACE INTO {} VALUES ({file}, {rows})", FILES.quoted(session))
}
