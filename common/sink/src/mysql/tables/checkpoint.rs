//! Reads and writes the checkpoint table, in the format of the Go implementation.
//!
//! If two drainers of the same cluster use one checkpoint table by mistake, each would resume from
//! the other's checkpoint. The sink therefore overwrites the checkpoint only if it is unchanged
//! since the sink last read or wrote it. Otherwise, the sink stops with an error.
//!
//! The table `checkpoint_history` has earlier checkpoints and two special rows: [`ID_SLOT`] and
//! [`LAST_SAVED_SLOT`].

use std::time::Duration;

use binlog_sql_client::literal;
use binlog_sql_client::names::backtick;
use binlog_types::{ClusterId, CommitTs};
use sqlx::Row as _;
use tokio::time::Instant;

use super::topic_row;
use crate::checkpoint::{TsMap, checkpoint_json, parse_checkpoint};
use crate::mysql::session::sink_connection::Connection;
use crate::{Checkpoint, Error, SinkOptions};

const DEFAULT_TABLE: &str = "checkpoint";
/// Number of earlier checkpoints in the history.
const MAX_HISTORY_ROWS: u64 = 120;
/// Time between two checkpoints in the history.
const HISTORY_INTERVAL: Duration = Duration::from_secs(60);
/// How often to record a TiDB destination's current timestamp in the checkpoint. The Go
/// implementation uses the same interval.
const DESTINATION_TIME_INTERVAL: Duration = Duration::from_secs(60);

/// The history row that stores the ID of the checkpoint table. The default checkpoint table has no
/// ID.
const ID_SLOT: i32 = -1;
/// The history row that stores the checkpoint that this program saved last. If the checkpoint table
/// has a higher one, another drainer has written it.
const LAST_SAVED_SLOT: i32 = -2;
/// How far beyond its checkpoint a killed Go drainer may have applied events. The Go implementation
/// saves a checkpoint every three seconds, and may be applying another batch at that moment.
const MAX_ORIGINAL_LAG_MILLIS: u64 = 10_000;

/// Contents of [`LAST_SAVED_SLOT`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct LastSaved {
    commit_ts: u64,
    /// Another drainer may have applied events up to here. Zero: none.
    unsure_through: u64,
}

impl LastSaved {
    fn parse(text: &str) -> Option<Self> {
        let (commit_ts, unsure_through) = text.split_once(' ')?;
        Some(LastSaved {
            commit_ts: commit_ts.parse().ok()?,
            unsure_through: unsure_through.parse().ok()?,
        })
    }

    fn text(self) -> String {
        format!("{} {}", self.commit_ts, self.unsure_through)
    }
}

#[derive(Debug)]
pub(crate) struct CheckpointTable {
    cluster: ClusterId,
    /// See [`SinkOptions::checkpoint_topic`].
    topic: Option<String>,
    schema: String,
    /// Quoted, with the schema.
    table: String,
    /// Quoted, with the schema.
    history_table: String,
    /// The connection to the server of the checkpoint table, if that is not the destination.
    separate_connection: Option<Connection>,
    /// The checkpoint in the table. `None`: there is no row, or it is NULL.
    stored_text: Option<String>,
    is_default_table: bool,
    last_saved: Option<LastSaved>,
    next_history_slot: u64,
    history_saved_at: Option<Instant>,
    destination_time_read_at: Option<Instant>,
}

impl CheckpointTable {
    pub(crate) fn new(options: &SinkOptions) -> Self {
        let schema = backtick(&options.checkpoint_schema);
        CheckpointTable {
            cluster: options.cluster_id,
            topic: options.checkpoint_topic.clone(),
            table: format!("{schema}.{}", backtick(&options.checkpoint_table)),
            history_table: format!(
                "{schema}.{}",
                backtick(&format!("{}_history", options.checkpoint_table))
            ),
            schema,
            separate_connection: options.checkpoint_destination.as_ref().map(Connection::new),
            stored_text: None,
            is_default_table: options.checkpoint_destination.is_none()
                && options.checkpoint_table == DEFAULT_TABLE,
            last_saved: None,
            next_history_slot: 0,
            history_saved_at: None,
            destination_time_read_at: None,
        }
    }

