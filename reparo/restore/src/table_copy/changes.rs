//! Reads the changes made after the requested time, and checks them against the live tables.

use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

use binlog_anomaly::narrowed_columns;
use binlog_catalog::ddl::{DdlKind, Object, Verb};
use binlog_catalog::{
    Ddl, Event, Row, SchemaChange, TableFilter, TableKind, TableRef, Transaction,
};
use binlog_cli::text::counted;
use binlog_error::Error;
use binlog_hints::flashback;
use binlog_pump_client::EventBatch;
use binlog_range::{Bounds, CheckedRange, RangeSettings, Renames, RequiredNames};
use binlog_render::masks::Masks;
use binlog_row_changes::guarded_change::{Guard, GuardedChange};
use binlog_runner::Context;
use binlog_runner::counts::RowCounts;
use binlog_runner::read_events::{read_batches, track_doubts};
use binlog_sink::Doubts;
use binlog_snapshot::SnapshotReader;
use binlog_types::{CommitTs, Doubt, DoubtCause, SourceGap, local_time};
use binlog_undo::{Conflict, UndoBuilder, UndoPlan, UndoScope};
use tokio::time::Instant;

use super::chunks::{ChangeChunks, in_chunks};
use super::settings::TableCopySettings;

const LOG_INTERVAL: Duration = Duration::from_secs(5);
/// The requested moment may be at most this far ahead of the newest binlog.
const MAX_AHEAD: Duration = Duration::from_secs(60);
/// The most rows listed in an error message.
const MAX_SHOWN_ROWS: usize = 10;

/// The changes made after the requested moment, and the plan to undo them.
#[derive(Debug)]
pub(super) struct LaterChanges {
    plan: UndoPlan,
    /// Selected tables that did not exist at the moment, by database and name.
    pub(super) created_tables: HashSet<(String, String)>,
    /// Accepted gaps. Changes in them are not undone.
    pub(super) gaps: Vec<SourceGap>,
    /// See [`TableCopy::narrowed_columns`](super::TableCopy::narrowed_columns).
    pub(super) narrowed: BTreeSet<String>,
    /// The tables flagged by imports after the snapshot timestamp. Those rows are not reverted.
    pub(super) imports: Vec<Doubt>,
    /// The end of the binlogs that were read.
    through: CommitTs,
}

/// A DDL that replaced or removed a table's rows. No binlog contains the earlier rows.
struct Replacement {
    table: String,
    cause: &'static str,
    commit_ts: CommitTs,
}

