//! The snapshot of a session: a position in the binlog files, and the source's tables at the same
//! commit_ts.

use std::time::Duration;

use binlog_database::names::{backtick, mysql_table};
use binlog_formats::mysql_binlog::Point;
use binlog_snapshot::{SnapshotReader, text};
use binlog_types::CommitTs;
use tokio::time::{Instant, sleep, timeout};

use super::catalog::Catalog;
use super::server::Server;
use super::statement::Select;
use super::wire::{CommandError, Wire};
use crate::selection::table_name::Name;
use crate::source::expect_no_ddl;
use crate::source::failure::Failure;
use crate::source::gc::GcHold;

/// How long a session waits for the files to reach the current time. After that, it takes an older
/// snapshot.
const FRESH_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a session retries to get a snapshot at which no DDL is running.
const DDL_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) struct Snapshot {
    pub(super) point: Point,
    /// Whether the client has been told the snapshot's position.
    pub(super) is_reported: bool,
    /// Since when no command has used the snapshot. `None`: the current command uses it.
    unused_since: Option<Instant>,
    tables: Option<Tables>,
    gc_hold: Option<GcHold>,
}

pub(super) struct Tables {
    pub(super) catalog: Catalog,
    reader: SnapshotReader,
}

impl Snapshot {
    /// Takes a snapshot at the current end of the files. This works while the source is down.
    pub(super) async fn at_end_of_files(server: &Server) -> Result<Self, Failure> {
        Self::wait_for(server, CommitTs::ZERO).await
    }

    /// Takes a current snapshot, and opens its tables. Retries while a DDL is running.
    pub(super) async fn for_reading(server: &Server) -> Result<Self, Failure> {
        let Some(source) = &server.source else {
            return Self::at_end_of_files(server).await;
        };
        let started_at = Instant::now();
        loop {
            let mut snapshot = Self::wait_for(server, source.now().await?).await?;
            match snapshot.tables(server).await {
                Err(Failure::Transient(_)) if started_at.elapsed() < DDL_TIMEOUT => {
                    sleep(Duration::from_millis(100)).await
                }
                Err(failure) => return Err(failure),
                Ok(_) => return Ok(snapshot),
            }
        }
    }

    /// Waits up to [`FRESH_TIMEOUT`] for the files to reach `wanted`. Then takes a snapshot at
    /// their end.
    async fn wait_for(server: &Server, wanted: CommitTs) -> Result<Self, Failure> {
        let mut tails = server.context.binlog_tail.subscribe();
        let reached = tails
            .wait_for(|tail| tail.moment.as_ref().is_some_and(|moment| moment.commit_ts >= wanted));
        drop(timeout(FRESH_TIMEOUT, reached).await);
        let point = tails.borrow().moment.clone();
        let point = point.ok_or_else(|| {
            Failure::Transient(format!(
                "the drainer has just started, and waits for {}",
                server.context.waits_for()
            ))
        })?;
        let gc_hold =
            timeout(FRESH_TIMEOUT, server.hold_gc(point.commit_ts)).await.ok().and_then(Result::ok);
        Ok(Snapshot { point, is_reported: false, unused_since: None, tables: None, gc_hold })
    }

    /// Releases the tables and the hold on TiKV's GC if no command has used them for `limit`.
    /// Otherwise, a client that only pings would hold GC forever. Call this after each command.
    pub(super) fn release_if_unused(&mut self, limit: Duration) {
        let unused_since = *self.unused_since.get_or_insert_with(Instant::now);
        if unused_since.elapsed() > limit {
            self.tables = None;
            self.gc_hold = None;
        }
    }

    /// Returns the tables of the snapshot. Connects to the source on first use.
    pub(super) async fn tables(&mut self, server: &Server) -> Result<&mut Tables, Failure> {
        self.unused_since = None;
        let tables = match self.tables.take() {
            Some(tables) => tables,
            None => {
                let source = server.source()?;
                let at = self.point.commit_ts;
                self.gc_hold = Some(server.hold_gc(at).await?);
                let schema = source.schema(at).await?;
                let mut reader = source.reader_at(at).await?;
                expect_no_ddl(&mut reader, &schema.tables()).await?;
                // `expect_no_ddl` allows ADD INDEX. But once that job is done, the schema shows the
                // index before the binlog has its DDL. A replica would then add the index twice.
                let jobs = reader.running_ddl_jobs().await?;
                if jobs.into_iter().any(|job| {
                    binlog_catalog::meta::JobStep::parse(job.into()).is_ok_and(|job| job.is_done())
                }) {
                    return Err(Failure::Transient("a DDL is ending".to_owned()));
                }
                Tables { catalog: Catalog::new(&server.context, &schema)?, reader }
            }
        };
        Ok(self.tables.insert(tables))
    }
}

impl Tables {
    /// Passes a query on to the source, and its rows to the client.
    pub(super) async fn select(
        &mut self,
        wire: &mut Wire,
        name: &Name,
        select: &Select<'_>,
        time_zone: &str,
    ) -> Result<(), CommandError> {
        let table = &self.catalog.table(name)?.source;
        let sql = select.for_source(&format!(
            "{} AS {}",
            mysql_table(&table.schema, &table.table.name),
            backtick(&name.table)
        ))?;
        let (columns, mut rows) =
            self.reader.select(sql, time_zone).await.map_err(Failure::from)?;
        wire.out.columns(&columns, |name| table.table.column(name)?.ty.flen.try_into().ok());
        while let Some(row) = rows.next().await.map_err(Failure::from)? {
            wire.out.row((0..columns.len()).map(|index| text(&row, index)));
            if wire.out.is_full() {
                wire.flush().await?;
            }
        }
        wire.out.eof();
        Ok(())
    }
}