    /// Creates the tables. Returns the ID of the checkpoint table, which is empty for the default
    /// table.
    pub(crate) async fn create_tables(&mut self, main: &mut Connection) -> Result<String, Error> {
        let connection = self.separate_connection.as_mut().unwrap_or(main);
        connection.open().await?;
        let sink_error = Error::cannot("create the checkpoint table");
        let columns = match self.topic {
            Some(_) => topic_row::COLUMNS,
            None => "clusterID bigint unsigned primary key, checkPoint MEDIUMTEXT",
        };
        for sql in [
            format!("create schema if not exists {}", self.schema),
            format!("create table if not exists {}({columns})", self.table),
            format!(
                "create table if not exists {}(clusterID bigint unsigned not null, slot int not \
                 null, checkPoint mediumtext, saved_at timestamp not null default \
                 current_timestamp, primary key (clusterID, slot))",
                self.history_table
            ),
        ] {
            connection.execute(&sql).await.map_err(&sink_error)?;
        }
        if self.is_default_table {
            return Ok(String::new());
        }
        let sql = format!(
            "insert ignore into {} (clusterID, slot, checkPoint) values({}, {ID_SLOT}, \
             replace(uuid(), '-', ''))",
            self.history_table, self.cluster
        );
        connection.execute(&sql).await.map_err(&sink_error)?;
        let id = self.read_history_slot(main, ID_SLOT).await?.unwrap_or_default();
        Ok(id.chars().filter(char::is_ascii_alphanumeric).take(32).collect())
    }

    async fn read_history_slot(
        &mut self,
        main: &mut Connection,
        slot: i32,
    ) -> Result<Option<String>, Error> {
        let sink_error = Error::cannot("read the checkpoint's history");
        let sql = format!(
            "select checkPoint from {} where clusterID = {} and slot = {slot}",
            self.history_table, self.cluster
        );
        let connection = self.separate_connection.as_mut().unwrap_or(main);
        let rows = connection.fetch(&sql).await.map_err(&sink_error)?;
        rows.first().map_or(Ok(None), |row| row.try_get(0).map_err(&sink_error))
    }

    /// Returns the commit_ts up to which another drainer may have applied events after
    /// `checkpoint`.
    pub(crate) fn unsure_through(&self, checkpoint: Option<Checkpoint>) -> CommitTs {
        match (checkpoint, self.last_saved) {
            (Some(checkpoint), last_saved)
                if !checkpoint.consistent
                    && last_saved
                        .is_none_or(|saved| saved.commit_ts < checkpoint.commit_ts.raw()) =>
            {
                CommitTs::new(checkpoint.commit_ts.raw() + (MAX_ORIGINAL_LAG_MILLIS << 18))
            }
            (_, last_saved) => CommitTs::new(last_saved.unwrap_or_default().unsure_through),
        }
    }

    /// Makes later statements fail if the separate server of the checkpoint table may have lost
    /// commits.
    pub(super) async fn pin_separate_server(&mut self) -> Result<(), Error> {
        let Some(connection) = &mut self.separate_connection else { return Ok(()) };
        connection.pin_server(true).await.map_err(Error::cannot("identify the server")).map(drop)
    }

    /// Whether the checkpoint differs from its copy in the destination because one of the servers
    /// has lost commits. Any other difference means that an operator or another drainer has changed
    /// the checkpoint, which then takes precedence.
    pub(super) fn is_contradicted(&self, checkpoint: CommitTs, copy: CommitTs) -> bool {
        let last_saved = CommitTs::new(self.last_saved.unwrap_or_default().commit_ts);
        checkpoint <= last_saved && (copy < checkpoint || copy > last_saved)
    }

    /// Reads the checkpoint. `None`: nothing was applied yet.
    pub(crate) async fn load(
        &mut self,
        main: &mut Connection,
    ) -> Result<(Option<Checkpoint>, TsMap), Error> {
        self.last_saved = self
            .read_history_slot(main, LAST_SAVED_SLOT)
            .await?
            .as_deref()
            .and_then(LastSaved::parse);
        let connection = self.separate_connection.as_mut().unwrap_or(main);
        let sink_error = Error::cannot("read the checkpoint");
        let sql = format!(
            "select slot from {} where clusterID = {} and slot >= 0 order by saved_at desc, slot \
             desc limit 1",
            self.history_table, self.cluster
        );
        let last_slot: Option<i64> =
            match connection.fetch(&sql).await.map_err(&sink_error)?.first() {
                Some(row) => Some(row.try_get::<i32, _>(0).map_err(&sink_error)?.into()),
                None => None,
            };
        self.next_history_slot =
            last_slot.and_then(|slot| u64::try_from(slot + 1).ok()).unwrap_or(0) % MAX_HISTORY_ROWS;
        self.stored_text = self.read_text(main).await?;
        match &self.stored_text {
            Some(text) => parse_checkpoint(text).map_err(|reason| Error::InvalidCheckpoint {
                cluster: self.cluster.0,
                reason,
                text: text.clone(),
            }),
            None => Ok((None, TsMap::default())),
        }
    }

    async fn read_text(&mut self, main: &mut Connection) -> Result<Option<String>, Error> {
        let sink_error = Error::cannot("read the checkpoint");
        let sql = match &self.topic {
            Some(topic) => topic_row::select(&self.table, topic),
            None => {
                format!("select checkPoint from {} where clusterID = {}", self.table, self.cluster)
            }
        };
        let connection = self.separate_connection.as_mut().unwrap_or(main);
        let rows = connection.fetch(&sql).await.map_err(&sink_error)?;
        match rows.first() {
            Some(row) => row.try_get(0).map_err(&sink_error),
            None => Ok(None),
        }
    }

