//! Saves how far the topic is applied, as an offset. The checkpoint has only a commit_ts, which does not tell
//!
//! - whether the messages that Kafka has deleted were all applied, and
//! - whether a message with the checkpoint's own commit_ts is applied: several transactions can share one.

use binlog_sink::{Error, Session};
use binlog_types::CommitTs;

use crate::settings::Settings;

/// A place in the topic. No message before `offset` is above `commit_ts`, and all of them are applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bookmark {
    pub(crate) commit_ts: CommitTs,
    pub(crate) offset: i64,
}

/// The table `arbiter_offset`, beside the checkpoint.
pub(crate) struct BookmarkTable {
    session: Session,
    /// Quoted.
    table: String,
    /// Quoted.
    topic: String,
}

impl BookmarkTable {
    /// Creates the table, and reads the topic's bookmark. The sink must be open, so that the table's schema exists.
    pub(crate) async fn open(settings: &Settings) -> Result<(Self, Option<Bookmark>), Error> {
        let mut session = Session::open(&settings.destination).await?;
        let table = session.quoted_table_name(&settings.sink.checkpoint_schema, "arbiter_offset");
        let topic = session.text_literal(&settings.topic);
        let columns = "topic_name VARCHAR(255) PRIMARY KEY, ts BIGINT NOT NULL, next_offset BIGINT NOT NULL";
        session.execute_with_retry(&format!("CREATE TABLE IF NOT EXISTS {table} ({columns})")).await?;
        let sql = format!(
            "SELECT CAST(ts AS CHAR), CAST(next_offset AS CHAR) FROM {table} WHERE topic_name = {topic}"
        );
        let bookmark = session.fetch_texts(&sql).await?.first().and_then(|row| match &row[..] {
            [Some(ts), Some(offset)] => {
                Some(Bookmark { commit_ts: CommitTs::new(ts.parse().ok()?), offset: offset.parse().ok()? })
            }
            _ => None,
        });
        Ok((BookmarkTable { session, table, topic }, bookmark))
    }

    /// Call this before the checkpoint moves. After a crash in between, the bookmark is above the checkpoint, and is
    /// ignored.
    pub(crate) async fn save(&mut self, Bookmark { commit_ts, offset }: Bookmark) -> Result<(), Error> {
        let sql = format!("REPLACE INTO {} VALUES ({}, {commit_ts}, {offset})", self.table, self.topic);
        self.session.execute_with_retry(&sql).await.map(drop)
    }

    pub(crate) async fn close(self) {
        self.session.close().await;
    }
}
