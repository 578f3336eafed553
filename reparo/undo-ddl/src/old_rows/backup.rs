//! Restores the tables into scratch databases, from a full backup and the binlogs after it, or from
//! the binlogs alone.

use std::collections::BTreeSet;

use binlog_catalog::ddl::rename_databases;
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::undo_marks::SCRATCH_PREFIX;
use binlog_catalog::{Database, Ddl, Event, SchemaChange, TableKind};
use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_formats::backup::{Backup, BackupKind};
use binlog_restore::{
    DestinationSettings, RestoreSettings, RestoreTable, Stage as RestoreStage,
    restore_with_original_definitions,
};
use binlog_runner::backup_to_load::BackupToLoad;
use binlog_sink::FOR_DDL_UNDO;
use binlog_snapshot::{LoadTable, SelectedBackup, SnapshotReader};
use binlog_sql_client::literal::without_backslashes;
use binlog_sql_client::names::backtick;
use binlog_sql_client::{Destination, definitions};
use binlog_state_tables::action_log::ActionLog;
use binlog_types::{CommitTs, Range, local_time};

use super::creation::{self, Creation};
use super::fill;
use super::job_steps::{Effect, JobSteps};
use super::last_writes::{LastWrites, settings_of};
use crate::binlogs::{Binlogs, range_of};
use crate::described::describe;
use crate::journal::Stage;
use crate::rows::create_database;
use crate::run::{Run, TableUndo};
use crate::server::failed;

/// Fewer connections than a restore uses by default, because the database is serving traffic.
const WORKERS: usize = 4;

pub(crate) struct BackupSource {
    restore: RestoreSettings,
    moment: CommitTs,
    steps: JobSteps,
    /// The default options of the scratch databases. Only set if there is no backup.
    defaults: Option<Database>,
    /// The tables end up in the first one. The others correspond to databases that the tables
    /// belonged to earlier.
    pub(super) scratch_databases: Vec<String>,
}

fn unusable(why: String) -> Error {
    DdlUndoError::UnusableBackup { why }.into()
}

fn scratch_prefix(ddl: &Ddl) -> String {
    format!("{SCRATCH_PREFIX}{}_", ddl.commit_ts)
}

impl BackupSource {
    /// Checks that the backup and the binlogs after it have the tables.
    pub(super) async fn open(
        run: &mut Run<'_>,
        tables: &[&TableUndo],
        backup: &BackupToLoad,
    ) -> Result<Self, Error> {
        let metadata = Backup::read_with_tso(&backup.path, None)?;
        let BackupKind::Directory(dir) = metadata.kind else {
            return Err(unusable("it is no directory of `reparo backup` or Dumpling".to_owned()));
        };
        if metadata.tso >= run.ddl.commit_ts {
            let time = local_time(metadata.tso.ts());
            return Err(unusable(format!("it is from {time}, after the DDL. Use an older one")));
        }
        let writes = SinceBackup::read(run, tables, metadata.tso).await?;
        let histories: Vec<NameHistory> =
            tables.iter().map(|table| NameHistory::trace_back(table, &writes.ddls)).collect();
        let mut source = Self::new(run, &histories, &writes, Some(backup))?;
        source.restore.range.bounds.cluster = metadata.cluster;
        // In a keyless table, the live-data check mistakes a second copy of a row for an external
        // change.
        source.restore.overwrite_live = tables
            .iter()
            .any(|table| table.has_side_table() && table.before.table.key_columns().is_none());
        let filter = source.restore.range.tables.clone();
        let zone = backup.time_zone.clone();
        let read = tokio::task::spawn_blocking(move || SelectedBackup::read(&dir, &filter, &zone));
        let selected =
            read.await.map_err(|_| Error::ReaderPanicked { position: metadata.tso })??;
        histories.iter().try_for_each(|history| history.check(&selected))?;
        Ok(source)
    }

    /// Rebuilds the tables from the binlogs since their `creation`. This is the last resort.
    pub(super) async fn since(
        run: &mut Run<'_>,
        tables: &[&TableUndo],
        creation: Creation,
    ) -> Result<Self, Error> {
        let after = creation.commit_ts.ts().prev().into();
        let writes = SinceBackup::read(run, tables, after).await?;
        let histories =
            Vec::from_iter(tables.iter().map(|table| NameHistory::trace_back(table, &writes.ddls)));
        let mut source = Self::new(run, &histories, &writes, None)?;
        source.defaults = Some(creation.database(&run.ddl));
        source.restore.overwrite_live = true;
        creation::note(run);
        Ok(source)
    }