    /// Whether the next checkpoint should get the current timestamp of a TiDB destination.
    pub(crate) fn wants_destination_time(&self) -> bool {
        self.topic.is_none()
            && self
                .destination_time_read_at
                .is_none_or(|read_at| read_at.elapsed() >= DESTINATION_TIME_INTERVAL)
    }

    /// Records that the destination's timestamp is read now.
    pub(crate) fn mark_destination_time_read(&mut self) {
        self.destination_time_read_at = Some(Instant::now());
    }

    pub(crate) async fn save(
        &mut self,
        main: &mut Connection,
        checkpoint: &Checkpoint,
        ts_map: &TsMap,
        unsure_through: CommitTs,
    ) -> Result<(), Error> {
        let json = checkpoint_json(checkpoint, ts_map);
        if self.stored_text.as_ref() == Some(&json) {
            return Ok(());
        }
        let is_still_unsure = checkpoint.commit_ts < unsure_through;
        let last_saved = LastSaved {
            commit_ts: checkpoint.commit_ts.raw(),
            unsure_through: if is_still_unsure { unsure_through.raw() } else { 0 },
        };
        // Write this row before the checkpoint. Otherwise, after a crash between the two writes,
        // the checkpoint would seem to come from another drainer.
        let sql = format!(
            "replace into {} (clusterID, slot, checkPoint, saved_at) values({}, {LAST_SAVED_SLOT}, \
             {}, current_timestamp)",
            self.history_table,
            self.cluster,
            literal::text(&last_saved.text())
        );
        let connection = self.separate_connection.as_mut().unwrap_or(main);
        connection.execute(&sql).await.map_err(Error::cannot("save the checkpoint"))?;
        self.last_saved = Some(last_saved);
        self.replace(main, checkpoint, json).await?;
        self.save_history(main).await
    }

    /// Writes only the checkpoint's own row. `json` is its text.
    pub(super) async fn replace(
        &mut self,
        main: &mut Connection,
        checkpoint: &Checkpoint,
        json: String,
    ) -> Result<(), Error> {
        let table = self.table.clone();
        let cluster = self.cluster;
        let new_text = literal::text(&json);
        let sql = match (&self.topic, &self.stored_text) {
            (Some(topic), old_text) => {
                topic_row::save(&table, topic, old_text.as_deref(), checkpoint)
            }
            (None, Some(old_text)) => format!(
                "update {table} set checkPoint = {new_text} where clusterID = {cluster} and \
                 checkPoint = {}",
                literal::text(old_text)
            ),
            // If the row already exists, overwrite it only if its checkpoint is NULL.
            (None, None) => format!(
                "insert into {table} values({cluster}, {new_text}) on duplicate key update \
                 checkPoint = ifnull(checkPoint, values(checkPoint))"
            ),
        };
        let connection = self.separate_connection.as_mut().unwrap_or(main);
        let changed_rows =
            connection.execute(&sql).await.map_err(Error::cannot("save the checkpoint"))?;
        // The affected-row count is not conclusive. It is 0 if the statement was retried after a
        // lost connection, and servers differ in what they report for an INSERT. So read the row
        // back.
        if changed_rows != 1 || self.stored_text.is_none() {
            let stored_text = self.read_text(main).await?;
            if stored_text.as_ref() != Some(&json) {
                return Err(Error::CheckpointChanged {
                    cluster: cluster.0,
                    table,
                    last_saved: self.stored_text.clone().unwrap_or_default(),
                    stored: stored_text.unwrap_or_default(),
                });
            }
        }
        self.stored_text = Some(json);
        Ok(())
    }

    async fn save_history(&mut self, main: &mut Connection) -> Result<(), Error> {
        if self.history_saved_at.is_some_and(|saved_at| saved_at.elapsed() < HISTORY_INTERVAL) {
            return Ok(());
        }
        let sql = format!(
            "replace into {} (clusterID, slot, checkPoint, saved_at) values({}, {}, {}, \
             current_timestamp)",
            self.history_table,
            self.cluster,
            self.next_history_slot,
            literal::text(self.stored_text.as_deref().unwrap_or_default())
        );
        let connection = self.separate_connection.as_mut().unwrap_or(main);
        connection.execute(&sql).await.map_err(Error::cannot("save the checkpoint's history"))?;
        self.next_history_slot = (self.next_history_slot + 1) % MAX_HISTORY_ROWS;
        self.history_saved_at = Some(Instant::now());
        Ok(())
    }

    pub(crate) async fn close(self) {
        if let Some(connection) = self.separate_connection {
            connection.close().await;
        }
    }
}
