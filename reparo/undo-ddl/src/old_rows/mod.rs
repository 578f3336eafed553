//! Copies the data that the DDL removed into the side tables.
//!
//! In order of preference, the rows come from a `snapshot` of TiKV's old MVCC versions, a pump's
//! `saved` copy, a `backup`, or the binlogs since the table's `creation`. The last two are first
//! restored into a scratch database. `fill` writes the side tables. `last_writes` handles the
//! transactions that committed while the DDL was running: `job_steps` classifies them, and `replay`
//! applies them.

mod backup;
mod creation;
mod fill;
mod job_steps;
mod last_writes;
mod replay;
mod saved;
mod snapshot;

use std::sync::Arc;

use binlog_anomaly::damage::Damage;
use binlog_catalog::{Row, TableRef};
use binlog_cli::Progress;
use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_range::CheckedRange;
use binlog_snapshot::SnapshotReader;
use binlog_sql_client::names::backtick;
use binlog_types::{CommitTs, Range, local_time};

use self::backup::BackupSource;
use self::job_steps::JobSteps;
use self::last_writes::{LastWrites, settings_of};
use self::saved::SavedSource;
use super::journal::Stage;
use super::run::{Run, TableUndo};
use super::server::{parse, quoted, text_rows};

const STALE_SCHEMA: &str = "this TiDB server reads their old versions with an older schema, or \
    hides a table from the account (try another server, or restart this one)";

/// A callback for each old row. The table has its ID from before the DDL, and only the columns that
/// the row contains.
pub type OldRowVisitor<'a> = &'a mut (dyn FnMut(&TableRef, Row) -> Result<(), Error> + Send);

/// The source of the old rows.
pub(super) enum OldRows {
    /// They are already in the side tables.
    Copied,
    Tikv(Box<TikvSource>),
    Saved(SavedSource),
    Backup(Box<BackupSource>),
}

pub(super) struct TikvSource {
    reader: SnapshotReader,
    last_writes: LastWrites,
}

impl OldRows {
    /// Chooses the source, and checks it. Changes nothing.
    pub(super) async fn choose(run: &mut Run<'_>, tables: &[TableUndo]) -> Result<Self, Error> {
        let tables: Vec<&TableUndo> =
            tables.iter().filter(|table| table.entry.stage < Stage::Copied).collect();
        if tables.is_empty() {
            creation::repeat_note(run).await?;
            return Ok(OldRows::Copied);
        }
        let mut why = "-into is not the TiDB that has their old versions";
        let wants_backup = run.settings.restart && run.context.full_backup.is_some();
        if run.server.is_source && !wants_backup {
            let mut reader = SnapshotReader::connect(&run.server.address).await?;
            let moment = snapshot::find(run, &mut reader, &tables).await?;
            if let Some(moment) = moment
                && snapshot::has_right_schema(&mut reader, &tables).await?
            {
                let time = local_time(moment.ts());
                run.report.say(format!("the old rows come from TiKV's versions of {time}"));
                let source = TikvSource::open(run, &tables, reader, moment).await?;
                return Ok(OldRows::Tikv(Box::new(source)));
            }
            why = "TiKV no longer has their old versions, or the account may not read them";
            if moment.is_some() {
                why = STALE_SCHEMA;
                run.report.warn(format!("NOTE: the old rows do not come from TiKV: {why}"));
            }
        }
        let backup = run.context.full_backup.as_ref();
        let mut saved = SavedSource::default();
        if !wants_backup {
            saved = SavedSource::open(run, &tables).await?;
        }
        // A view or a virtual column needs only its definition.
        if saved.lacks(&tables).is_none() && (!saved.is_empty() || backup.is_none()) {
            return Ok(OldRows::Saved(saved));
        }
        saved.problems.iter().for_each(|problem| run.report.say(problem.clone()));
        if let Some(backup) = backup {
            let path = backup.path.display();
            run.report.say(format!("the old rows come from {path} and the binlogs after it"));
            return Ok(OldRows::Backup(Box::new(BackupSource::open(run, &tables, backup).await?)));
        }
        if saved.may_improve && !run.settings.restart {
            let advice = "Try again, or go on without a copy: undo -with-ddl -restart";
            let copies = format!("{}. {advice}", saved.problems.join("; "));
            return Err(DdlUndoError::NoUsableCopy { why, copies }.into());
        }
        let Some(creation) = creation::find(run, &tables).await? else {
            let copies = saved.problems.join("; ");
            return Err(match copies.is_empty() {
                true => DdlUndoError::NoOldRows { why }.into(),
                false => DdlUndoError::NoUsableCopy { why, copies }.into(),
            });
        };
        Ok(OldRows::Backup(Box::new(BackupSource::since(run, &tables, creation).await?)))
    }

    pub(super) fn scratch_databases(&self) -> &[String] {
        match self {
            OldRows::Backup(backup) => &backup.scratch_databases,
            _ => &[],
        }
    }

