//! Builds Kafka messages, byte for byte as the Go implementation does. They omit the extension
//! fields (*details*) of our relay log.
//!
//! Consumers drop a message whose commit_ts is not greater than that of the previous message. All
//! chunks of a transaction, and all transactions with the same commit_ts, are therefore merged into
//! one message. A DDL always needs its own message, so if it shares its commit_ts with another
//! event, the later message carries a *stated* commit_ts that is higher by one.

use std::collections::VecDeque;
use std::ops::Range;

use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{Token, tokens};
use binlog_catalog::{Ddl, Event, SchemaChange, TableRef};
use binlog_types::CommitTs;
use jiff::tz::TimeZone;
use prost::Message as _;

use crate::files::conventions::ddl_text;
use crate::messages::message::{Binlog, BinlogType};
use crate::messages::rows::RowsMessage;

/// A message for Kafka.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packed {
    /// The commit_ts of its events.
    pub commit_ts: CommitTs,
    /// The encoded message. If it is too large, `Err` holds its approximate size.
    pub bytes: Result<Vec<u8>, usize>,
}

/// Turns the events of a stream into messages.
#[derive(Debug)]
pub struct Packer {
    zone: TimeZone,
    max_bytes: usize,
    /// The unfinished message. More transactions with its commit_ts may still arrive.
    open: Option<(CommitTs, RowsMessage)>,
    finished: Vec<Packed>,
    last_stated: CommitTs,
    /// `real..stated` for each message that states a higher commit_ts than its real one.
    raised: VecDeque<Range<CommitTs>>,
}

impl Packer {
    /// Creates a packer that writes TIMESTAMPs as local times in `zone`. A message above
    /// `max_bytes` is discarded, and only its size is reported.
    pub fn new(zone: TimeZone, max_bytes: usize) -> Self {
        let finished = Vec::new();
        let raised = VecDeque::new();
        Packer { zone, max_bytes, open: None, finished, last_stated: CommitTs::ZERO, raised }
    }

    /// Adds the next event. An event that changes nothing gets no message.
    pub fn add(&mut self, event: &Event) {
        match event {
            Event::Transaction(txn) if txn.changes.is_empty() => {}
            Event::Transaction(txn) => {
                let open = self.open.take_if(|(commit_ts, _)| *commit_ts == txn.commit_ts);
                let (commit_ts, mut message) = open.unwrap_or_else(|| {
                    let stated = self.begin_message(txn.commit_ts);
                    (txn.commit_ts, RowsMessage::new(stated, self.max_bytes))
                });
                message.add(&txn.changes, &self.zone);
                self.open = Some((commit_ts, message));
            }
            Event::Ddl(ddl) => {
                let Some(mut text) = ddl_text(ddl) else { return };
                if let Some(old) = moved_from_default_database(ddl) {
                    text.database = &old.schema;
                    text.table = &old.table.name;
                }
                let message = Binlog {
                    tp: BinlogType::Ddl.into(),
                    commit_ts: self.begin_message(ddl.commit_ts).as_i64(),
                    ddl_data: Some(text.into()),
                    ..Binlog::default()
                };
                let size = message.encoded_len();
                let bytes =
                    if size > self.max_bytes { Err(size) } else { Ok(message.encode_to_vec()) };
                self.finished.push(Packed { commit_ts: ddl.commit_ts, bytes });
            }
        }
    }

    /// Returns the finished messages. The caller guarantees that no more events will arrive at or
    /// below `complete_through`.
    pub fn take_finished(&mut self, complete_through: CommitTs) -> Vec<Packed> {
        self.finish_through(complete_through);
        std::mem::take(&mut self.finished)
    }

    /// Whether a message waits for more events with its commit_ts.
    pub fn has_open_message(&self) -> bool {
        self.open.is_some()
    }

    /// Whether a new packer that starts after `position` would state the same commit_ts values as
    /// this one. If not, consumers could drop its first message, so `position` must not become the
    /// checkpoint. `position` must not decrease between calls.
    pub fn can_resume_after(&mut self, position: CommitTs) -> bool {
        while self.raised.pop_front_if(|raised| raised.end <= position).is_some() {}
        !self.raised.front().is_some_and(|raised| raised.contains(&position))
    }

    /// Finishes the open message. Returns the commit_ts that the next message states.
    fn begin_message(&mut self, commit_ts: CommitTs) -> CommitTs {
        self.finish_through(CommitTs::MAX);
        let stated = commit_ts.max(CommitTs::new(self.last_stated.raw() + 1));
        if stated > commit_ts {
            tracing::warn!(%commit_ts, %stated, "a DDL shares its commit_ts; a message states a \
                higher one, so that consumers do not drop it");
            self.raised.push_back(commit_ts..stated);
        }
        self.last_stated = stated;
        stated
    }

    fn finish_through(&mut self, through: CommitTs) {
        if let Some((commit_ts, message)) =
            self.open.take_if(|(commit_ts, _)| *commit_ts <= through)
        {
            self.finished.push(Packed { commit_ts, bytes: message.finish() });
        }
    }
}

/// Finds a table that a RENAME moves to another database, and that the statement names without its
/// old database. Such a statement needs the old database as its default, but TiDB's job and the Go
/// implementation name the new one.
fn moved_from_default_database(ddl: &Ddl) -> Option<&TableRef> {
    let is_name = |token: &Token<'_>, name: &str| {
        token.text.replace('`', "").folded() == name.replace('`', "").folded()
    };
    let is_qualified = |old: &TableRef| {
        tokens(&ddl.query).collect::<Vec<_>>().windows(3).any(|name| {
            is_name(&name[0], &old.schema)
                && name[1].is_symbol('.')
                && is_name(&name[2], &old.table.name)
        })
    };
    ddl.changes.iter().find_map(|change| match change {
        SchemaChange::RenameTable { before, after }
            if before.schema != after.schema && !is_qualified(before) =>
        {
            Some(before)
        }
        _ => None,
    })
}