impl LaterChanges {
    /// Reads the binlogs from `moment` up to the snapshot.
    pub(super) async fn read(
        settings: &TableCopySettings,
        snapshot: &mut SnapshotReader,
        moment: CommitTs,
        masks: &Masks,
    ) -> Result<Self, Error> {
        if !settings.has_binlogs() {
            return Err(Error::OldRowsDeleted { moment, time: local_time(moment.ts()) });
        }
        if !snapshot.is_tidb() {
            tracing::warn!(
                "the live database is not TiDB. It must have everything up to the newest binlog, \
                 or its rows will seem to differ"
            );
        }
        let bounds = Bounds { after: moment, through: snapshot.position(), ..Bounds::default() };
        let range_settings = RangeSettings {
            bounds,
            // Do not require the table names to appear in the binlogs: the caller looks them up in
            // the live database.
            required_names: RequiredNames::default(),
            renames: Renames::default(),
            ..settings.range.clone()
        };
        let checked_range = CheckedRange::open(&range_settings).await?;
        let range = checked_range.range;
        let cluster = checked_range.feed.cluster();
        let newest = checked_range.feed.newest_commit_ts().ts();
        let ahead = Duration::from_millis(moment.ts().physical().saturating_sub(newest.physical()));
        if ahead > MAX_AHEAD {
            return Err(Error::Config(format!(
                "-before is in the future: {}",
                local_time(moment.ts())
            )));
        }
        if snapshot.cluster_id().await.is_some_and(|live| cluster.0 != 0 && live != cluster.0) {
            return Err(Error::Config(format!(
                "-live is another cluster than the one of the binlogs ({cluster})"
            )));
        }
        let filter = settings.range.tables.clone();
        let scope = UndoScope { range, filter: filter.clone(), ..UndoScope::default() };
        let mut undo = UndoBuilder::with_net_changes(scope, settings.memory.clone());
        let mut created_tables = HashSet::new();
        let mut narrowed = BTreeSet::new();
        let mut replacement = None;
        let doubts = Doubts::default();
        if !range.is_empty() {
            let mut reader = checked_range.open_reader().await?;
            let mut add_event = |event: &Event| {
                if let Event::Ddl(ddl) = event {
                    replacement = find_replacement(ddl, &filter, &mut created_tables);
                    add_narrowed_columns(ddl, &created_tables, &mut narrowed);
                }
                match event {
                    Event::Transaction(txn) if !created_tables.is_empty() => {
                        undo.add_event(&Event::Transaction(without_tables(txn, &created_tables)))?;
                    }
                    event => undo.add_event(event)?,
                }
                Ok::<_, Error>(replacement.is_none())
            };
            let each = |batch: EventBatch| {
                track_doubts(&doubts, &batch);
                for event in &batch.events {
                    if !add_event(event)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            };
            // This context is never stopped. On a signal, `copy_tables` drops the whole future.
            let context = Context::with_masks(masks.clone());
            read_batches(range, &mut reader, "reading the later changes", &context, each).await?;
        }
        if let Some(Replacement { table, cause, commit_ts }) = replacement {
            let advice =
                flashback::advice_for_lost_table(&settings.range, &table, cause, commit_ts).await;
            return Err(Error::TableReplaced {
                table,
                cause,
                commit_ts,
                time: local_time(commit_ts.ts()),
                advice,
            });
        }
        let plan = undo.finish(range.through, masks)?;
        let report = plan.report();
        for note in &report.notes {
            tracing::info!("{note}");
        }
        let reasons = report
            .impossible_rows
            .iter()
            .map(|(reason, rows)| format!("{}: {reason}", counted(*rows, "row")));
        let reasons: Vec<String> = reasons.collect();
        if !reasons.is_empty() {
            return Err(Error::NotTakenBack { reasons: reasons.join("; ") });
        }
        let gaps = checked_range.gaps;
        let mut imports = doubts.list();
        imports.retain(|doubt| {
            let name = (doubt.database.clone(), doubt.table.clone());
            doubt.cause == DoubtCause::Import && !created_tables.contains(&name)
        });
        Ok(LaterChanges { plan, created_tables, gaps, narrowed, imports, through: range.through })
    }

    /// Returns the number of rows that differ between the moment and the snapshot.
    pub(super) fn count(&self) -> u64 {
        self.plan.report().tables.values().map(RowCounts::total).sum()
    }

    /// Checks that each changed row in the snapshot matches its last image in the binlogs.
    ///
    /// # Errors
    /// [`Error::LiveTableDiffers`] with some of the rows that differ.
    pub(super) async fn check(
        self,
        snapshot: &mut SnapshotReader,
        masks: &Masks,
    ) -> Result<Self, Error> {
        let total = self.count();
        if total > 0 {
            tracing::info!("comparing {total} changed rows with the live tables");
        }
        let mut plan = self.plan;
        let mut chunks = in_chunks(self.through, move |each| {
            plan.for_each_change(|net, change| {
                // The undo plan deletes and reinserts some rows. Check each such row only once.
                let is_inserted_again = change.expected.is_none() && net.after.is_some();
                if is_inserted_again { Ok(()) } else { each(change) }
            })?;
            plan.for_each_unchanged_row(|table, row| {
                let table = table.clone();
                let wanted = Some(row.clone());
                each(GuardedChange {
                    table,
                    expected: Some(row),
                    wanted,
                    copies: 1,
                    guard: Guard::Row,
                })
            })?;
            Ok(plan)
        });
        let mut different_rows = Vec::new();
        let mut compared_rows = 0;
        let mut logged_at = Instant::now();
        while different_rows.len() < MAX_SHOWN_ROWS
            && let Some(chunk) = chunks.next().await
        {
            compared_rows += chunk.len();
            if logged_at.elapsed() >= LOG_INTERVAL {
                logged_at = Instant::now();
                tracing::info!("{compared_rows} of {total} changed rows are compared");
            }
            if is_in_snapshot(snapshot, &chunk).await? {
                continue;
            }
            for change in &chunk {
                if different_rows.len() < MAX_SHOWN_ROWS
                    && !is_in_snapshot(snapshot, std::slice::from_ref(change)).await?
                {
                    different_rows.push(Conflict::from_change(change, "", masks).row);
                }
            }
        }
        if !different_rows.is_empty() {
            return Err(Error::LiveTableDiffers { rows: different_rows.join("; ") });
        }
        Ok(LaterChanges { plan: chunks.finish().await?, ..self })
    }

    /// Returns the changes to apply to the copy. All deletes come first, to avoid duplicate-key
    /// errors.
    pub(super) fn into_chunks(self) -> ChangeChunks<()> {
        let mut plan = self.plan;
        in_chunks(self.through, move |each| plan.for_each_change(|_, change| each(change)))
    }
}

fn full_name(table: &TableRef) -> (String, String) {
    (table.schema.to_string(), table.table.name.clone())
}

/// Returns the transaction without the changes of these tables.
fn without_tables(txn: &Transaction, tables: &HashSet<(String, String)>) -> Transaction {
    let changes = txn.changes.iter().filter(|change| !tables.contains(&full_name(&change.table)));
    Transaction { changes: changes.cloned().collect(), ..*txn }
}

/// No binlog has the values that an ALTER has rounded or cut.
fn add_narrowed_columns(
    ddl: &Ddl,
    created_tables: &HashSet<(String, String)>,
    narrowed: &mut BTreeSet<String>,
) {
    for change in &ddl.changes {
        let SchemaChange::AlterTable { before, after } = change else { continue };
        if created_tables.contains(&full_name(before)) {
            continue;
        }
        for column in narrowed_columns(&before.table, &after.table, ddl) {
            let name = format!("{}.{}.{}", before.schema, before.table.name, column.name);
            tracing::warn!(
                "the copy may have WRONG values in {name}: a later ALTER has narrowed the column, \
                 and TiKV no longer has the values before it. Restore a full backup to get them"
            );
            narrowed.insert(name);
        }
    }
}

/// Returns the first selected table whose earlier rows `ddl` makes unrecoverable. Adds newly
/// created tables to `created_tables`.
fn find_replacement(
    ddl: &Ddl,
    filter: &TableFilter,
    created_tables: &mut HashSet<(String, String)>,
) -> Option<Replacement> {
    let is_selected = |table: &TableRef| {
        table.table.kind == TableKind::Table && filter.allows(&table.schema, &table.table.name)
    };
    for change in &ddl.changes {
        let (tables, cause): (Vec<&TableRef>, _) = match change {
            SchemaChange::CreateTable(table) => {
                if is_selected(table) {
                    created_tables.insert(full_name(table));
                }
                continue;
            }
            // If the filter selects only some tables of a dropped database, the event lists them as
            // dropped tables.
            SchemaChange::DropTable(table) if drops_database(&ddl.query) => {
                (vec![table], "was dropped with its database")
            }
            SchemaChange::DropTable(table) => (vec![table], "was dropped"),
            SchemaChange::DropDatabase { tables, .. } => {
                (tables.iter().collect(), "was dropped with its database")
            }
            SchemaChange::TruncateTable { before, .. } => (vec![before], "was truncated"),
            SchemaChange::RenameTable { before, after } => (vec![before, after], "was renamed"),
            SchemaChange::RecoverTable(table) => (vec![table], "was recovered"),
            SchemaChange::DropPartitions { before, .. } => (vec![before], "lost partitions"),
            SchemaChange::ExchangePartition { partitioned, plain } => {
                (vec![partitioned, plain], "exchanged a partition")
            }
            SchemaChange::CreateDatabase(_)
            | SchemaChange::AlterDatabase { .. }
            | SchemaChange::AlterTable { .. } => continue,
        };
        // Ignore tables created after the moment, because they are not copied.
        let mut old_tables =
            tables.into_iter().filter(|table| !created_tables.contains(&full_name(table)));
        if let Some(table) = old_tables.find(|table| is_selected(table)) {
            let table = flashback::full_name(&table.schema, &table.table.name);
            return Some(Replacement { table, cause, commit_ts: ddl.commit_ts });
        }
    }
    None
}

fn drops_database(query: &str) -> bool {
    DdlKind::of(query) == Some(DdlKind::plain(Verb::Drop, Object::Database))
}

/// Whether every row of `chunk` in the snapshot matches its last image in the binlogs.
async fn is_in_snapshot(
    snapshot: &mut SnapshotReader,
    chunk: &[GuardedChange],
) -> Result<bool, Error> {
    let Some(table) = chunk.first().map(|change| &change.table) else { return Ok(true) };
    let has_key = table.table.key_columns().is_some();
    let present_rows: Vec<&Row> =
        chunk.iter().filter_map(|change| change.expected.as_ref()).collect();
    if present_rows.is_empty() {
        // These rows were deleted since the moment. In a keyless table, other copies of them may
        // exist.
        if !has_key {
            return Ok(true);
        }
        let deleted_rows: Vec<&Row> =
            chunk.iter().filter_map(|change| change.wanted.as_ref()).collect();
        return Ok(
            deleted_rows.is_empty() || snapshot.count_by_key(table, &deleted_rows).await? == 0
        );
    }
    if has_key {
        let found = snapshot.count_equal(table, &present_rows).await?;
        return Ok(found == present_rows.len() as u64);
    }
    let copies = snapshot.count_copies(table, &present_rows).await?;
    Ok(chunk.iter().zip(copies).all(|(change, found)| found >= change.copies))
}
