//! The directory of a backup. Until the backup is complete, its name ends with `.incomplete`.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use binlog_catalog::TableRef;
use binlog_sink::SnapshotReader;
use binlog_types::{CommitTs, Ts, utc};
use serde_json::json;

use super::table_files::{BackedUpTable, FileChecksum, file_name};
use crate::error::Error;

/// A marker file: the directory is an incomplete backup, which reparo may delete. A running backup holds a lock on this
/// file.
const MARKER: &str = "reparo-backup-is-incomplete";
const SCHEMA_HEADER: &str = "/*!40014 SET FOREIGN_KEY_CHECKS=0*/;\n/*!40101 SET NAMES utf8mb4*/;\n";

pub(super) struct BackupDirectory {
    final_path: PathBuf,
    path: PathBuf,
    /// The files with the definitions of databases, tables and views.
    definitions: Vec<FileChecksum>,
    _lock: File,
}

fn output_error(path: &Path) -> impl Fn(io::Error) -> Error {
    move |source| Error::Output { path: path.display().to_string(), source }
}

impl BackupDirectory {
    /// Fails if `path` already exists.
    pub(super) fn check_name(path: &Path) -> Result<(), Error> {
        if path.exists() { Err(Error::BackupExists { path: path.to_owned() }) } else { Ok(()) }
    }

    /// Creates the `.incomplete` directory. First deletes any leftover from an interrupted backup.
    pub(super) fn create(final_path: &Path) -> Result<Self, Error> {
        let path = final_path.with_added_extension("incomplete");
        let marker = path.join(MARKER);
        if path.exists() {
            let lock = File::open(&marker).map_err(|_| Error::BackupExists { path: path.clone() })?;
            lock.try_lock().map_err(|_| Error::BackupRunning { path: path.clone() })?;
            fs::remove_dir_all(&path).map_err(output_error(&path))?;
        }
        // A backup may contain sensitive data, so only its owner may read it.
        DirBuilder::new().recursive(true).mode(0o700).create(&path).map_err(output_error(&path))?;
        let lock = File::create_new(&marker).map_err(output_error(&marker))?;
        lock.try_lock().map_err(|_| Error::BackupRunning { path: path.clone() })?;
        Ok(BackupDirectory { final_path: final_path.to_owned(), path, definitions: Vec::new(), _lock: lock })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    fn write(&self, name: &str, text: &str) -> Result<(), Error> {
        let path = self.path.join(name);
        fs::write(&path, text).and_then(|()| File::open(&path)?.sync_all()).map_err(output_error(&path))
    }

    fn write_definition(&mut self, name: String, statement: &str) -> Result<(), Error> {
        let text = format!("{SCHEMA_HEADER}{statement};\n");
        self.write(&name, &text)?;
        self.definitions.push(FileChecksum::new(name, text.as_bytes()));
        Ok(())
    }

    /// Writes the CREATE statements of the databases and tables.
    pub(super) async fn write_definitions(
        &mut self,
        reader: &mut SnapshotReader,
        databases: &[String],
        tables: impl Iterator<Item = &TableRef>,
    ) -> Result<(), Error> {
        for database in databases {
            let statement = reader.create_database_statement(database).await.map_err(Error::live_database)?;
            self.write_definition(format!("{}-schema-create.sql", file_name(database)), &statement)?;
        }
        for table in tables {
            let (schema, name) = (&table.schema, &table.table.name);
            let statement =
                reader.create_table_statement(schema, name).await.map_err(Error::live_database)?;
            let file = format!("{}.{}-schema.sql", file_name(schema), file_name(name));
            self.write_definition(file, &statement)?;
        }
        Ok(())
    }

    /// Writes the CREATE statements of the views. Skips an unreadable view with a warning, because no rows depend on
    /// it.
    pub(super) async fn write_views(
        &mut self,
        reader: &mut SnapshotReader,
        views: &[(String, String)],
    ) -> Result<(), Error> {
        for (schema, view) in views {
            match reader.create_table_statement(schema, view).await {
                Ok(statement) => self.write_definition(
                    format!("{}.{}-schema-view.sql", file_name(schema), file_name(view)),
                    &statement,
                )?,
                Err(error) => tracing::warn!(
                    error = &error as &dyn std::error::Error,
                    "the view {schema}.{view} is not in the backup. The account may need the right SHOW VIEW"
                ),
            }
        }
        Ok(())
    }

    /// Writes the checksums and the metadata, then renames the directory to its final name.
    pub(super) fn finish(
        self,
        tables: &[BackedUpTable],
        position: Option<CommitTs>,
        started_millis: u64,
        finished_millis: u64,
    ) -> Result<(), Error> {
        let checksums = json!({ "definitions": self.definitions, "tables": tables });
        self.write("checksums.json", &format!("{checksums}\n"))?;
        let time = |millis| utc(Ts::compose(millis, 0));
        let position = position.map(|position| {
            format!("SHOW MASTER STATUS:\n\tLog: tidb-binlog\n\tPos: {position}\n\tGTID:\n\n")
        });
        let metadata = format!(
            "Started dump at: {}\n{}Finished dump at: {}\n",
            time(started_millis),
            position.unwrap_or_default(),
            time(finished_millis)
        );
        self.write("metadata", &metadata)?;
        let marker = self.path.join(MARKER);
        fs::remove_file(&marker).map_err(output_error(&marker))?;
        let sync = |path: &Path| File::open(path)?.sync_all();
        let parent = self.final_path.parent().filter(|parent| !parent.as_os_str().is_empty());
        sync(&self.path)
            .and_then(|()| fs::rename(&self.path, &self.final_path))
            .and_then(|()| sync(parent.unwrap_or(Path::new("."))))
            .map_err(output_error(&self.final_path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incomplete_backup_is_replaced_and_a_running_one_is_not() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("backup");
        let running = BackupDirectory::create(&path).unwrap();
        running.write("metadata", "x").unwrap();
        assert!(matches!(BackupDirectory::create(&path), Err(Error::BackupRunning { .. })));
        drop(running);
        assert!(!path.exists());
        let next = BackupDirectory::create(&path).unwrap();
        assert!(!next.path().join("metadata").exists());
        next.finish(&[], Some(CommitTs::new(470640824479907845)), 0, 0).unwrap();
        assert!(matches!(BackupDirectory::check_name(&path), Err(Error::BackupExists { .. })));
        let backup = binlog_range::Backup::read(&path).unwrap();
        assert_eq!(backup.tso.raw(), 470640824479907845);
        // A directory of somebody else is not deleted.
        let other = folder.path().join("other");
        fs::create_dir(other.with_added_extension("incomplete")).unwrap();
        assert!(matches!(BackupDirectory::create(&other), Err(Error::BackupExists { .. })));
    }

    #[test]
    fn names_of_files_are_those_of_dumpling() {
        assert_eq!(file_name("a.b/c%-schema"), "a%2Eb%2Fc%25%2Dschema");
        assert_eq!(file_name("we`ird name-表"), "we`ird name-表");
    }
}
