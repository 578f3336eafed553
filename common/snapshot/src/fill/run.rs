//! The resources shared by the tasks of one fill run: connections, memory and counters.
//!
//! A task always acquires them in the same order: a reader, then memory, then a writer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use binlog_sql_client::{DbKind, Session};
use binlog_types::TableId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::pool::{Lease, Pool};
use super::progress::{FilledTable, ProgressTable};
use super::settings::Fill;
use crate::error::Error;
use crate::ranges::Side;
use crate::reader::SnapshotReader;

/// Few readers are enough, because one reader keeps several writers busy.
pub(super) const MAX_READERS: usize = 4;
const MAX_WRITERS: usize = 32;
/// The pages of one lane have adjacent keys. More writers would only slow InnoDB down.
const INNODB_WRITERS_PER_LANE: usize = 2;
/// Limits the values that the writers hold. As rows and as SQL, they take a few times as much.
const MAX_WRITING_BYTES: usize = 16 << 20;

pub(super) struct Run {
    pub(super) fill: Fill,
    pub(super) progress: ProgressTable,
    pub(super) writers_per_lane: usize,
    readers: Pool<Side>,
    writers: Pool<Session>,
    memory: Arc<Semaphore>,
    /// The bytes that are committed, or about to be.
    bytes: AtomicU64,
}

impl Run {
    pub(super) async fn open(fill: &Fill) -> Result<Self, Error> {
        let mut session = Session::open(&fill.destination).await.map_err(Error::copy)?;
        let progress = ProgressTable::new(&session, &fill.own_schema, fill.id);
        progress.create(&mut session).await?;
        let writers = if session.is_sqlite() { 1 } else { fill.writers.clamp(1, MAX_WRITERS) };
        let writers_per_lane = match session.kind() {
            DbKind::MySql | DbKind::MariaDb => INNODB_WRITERS_PER_LANE,
            DbKind::TiDb | DbKind::Sqlite => writers,
        };
        Ok(Run {
            fill: fill.clone(),
            progress,
            writers_per_lane,
            readers: Pool::new(writers.min(MAX_READERS), Vec::new()),
            writers: Pool::new(writers, vec![session]),
            memory: Arc::new(Semaphore::new(MAX_WRITING_BYTES)),
            bytes: AtomicU64::new(0),
        })
    }

    pub(super) async fn reader(&self) -> Result<Lease<Side>, Error> {
        let Fill { source, snapshot, .. } = &self.fill;
        let connect =
            async { SnapshotReader::connect_at(source, *snapshot).await.map(Side::Server) };
        self.readers.take(connect).await
    }

    pub(super) async fn writer(&self) -> Result<Lease<Session>, Error> {
        let connect = async { Session::open(&self.fill.destination).await.map_err(Error::copy) };
        self.writers.take(connect).await
    }

    /// Sets the counters to what the destination has, and returns the finished tables.
    pub(super) async fn read_progress(&self) -> Result<BTreeMap<TableId, FilledTable>, Error> {
        let mut session = self.writer().await?;
        let totals = self.progress.totals(&mut session).await?;
        self.fill.rows.store(totals.rows, Ordering::Relaxed);
        self.bytes.store(totals.bytes, Ordering::Relaxed);
        let finished = self.progress.finished(&mut session).await?;
        session.give_back();
        Ok(finished)
    }

    /// Counts a page against [`Fill::max_bytes`], and waits until there is memory to write it.
    pub(super) async fn admit(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Error> {
        let before = self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        if let Some(limit) = self.fill.max_bytes
            && before + bytes as u64 > limit
        {
            return Err(Error::CopyTooLarge { limit });
        }
        let permits = bytes.min(MAX_WRITING_BYTES) as u32;
        let memory = Arc::clone(&self.memory).acquire_many_owned(permits).await;
        memory.map_err(|_| Error::ReceiverClosed)
    }

    pub(super) async fn close(&self) {
        for reader in self.readers.take_idle() {
            reader.close().await;
        }
        for session in self.writers.take_idle() {
            session.close().await;
        }
    }
}
