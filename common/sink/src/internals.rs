//! Exposes the I/O-free parts of the sink to `testing/simulation`. No other crate may use this
//! module.
//!
//! This module is internal: its items may change in any release.

use std::collections::HashSet;
use std::sync::Arc;

use binlog_catalog::Transaction;
use binlog_sql_client::DbKind;

use crate::ddl::dialect::Dialect;
use crate::dml::batch::Batch;
use crate::mysql::session::server::Server;
use crate::mysql::work::apply::StatementWriter;
use crate::mysql::work::job::Job;
use crate::mysql::work::progress_transaction::TxnPart;
use crate::mysql::work::row_statement::Limits;
use crate::mysql::work::transactions::plan_keyless;
use crate::position::RowProgress;
use crate::schedule::Scheduler;
use crate::sql::layout::Layout;
use crate::{Error, Ticket};

const MAX_BYTES: usize = 1 << 20;

/// The row progress, as persisted downstream.
#[derive(Clone, Copy, Debug, Default)]
pub struct SavedProgress(RowProgress);

/// The statements of a job.
#[derive(Clone, Debug)]
pub enum Statements {
    /// Writes or deletes rows of a table with a key. The statement is idempotent.
    Keyed {
        /// The statement.
        sql: Arc<String>,
        /// The statement to run instead if a key exists already. `None`: that is an error.
        on_duplicate: Option<Arc<String>>,
    },
    /// One transaction that changes keyless tables, and saves the row progress.
    Keyless(Vec<Arc<String>>, SavedProgress),
    /// A job of another kind, as text for an error message.
    Other(String),
}

/// Plans and schedules the jobs of a sink for MariaDB. The caller runs them.
#[derive(Debug)]
pub struct Jobs {
    server: Server,
    scheduler: Scheduler<Job>,
    earlier_progress: SavedProgress,
}

impl Jobs {
    /// Continues after a run that has saved `earlier_progress`.
    pub fn new(earlier_progress: SavedProgress) -> Self {
        let dialect = Dialect::new(DbKind::MariaDb, HashSet::new());
        let version = String::new();
        let server = Server {
            dialect,
            version,
            max_statement_bytes: MAX_BYTES,
            max_packet_bytes: MAX_BYTES,
        };
        Jobs { server, scheduler: Scheduler::new(0), earlier_progress }
    }

    /// Plans jobs with at most `max_rows` rows each.
    pub fn submit(
        &mut self,
        transactions: &[Transaction],
        max_rows: usize,
    ) -> Result<Ticket, Error> {
        let batch = Batch::new(transactions, self.earlier_progress.0, |_, _| false, Layout::new)?;
        let writer = StatementWriter {
            server: &self.server,
            max_rows,
            run_comment: "",
            gets_net_changes: false,
        };
        let mut jobs = Vec::new();
        for table in &batch.keyed {
            writer.plan_table(table, &mut jobs)?;
        }
        let unsure_through = binlog_types::CommitTs::ZERO;
        let limits =
            Limits { max_statement_bytes: MAX_BYTES, max_packet_bytes: MAX_BYTES, unsure_through };
        plan_keyless(
            &batch.keyless,
            max_rows.saturating_mul(crate::dml::ordered_change::KEY_BYTES),
            limits,
            &mut jobs,
        )?;
        Ok(Ticket(self.scheduler.add(jobs)))
    }

    /// Takes the oldest job that may run, with its number.
    pub fn take_ready_job(&mut self) -> Option<(u64, Statements)> {
        let (id, job) = self.scheduler.take_ready_job()?;
        Some((id, statements(&job).unwrap_or_else(|| Statements::Other(format!("{job:?}")))))
    }

    /// Records that a job has finished.
    pub fn finish(&mut self, id: u64) {
        self.scheduler.finish(id);
    }

    /// The highest ticket up to which all jobs have finished.
    pub fn last_done_ticket(&self) -> Ticket {
        Ticket(self.scheduler.last_done_ticket())
    }
}

fn statements(job: &Job) -> Option<Statements> {
    match job {
        Job::Rows(rows) => Some(Statements::Keyed {
            sql: Arc::clone(&rows.sql),
            on_duplicate: rows.overwriting_sql(),
        }),
        Job::ProgressTransaction(transaction) => {
            let sql = |part: &TxnPart| {
                if let TxnPart::Sql { sql, .. } = part { Some(Arc::clone(sql)) } else { None }
            };
            let statements = transaction.parts.iter().map(sql).collect::<Option<_>>()?;
            Some(Statements::Keyless(statements, SavedProgress(transaction.progress_after?)))
        }
        Job::Fence | Job::SingleRows(_) | Job::Large(_) | Job::Ddl(_) => None,
    }
}
