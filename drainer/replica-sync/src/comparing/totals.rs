//! Accumulates the results of a table's ranges, submits the differing rows for repair, and saves
//! the progress.
//!
//! The saved progress never covers a row that is still awaiting repair.

use std::sync::atomic::Ordering;
use std::time::Duration;

use binlog_catalog::Value;
use binlog_snapshot::{CompareProgress, ComparedRange, RangeComparison};
use binlog_types::CommitTs;
use binlog_upstream::Failure;
use tokio::time::Instant;

use super::compared_table::ComparedTable;
use super::verdict::{Outcome, Verdict};
use crate::row_repair::{RepairOutcome, RowRepair};
use crate::table_states::CompareRequest;
use crate::{planning, repairs};

/// Wrong rows are collected up to this number, or for this time, so that they share a pause.
const BATCH_ROWS: usize = 2000;
const BATCH_TIME: Duration = Duration::from_secs(3);
/// Up to this many rows are always repaired one by one.
const FEW_ROWS: u64 = 1000;
/// After this many refused batches in a row, the rest of the table is only compared.
const MAX_REFUSALS: u32 = 10;

pub(super) struct RangeTotals<'a> {
    compared_table: &'a ComparedTable<'a>,
    progress: CompareProgress,
    saved_at: Instant,
    /// `None` if no row is to be repaired.
    repair: Option<&'a mut RowRepair>,
    waiting_keys: Vec<Vec<Value>>,
    refusals: u32,
    reason_to_copy: Option<String>,
}

impl<'a> RangeTotals<'a> {
    /// Continues the saved progress, or begins anew if that is void.
    pub(super) fn open(
        compared_table: &'a ComparedTable<'a>,
        comparison: &RangeComparison,
        request: CompareRequest,
        repair: &'a mut RowRepair,
    ) -> Self {
        let name = compared_table.name;
        let mut progress = comparison.beginning(compared_table.defined_at);
        let saved = compared_table.access.context.tables.with(name, |state| state.progress.clone());
        if let Some(saved) = saved.flatten() {
            match resume(compared_table, comparison, request, &saved) {
                Err(why) => {
                    tracing::info!(table = %name, why, "the comparison begins again");
                    progress.repaired_rows = saved.repaired_rows;
                }
                Ok(resumed) => {
                    tracing::info!(table = %name, rows = saved.rows(), "the comparison resumes");
                    progress = resumed;
                }
            }
        }
        let mut totals = RangeTotals {
            compared_table,
            progress,
            saved_at: Instant::now(),
            repair: request.repairs.then_some(repair),
            waiting_keys: Vec::new(),
            refusals: 0,
            reason_to_copy: None,
        };
        compared_table.rows.store(totals.progress.rows(), Ordering::Relaxed);
        totals.save();
        totals
    }

    pub(super) fn progress(&self) -> &CompareProgress {
        &self.progress
    }

    pub(super) fn needs_copy(&self) -> bool {
        self.reason_to_copy.is_some()
    }

    /// Adds the next range.
    pub(super) async fn add(&mut self, range: ComparedRange) -> Result<(), Failure> {
        self.compared_table.expect_unchanged()?;
        if has_doubt_after(self.compared_table, self.progress.as_of) {
            return Err(Failure::Outdated("the table has a new doubt".to_owned()));
        }
        range.add_to(&mut self.progress);
        self.compared_table.rows.store(self.progress.rows(), Ordering::Relaxed);
        if self.repair.is_some() {
            self.reason_to_copy = self.find_reason_to_copy(&range).await?;
            self.waiting_keys.extend(range.wrong_keys);
        } else if range.has_invalid_key || !range.wrong_keys.is_empty() {
            self.progress.has_skipped_repairs = true;
        }
        if self.waiting_keys.len() >= BATCH_ROWS || self.saved_at.elapsed() >= BATCH_TIME {
            self.repair_waiting_rows().await?;
        }
        if self.waiting_keys.is_empty() && !self.needs_copy() {
            self.save();
        }
        Ok(())
    }

    /// Repairs the last rows, and returns the verdict.
    pub(super) async fn close(mut self) -> Result<Verdict, Failure> {
        self.repair_waiting_rows().await?;
        let CompareProgress { as_of, findings, repaired_rows, refusal, .. } = self.progress;
        let outcome = if self.reason_to_copy.is_some() {
            Outcome::NeedsCopy
        } else if refusal.is_some() || self.progress.has_skipped_repairs {
            Outcome::Differs { refusal }
        } else if findings.wrong_rows > 0 || repaired_rows > 0 {
            Outcome::Repaired
        } else {
            Outcome::Equal
        };
        let differences = match self.reason_to_copy {
            Some(reason) => findings.examples_below(reason),
            None => findings.differences(),
        };
        let mut notes = findings.notes();
        if repaired_rows > 0 && outcome != Outcome::Repaired {
            notes.push(format!(
                "the drainer has repaired {repaired_rows} of the rows that differed. Another \
                 comparison names those that are left"
            ));
        }
        Ok(Verdict { as_of, outcome, differences, notes, repaired_rows })
    }

