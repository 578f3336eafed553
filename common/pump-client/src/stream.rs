//! Merges the records of all pumps into one stream. One task per pump fetches them, within its part
//! of the memory budget.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use binlog_catalog::UnknownDdlPolicy;
use binlog_proto::store::Selection;
use binlog_types::{ClusterId, CommitTs, GapReason, NodeId, RecordId};
use tokio::sync::{Notify, Semaphore};

use crate::merge::Merge;
use crate::pump::budget::ByteBudget;
use crate::pump::feed::FeedMember;
use crate::pump::go_pump::PumpOptions;
use crate::pump::inbox::Inbox;
use crate::pump::pull_task::PullTaskHandle;
use crate::pump::receiver::Receiver;
use crate::pump::spool::{MAX_SPOOLED_BYTES, SpoolDir};
use crate::reader_state::{KnownGaps, ReaderState, check_accepted};
use crate::{
    ConnectOptions, Error, HistoryPart, LastSeenStore, Member, ReceiveObserver, RecordBatch,
    SchemaSource, SkippedCommits, StreamStatus,
};

/// Each pump gets at least this many bytes of the budget.
const MIN_PUMP_BUDGET: usize = 1 << 20;
/// A batch has about this many bytes at most. A single transaction may be larger.
const MAX_BATCH_BYTES: usize = 4 << 20;

/// Configures which binlogs a stream reads, and how.
#[derive(Clone, Debug)]
pub struct StreamOptions {
    /// How to connect to the pumps.
    pub connect: ConnectOptions,
    /// Remembers the store of each pump, and the gaps (missing binlogs) that the operator has
    /// accepted.
    pub reader_state: Arc<dyn ReaderState>,
    /// Where to read the schema history if no pump serves it.
    pub schema_source: Option<Arc<dyn SchemaSource>>,
    /// The schema histories of stopped replicas, for a range that starts before the running ones.
    pub stored_histories: Arc<[HistoryPart]>,
    /// The cluster that the pumps must belong to. 0: any.
    pub cluster: ClusterId,
    /// The start of the range, exclusive.
    pub after: CommitTs,
    /// The end of the range, inclusive. With `None`, the stream is unbounded.
    pub through: Option<CommitTs>,
    /// The records that the reader needs. Pumps skip other records, as far as they can identify
    /// them without decoding. `None` selects everything.
    pub selection: Option<Selection>,
    /// The tables that the capturing pumps must cover between them. The stream waits only for pumps
    /// with these tables, and may or may not return rows of other tables. The default is all
    /// tables. `None` means whichever tables any pump has.
    pub needed_tables: Option<binlog_catalog::FilterLists>,
    /// After this commit_ts, an [`EventStream`](crate::EventStream) removes the unselected tables
    /// from a large captured transaction before it numbers the rows. Otherwise the chunk
    /// boundaries, at which sinks resume, would depend on which pumps delivered the transaction.
    /// This must be the same in every run.
    pub trims_after: CommitTs,
    /// See [`binlog_catalog::Interpreter::pass_undecodable_rows`].
    pub passes_undecodable_rows: bool,
    /// The only tables whose definitions and rows the reader needs. With `None`, it gets all
    /// definitions.
    pub only_schema_of: Option<binlog_proto::store::TableSelection>,
    /// Bytes of memory for records in flight, over all pumps. An
    /// [`EventStream`](crate::EventStream) uses a quarter of it for payloads, and the rest for
    /// decoded events.
    pub memory_budget: usize,
    /// What to do with DDL of a kind that this version does not know.
    pub unknown_ddl: UnknownDdlPolicy,
    /// Whether deleted rows have the values of their virtual columns.
    pub virtual_values: bool,
    /// A callback for every received record.
    pub observer: Option<Arc<dyn ReceiveObserver>>,
    /// The transactions and DDLs that an [`EventStream`](crate::EventStream) skips.
    pub skipped_commits: SkippedCommits,
    /// See [`binlog_catalog::Interpreter::set_begun_jobs`].
    pub begun_jobs: Vec<binlog_types::JobId>,
    /// The directory in which an [`EventStream`](crate::EventStream) spills transactions of more
    /// than 4 MiB to anonymous files, up to 1 GiB per pump. It returns their rows in chunks
    /// ([`Chunk`](binlog_catalog::Chunk)). With `None`, it keeps them in memory and returns them
    /// whole, as a [`MergedStream`] always does.
    pub spool_dir: Option<PathBuf>,
}