    fn new(
        run: &Run<'_>,
        histories: &[NameHistory],
        writes: &SinceBackup,
        backup: Option<&BackupToLoad>,
    ) -> Result<Self, Error> {
        let all_names = || histories.iter().flat_map(|history| &history.names);
        let names: BTreeSet<QualifiedName> = all_names().cloned().collect();
        let moment = writes.range.through;
        let mut range = range_of(&run.settings.range, &names, writes.range.after, Some(moment))?;
        let mut scratch_databases = Vec::new();
        for schema in all_names().map(|name| &name.database) {
            if range.renames.new_name(schema).is_none() {
                let scratch = format!("{}{}", scratch_prefix(&run.ddl), scratch_databases.len());
                range.renames.add(schema, &scratch)?;
                scratch_databases.push(scratch);
            }
        }
        let listed: Vec<String> = names.iter().map(ToString::to_string).collect();
        let destination = Box::new(Destination::MySql(run.server.address.clone()));
        let restore = RestoreSettings {
            backup: backup.cloned(),
            restart: run.settings.restart,
            memory: run.settings.memory.clone(),
            workers: WORKERS,
            tables_text: format!(
                ", tables {}{FOR_DDL_UNDO}{}",
                listed.join(" "),
                run.ddl.commit_ts
            ),
            ..RestoreSettings::new(range, DestinationSettings::Database(destination))
        };
        Ok(BackupSource {
            restore,
            moment,
            steps: writes.steps.clone(),
            defaults: None,
            scratch_databases,
        })
    }

    pub(super) async fn copy(
        mut self,
        run: &mut Run<'_>,
        mut tables: Vec<&mut TableUndo>,
    ) -> Result<(), Error> {
        if self.defaults.is_some() {
            creation::remember(run).await?;
        }
        if run.settings.restart {
            set_stages(run, &mut tables, Stage::Copying).await?;
        }
        if tables.iter().any(|table| table.entry.stage < Stage::Restored) {
            self.restore(run).await?;
            set_stages(run, &mut tables, Stage::Restored).await?;
        }
        let all: Vec<&TableUndo> = tables.iter().map(|table| &**table).collect();
        let mut last_writes = LastWrites::read(run, &all, self.moment, self.steps).await?;
        let mut reader = SnapshotReader::connect(&run.server.address).await?;
        reader.read_now().await?;
        let renames = &self.restore.range.renames;
        for table in tables {
            let scratch = &self.scratch_databases[0];
            let is_written = last_writes.concern(table);
            fill::fill(run, table, &mut reader, scratch, is_written).await?;
            last_writes.apply(run, table).await?;
            let old_name = |name: &str| renames.old_name(name).map(str::to_owned);
            table.entry.definition = rename_databases(&table.entry.definition, old_name);
            if table.entry.definition.is_empty() && self.defaults.is_some() {
                table.entry.definition = describe(&table.before, 0).statement;
            }
            fill::finish(run, table, last_writes.moment_of(table)).await?;
        }
        reader.close().await;
        Ok(())
    }

    /// Whether the database still has the progress of this load or restore.
    async fn can_resume(&self) -> Result<bool, Error> {
        let Some(database) = self.restore.database() else { return Ok(false) };
        let own_text = without_backslashes(&self.restore.tables_text);
        let restore = RestoreTable::read_unlocked(database).await?;
        let mut load_table = LoadTable::connect(database).await?;
        let load = load_table.read().await?;
        load_table.close().await;
        let restore = restore.filter(|last| last.stage == RestoreStage::Started);
        Ok(restore.is_some_and(|last| last.identity.ends_with(&own_text))
            || load.is_some_and(|last| !last.is_complete && last.identity.ends_with(&own_text)))
    }