    fn save(&mut self) {
        let ComparedTable { access, name, defined_at, .. } = self.compared_table;
        access.context.tables.with(name, |state| {
            // After a DDL, the name may be another table's. After a cancel, there is no request.
            if state.changed_at <= *defined_at && state.comparison.is_some() {
                state.progress = Some(self.progress.clone());
            }
        });
        self.saved_at = Instant::now();
    }

    async fn find_reason_to_copy(&self, range: &ComparedRange) -> Result<Option<String>, Failure> {
        if range.has_invalid_key {
            return Ok(Some("a key in the downstream is no value of its type".to_owned()));
        }
        let findings = &self.progress.findings;
        let wrong = findings.wrong_rows;
        let compared = findings.source_rows.max(findings.replica_rows).max(wrong);
        // The last condition keeps damage at the start of a large table from deciding alone.
        let is_mostly_wrong = wrong > FEW_ROWS
            && wrong > compared / 2
            && is_copy_promising(self.compared_table)
            && wrong > self.compared_table.expected_rows().await? / 10;
        Ok(is_mostly_wrong.then(|| format!("{wrong} of the first {compared} rows differ")))
    }

    async fn repair_waiting_rows(&mut self) -> Result<(), Failure> {
        if self.waiting_keys.is_empty() || self.needs_copy() {
            return Ok(());
        }
        let Some(repair) = &mut self.repair else { return Ok(()) };
        let ComparedTable { snapshots, name, table, defined_at, .. } = self.compared_table;
        let keys = std::mem::take(&mut self.waiting_keys);
        let written_before = repair.written_rows();
        let outcome = repair.run(table, *defined_at, keys).await;
        let written = repair.written_rows() - written_before;
        snapshots.outdate(name);
        self.count_repaired_rows(written);
        match outcome {
            Ok(RepairOutcome::Equal) => self.refusals = 0,
            Ok(RepairOutcome::RowsRefused(why)) => {
                self.progress.refusal.get_or_insert(why);
                self.refusals = 0;
            }
            Ok(RepairOutcome::NeedsCopy(why)) => self.reason_to_copy = Some(why),
            Ok(RepairOutcome::Refused(why)) | Err(Failure::Permanent(why)) => {
                self.progress.refusal.get_or_insert(why);
                self.refusals += 1;
                if self.refusals == MAX_REFUSALS {
                    self.repair = None;
                }
            }
            Err(failure) => return Err(failure),
        }
        Ok(())
    }

    /// Saves the count at once, because another attempt would find these rows equal.
    fn count_repaired_rows(&mut self, rows: u64) {
        self.progress.repaired_rows += rows;
        self.compared_table.access.context.tables.with(self.compared_table.name, |state| {
            if let Some(saved) = &mut state.progress {
                saved.repaired_rows = self.progress.repaired_rows;
            }
        });
    }
}

/// Whether the table may get an automatic copy, and its last one has not failed. Otherwise single
/// rows are the only way, however many differ.
fn is_copy_promising(ComparedTable { access, name, .. }: &ComparedTable<'_>) -> bool {
    let doubts = access.doubts_about(name);
    access.context.tables.lock().get(name).is_some_and(|state| {
        let last_requested_at = state.repairs.last().copied();
        last_requested_at <= state.copied_as_of
            && repairs::has_quota(state, &planning::policy(access, state, &doubts, false))
    })
}

/// Whether the replication has reached a suspect flag for the table that began after `as_of`. If
/// the cause of an older one recurs, the comparison goes on, but its result does not end that
/// suspect flag.
fn has_doubt_after(
    ComparedTable { access, name, .. }: &ComparedTable<'_>,
    as_of: CommitTs,
) -> bool {
    let applied = access.context.replication.applied_through();
    access.doubts_about(name).iter().any(|doubt| as_of < doubt.since && doubt.since <= applied)
}

/// Returns the progress with which to go on, or why `saved` is void.
fn resume(
    compared_table: &ComparedTable<'_>,
    comparison: &RangeComparison,
    request: CompareRequest,
    saved: &CompareProgress,
) -> Result<CompareProgress, &'static str> {
    let progress =
        comparison.resume(saved).ok_or("a DDL has changed the table's rows, columns or key")?;
    if saved.as_of < request.at {
        Err("a newer request has arrived")
    } else if has_doubt_after(compared_table, saved.as_of) {
        Err("a doubt may concern the compared rows")
    } else if request.repairs && saved.has_skipped_repairs && saved.refusal.is_none() {
        Err("the wrong rows are now to be repaired")
    } else {
        Ok(progress)
    }
}
