//! Handles the transactions that commit to data that the DDL has already hidden.
//!
//! TiDB hides the data first, and then waits for the transactions that have used the table:
//! <https://docs.pingcap.com/tidb/stable/metadata-lock/>. Their rows are not visible in any
//! snapshot. Binlog mode records them, but capture mode omits the transactions after the DDL's
//! record, in which case only TiKV has their rows.

use std::collections::BTreeSet;
use std::time::Duration;

use binlog_anomaly::damage::Damage;
use binlog_catalog::names::QualifiedName;
use binlog_catalog::row::Partitioning;
use binlog_catalog::{Event, Row, Transaction};
use binlog_error::Error;
use binlog_range::{CheckedRange, RangeFeed, RangeSettings};
use binlog_types::{CommitTs, Range, SchemaVersion, TableId, Ts};

use super::job_steps::{Effect, JobSteps, changes_of};
use super::replay::{Replay, new_image, old_image};
use crate::binlogs::{Binlogs, open_with_recorded_gaps, range_of};
use crate::run::{Run, TableUndo};
use crate::search::LONG_JOB_MILLIS;

/// A capture retries an unreachable TiKV forever, so it needs a timeout.
const TIKV_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct LastWrites {
    /// It begins at the snapshot timestamp of the copied rows.
    pub(super) range: Range,
    steps: JobSteps,
    /// `None`: there is nothing to read.
    binlogs: Option<Binlogs>,
    /// Whether `binlogs` has exactly the changes of the lost data.
    is_from_tikv: bool,
    written_tables: BTreeSet<TableId>,
}

/// Returns the settings that read `tables` under their old names.
pub(super) fn settings_of(
    run: &Run<'_>,
    tables: &[&TableUndo],
    range: Range,
) -> Result<RangeSettings, Error> {
    let names = tables.iter().map(|table| QualifiedName::of(&table.before)).collect();
    range_of(&run.settings.range, &names, range.after, Some(range.through))
}

impl LastWrites {
    pub(super) async fn read(
        run: &mut Run<'_>,
        tables: &[&TableUndo],
        after: CommitTs,
        steps: JobSteps,
    ) -> Result<Self, Error> {
        let before_record = run.ddl.commit_ts.ts().prev().into();
        let mut writes = LastWrites {
            range: Range { after, through: steps.end_of_wait.unwrap_or(before_record) },
            steps,
            binlogs: None,
            is_from_tikv: false,
            written_tables: BTreeSet::new(),
        };
        match tables {
            // Later transactions wrote to the narrowed column, so their values are kept.
            [table] if table.widens() && table.dropped_columns().is_empty() => {
                writes.range.through = after
            }
            [table] if table.has_side_table() && writes.steps.outlast_record(&table.damage) => {
                writes.read_past_record(run, table).await?;
            }
            _ if writes.range.is_empty() => {}
            _ => {
                let settings = settings_of(run, tables, writes.range)?;
                writes.scan(Binlogs::open(&settings).await?, tables).await?;
            }
        }
        Ok(writes)
    }

    async fn read_past_record(
        &mut self,
        run: &mut Run<'_>,
        table: &TableUndo,
    ) -> Result<(), Error> {
        if !self.steps.is_captured && self.steps.has_records {
            // A DDL is not moved forward in a stream that stops before the end of its job.
            let before_end = CommitTs::from(self.steps.period.through.ts().prev());
            let through = self.steps.end_of_wait.unwrap_or(table.lineage.position);
            self.read_with_old_schema(run, table, through.min(before_end)).await?;
            if self.concern(table) && !table.damage.partitions().is_empty() {
                self.read_tikv(run, table).await?;
            }
            return Ok(());
        }
        if self.read_tikv(run, table).await? {
            return Ok(());
        }
        run.report.warn(format!(
            "ASSUMED: no transaction on {} was open during the DDL. This source may be missing \
             what such a transaction wrote, and TiKV's changes of that time were not read",
            table.name()
        ));
        let through = if self.steps.has_records && !table.damage.columns().is_empty() {
            self.steps.end_of_wait.unwrap_or_else(|| latest_commit(run, table))
        } else {
            run.ddl.commit_ts.ts().prev().into()
        };
        self.read_with_old_schema(run, table, through).await
    }