    /// Counts the old rows of a table, if that needs no restore.
    pub(super) async fn count(&mut self, table: &TableUndo) -> Result<Option<u64>, Error> {
        let source = match self {
            OldRows::Tikv(source) => source,
            OldRows::Saved(source) => return Ok(source.count(table)),
            _ => return Ok(None),
        };
        let mut sql = format!("SELECT COUNT(*) FROM {}", quoted(&table.before));
        let names: Vec<String> = table.damage.partitions().iter().map(|p| backtick(p)).collect();
        if !names.is_empty() {
            sql += &format!(" PARTITION ({})", names.join(", "));
        }
        let mut rows = text_rows(source.reader.fetch(&sql).await?)?;
        rows.pop().map(|[count]| parse(&count)).transpose()
    }

    /// Calls `each` for the old rows of a table. Returns false if that would require a restore.
    /// Rows from TiKV do not include the commits during the DDL.
    pub(super) async fn read(
        &mut self,
        table: &TableUndo,
        each: OldRowVisitor<'_>,
    ) -> Result<bool, Error> {
        let Some(total) = self.count(table).await? else { return Ok(false) };
        let TableRef { schema, table: before } = &table.before;
        let columns = table.saved_columns().into_iter().cloned().collect();
        let mut side = fill::table_of(schema, &before.name, columns);
        Arc::make_mut(&mut side.table).id = before.id;
        let mut progress = Progress::start(0, total);
        let mut done = 0;
        let mut add = |row| {
            done += 1;
            let text = || format!("{}: {done} old rows are read", table.name());
            if let Some(time_left) = progress.update(done, text) {
                tracing::info!("{}{time_left}", text());
            }
            each(&side, row)
        };
        match self {
            OldRows::Saved(source) => source.read(table, add).await,
            OldRows::Tikv(source) => {
                let mut rows = source.reader.rows_in(&side, table.damage.partitions());
                while let Some(row) = rows.next().await? {
                    add(row)?;
                }
                Ok(true)
            }
            OldRows::Copied | OldRows::Backup(_) => Ok(false),
        }
    }

    /// Brings all tables to the stage [`Stage::Copied`].
    pub(super) async fn copy(self, run: &mut Run<'_>, all: &mut [TableUndo]) -> Result<(), Error> {
        let tables: Vec<&mut TableUndo> =
            all.iter_mut().filter(|table| table.entry.stage < Stage::Copied).collect();
        match self {
            OldRows::Copied => {}
            OldRows::Tikv(source) => match source.copy(run, tables).await {
                Err(error @ Error::LiveDatabase { .. }) => copy_saved(run, all, error).await?,
                result => result?,
            },
            OldRows::Saved(source) => source.copy(run, tables).await?,
            OldRows::Backup(source) => source.copy(run, tables).await?,
        }
        for table in all {
            last_writes::name_missing(run, table).await?;
        }
        backup::drop_scratch_databases(run).await
    }
}

/// Falls back to saved copies for the remaining tables, after a snapshot read from TiDB has failed.
/// Returns that `failure` if there are no copies.
async fn copy_saved(run: &mut Run<'_>, all: &mut [TableUndo], failure: Error) -> Result<(), Error> {
    let rest = Vec::from_iter(all.iter_mut().filter(|table| table.entry.stage < Stage::Copied));
    let tables = Vec::from_iter(rest.iter().map(|table| &**table));
    match SavedSource::open(run, &tables).await {
        Ok(saved) if !saved.is_empty() && saved.lacks(&tables).is_none() => {
            let why = anyhow::Error::from(failure);
            run.report.warn(format!("NOTE: the old rows come from a saved copy instead: {why:#}"));
            saved.copy(run, rest).await
        }
        _ => Err(failure),
    }
}

impl TikvSource {
    async fn open(
        run: &mut Run<'_>,
        tables: &[&TableUndo],
        reader: SnapshotReader,
        moment: CommitTs,
    ) -> Result<Self, Error> {
        let range = Range { after: moment, through: run.ddl.commit_ts };
        let settings = settings_of(run, tables, range)?;
        let checked = CheckedRange::open(&settings).await?;
        let mut steps = JobSteps::read(&run.ddl, &checked).await?;
        drop(checked);
        if tables.iter().any(|table| !matches!(table.damage, Damage::Dropped)) {
            steps.end_of_wait = snapshot::end_of_wait(run, moment).await?;
        }
        let last_writes = LastWrites::read(run, tables, moment, steps).await?;
        Ok(TikvSource { reader, last_writes })
    }

    async fn copy(mut self, run: &mut Run<'_>, tables: Vec<&mut TableUndo>) -> Result<(), Error> {
        for table in tables {
            let schema = table.before.schema.clone();
            let is_written = self.last_writes.concern(table);
            fill::fill(run, table, &mut self.reader, &schema, is_written).await?;
            self.last_writes.apply(run, table).await?;
            fill::finish(run, table, self.last_writes.moment_of(table)).await?;
        }
        self.reader.close().await;
        Ok(())
    }
}
