//! Receives the records of one pump within a memory budget, and writes large transactions to
//! temporary files.

use std::sync::Arc;

use binlog_catalog::PayloadReader as _;
use binlog_fs::Spool;
use binlog_types::{CommitTs, NodeId, RecordId, StartTs};

use crate::pump::advance::Advancer;
use crate::pump::assembler::Assembler;
use crate::pump::budget::{ByteBudget, Permit};
use crate::pump::feed::RecordFeed;
use crate::pump::inbox::Inbox;
use crate::pump::spool::{LARGE_PAYLOAD_BYTES, LargePayload, SpoolDir};
use crate::record::{BudgetedRecord, RECORD_OVERHEAD};
use crate::{Error, PumpClient, ReceiveObserver, ScanStream};

/// Receives the records of one pump into its inbox.
#[derive(Debug)]
pub(crate) struct Receiver {
    pub(crate) inbox: Arc<Inbox>,
    /// Limits the memory that payloads take.
    pub(crate) memory_budget: Arc<ByteBudget>,
    /// Limits the disk space that large transactions take.
    pub(crate) disk_budget: Arc<ByteBudget>,
    /// Where large transactions are spooled. None: they stay in memory.
    pub(crate) spool_dir: Option<SpoolDir>,
    /// The end of the range, inclusive. None: it has no end.
    pub(crate) through: Option<CommitTs>,
    pub(crate) observer: Option<Arc<dyn ReceiveObserver>>,
    pub(crate) advancer: Advancer,
}

impl Receiver {
    pub(crate) fn pump_id(&self) -> &NodeId {
        &self.inbox.member.id
    }

    /// Like [`Receiver::receive`], and asks the pump to advance whenever the stream waits for it.
    /// `watermark` comes from the pump's greeting.
    pub(crate) async fn receive_from_pump(
        &self,
        client: &PumpClient,
        scan: ScanStream,
        watermark: CommitTs,
    ) -> Result<(), Error> {
        let advancing = self.advancer.run(client, &self.inbox, watermark, self.through);
        tokio::select! {
            biased;
            result = self.receive(RecordFeed::Pump(Box::new(scan))) => result,
            never = advancing, if !self.inbox.member.is_replica => match never {},
        }
    }

    /// Receives everything that a feed (a pump or another source) sends, up to the end of the
    /// range.
    ///
    /// # Errors
    /// The errors of the feed, [`Error::ClosedTooEarly`] if it stops too early, and
    /// [`Error::InvalidResponse`] if it breaks the protocol.
    pub(crate) async fn receive(&self, mut feed: RecordFeed) -> Result<(), Error> {
        let mut fragments = FragmentReceiver::new(self);
        loop {
            let Some(mut response) = feed.next().await? else {
                let pump = self.pump_id().clone();
                let host = self.inbox.member.host.clone();
                return Err(Error::ClosedTooEarly { pump, host });
            };
            let complete_through = CommitTs::new(response.complete_through);
            let sent_fragments = std::mem::take(&mut response.fragments);
            if response.read_bytes == 0 {
                response.read_bytes =
                    sent_fragments.iter().map(|fragment| fragment.payload.len() as u64).sum();
            }
            // A reader must know of skipped records before it gets later ones.
            if let Some(observer) = &self.observer {
                observer.response_received(&response);
            }
            for fragment in sent_fragments {
                fragments.receive(fragment).await?;
            }
            // The feed cannot be complete up to a record whose fragments are still arriving.
            if let Some(unfinished) = fragments.assembler.unfinished_commit_ts()
                && complete_through >= unfinished
            {
                let why = format!(
                    "it reports all records up to {complete_through} as sent, but the record at \
                     {unfinished} is incomplete"
                );
                return Err(self.invalid_response(why));
            }

            self.inbox.advance(complete_through);
            self.advancer.note_response();
            if self.is_done() {
                return Ok(());
            }
            if response.end {
                let why = format!("it ended the range too early, at {}", self.inbox.position());
                return Err(self.invalid_response(why));
            }
        }
    }

    /// Puts a record into the inbox.
    pub(crate) fn add_record(&self, budgeted: BudgetedRecord) {
        if let Some(observer) = &self.observer {
            observer.record_received(
                self.pump_id(),
                budgeted.record.commit_ts,
                budgeted.payload_len(),
            );
        }
        self.inbox.add_record(budgeted);
    }

    /// Whether a bounded range was received to its end.
    pub(crate) fn is_done(&self) -> bool {
        self.through.is_some_and(|through| self.inbox.position() >= through)
    }

    pub(crate) fn invalid_response(&self, why: String) -> Error {
        Error::InvalidResponse { pump: self.pump_id().clone(), after: self.inbox.position(), why }
    }

