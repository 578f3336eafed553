//! Persists the Kafka offset up to which the topic has been applied. The checkpoint holds only a
//! commit_ts, which is not enough to determine
//!
//! - whether all messages that Kafka has deleted were applied, or
//! - whether a message at the checkpoint's own commit_ts was applied, because several transactions
//!   can share a commit_ts.

use binlog_sink::Error;
use binlog_sql_client::{OwnTable, Session};
use binlog_types::CommitTs;

use crate::settings::Settings;

/// A position in the topic. All messages before `offset` are applied, and none of them is above
/// `commit_ts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bookmark {
    pub(crate) commit_ts: CommitTs,
    pub(crate) offset: i64,
}

/// The table `arbiter_offset`, beside the checkpoint.
pub(crate) struct BookmarkTable {
    session: Session,
    schema: String,
    /// The topic's name as a SQL literal.
    topic: String,
}

fn table(schema: &str) -> OwnTable<'_> {
    let columns =
        "topic_name VARCHAR(255) PRIMARY KEY, ts BIGINT NOT NULL, next_offset BIGINT NOT NULL";
    OwnTable::new(schema, "arbiter_offset", columns).with_options("")
}

impl BookmarkTable {
    /// Creates the table, and reads the topic's bookmark.
    pub(crate) async fn open(settings: &Settings) -> Result<(Self, Option<Bookmark>), Error> {
        let mut session = Session::open(&settings.destination).await?;
        let schema = settings.sink.checkpoint_schema.clone();
        let topic = session.text_literal(&settings.topic);
        table(&schema).create(&mut session).await?;
        let columns = "CAST(ts AS CHAR), CAST(next_offset AS CHAR)";
        let of_topic = format!("WHERE topic_name = {topic}");
        let rows = table(&schema).select(&mut session, columns, &of_topic).await?;
        let bookmark = rows.first().and_then(|row| match &row[..] {
            [Some(ts), Some(offset)] => Some(Bookmark {
                commit_ts: CommitTs::new(ts.parse().ok()?),
                offset: offset.parse().ok()?,
            }),
            _ => None,
        });
        Ok((BookmarkTable { session, schema, topic }, bookmark))
    }

    /// Saves the bookmark. Call this before saving the checkpoint. If the arbiter crashes between
    /// the two, the next run finds a bookmark above the checkpoint, and ignores it.
    pub(crate) async fn save(
        &mut self,
        Bookmark { commit_ts, offset }: Bookmark,
    ) -> Result<(), Error> {
        Ok(table(&self.schema)
            .replace(&mut self.session, &format!("{}, {commit_ts}, {offset}", self.topic))
            .await?)
    }

    pub(crate) async fn close(self) {
        self.session.close().await;
    }
}
