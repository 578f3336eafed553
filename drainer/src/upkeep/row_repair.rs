//! Repairs the rows in which a comparison has found a difference, in batches that fit a pause.

mod attempt;
mod setback;

use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::Value;
use binlog_database::Grants;
use binlog_snapshot::TablePair;
use binlog_types::{Backoff, CommitTs};
use tokio::time::{Instant, sleep};

use self::attempt::{Attempt, SavedTable};
use self::setback::Setback;
use super::access::Access;
use crate::selection::table_name::Name;
use crate::source::failure::Failure;

const MAX_BATCH_KEYS: usize = 250;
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
    /// An operator must help.
    Refused(String),
    /// Only a copy of the whole table can help.
    NeedsCopy(String),
}

/// The repairs during one comparison of a table.
#[derive(Debug)]
pub(super) struct RowRepair {
    access: Arc<Access>,
    name: Name,
    saved: Option<SavedTable>,
    /// Halves after a batch that was too large, and grows slowly after a success.
    batch_keys: usize,
    written_rows: u64,
}

impl RowRepair {
    pub(super) fn new(access: &Arc<Access>, name: &Name) -> Self {
        RowRepair {
            access: Arc::clone(access),
            name: name.clone(),
            saved: None,
            batch_keys: MAX_BATCH_KEYS,
            written_rows: 0,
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
        let mut rest = keys.as_slice();
        while !rest.is_empty() {
            match Box::pin(self.repair_first(table, defined_at, rest)).await {
                Ok(count) => rest = &rest[count..],
                Err(setback) => return Box::pin(self.give_up(table, setback)).await,
            }
        }
        Ok(RepairOutcome::Equal)
    }

    /// Repairs a batch from the start of `keys`, and returns its length.
    async fn repair_first(
        &mut self,
        table: &TablePair,
        defined_at: CommitTs,
        keys: &[Vec<Value>],
    ) -> Result<usize, Setback> {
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
            match Box::pin(attempt.run(&mut self.saved)).await {
                Ok(rows) => {
                    self.written_rows += rows.total();
                    self.batch_keys = MAX_BATCH_KEYS.min(self.batch_keys + count.div_ceil(8));
                    return Ok(count);
                }
                Err(Setback::TooLarge) if count > 1 => self.batch_keys = count / 2,
                Err(Setback::TooSlow) if count > 1 && Instant::now() < deadline => {
                    self.batch_keys = count / 2;
                }
                Err(why @ (Setback::TooSlow | Setback::Failed(Failure::Transient(_))))
                    if Instant::now() < deadline =>
                {
                    timeouts = if matches!(why, Setback::TooSlow) { timeouts + 1 } else { 0 };
                    tracing::info!(table = %self.name, %why, "trying the repair again");
                    sleep(backoff.next_pause()).await;
                }
                Err(setback) => return Err(setback),
            }
        }
    }

    async fn give_up(&self, table: &TablePair, setback: Setback) -> Result<RepairOutcome, Failure> {
        let why = setback.to_string();
        match setback {
            Setback::TooLarge | Setback::NeedsCopy(_) => Ok(RepairOutcome::NeedsCopy(why)),
            Setback::TooSlow => Err(Failure::Transient(why)),
            Setback::Denied(_) => {
                let advice = self.advice_on_grants(table).await?;
                Ok(RepairOutcome::Refused(advice.unwrap_or(why)))
            }
            Setback::Failed(Failure::Permanent(_)) => Ok(RepairOutcome::Refused(why)),
            Setback::Failed(failure) => Err(failure),
        }
    }

    async fn advice_on_grants(&self, table: &TablePair) -> Result<Option<String>, Failure> {
        let mut session = self.access.session().await?;
        let mut grants = Grants::of(&mut session).await?;
        session.close().await;
        let own_schema = &self.access.context.settings.checkpoint_schema;
        grants.require(&ROW_PRIVILEGES, &table.target.schema, Some(&table.target.table.name));
        grants.require(&ROW_PRIVILEGES, own_schema, None);
        grants.require(&["CREATE", "DROP"], own_schema, None);
        let missing = grants.missing().join(" ");
        let advice = format!("a repair needs more privileges. Run in the destination: {missing}");
        Ok((!missing.is_empty()).then_some(advice))
    }
}
