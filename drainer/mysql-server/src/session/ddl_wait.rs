//! Prevents statements from reading at a snapshot timestamp in the middle of a DDL.
//!
//! A DDL gets its commit_ts at the end of its job, but its effect becomes visible in TiDB a few
//! steps earlier. A client that read the table in between would see the DDL twice: in its snapshot,
//! and again in the binlog.

use std::time::Duration;

use binlog_catalog::meta::JobStep;
use binlog_catalog::names::QualifiedName;
use binlog_mysql_query::schema::RequiredMetadata;
use tokio::time::{Instant, sleep};

use crate::moments::moment::Moment;
use crate::server::Server;
use crate::tidb::Tidb;
use crate::wire::CommandError;

/// How long a statement waits for a DDL on a table that it needs.
const MAX_WAIT: Duration = Duration::from_secs(20);
/// How long a lock or a snapshot waits for DDLs on the other tables, which it may need later.
const MAX_WAIT_FOR_OTHERS: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The tables whose definitions or rows a statement needs.
#[derive(Clone, Copy)]
pub(super) enum Concern<'a> {
    Nothing,
    Needed(&'a RequiredMetadata),
    /// These must exist.
    Named(&'a [QualifiedName]),
    Everything,
}

impl Concern<'_> {
    /// Describes the DDL that prevents reading these tables at `moment`, if there is one.
    pub(super) async fn obstacle(
        self,
        server: &Server,
        tidb: &mut Tidb<'_>,
        moment: &Moment,
    ) -> Result<Option<String>, CommandError> {
        if server.source.is_none() {
            return Ok(None);
        }
        let catalog = server.catalog(moment).await?;
        let tables = match self {
            Concern::Nothing => Vec::new(),
            Concern::Needed(needs) => catalog.concerned_tables(needs),
            Concern::Named(names) => names
                .iter()
                .map(|name| catalog.source_table(&name.database, &name.table))
                .collect::<Result<_, _>>()?,
            Concern::Everything => {
                // This also finds the tables and databases that the catalog has just lost.
                if tidb.jobs(moment).await?.iter().flatten().any(JobStep::is_done) {
                    return Ok(Some("a DDL is ending".to_owned()));
                }
                catalog.source_tables().collect()
            }
        };
        if tables.is_empty() {
            return Ok(None);
        }
        let jobs = tidb.jobs(moment).await?;
        let changing = tables.into_iter().find(|table| {
            // An added index shows only when its job is done.
            let shows = |job: &JobStep| {
                job.may_have_changed(table) || (job.is_done() && job.table_id == table.table.id.0)
            };
            jobs.iter().any(|job| job.as_ref().is_none_or(shows))
        });
        let routes = &server.context.files.routes;
        Ok(changing
            .map(|table| format!("a DDL is changing {}", routes.target(&QualifiedName::of(table)))))
    }
}

/// The search of one statement for a fit moment.
pub(super) struct DdlWait<'a> {
    server: &'a Server,
    started_at: Instant,
}

impl<'a> DdlWait<'a> {
    pub(super) fn begin(server: &'a Server) -> Self {
        DdlWait { server, started_at: Instant::now() }
    }

    /// What a lock or a snapshot still waits for, because later statements may need it.
    pub(super) fn for_later(&self) -> Concern<'static> {
        if self.started_at.elapsed() < MAX_WAIT_FOR_OTHERS && self.server.halt().is_none() {
            Concern::Everything
        } else {
            Concern::Nothing
        }
    }

    /// Waits before the next try. Fails as MySQL does at a metadata lock.
    pub(super) async fn pause(&self, obstacle: &str) -> Result<(), CommandError> {
        if let Some(reason) = self.server.halt() {
            let message = format!("{obstacle} where the binlog ends: {reason}");
            return Err(CommandError::Reply(1105, message));
        }
        if self.started_at.elapsed() >= MAX_WAIT {
            let message = format!("Lock wait timeout exceeded: {obstacle}");
            return Err(CommandError::Reply(1205, message));
        }
        sleep(RETRY_INTERVAL).await;
        Ok(())
    }
}
