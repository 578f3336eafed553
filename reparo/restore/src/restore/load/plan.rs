//! Plans the load of a backup. Reads the backup and the downstream without modifying either.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use binlog_cli::text::counted;
use binlog_error::Error;
use binlog_formats::backup::{Backup, BackupKind};
use binlog_object_store::Location;
use binlog_runner::backup_to_load::BackupToLoad;
use binlog_snapshot::{LoadTable, SelectedBackup};
use binlog_sql_client::literal::without_backslashes;
use binlog_sql_client::{Destination, Session};
use binlog_types::ByteSize;

use super::br;
use super::decision::{Decision, TableToLoad, decide};
use crate::restore::settings::RestoreSettings;

/// Whether and how a backup is loaded.
#[derive(Debug)]
pub(super) struct LoadPlan {
    pub(super) decision: Decision,
    /// The files to load. `None` if reparo will not load the backup, because `-loaded` is set or
    /// the backup is not a dump directory.
    pub(super) backup: Option<Arc<SelectedBackup>>,
    /// The tables of the backup.
    pub(super) tables: Vec<TableToLoad>,
    /// Identifies the load. The same command always yields the same text, so a rerun can resume an
    /// interrupted load.
    pub(super) identity: String,
}

impl LoadPlan {
    /// Reads the backup's definitions and the destination's list of tables, and decides whether to
    /// load.
    ///
    /// # Errors
    /// If the backup cannot be read, or if it is neither already loaded nor loadable into this
    /// destination.
    pub(super) async fn open(
        settings: &RestoreSettings,
        backup: &BackupToLoad,
        destination: &Destination,
    ) -> Result<Self, Error> {
        if matches!(destination, Destination::Sqlite(_)) && !backup.is_loaded {
            let why = "SQLite cannot run its SQL. Use -into mysql://…, or add -loaded to write \
                       only the binlogs after the backup";
            return Err(Error::CannotLoad { why: why.to_owned() });
        }
        let metadata = Backup::read_with_tso(&backup.path, Some(settings.range.bounds.after))?;
        let mut plan = LoadPlan {
            decision: Decision::AlreadyLoaded("-loaded says so"),
            backup: None,
            tables: Vec::new(),
            identity: String::new(),
        };
        if backup.is_loaded {
            return Ok(plan);
        }
        let range = &settings.range;
        match metadata.kind {
            BackupKind::Directory(dir) => {
                let range = range.clone();
                let time_zone = backup.time_zone.clone();
                let read = tokio::task::spawn_blocking(move || {
                    SelectedBackup::read(&dir, &range.tables, &time_zone)
                });
                let selected =
                    read.await.map_err(|_| Error::ReaderPanicked { position: metadata.tso })??;
                let tables = selected.files.tables.iter().map(|table| {
                    let has_rows = table.rows.map_or(!table.files.is_empty(), |rows| rows > 0);
                    TableToLoad::new(
                        &table.database,
                        &table.name,
                        Some(has_rows),
                        &settings.range.renames,
                    )
                });
                plan.tables = tables.collect();
                plan.identity = without_backslashes(&format!(
                    "backup at {}, files {}{}",
                    metadata.tso, selected.digest, settings.tables_text
                ));
                plan.backup = Some(Arc::new(selected));
            }
            BackupKind::OneFile => {}
            BackupKind::Br { tables, .. } => {
                let selected =
                    tables.iter().filter(|(database, table)| range.tables.allows(database, table));
                let tables =
                    selected.map(|(db, table)| TableToLoad::new(db, table, None, &range.renames));
                plan.tables = tables.collect();
            }
        }
        let mut load_table = LoadTable::connect(destination).await?;
        let decision = plan.decide(settings, &mut load_table).await;
        let is_missing = matches!(decision, Ok(Decision::Load)) && plan.backup.is_none();
        let decision = if is_missing {
            Err(br_backup_error(&backup.path, settings, &mut load_table.session).await)
        } else {
            decision
        };
        load_table.close().await;
        plan.decision = decision?;
        Ok(plan)
    }

    /// Decides whether to load the backup, based on the destination's current state.
    pub(super) async fn decide(
        &self,
        settings: &RestoreSettings,
        load_table: &mut LoadTable,
    ) -> Result<Decision, Error> {
        if self.tables.is_empty() && self.backup.is_none() {
            // We cannot list this backup's tables, so we trust the user to have loaded them.
            return Ok(Decision::AlreadyLoaded(
                "reparo cannot load this kind of backup, so you have loaded it",
            ));
        }
        decide(settings, &self.tables, &self.identity, load_table).await
    }

    /// Whether reparo has to load rows.
    pub(super) fn must_load(&self) -> bool {
        matches!(self.decision, Decision::Load | Decision::Resume)
    }

    /// The tables in the destination that come from the backup, as `db.table` in lower case.
    pub(super) fn table_names(&self) -> BTreeSet<String> {
        self.tables.iter().map(TableToLoad::lowercase_name).collect()
    }

    /// Returns a human-readable description of the load.
    pub(super) fn description(&self) -> String {
        let Some(backup) = &self.backup else { return self.why_not_loaded() };
        let files = backup.data_files();
        let is_compressed = |name: String| name.ends_with(".gz") || name.ends_with(".zst");
        let compressed = if files.iter().any(|(_, file)| is_compressed(file.name())) {
            ", compressed"
        } else {
            ""
        };
        let size = format!("{}{compressed}", ByteSize(backup.bytes()));
        let tables = counted(self.tables.len(), "table");
        let files = counted(files.len(), "file");
        let dir = backup.dir.display();
        match self.decision {
            Decision::Load => format!(
                "loads the full backup {dir} first: {tables}, {files} with rows \
                 ({size}). The downstream needs about twice the size of the uncompressed files"
            ),
            Decision::Resume => {
                format!(
                    "resumes loading the full backup {dir}: {tables}, {files} with rows ({size})"
                )
            }
            Decision::AlreadyLoaded(_) => self.why_not_loaded(),
        }
    }

    fn why_not_loaded(&self) -> String {
        match self.decision {
            Decision::AlreadyLoaded(why) => format!("does not load the full backup: {why}"),
            Decision::Load | Decision::Resume => String::new(),
        }
    }
}

/// Returns the error for a backup that only BR, TiDB's Backup & Restore tool, can load.
async fn br_backup_error(path: &Path, settings: &RestoreSettings, session: &mut Session) -> Error {
    if !session.is_tidb() {
        let why = "BR restores only into TiDB, and the downstream is another server".to_owned();
        return Error::CannotLoad { why };
    }
    if !settings.range.renames.is_empty() {
        let why =
            "BR cannot rename databases. Restore into another cluster, without -rename".to_owned();
        return Error::CannotLoad { why };
    }
    let dir = match Location::new(path) {
        Ok(file) if file.path().ends_with("backupmeta") => file.directory(),
        Ok(dir) => dir,
        Err(error) => return Error::Backup(error.into()),
    };
    Error::NeedsBr {
        command: br::restore_command(&dir, &settings.range.required_names, session).await,
    }
}
