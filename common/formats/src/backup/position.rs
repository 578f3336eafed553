//! Reads the TSO of a full backup from its metadata.
//!
//! A backup contains every commit at or below its TSO, so the binlogs to apply start after that
//! TSO.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use binlog_object_store::Location;
use binlog_types::CommitTs;

use crate::backup::br;
use crate::backup::error::Error;
use crate::backup::full_backup::{Backup, BackupKind, checked_tso};

/// How much of a dump to read. Its TSO is in the first lines.
const DUMP_HEAD_BYTES: u64 = 1 << 20;
/// The file in which Dumpling, mydumper and reparo save the position.
pub(crate) const METADATA: &str = "metadata";
const BR_METADATA: &str = "backupmeta";

impl Backup {
    /// Reads the metadata of a backup. `path` is a directory of Dumpling, mydumper or BR, or one
    /// file: `metadata`, `backupmeta` or an SQL dump.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the metadata does not contain the TSO.
    pub fn read(path: &Path) -> Result<Self, Error> {
        Self::read_with_tso(path, None)
    }

    /// Like [`Backup::read`]. If the metadata of a dump has no TSO, uses `given`, which comes from
    /// the user.
    ///
    /// # Errors
    /// As [`Backup::read`].
    pub fn read_with_tso(path: &Path, given: Option<CommitTs>) -> Result<Self, Error> {
        let mut file = Location::new(path)?;
        if file.is_dir().map_err(Error::reading(&file))? {
            file = find_metadata(&file)?.ok_or_else(|| no_metadata(&file))?;
        }
        let backup_error = |why: String| Error::invalid(&file, why);
        if file.path().ends_with(BR_METADATA) {
            return br::read(&file).map_err(backup_error);
        }
        let mut head = Vec::new();
        let read = file.open().and_then(|f| f.take(DUMP_HEAD_BYTES).read_to_end(&mut head));
        read.map_err(|e| backup_error(e.to_string()))?;
        let mut backup = match (parse_dump(&String::from_utf8_lossy(&head)), given) {
            (Err(_), Some(tso)) => {
                dump_of("a tool that saves no TSO", "-after-tso", Some(tso.raw()))
            }
            (parsed, _) => parsed,
        }
        .map_err(backup_error)?;
        if file.path().ends_with(METADATA) {
            backup.kind = BackupKind::Directory(file.directory().full_path());
        }
        Ok(backup)
    }
}

/// Returns `path` if it is a backup. Otherwise, returns the backups in its immediate
/// subdirectories.
///
/// # Errors
/// [`Error::Invalid`] if there is none.
pub fn find_backups(path: &Path) -> Result<Vec<PathBuf>, Error> {
    let dir = Location::new(path)?;
    if !dir.is_dir().map_err(Error::reading(&dir))? || find_metadata(&dir)?.is_some() {
        return Ok(vec![path.to_owned()]);
    }
    let mut backups = Vec::new();
    for name in dir.list().map_err(Error::reading(&dir))?.directories {
        let inner = dir.join(&name);
        if find_metadata(&inner)?.is_some() {
            backups.push(inner.full_path());
        }
    }
    if backups.is_empty() { Err(no_metadata(&dir)) } else { Ok(backups) }
}

fn find_metadata(dir: &Location) -> Result<Option<Location>, Error> {
    for file in [BR_METADATA, METADATA].map(|name| dir.join(name)) {
        if file.is_file().map_err(Error::reading(&file))? {
            return Ok(Some(file));
        }
    }
    Ok(None)
}

fn no_metadata(dir: &Location) -> Error {
    Error::invalid(
        dir,
        "it has neither `metadata` (Dumpling, mydumper) nor `backupmeta` (BR). Name the directory \
         of a full backup, or give its TSO as -after-tso",
    )
}