impl Default for StreamOptions {
    /// Creates options for all binlogs of any cluster, without an end, over connections without
    /// TLS.
    fn default() -> Self {
        StreamOptions {
            connect: ConnectOptions::default(),
            reader_state: Arc::new(KnownGaps::default()),
            schema_source: None,
            stored_histories: Arc::default(),
            cluster: ClusterId(0),
            after: CommitTs::ZERO,
            through: None,
            selection: None,
            needed_tables: Some(Default::default()),
            trims_after: CommitTs::MAX,
            passes_undecodable_rows: false,
            only_schema_of: None,
            memory_budget: 64 << 20,
            unknown_ddl: UnknownDdlPolicy::default(),
            virtual_values: false,
            observer: None,
            skipped_commits: SkippedCommits::default(),
            begun_jobs: Vec::new(),
            spool_dir: None,
        }
    }
}

/// Reads from all members (pumps, and other sources of binlogs), and merges their records in order.
#[derive(Debug)]
pub struct MergedStream {
    options: StreamOptions,
    pull_tasks: BTreeMap<NodeId, PullTaskHandle>,
    merge: Merge,
    stream_wakeup: Arc<Notify>,
    large_message_slot: Arc<Semaphore>,
    status: StreamStatus,
}

impl MergedStream {
    /// Starts reading. Call this inside a Tokio runtime.
    pub fn new(options: StreamOptions, members: Vec<Member>) -> Self {
        Self::with_spool(StreamOptions { spool_dir: None, ..options }, members)
    }

    /// Like [`MergedStream::new`], but spools large transactions if the options name a directory.
    /// The caller must then read their payloads from the files.
    pub(crate) fn with_spool(options: StreamOptions, members: Vec<Member>) -> Self {
        let mut merge =
            Merge::new(options.after, options.through).needing(options.needed_tables.clone());
        merge.returns_large = options.spool_dir.is_some();
        let status = StreamStatus::default();
        let mut stream = MergedStream {
            options,
            pull_tasks: BTreeMap::new(),
            merge,
            stream_wakeup: Arc::new(Notify::new()),
            large_message_slot: Arc::new(Semaphore::new(1)),
            status,
        };
        stream.set_members(members);
        stream
    }

    /// Changes the pumps to read from:
    ///
    /// - A new pump is read from the stream's position onwards.
    /// - The stream no longer waits for a removed pump, which is offline.
    /// - A pump with a new address continues where it stopped.
    pub fn set_members(&mut self, members: Vec<Member>) {
        let removed_ids: Vec<NodeId> = self
            .pull_tasks
            .keys()
            .filter(|id| !members.iter().any(|m| m.id == **id))
            .cloned()
            .collect();
        for id in removed_ids {
            self.move_records_to_merge(&id);
            self.pull_tasks.remove(&id);
            self.merge.remove_member(&id);
            tracing::info!(pump = %id, "the pump is offline: no longer reading from it");
        }
        let pump_budget = (self.options.memory_budget / members.len().max(1)).max(MIN_PUMP_BUDGET);
        for member in members {
            let previous = self.pull_tasks.get(&member.id);
            if let Some(task) = previous
                && task.inbox.member == member
            {
                task.memory_budget.set_limit(pump_budget);
                continue;
            }
            let last_seen_store = previous.and_then(|task| task.inbox.last_seen_store());
            self.move_records_to_merge(&member.id);
            self.pull_tasks.remove(&member.id);
            let id = member.id.clone();
            let after = if member.is_replica {
                self.merge.add_replica(&id)
            } else {
                self.merge.add_member(&id)
            };
            tracing::info!(
                pump = %id,
                host = member.host,
                after = %after.complete_through(),
                "reading from the pump"
            );
            let receiver = self.new_receiver(member, after, last_seen_store, pump_budget);
            let options = PumpOptions {
                connect: self.options.connect.clone(),
                reader_state: Arc::clone(&self.options.reader_state),
                cluster: self.options.cluster,
                selection: self.options.selection.clone(),
                needed_tables: self.options.needed_tables.clone(),
                large_message_slot: Arc::clone(&self.large_message_slot),
            };
            self.pull_tasks.insert(id, PullTaskHandle::spawn_pull(receiver, options));
        }
        self.update_status();
    }

    fn update_status(&self) {
        *self.status.inboxes.lock() =
            self.pull_tasks.values().map(|task| Arc::clone(&task.inbox)).collect();
        self.stream_wakeup.notify_one();
    }

