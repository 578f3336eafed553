//! Classifies how a transaction that committed while the DDL was running affects the *old rows*:
//! the data that the DDL removed, and that its undo restores. TiDB runs a DDL job in several steps,
//! so such a transaction may or may not have seen that data.

use binlog_anomaly::damage::Damage;
use binlog_catalog::meta::job_type;
use binlog_catalog::{ChangeKind, Column, Ddl, Event, Row, RowChange, Transaction};
use binlog_error::Error;
use binlog_range::{CheckedRange, RangeFeed};
use binlog_types::{ClusterId, CommitTs, Range, SchemaVersion};

use super::replay::{new_image, old_image, value_of};
use crate::run::TableUndo;

/// DROP COLUMN creates four schema versions. Under the last three, TiDB writes rows without the
/// column: see `onDropColumn` in <https://github.com/pingcap/tidb/blob/v7.1.0/ddl/column.go>.
const VERSIONS_WITHOUT_VALUES: i64 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// It changed the old rows exactly as its images show.
    Certain,
    /// It may have changed the old rows, but its images do not show that for certain.
    Possible,
    /// It did not affect the old rows.
    Unrelated,
    /// Neither it nor any later transaction saw the dropped columns.
    TooLate,
}

/// What is known about the steps of the DDL's job.
#[derive(Clone)]
pub(super) struct JobSteps {
    ddl: Ddl,
    /// The period from the job's start to its end, as far as the source shows.
    pub(super) period: Range,
    pub(super) cluster: ClusterId,
    pub(super) is_captured: bool,
    /// Whether the source has the job and the undecoded rows. A drainer's files have neither.
    pub(super) has_records: bool,
    /// The last commit_ts at which the job waited for transactions that still saw the data.
    pub(super) end_of_wait: Option<CommitTs>,
    /// The highest schema version that was seen before the job's start.
    version_at_start: SchemaVersion,
}

impl JobSteps {
    pub(super) async fn read(ddl: &Ddl, checked: &CheckedRange) -> Result<Self, Error> {
        let feed = &checked.feed;
        let period = match feed {
            RangeFeed::Pumps(pumps) => pumps.job_period(ddl.job_id, checked.range).await?,
            RangeFeed::Files(_) => None,
        };
        Ok(JobSteps {
            ddl: ddl.clone(),
            period: period.unwrap_or(Range { after: CommitTs::ZERO, through: ddl.commit_ts }),
            is_captured: feed.is_captured(),
            cluster: feed.cluster(),
            has_records: period.is_some(),
            end_of_wait: None,
            version_at_start: SchemaVersion(0),
        })
    }

    /// Whether a transaction that saw the data may follow the DDL in the stream.
    pub(super) fn outlast_record(&self, damage: &Damage) -> bool {
        match damage {
            Damage::Dropped => false,
            Damage::Columns(_) => self.has_several_parts(),
            _ => true,
        }
    }

    fn has_several_parts(&self) -> bool {
        self.ddl.job_type == job_type::MULTI_SCHEMA_CHANGE
    }

    pub(super) fn observe(&mut self, event: &Event) {
        let version = match event {
            Event::Ddl(ddl) => ddl.schema_version,
            Event::Transaction(txn) => txn.schema_version,
        };
        if event.commit_ts() <= self.period.after {
            self.version_at_start = self.version_at_start.max(version);
        }
    }

    /// Classifies a transaction from the user's configured source.
    pub(super) fn effect(&self, txn: &Transaction, table: &TableUndo) -> Effect {
        if changes_of(txn, table).next().is_none() {
            return Effect::Unrelated;
        }
        match table.damage {
            Damage::Dropped | Damage::Truncated => Effect::Certain,
            Damage::Columns(_) if txn.schema_version <= table.before.table.version => {
                Effect::Certain
            }
            Damage::Columns(_) => self.effect_on_columns(txn, table),
            // A binlog does not identify the partition of a row.
            _ if txn.schema_version < self.ddl.schema_version => Effect::Possible,
            _ => Effect::Unrelated,
        }
    }

    fn effect_on_columns(&self, txn: &Transaction, table: &TableUndo) -> Effect {
        let (dropped, kept): (Vec<&Column>, Vec<&Column>) =
            table.saved_columns().into_iter().partition(|c| table.damage.columns().contains(c));
        let lacks = |image: fn(&RowChange) -> Option<&Row>, columns: &[&Column]| {
            changes_of(txn, table).any(|change| {
                let Some(row) = image(change) else { return false };
                columns.iter().any(|column| value_of(change, row, column).is_none())
            })
        };
        let deletes = changes_of(txn, table).any(|c| matches!(c.kind, ChangeKind::Delete(_)));
        if lacks(old_image, &kept) || lacks(new_image, &kept) {
            Effect::TooLate
        } else if self.end_of_wait.is_some() {
            Effect::Certain
        } else if lacks(old_image, &dropped) || self.is_past_wait(txn, table) {
            Effect::TooLate
        } else if self.may_have_false_defaults(txn, table)
            || (deletes && lacks(new_image, &dropped))
        {
            Effect::Possible
        } else {
            Effect::Certain
        }
    }

    fn is_past_wait(&self, txn: &Transaction, table: &TableUndo) -> bool {
        if self.has_several_parts() {
            return self.is_captured && txn.schema_version > self.ddl.schema_version;
        }
        let last_with_values = self.ddl.schema_version.0 - VERSIONS_WITHOUT_VALUES;
        (table.before.table.version.0 + 1..txn.schema_version.0).contains(&last_with_values)
    }

    /// Whether the images may contain defaults that capture mode substituted for missing values. If
    /// other DDLs also created schema versions, only the first version after the job's start is
    /// known to have all values.
    fn may_have_false_defaults(&self, txn: &Transaction, table: &TableUndo) -> bool {
        let at_start = self.version_at_start.max(table.before.table.version);
        self.is_captured
            && !self.has_several_parts()
            && txn.commit_ts > self.period.after
            && txn.schema_version.0 > at_start.0 + 1
    }
}

pub(super) fn changes_of<'a>(
    txn: &'a Transaction,
    table: &TableUndo,
) -> impl Iterator<Item = &'a RowChange> + use<'a> {
    let id = table.before.table.id;
    txn.changes.iter().filter(move |change| change.table.table.id == id)
}