    async fn restore(&mut self, run: &mut Run<'_>) -> Result<(), Error> {
        if self.restore.restart || !self.can_resume().await? {
            drop_scratch_databases(run).await?;
            if let Some(defaults) = &self.defaults {
                for name in self.scratch_databases.iter().cloned() {
                    run.server
                        .execute(&create_database(&Database { name, ..defaults.clone() }))
                        .await?;
                }
                self.restore.is_newly_loaded = true;
            }
        }
        let mut no_log = ActionLog::new(None);
        let summary =
            restore_with_original_definitions(&self.restore, run.context, &mut no_log).await?;
        match summary.tables_in_doubt().next() {
            Some(doubt) if self.defaults.is_some() => {
                let why = format!(
                    "the binlogs are missing some of its changes, so add -full-backup: {doubt}"
                );
                Err(DdlUndoError::InexactCopy { table: "the table".to_owned(), why }.into())
            }
            Some(doubt) => Err(unusable(format!("the restored table is in doubt: {doubt}"))),
            None => Ok(()),
        }
    }
}

async fn set_stages(
    run: &mut Run<'_>,
    tables: &mut [&mut TableUndo],
    stage: Stage,
) -> Result<(), Error> {
    for table in tables {
        table.entry.set_stage(&mut run.server, stage).await?;
    }
    Ok(())
}

pub(super) async fn drop_scratch_databases(run: &mut Run<'_>) -> Result<(), Error> {
    let prefix = scratch_prefix(&run.ddl);
    for name in run.server.session.read(definitions::databases()).await.map_err(failed)? {
        if name.strip_prefix(&prefix).is_some_and(|number| number.parse::<usize>().is_ok()) {
            run.server.execute(&format!("DROP DATABASE {}", backtick(&name))).await?;
        }
    }
    Ok(())
}

/// The binlogs that the restore applies to the backup.
struct SinceBackup {
    /// It ends before the DDL, or before the first row that may be missing a dropped column.
    range: Range,
    ddls: Vec<Ddl>,
    steps: JobSteps,
}

impl SinceBackup {
    async fn read(
        run: &mut Run<'_>,
        tables: &[&TableUndo],
        after: CommitTs,
    ) -> Result<Self, Error> {
        let range = Range { after, through: run.ddl.commit_ts.ts().prev().into() };
        let settings = settings_of(run, tables, range)?;
        let mut binlogs = Binlogs::open(&settings).await?;
        let steps = JobSteps::read(&run.ddl, &binlogs.checked).await?;
        let mut since = SinceBackup { range, ddls: Vec::new(), steps };
        let altered = tables.first().filter(|table| !table.damage.columns().is_empty());
        while let Some(batch) = binlogs.next().await? {
            for event in &batch.events {
                since.steps.observe(event);
                match event {
                    Event::Ddl(ddl) => since.ddls.push(ddl.clone()),
                    Event::Transaction(txn) => {
                        let effect = altered.map(|table| since.steps.effect(txn, table));
                        if matches!(effect, Some(Effect::Possible | Effect::TooLate)) {
                            since.range.through = txn.commit_ts.ts().prev().into();
                            return Ok(since);
                        }
                    }
                }
            }
        }
        Ok(since)
    }
}

/// The history of a table between the backup and the DDL.
struct NameHistory {
    /// Its names, newest first.
    names: Vec<QualifiedName>,
    /// Whether the backup must have it.
    is_required: bool,
}

impl NameHistory {
    fn trace_back(table: &TableUndo, ddls: &[Ddl]) -> Self {
        let mut id = table.before.table.id;
        let is_required = table.before.table.kind == TableKind::Table;
        let mut history =
            NameHistory { names: vec![QualifiedName::of(&table.before)], is_required };
        for change in ddls.iter().rev().flat_map(|ddl| &ddl.changes) {
            match change {
                SchemaChange::CreateTable(new) if new.table.id == id => history.is_required = false,
                SchemaChange::RenameTable { before, after }
                | SchemaChange::TruncateTable { before, after }
                | SchemaChange::AlterTable { before, after }
                    if after.table.id == id =>
                {
                    id = before.table.id;
                    history.names.push(QualifiedName::of(before));
                }
                _ => {}
            }
        }
        history
    }

    fn check(&self, backup: &SelectedBackup) -> Result<(), Error> {
        let Some(first) = self.names.last() else { return Ok(()) };
        let mut tables = backup.files.tables.iter();
        let is_there = tables
            .any(|t| t.database.is_same_name(&first.database) && t.name.is_same_name(&first.table));
        if self.is_required && !is_there {
            return Err(unusable(format!("it does not contain the table {first}")));
        }
        Ok(())
    }
}
