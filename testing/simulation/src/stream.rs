//! Merges the records of all pumps.
//!
//! The receiver, the memory budget, the inboxes and the merge are real. The connections are a
//! model.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use binlog_proto::store::ScanResponse;
use binlog_pump_client::internals::{ByteBudget, Inbox, Merge, receive};
use binlog_pump_client::{Error, Member, RecordBatch};
use binlog_types::{CommitTs, Gap, GapReason, NodeId, Range};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use tokio::sync::mpsc;

use crate::log::{Log, Scan};
use crate::scheduler::Scheduler;

const MIN_PAUSE: Duration = Duration::from_millis(2);
const MAX_PAUSE: Duration = Duration::from_secs(5);

struct Connection {
    scan: Scan,
    /// The response that is on its way.
    response: Option<ScanResponse>,
    sender: mpsc::Sender<Result<ScanResponse, Error>>,
    receiver: Pin<Box<dyn Future<Output = Result<(), Error>>>>,
}

/// Reads from one pump.
struct PullTask {
    id: NodeId,
    inbox: Arc<Inbox>,
    budget: Arc<ByteBudget>,
    accepted_gaps: Vec<Gap>,
    connection: Option<Connection>,
    /// Doubles while nothing happens.
    pause: Duration,
}

pub(crate) struct Stream {
    merge: Merge,
    tasks: Vec<PullTask>,
    through: Option<CommitTs>,
    has_replicas: bool,
    max_batch_bytes: usize,
    /// The gaps that the reader was told of. The operator accepts each at once.
    pub(crate) gaps: Vec<Range>,
}

impl Stream {
    pub(crate) fn new(
        mut merge: Merge,
        through: Option<CommitTs>,
        pumps: usize,
        has_replicas: bool,
        scheduler: &mut Scheduler,
    ) -> Self {
        // Room for one record, for a few, or for all.
        let mut size = || *[1, 600, 1 << 20].choose(&mut scheduler.rng).unwrap();
        let budget_bytes = size();
        let max_batch_bytes = size();
        let new_task = |pump| {
            let id = NodeId::new(&format!("pump-{pump}")).unwrap();
            let after = if has_replicas { merge.add_replica(&id) } else { merge.add_member(&id) };
            let member = Member { id: id.clone(), host: String::new(), is_replica: has_replicas };
            let inbox = Arc::new(Inbox::new(member, after, None, Arc::default()));
            let budget = ByteBudget::new(budget_bytes);
            PullTask {
                id,
                inbox,
                budget,
                accepted_gaps: Vec::new(),
                connection: None,
                pause: MIN_PAUSE,
            }
        };
        let tasks = (0..pumps).map(new_task).collect();
        Stream { merge, tasks, through, has_replicas, max_batch_bytes, gaps: Vec::new() }
    }

    /// Delivers the response of a pump, and lets the pump send the next. Returns when to call this
    /// again.
    pub(crate) fn pull(
        &mut self,
        pump: usize,
        log: Option<&Log>,
        scheduler: &mut Scheduler,
    ) -> Duration {
        let task = &mut self.tasks[pump];
        match task.pull(log, self.through, scheduler) {
            Ok(true) => {
                task.pause = MIN_PAUSE;
                return scheduler.delay();
            }
            Ok(false) => task.pause = (task.pause * 2).min(MAX_PAUSE),
            Err(gap) => {
                scheduler.note(|| format!("pump {pump} reports the gap {gap}"));
                if self.has_replicas {
                    scheduler.reach("a replica reports a gap");
                    task.inbox.add_gap(gap.clone());
                } else {
                    scheduler.reach("a pump reports a gap");
                    self.gaps.push(gap.range);
                }
                task.accepted_gaps.push(gap);
                task.connection = None;
            }
        }
        task.pause
    }

    pub(crate) fn next_batch(
        &mut self,
        scheduler: &mut Scheduler,
    ) -> Result<Option<RecordBatch>, Error> {
        for task in &mut self.tasks {
            task.run_receiver();
            let received = task.inbox.take_records(self.merge.position())?;
            self.merge.add_received(&task.id, received)?;
        }
        while let Some((pump, gap)) = self.merge.next_gap()? {
            scheduler.reach("all replicas have a gap");
            self.gaps.push(gap.range);
            self.merge.accept_gap(&pump, gap.range.through);
        }
        let Some(batch) = self.merge.next_batch(self.max_batch_bytes)? else { return Ok(None) };
        scheduler.note(|| {
            format!("merged {} records, through {}", batch.records.len(), batch.complete_through)
        });
        if batch.records.last().is_some_and(|last| last.commit_ts > batch.complete_through) {
            scheduler.reach("a batch ends within a commit_ts");
        }
        Ok(Some(batch))
    }
}

impl PullTask {
    /// Returns whether something is on its way.
    fn pull(
        &mut self,
        log: Option<&Log>,
        through: Option<CommitTs>,
        scheduler: &mut Scheduler,
    ) -> Result<bool, Gap> {
        if scheduler.loses_message() {
            self.connection = None;
        }
        if let Some(connection) = &mut self.connection
            && let Some(response) = connection.response.take()
        {
            if connection.sender.capacity() == 0 {
                scheduler.reach("a reader waits for memory");
                connection.response = Some(response);
                return Ok(false);
            }
            connection.sender.try_send(Ok(response)).unwrap();
            self.run_receiver();
        }
        self.connection
            .take_if(|open| log.is_none_or(|log| log.incarnation != open.scan.incarnation));
        let Some(log) = log else { return Ok(false) };
        if self.connection.is_none() {
            if through.is_some_and(|through| self.inbox.position() >= through) {
                return Ok(false);
            }
            self.connection = Some(self.connect(log, through));
        }
        let connection = self.connection.as_mut().unwrap();
        connection.response =
            connection.scan.next(log, &self.accepted_gaps, scheduler.rng.random_range(1..12))?;
        Ok(connection.response.is_some())
    }

    fn connect(&self, log: &Log, through: Option<CommitTs>) -> Connection {
        if let Some(captured_after) = log.captured_after {
            self.inbox.skip_to_stream();
            self.inbox.set_captured(log.tables.clone());
            let range = Range { after: CommitTs::ZERO, through: captured_after };
            self.inbox.add_gap(Gap { range, reason: GapReason::NotCaptured });
        }
        let (sender, feed) = mpsc::channel(1);
        let receiver =
            Box::pin(receive(feed, Arc::clone(&self.inbox), Arc::clone(&self.budget), through));
        Connection { scan: Scan::new(log, self.inbox.position()), response: None, sender, receiver }
    }

    /// Runs the receiver until it waits for a response or for memory.
    fn run_receiver(&mut self) {
        let Some(connection) = &mut self.connection else { return };
        if let Poll::Ready(result) =
            connection.receiver.as_mut().poll(&mut Context::from_waker(Waker::noop()))
        {
            result.unwrap();
            self.connection = None;
        }
    }
}