    async fn read_with_old_schema(
        &mut self,
        run: &mut Run<'_>,
        table: &TableUndo,
        through: CommitTs,
    ) -> Result<(), Error> {
        self.range.through = through.max(self.range.after);
        let mut range = self.range;
        // Start after the DDL's record, which would change the schema. In binlog mode, the record
        // of a multi-part ALTER comes last, and the DDL may share a transaction's commit_ts.
        let may_be_record = self.steps.is_captured || table.damage.columns().is_empty();
        if may_be_record && range.after.ts() == run.ddl.commit_ts.ts().prev() {
            range.after = run.ddl.commit_ts;
        }
        if range.is_empty() {
            return Ok(());
        }
        let settings = settings_of(run, &[table], range)?;
        let version = SchemaVersion(run.ddl.schema_version.0 - 1);
        self.scan(Binlogs::with_schema(&settings, version).await?, &[table]).await
    }

    /// Tries to read the changes directly from TiKV, and returns whether that succeeded.
    async fn read_tikv(&mut self, run: &mut Run<'_>, table: &TableUndo) -> Result<bool, Error> {
        let Some(through) = self.steps.end_of_wait else { return Ok(false) };
        let range = Range { through, ..self.range };
        let settings = settings_of(run, &[table], range)?;
        let opening = CheckedRange::open_tikv_ids(&settings, self.steps.cluster, lost_ids(table));
        let why = match tokio::time::timeout(TIKV_TIMEOUT, opening).await {
            Ok(Ok(checked)) => {
                self.range = range;
                self.is_from_tikv = true;
                self.scan(Binlogs::from_range(checked, &settings.tables).await?, &[table]).await?;
                return Ok(true);
            }
            Ok(Err(error)) => format!("{:#}", anyhow::Error::from(error)),
            Err(timeout) => timeout.to_string(),
        };
        run.report.say(format!("cannot read from TiKV what was committed during the DDL: {why}"));
        Ok(false)
    }

    /// Finds the written tables, and ends the range before a transaction that is too late.
    async fn scan(&mut self, mut binlogs: Binlogs, tables: &[&TableUndo]) -> Result<(), Error> {
        'reading: while let Some(batch) = binlogs.next().await? {
            for table in tables {
                let may_be_lost = lost_rows(table);
                for txn in transactions(&batch.events) {
                    if self.effect(txn, table) == Effect::TooLate {
                        self.range.through = txn.commit_ts.ts().prev().into();
                        break 'reading;
                    }
                    let images = changes_of(txn, table).flat_map(|c| [old_image(c), new_image(c)]);
                    if images.flatten().any(&may_be_lost) {
                        self.written_tables.insert(table.before.table.id);
                    }
                }
            }
        }
        self.binlogs = Some(binlogs);
        Ok(())
    }

    fn effect(&self, txn: &Transaction, table: &TableUndo) -> Effect {
        if self.is_from_tikv { Effect::Certain } else { self.steps.effect(txn, table) }
    }

    pub(super) fn concern(&self, table: &TableUndo) -> bool {
        table.has_side_table() && self.written_tables.contains(&table.before.table.id)
    }

    /// The snapshot timestamp of the side table's rows after [`LastWrites::apply`].
    pub(super) fn moment_of(&self, table: &TableUndo) -> CommitTs {
        if table.widens() { self.range.after } else { self.range.through }
    }

    /// Replays the changes into the side table, which holds the rows as of the start of the range.
    pub(super) async fn apply(
        &mut self,
        run: &mut Run<'_>,
        table: &mut TableUndo,
    ) -> Result<(), Error> {
        let is_written = self.concern(table);
        let Some(mut binlogs) = self.binlogs.take_if(|_| is_written) else { return Ok(()) };
        binlogs.rewind().await?;
        let mut replay = Replay::new(&mut run.server, table, self.range.after);
        while let Some(batch) = binlogs.next().await? {
            replay.table.entry.begin(replay.server).await?;
            self.apply_events(&mut replay, &batch.events).await?;
            replay.table.entry.commit(replay.server).await?;
            if batch.complete_through >= self.range.through {
                break;
            }
        }
        self.binlogs = Some(binlogs);
        Ok(())
    }

    async fn apply_events(
        &mut self,
        replay: &mut Replay<'_>,
        events: &[Event],
    ) -> Result<(), Error> {
        let may_be_lost = lost_rows(replay.table);
        for txn in transactions(events) {
            let effect = self.effect(txn, replay.table);
            if txn.commit_ts > self.range.through || effect == Effect::Unrelated {
                continue;
            }
            for change in changes_of(txn, replay.table) {
                if replay.table.widens() {
                    // These images may not have the wide values, so they must not replace a row.
                    if replay.writes_dropped_values(txn, change) {
                        replay.keep_both(change, &may_be_lost).await?;
                    }
                } else if effect == Effect::Certain || replay.keeps_dropped_values(change) {
                    replay.repeat(txn, change).await?;
                } else {
                    replay.keep_both(change, &may_be_lost).await?;
                }
            }
        }
        Ok(())
    }
}