    /// Adds members that are not running pumps, such as store directories. Call this before reading
    /// from the stream. [`MergedStream::set_members`] removes them.
    pub fn add_feeds(&mut self, feeds: Vec<FeedMember>) {
        let members = self.pull_tasks.len() + feeds.len();
        let pump_budget = (self.options.memory_budget / members.max(1)).max(MIN_PUMP_BUDGET);
        for task in self.pull_tasks.values() {
            task.memory_budget.set_limit(pump_budget);
        }
        for FeedMember { id, feed, replica_gaps, captured } in feeds {
            let id = self.unused_id(&id);
            let is_replica = replica_gaps.is_some();
            let after =
                if is_replica { self.merge.add_replica(&id) } else { self.merge.add_member(&id) };
            let member = Member { id: id.clone(), host: "its directory".to_owned(), is_replica };
            let receiver = self.new_receiver(member, after, None, pump_budget);
            receiver.inbox.set_captured(captured);
            for gap in replica_gaps.unwrap_or_default() {
                receiver.inbox.add_gap(gap);
            }
            self.pull_tasks.insert(id, PullTaskHandle::spawn_feed(receiver, feed));
        }
        self.update_status();
    }

    /// The id of a new feed. A pump that lost its store starts again with an empty one, and keeps
    /// its name. If both stores are read, the second gets a number.
    fn unused_id(&self, id: &NodeId) -> NodeId {
        let mut unused = id.clone();
        let mut number = 1;
        while self.pull_tasks.contains_key(&unused) {
            number += 1;
            unused =
                NodeId::new(&format!("{id}#{number}")).expect("a node id may end with a number");
        }
        unused
    }

    fn new_receiver(
        &self,
        member: Member,
        after: RecordId,
        last_seen_store: Option<LastSeenStore>,
        pump_budget: usize,
    ) -> Receiver {
        Receiver {
            inbox: Arc::new(Inbox::new(
                member,
                after,
                last_seen_store,
                Arc::clone(&self.stream_wakeup),
            )),
            memory_budget: ByteBudget::new(pump_budget),
            disk_budget: ByteBudget::new(MAX_SPOOLED_BYTES),
            spool_dir: self.options.spool_dir.clone().map(SpoolDir),
            through: self.options.through,
            observer: self.options.observer.clone(),
            advancer: self.status.demand.advancer(),
        }
    }

    /// Moves the records that a member has received into the merge, before the member is removed or
    /// replaced.
    fn move_records_to_merge(&mut self, id: &NodeId) {
        let Some(task) = self.pull_tasks.get(id) else { return };
        if let Ok(received) = task.inbox.take_records(self.merge.position()) {
            // Logging is enough: the next reader from this position gets the same error.
            if let Err(error) = self.merge.add_received(id, received) {
                tracing::warn!(pump = %id, %error, "ignoring the last binlogs that the pump sent, \
                    because they are invalid");
            }
        }
    }

    /// Returns the next batch, in order. Cancel safe. Do not call this after the last batch.
    ///
    /// # Errors
    /// The stream has already retried temporary errors. After an error, it cannot be read any
    /// further, unless all members are replicas and [`Error::is_lack_of_records`] holds. Such an
    /// error repeats until a new member has the records.
    pub async fn next(&mut self) -> Result<RecordBatch, Error> {
        loop {
            if let Some(batch) = self.take_batch()? {
                return Ok(batch);
            }
            self.stream_wakeup.notified().await;
        }
    }

    /// Moves new records from the inboxes into the merge, and takes the next batch from it. This
    /// must not await: if `next` were cancelled in between, records would be lost.
    fn take_batch(&mut self) -> Result<Option<RecordBatch>, Error> {
        for (id, task) in &self.pull_tasks {
            match task.inbox.take_records(self.merge.position()) {
                Ok(received) => {
                    self.status.demand.note_received(&received.records);
                    self.merge.add_received(id, received)?;
                }
                Err(error)
                    if task.inbox.member.is_replica && self.merge.live_replica_count() > 1 =>
                {
                    tracing::error!(pump = %id, %error, "a pump that captures has failed; \
                        continuing as far as others have its tables. It is read again after a \
                        restart");
                    self.merge.fail_replica(id, error);
                }
                Err(error) => return Err(error),
            }
        }
        while let Some((pump, gap)) = self.merge.next_gap()? {
            // A stream without a start begins where the first capture began.
            if gap.range.after > CommitTs::ZERO || gap.reason != GapReason::NotCaptured {
                check_accepted(&*self.options.reader_state, &pump, &gap)?;
            }
            self.merge.accept_gap(&pump, gap.range.through);
        }
        let max_batch_bytes = (self.options.memory_budget / 8).clamp(64 << 10, MAX_BATCH_BYTES);
        let batch = self.merge.next_batch(max_batch_bytes)?;
        *self.status.table_waits.lock() = self.merge.waits();
        if batch.is_none() && self.pull_tasks.values().any(|task| task.inbox.has_failed()) {
            // All records before the failure are taken. Try again at once, because the next
            // `take_records` returns the error.
            self.stream_wakeup.notify_one();
        }
        Ok(batch)
    }

    /// The status of the stream, which others can read while the stream is in use.
    pub fn status(&self) -> StreamStatus {
        self.status.clone()
    }
}
