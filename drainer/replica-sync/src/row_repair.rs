//! Repairs the rows that a consistency check has found to differ, in batches small enough for one
//! replication pause.

mod attempt;
mod batch_failure;

use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::Value;
use binlog_catalog::names::QualifiedName;
use binlog_snapshot::TablePair;
use binlog_sql_client::Grants;
use binlog_types::{Backoff, CommitTs};
use binlog_upstream::Failure;
use tokio::time::{Instant, sleep};

use self::attempt::{Attempt, SMALL_BATCH_KEYS, SavedTable};
use self::batch_failure::BatchFailure;
use super::access::Access;

const MAX_BATCH_KEYS: usize = 250;
/// Finding a refused row takes up to 16 pauses. After this many rows, a refused batch stays as it
/// is, because a column that is too narrow may refuse every row.
const MAX_REFUSED_ROWS: usize = 50;
/// How long to try a batch while its rows are locked, or a server is down.
const PATIENCE: Duration = Duration::from_secs(20);
const FIRST_WAIT: Duration = Duration::from_millis(200);
const MAX_WAIT: Duration = Duration::from_secs(4);
const ROW_PRIVILEGES: [&str; 4] = ["SELECT", "INSERT", "UPDATE", "DELETE"];

/// How the repair of some keys has ended. Batches before a failed one stay repaired.
#[derive(Debug)]
pub(super) enum RepairOutcome {
    /// All rows were read back, and equal the source's.
    Equal,
    /// The destination refuses some rows, but other keys are worth a try.
    RowsRefused(String),
    /// An operator must help.
    Refused(String),
    /// Only a copy of the whole table can help.
    NeedsCopy(String),
}

/// The keys of one transaction.
struct Batch {
    length: usize,
    /// Why it was rolled back.
    refusal: Option<String>,
}

/// The repairs during one comparison of a table.
#[derive(Debug)]
pub(super) struct RowRepair {
    access: Arc<Access>,
    name: QualifiedName,
    saved: Option<SavedTable>,
    /// Shrinks after a batch that was too large, and grows slowly after a success.
    batch_keys: usize,
    written_rows: u64,
    refused_rows: usize,
}

impl RowRepair {
    pub(super) fn new(access: &Arc<Access>, name: &QualifiedName) -> Self {
        RowRepair {
            access: Arc::clone(access),
            name: name.clone(),
            saved: None,
            batch_keys: MAX_BATCH_KEYS,
            written_rows: 0,
            refused_rows: 0,
        }
    }

    /// The rows of all transactions that are known to have committed.
    pub(super) fn written_rows(&self) -> u64 {
        self.written_rows
    }

    /// Gives `keys` the source's rows. `table` is the definition at `defined_at`. Cancel safe, and
    /// may be repeated after a failure.
    pub(super) async fn run(
        &mut self,
        table: &TablePair,
        defined_at: CommitTs,
        keys: Vec<Vec<Value>>,
    ) -> Result<RepairOutcome, Failure> {
        let written_before = self.written_rows;
        let mut first_refusal = None;
        // The last part is next.
        let mut parts = vec![keys.as_slice()];
        while let Some(part) = parts.pop() {
            if part.is_empty() {
                continue;
            }
            let batch = match self.repair_first(table, defined_at, part).await {
                Ok(batch) => batch,
                Err(batch_failure) => return self.give_up(table, batch_failure).await,
            };
            let (tried, rest) = part.split_at(batch.length);
            parts.push(rest);
            let Some(why) = batch.refusal else { continue };
            if tried.len() > 1 && self.looks_for_refused_rows() {
                let (first, second) = tried.split_at(tried.len() / 2);
                parts.extend([second, first]);
            } else {
                self.count_refused_row();
                first_refusal.get_or_insert(why);
            }
        }
        let is_worth_going_on = self.looks_for_refused_rows() || self.written_rows > written_before;
        Ok(match first_refusal {
            None => RepairOutcome::Equal,
            Some(why) if is_worth_going_on => RepairOutcome::RowsRefused(why),
            Some(why) => RepairOutcome::Refused(why),
        })
    }

