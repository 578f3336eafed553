//! The checkpoint of a secondary sink that temporarily runs alongside the main replication sink.
//! The drainer uses such a sink to bring a table copy up to date.

use binlog_sql_client::{Destination, Error, OwnTable, Session};

use crate::options::SinkOptions;
use crate::state_tables;

/// Names the tables in which such a sink keeps its state, and drops them afterwards.
#[derive(Debug)]
pub struct TemporaryCheckpoint {
    /// The database of the tables.
    pub schema: String,
    /// A name that no other checkpoint has.
    pub name: String,
}

impl TemporaryCheckpoint {
    /// Returns `options`, changed so that the sink keeps its checkpoint here.
    pub fn options(&self, destination: &Destination, options: SinkOptions) -> SinkOptions {
        let (schema, table) = self.place(matches!(destination, Destination::Sqlite(_)));
        SinkOptions {
            keep_checkpoint: true,
            checkpoint_schema: schema,
            checkpoint_table: table.to_owned(),
            checkpoint_destination: None,
            ..options
        }
    }

    /// Returns the schema and the name of the checkpoint table. In SQLite, that name is fixed.
    fn place(&self, is_sqlite: bool) -> (String, &str) {
        if is_sqlite {
            (format!("{}_{}", self.schema, self.name), "checkpoint")
        } else {
            (self.schema.clone(), &self.name)
        }
    }

    /// Whether a sink has been opened with this checkpoint.
    ///
    /// # Errors
    /// If the downstream cannot be read.
    pub async fn exists(&self, session: &mut Session) -> Result<bool, Error> {
        let (schema, table) = self.place(session.is_sqlite());
        session.has_table(&schema, table).await
    }

    /// Drops the tables. Those that reference other tables are dropped last, so that a retry can
    /// find whatever remains.
    ///
    /// # Errors
    /// If the downstream cannot be written.
    pub async fn remove(&self, session: &mut Session) -> Result<(), Error> {
        if !self.exists(session).await? {
            return Ok(());
        }
        let (schema, checkpoint) = self.place(session.is_sqlite());
        let mut tables = vec![format!("{checkpoint}_doubts")];
        if session.is_sqlite() {
            tables.extend(state_tables::IN_SQLITE.map(str::to_owned));
        } else {
            let history = format!("{checkpoint}_history");
            // Slot -1 has the ID with which the names of the other tables end.
            let ids = OwnTable::new(&schema, &history, "")
                .select_column(session, "checkPoint", "WHERE slot = -1")
                .await?;
            for id in ids {
                tables.extend(state_tables::IN_MYSQL.map(|of| format!("{of}_{id}")));
            }
            tables.push(history);
        }
        tables.push(checkpoint.to_owned());
        for table in &tables {
            OwnTable::new(&schema, table, "").remove(session).await?;
        }
        Ok(())
    }
}