/// Reports the transactions whose rows a capture omitted, unless the side table has them. Every run
/// repeats this, because the journal does not record them.
pub(super) async fn name_missing(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    let range = Range { after: run.ddl.commit_ts, through: latest_commit(run, table) };
    let has_them = table.entry.followed >= range.after;
    if has_them || range.is_empty() || matches!(table.damage, Damage::Dropped | Damage::Columns(_))
    {
        return Ok(());
    }
    // When reading from TiKV, only a range that includes the DDL has the old IDs.
    let with_ddl = Range { after: range.after.ts().prev().into(), ..range };
    let settings = settings_of(run, &[table], with_ddl)?;
    // The report already states its assumptions about gaps.
    let checked = open_with_recorded_gaps(&settings).await?;
    if let RangeFeed::Pumps(pumps) = &checked.feed
        && checked.feed.is_captured()
    {
        for commit_ts in pumps.commits_into(&lost_ids(table), range).await? {
            table.problems.push(format!(
                "the transaction at {commit_ts} changed old rows during the DDL, and the capture \
                 is missing these changes. The rows return as they were before it"
            ));
        }
    }
    Ok(())
}

pub(super) fn transactions(events: &[Event]) -> Vec<&Transaction> {
    let transactions = events.iter().filter_map(|event| match event {
        Event::Transaction(txn) => Some(txn),
        Event::Ddl(_) => None,
    });
    transactions.collect()
}

/// Returns the last commit_ts that a transaction can have if it was open during the DDL.
fn latest_commit(run: &Run<'_>, table: &TableUndo) -> CommitTs {
    let limit = Ts::compose(run.ddl.commit_ts.ts().physical() + LONG_JOB_MILLIS, 0);
    table.lineage.position.min(limit.into())
}

/// Returns the ids under which TiKV stores the lost data.
fn lost_ids(table: &TableUndo) -> Vec<i64> {
    table.damage.storage_ids(&table.before.table)
}

/// Returns a predicate that is false for rows that are known to be in other partitions.
fn lost_rows(table: &TableUndo) -> impl Fn(&Row) -> bool + use<> {
    let partitioning = Partitioning::new(&table.before.table, &table.before.table);
    let ids = lost_ids(table);
    move |row| {
        let partition = partitioning.as_ref().and_then(|known| known.partition_of(row));
        partition.is_none_or(|id| ids.contains(&id))
    }
}