/// Reads the TSO from a dump:
///
/// - Dumpling and mydumper write `Pos: TSO` (newer versions: `Position = TSO`).
/// - mysqldump with --master-data writes `CHANGE MASTER TO … MASTER_LOG_POS=TSO`.
fn parse_dump(text: &str) -> Result<Backup, String> {
    for key in ["MASTER_LOG_POS", "SOURCE_LOG_POS"] {
        if let Some((_, rest)) = text.split_once(key) {
            return dump_of(
                "mysqldump",
                key,
                parse_number(rest.trim_start().trim_start_matches('=')),
            );
        }
    }
    for line in text.lines() {
        let line = line.trim().trim_start_matches('#').trim();
        let (name, rest) = line.split_once([':', '=']).unwrap_or((line, ""));
        if name.trim().eq_ignore_ascii_case("pos") || name.trim().eq_ignore_ascii_case("position") {
            if rest.trim().get(4..5) == Some("-") {
                return Err(format!(
                    "its position is the time {}, and no TSO. Dumpling has read that time in the \
                     zone of TiDB. Add its TSO as -after-tso: the milliseconds since 1970, times \
                     262144",
                    rest.trim()
                ));
            }
            return dump_of("reparo, Dumpling or mydumper", name.trim(), parse_number(rest));
        }
    }
    Err("it has no position, such as `Pos: …` in the `metadata` of Dumpling and mydumper, or \
         MASTER_LOG_POS in a dump by mysqldump --master-data. Add the TSO of the backup as \
         -after-tso"
        .to_owned())
}

fn parse_number(text: &str) -> Option<u64> {
    let text = text.trim().trim_matches(['\'', '"']);
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    text.get(..end)?.parse().ok()
}

fn dump_of(tool: &str, name: &str, position: Option<u64>) -> Result<Backup, String> {
    let tso = checked_tso(position.ok_or_else(|| format!("{name} is not a number"))?, name)?;
    let description = format!("dump by {tool}: {name} {tso}");
    Ok(Backup { tso, cluster: None, description, kind: BackupKind::OneFile })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const TSO: u64 = 420_747_102_018_863_124;

    #[test]
    fn the_position_of_a_dump_is_read() {
        let of = |text: &str| parse_dump(text).map(|b| b.tso.raw());
        let dumpling = format!(
            "Started dump at: 2020-11-10 10:40:19\nSHOW MASTER STATUS:\n\tLog: tidb-binlog\n\tPos: \
             {TSO}\n\nFinished dump at: x\n"
        );
        assert_eq!(of(&dumpling), Ok(TSO));
        assert_eq!(
            of(&format!("[master]\n# Channel_Name = ''\nFile = tidb-binlog\nPosition = {TSO}\n")),
            Ok(TSO)
        );
        let mysqldump = format!(
            "-- MySQL dump\n-- CHANGE MASTER TO MASTER_LOG_FILE='tidb-binlog', \
             MASTER_LOG_POS={TSO};\n"
        );
        assert_eq!(of(&mysqldump), Ok(TSO));
        assert!(
            of("SHOW MASTER STATUS:\n\tLog: mysql-bin.000003\n\tPos: 4711\n")
                .unwrap_err()
                .contains("MySQL binlog")
        );
        assert!(of("CREATE TABLE t (a INT);").unwrap_err().contains("it has no position"));
        assert_eq!(of("Pos: \n").unwrap_err(), "Pos is not a number");
    }

    #[test]
    fn metadata_is_found_in_a_directory() {
        let dir = tempfile::tempdir().unwrap();
        assert!(matches!(Backup::read(dir.path()), Err(Error::Invalid { .. })));
        fs::write(dir.path().join("metadata"), format!("SHOW MASTER STATUS:\n\tPos: {TSO}\n"))
            .unwrap();
        let backup = Backup::read(dir.path()).unwrap();
        assert_eq!(
            (backup.tso.raw(), backup.kind),
            (TSO, BackupKind::Directory(dir.path().to_owned()))
        );
    }

    #[test]
    fn a_directory_may_contain_several_backups() {
        let dir = tempfile::tempdir().unwrap();
        let error = find_backups(dir.path()).unwrap_err().to_string();
        assert!(error.contains("it has neither `metadata`"), "{error}");
        let backups = ["a", "b"].map(|name| dir.path().join(name));
        for backup in &backups {
            fs::create_dir(backup).unwrap();
            fs::write(backup.join("metadata"), "").unwrap();
        }
        fs::create_dir(dir.path().join("other")).unwrap();
        assert_eq!(find_backups(dir.path()).unwrap(), backups);
        assert_eq!(find_backups(&backups[0]).unwrap(), backups[..1]);
        assert_eq!(find_backups(Path::new("dump.sql")).unwrap(), [Path::new("dump.sql")]);
    }
}