    fn looks_for_refused_rows(&self) -> bool {
        self.refused_rows < MAX_REFUSED_ROWS
    }

    fn count_refused_row(&mut self) {
        self.refused_rows += 1;
        if self.refused_rows == MAX_REFUSED_ROWS {
            tracing::warn!(
                table = %self.name,
                "the downstream has refused {MAX_REFUSED_ROWS} rows. From here on, a batch with \
                 a refused row stays unrepaired as a whole"
            );
        }
    }

    /// Repairs a batch from the start of `keys`.
    async fn repair_first(
        &mut self,
        table: &TablePair,
        defined_at: CommitTs,
        keys: &[Vec<Value>],
    ) -> Result<Batch, BatchFailure> {
        let deadline = Instant::now() + PATIENCE;
        let mut backoff = Backoff::new(FIRST_WAIT, MAX_WAIT);
        let mut timeouts = 0;
        loop {
            let count = keys.len().min(self.batch_keys);
            let keys = &keys[..count];
            let attempt = Attempt {
                access: &self.access,
                name: &self.name,
                table,
                defined_at,
                keys,
                timeouts,
            };
            match attempt.run(&mut self.saved).await {
                Ok(rows) => {
                    self.written_rows += rows.total();
                    self.batch_keys = MAX_BATCH_KEYS.min(self.batch_keys + count.div_ceil(8));
                    return Ok(Batch { length: count, refusal: None });
                }
                Err(BatchFailure::RowRefused(why)) => {
                    return Ok(Batch { length: count, refusal: Some(why) });
                }
                Err(BatchFailure::TooLarge) if count > 1 => self.batch_keys = count / 2,
                Err(BatchFailure::TooSlow) if count > 1 && Instant::now() < deadline => {
                    self.batch_keys = SMALL_BATCH_KEYS.min(count / 2);
                }
                Err(
                    why @ (BatchFailure::TooSlow | BatchFailure::Failed(Failure::Transient(_))),
                ) if Instant::now() < deadline => {
                    timeouts = if matches!(why, BatchFailure::TooSlow) { timeouts + 1 } else { 0 };
                    tracing::info!(table = %self.name, %why, "trying the repair again");
                    sleep(backoff.next_pause()).await;
                }
                Err(batch_failure) => return Err(batch_failure),
            }
        }
    }

    async fn give_up(
        &self,
        table: &TablePair,
        batch_failure: BatchFailure,
    ) -> Result<RepairOutcome, Failure> {
        let why = batch_failure.to_string();
        match batch_failure {
            BatchFailure::TooLarge | BatchFailure::NeedsCopy(_) => {
                Ok(RepairOutcome::NeedsCopy(why))
            }
            BatchFailure::TooSlow => Err(Failure::Transient(why)),
            BatchFailure::Denied(_) => {
                let advice = self.advice_on_grants(table).await?;
                Ok(RepairOutcome::Refused(advice.unwrap_or(why)))
            }
            BatchFailure::RowRefused(_) | BatchFailure::Failed(Failure::Permanent(_)) => {
                Ok(RepairOutcome::Refused(why))
            }
            BatchFailure::Failed(failure) => Err(failure),
        }
    }

    async fn advice_on_grants(&self, table: &TablePair) -> Result<Option<String>, Failure> {
        let mut session = self.access.session().await?;
        let mut grants = Grants::of(&mut session).await?;
        session.close().await;
        let own_schema = &self.access.context.settings.sink.checkpoint_schema;
        grants.require(&ROW_PRIVILEGES, &table.target.schema, Some(&table.target.table.name));
        grants.require(&ROW_PRIVILEGES, own_schema, None);
        grants.require(&["CREATE", "DROP"], own_schema, None);
        let missing = grants.missing().join(" ");
        let advice = format!("a repair needs more privileges. Run in the downstream: {missing}");
        Ok((!missing.is_empty()).then_some(advice))
    }
}