    /// Waits until `bytes` of the budget are free.
    pub(crate) async fn reserve_memory(&self, permit: &mut Permit, bytes: usize) {
        if self.memory_budget.try_reserve(permit, bytes) {
            return;
        }
        self.inbox.wake_stream();
        self.inbox.set_connected("waiting for room in the memory budget");
        self.memory_budget.reserve(permit, bytes).await;
        self.inbox.set_connected("connected, receiving");
    }

    /// Waits until `bytes` on the disk are free for large transactions.
    pub(crate) async fn reserve_disk(&self, permit: &mut Permit, bytes: usize) {
        if self.disk_budget.try_reserve(permit, bytes) {
            return;
        }
        self.inbox.wake_stream();
        self.inbox.set_connected("waiting until large transactions before this one are applied");
        self.disk_budget.reserve(permit, bytes).await;
        self.inbox.set_connected("connected, receiving a large transaction");
    }
}

/// Joins fragments into records, and reserves memory and disk space for them.
struct FragmentReceiver<'a> {
    receiver: &'a Receiver,
    /// The last record from earlier connections. The pump sends all records of its commit_ts again,
    /// and the records up to this one are skipped.
    received_before: RecordId,
    assembler: Assembler,
    permit: Permit,
    oversize_logged: bool,
    /// The file for the transaction, once it is known to be large.
    spool_file: Option<Spool>,
    disk_permit: Permit,
}

impl<'a> FragmentReceiver<'a> {
    fn new(receiver: &'a Receiver) -> Self {
        FragmentReceiver {
            receiver,
            received_before: receiver.inbox.received_through(),
            assembler: Assembler::default(),
            permit: Permit::default(),
            oversize_logged: false,
            spool_file: None,
            disk_permit: Permit::default(),
        }
    }

    /// Moves the fragments of a large transaction from memory into its file.
    async fn spool_fragments(&mut self) -> Result<(), Error> {
        let Some(directory) = &self.receiver.spool_dir else { return Ok(()) };
        if self.spool_file.is_none() && self.assembler.payload_bytes() <= LARGE_PAYLOAD_BYTES {
            return Ok(());
        }
        self.receiver.reserve_disk(&mut self.disk_permit, self.assembler.payload_bytes()).await;
        let appended =
            directory.append(self.spool_file.take(), self.assembler.take_payload()).await;
        self.spool_file = Some(appended.map_err(Error::spool_failed)?);
        self.permit.shrink_to(RECORD_OVERHEAD);
        Ok(())
    }

    async fn receive(&mut self, fragment: binlog_proto::store::Fragment) -> Result<(), Error> {
        let id = RecordId {
            commit_ts: CommitTs::new(fragment.commit_ts),
            start_ts: StartTs::new(fragment.start_ts),
        };
        if id <= self.received_before && id.commit_ts > self.received_before.complete_through() {
            return Ok(());
        }
        let overhead = if fragment.sequence == 0 { RECORD_OVERHEAD } else { 0 };
        let bytes = overhead + fragment.payload.len() + fragment.extra.len();
        self.receiver.reserve_memory(&mut self.permit, bytes).await;
        if !self.oversize_logged && self.permit.bytes() > self.receiver.memory_budget.limit() {
            self.oversize_logged = true;
            let budget_bytes = self.receiver.memory_budget.limit();
            let commit_ts = fragment.commit_ts;
            tracing::warn!(
                commit_ts,
                budget_bytes,
                "a transaction is larger than `budget_bytes`, this pump's part of the memory \
                 budget, so it takes more memory than that"
            );
        }
        let previous = self.receiver.inbox.received_through();
        let added = self.assembler.add(fragment, previous);
        let Some(mut record) = added.map_err(|why| self.receiver.invalid_response(why))? else {
            return self.spool_fragments().await;
        };
        let mut spool_file: Option<LargePayload> = None;
        if let Some(unfinished) = self.spool_file.take()
            && let Some(directory) = &self.receiver.spool_dir
        {
            let last_payload = std::mem::take(&mut record.payload);
            self.receiver.reserve_disk(&mut self.disk_permit, last_payload.len()).await;
            let file = directory
                .append(Some(unfinished), vec![last_payload])
                .await
                .map_err(Error::spool_failed)?;
            self.permit.shrink_to(record.memory_bytes());
            self.permit.attach(std::mem::take(&mut self.disk_permit));
            tracing::info!(commit_ts = %record.commit_ts, bytes = file.len(), "wrote a large \
                transaction to a temporary file");
            spool_file = Some(Arc::new(file));
        }
        let permit = std::mem::take(&mut self.permit);
        self.oversize_logged = false;
        let is_beyond_range =
            self.receiver.through.is_some_and(|through| record.commit_ts > through);
        if is_beyond_range || record.is_fake() {
            // A fake binlog only says how far the stream is complete. So does a record beyond the
            // range.
            self.receiver.inbox.advance_to_record(record.id());
        } else {
            self.receiver.add_record(BudgetedRecord { record, permit, spool_file });
        }
        Ok(())
    }
}
