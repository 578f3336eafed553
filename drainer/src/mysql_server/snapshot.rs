//! The moment of a session: a point in the files, and the source's tables at its commit_ts.

use std::sync::Arc;
use std::time::Duration;

use binlog_database::names::{backtick, mysql_table};
use binlog_formats::mysql_binlog::Point;
use binlog_snapshot::{SnapshotReader, text};
use binlog_types::CommitTs;
use tokio::time::{Instant, sleep, timeout};

use super::catalog::Catalog;
use super::server::Server;
use super::statement::Select;
use super::wire::{Refusal, Wire};
use crate::selection::table_name::Name;
use crate::source::expect_no_ddl;
use crate::source::failure::Failure;

/// How long a session waits for the files to reach the present. After that, it takes an earlier
/// moment.
const FRESH_TIMEOUT: Duration = Duration::from_secs(5);
/// How long it waits for a moment without a running DDL.
const DDL_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) struct Snapshot {
    pub(super) point: Point,
    /// Whether the client has been told its position.
    pub(super) is_reported: bool,
    /// `None`: the present command uses it.
    unused_since: Option<Instant>,
    tables: Option<Tables>,
    hold: Option<Arc<()>>,
}

pub(super) struct Tables {
    pub(super) catalog: Catalog,
    reader: SnapshotReader,
}

impl Snapshot {
    /// Takes the present end of the files. This works while the source is down.
    pub(super) async fn of_files(server: &Server) -> Result<Self, Failure> {
        Self::after(server, CommitTs::ZERO).await
    }

    /// Takes a moment at which the tables can be read.
    pub(super) async fn for_reading(server: &Server) -> Result<Self, Failure> {
        let (Some(source), started_at) = (&server.source, Instant::now()) else {
            return Self::of_files(server).await;
        };
        loop {
            let mut snapshot = Self::after(server, source.now().await?).await?;
            match snapshot.tables(server).await {
                Err(Failure::Passing(_)) if started_at.elapsed() < DDL_TIMEOUT => {
                    sleep(Duration::from_millis(100)).await
                }
                result => return result.map(drop).map(|()| snapshot),
            }
        }
    }

    async fn after(server: &Server, wanted: CommitTs) -> Result<Self, Failure> {
        let mut tails = server.context.binlog_tail.subscribe();
        drop(
            timeout(
                FRESH_TIMEOUT,
                tails.wait_for(|tail| {
                    tail.moment.as_ref().is_some_and(|moment| moment.commit_ts >= wanted)
                }),
            )
            .await,
        );
        let point = tails.borrow().moment.clone();
        let point = point.ok_or_else(|| {
            Failure::Passing(format!(
                "the drainer has just started, and waits for {}",
                server.context.waits_for()
            ))
        })?;
        let hold =
            timeout(FRESH_TIMEOUT, server.hold(point.commit_ts)).await.ok().and_then(Result::ok);
        Ok(Snapshot { point, is_reported: false, unused_since: None, tables: None, hold })
    }

    /// Call this after each command. A client that only pings must not hold TiKV's GC for ever.
    pub(super) fn release_if_unused(&mut self, limit: Duration) {
        if self.unused_since.get_or_insert_with(Instant::now).elapsed() > limit {
            self.tables = None;
            self.hold = None;
        }
    }

    pub(super) async fn tables(&mut self, server: &Server) -> Result<&mut Tables, Failure> {
        self.unused_since = None;
        let tables = match self.tables.take() {
            Some(tables) => tables,
            None => {
                let source = server.source()?;
                let at = self.point.commit_ts;
                self.hold = Some(server.hold(at).await?);
                let schema = source.schema(at).await?;
                let mut reader = source.reader_at(at).await?;
                expect_no_ddl(&mut reader, &schema.tables()).await?;
                // A replica cannot add an index twice, so the last step of ADD INDEX counts, too.
                let jobs = reader.running_ddl_jobs().await?;
                if jobs.into_iter().any(|job| {
                    binlog_catalog::meta::JobStep::parse(job.into()).is_ok_and(|job| job.is_done())
                }) {
                    return Err(Failure::Passing("a DDL is ending".to_owned()));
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
    ) -> Result<(), Refusal> {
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
