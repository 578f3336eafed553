//! The databases and tables of a backup, with the files that contain their rows.

use std::collections::BTreeMap;
use std::path::Path;

use binlog_catalog::ddl::{Statement, Subject};
use binlog_object_store::Location;

use crate::backup::byte_source::check_sha256;
use crate::backup::checksums::Checksums;
use crate::backup::error::Error;
use crate::backup::file_name::{self, Content};
use crate::backup::schema_file::{read_create, read_last_value};

/// The content of a directory that Dumpling, mydumper or `reparo backup` has written.
#[derive(Clone, Debug, Default)]
pub struct BackupFiles {
    /// The databases, in the order of their names.
    pub databases: Vec<BackupDatabase>,
    /// The tables, in the order of their names.
    pub tables: Vec<BackupTable>,
    /// Views and sequences.
    pub other_objects: Vec<OtherObject>,
    /// Files with triggers, functions and other objects that TiDB does not have.
    pub unsupported_files: Vec<String>,
    /// Whether the backup has `checksums.json`. If so, `reparo backup` wrote it, and its TIMESTAMPs
    /// are in UTC.
    pub has_checksums: bool,
}

/// A database of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupDatabase {
    /// Its name.
    pub name: String,
    /// The CREATE DATABASE statement. Empty if the backup has none.
    pub statement: String,
}

/// A table of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupTable {
    /// Its database.
    pub database: String,
    /// Its name.
    pub name: String,
    /// The CREATE TABLE statement. The table name may be unqualified.
    pub statement: String,
    /// Its data files. Empty if the table had no rows.
    pub files: Vec<DataFile>,
    /// Its row count, or `None` if the backup does not record it.
    pub rows: Option<u64>,
}

/// A view or a sequence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OtherObject {
    /// Its database.
    pub database: String,
    /// Its name.
    pub name: String,
    /// The CREATE statement.
    pub statement: String,
    /// Whether it is a sequence. Create sequences before the tables.
    pub is_sequence: bool,
    /// The last value that a sequence has handed out, if the backup has it.
    pub last_value: Option<i64>,
}

/// A file with rows of one table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataFile {
    /// Where it is.
    pub location: Location,
    /// Its size on disk.
    pub bytes: u64,
    /// Whether it is CSV. Otherwise, it has INSERT statements.
    pub is_csv: bool,
    /// Its expected SHA-256, in hexadecimal.
    pub sha256: Option<String>,
}

impl DataFile {
    /// The name of the file, without its directory.
    pub fn name(&self) -> String {
        self.location.path().file_name().unwrap_or_default().to_string_lossy().into_owned()
    }
}

impl BackupFiles {
    /// Reads the names of all files, and all definitions. Reads no rows.
    ///
    /// # Errors
    /// If a data file belongs to an unknown table, if the files do not match `checksums.json`, or
    /// if a file cannot be read.
    pub fn read(dir: &Path) -> Result<Self, Error> {
        let dir = &Location::new(dir)?;
        let mut backup = BackupFiles::default();
        let checksums = Checksums::read(dir)?;
        for definition in checksums.iter().flat_map(|checksums| &checksums.definitions) {
            check_sha256(&dir.join(&definition.name), &definition.sha256)?;
        }
        // Keyed by file name stem, not by table name, because tools encode names differently.
        let mut tables: BTreeMap<String, BackupTable> = BTreeMap::new();
        let mut data_files = Vec::new();
        let mut unknown_files = Vec::new();
        let mut database_stems: Vec<(String, String)> = Vec::new();
        // The order of the names puts a database's file before the files of its tables.
        for (name, bytes) in dir.list().map_err(Error::reading(dir))?.files {
            let location = dir.join(&name);
            let parsed = file_name::parse(&name).map_err(|why| Error::invalid(&location, why))?;
            let Some((stem, content)) = parsed else {
                unknown_files.push(name);
                continue;
            };
            match content {
                Content::Database => {
                    let statement = read_create(&location)?;
                    let name = match Statement::parse(&statement).subject {
                        Subject::Database { name, .. } => name,
                        _ => file_name::decode(stem),
                    };
                    database_stems.push((stem.to_owned(), name.clone()));
                    backup.databases.push(BackupDatabase { name, statement });
                }
                Content::Table => {
                    let Definition { database, name, statement } =
                        read_definition(&location, stem, &database_stems)?;
                    let table =
                        BackupTable { database, name, statement, files: Vec::new(), rows: None };
                    tables.insert(stem.to_owned(), table);
                }
                Content::View | Content::Sequence => {
                    let Definition { database, name, statement } =
                        read_definition(&location, stem, &database_stems)?;
                    let is_sequence = content == Content::Sequence;
                    let last_value = if is_sequence { read_last_value(&location)? } else { None };
                    backup.other_objects.push(OtherObject {
                        database,
                        name,
                        statement,
                        is_sequence,
                        last_value,
                    });
                }
                Content::SqlRows | Content::CsvRows => {
                    let is_csv = content == Content::CsvRows;
                    data_files.push((
                        stem.to_owned(),
                        DataFile { location, bytes, is_csv, sha256: None },
                    ));
                }
                Content::Unsupported => backup.unsupported_files.push(name),
            }
        }
        if let Some(name) = unknown_files.iter().find(|name| may_have_rows(name, &tables)) {
            let why = "it may have rows of a table, but reparo reads only SQL and CSV. Write the \
                       backup again with --filetype sql, or move the file away if it has no rows";
            return Err(Error::invalid(&dir.join(name), why));
        }
        for (stem, file) in data_files {
            let Some(table) = table_of(&mut tables, &stem) else {
                let why = "the backup has no CREATE TABLE for these rows. Write it again with the \
                           schemas";
                return Err(Error::invalid(&file.location, why));
            };
            table.files.push(file);
        }
        backup.tables = tables.into_values().collect();
        // Remove the placeholder tables that dumps contain for views.
        let others = &backup.other_objects;
        backup.tables.retain(|table| {
            !others.iter().any(|other| other.database == table.database && other.name == table.name)
        });
        backup.add_missing_databases();
        if let Some(checksums) = checksums {
            backup.apply_checksums(dir, checksums)?;
        }
        Ok(backup)
    }

    fn add_missing_databases(&mut self) {
        let of_tables = self.tables.iter().map(|table| &table.database);
        for name in of_tables.chain(self.other_objects.iter().map(|object| &object.database)) {
            if !self.databases.iter().any(|database| database.name == *name) {
                self.databases
                    .push(BackupDatabase { name: name.clone(), statement: String::new() });
            }
        }
        self.databases.sort_by(|a, b| a.name.cmp(&b.name));
        self.tables.sort_by(|a, b| (&a.database, &a.name).cmp(&(&b.database, &b.name)));
    }

    /// Checks the names and sizes of the data files against `checksums.json`. Their SHA-256 is
    /// verified later, when they are opened.
    fn apply_checksums(&mut self, dir: &Location, checksums: Checksums) -> Result<(), Error> {
        self.has_checksums = true;
        for expected in checksums.tables {
            let mut tables = self.tables.iter_mut();
            let Some(table) =
                tables.find(|t| t.database == expected.db && t.name == expected.table)
            else {
                let why = format!(
                    "the definition of table {}.{} is missing",
                    expected.db, expected.table
                );
                return Err(Error::invalid(dir, why));
            };
            table.rows = Some(expected.rows);
            for file in expected.files {
                let Some(found) = table.files.iter_mut().find(|found| found.name() == file.name)
                else {
                    let why = "the file is missing, but checksums.json lists it";
                    return Err(Error::invalid(&dir.join(&file.name), why));
                };
                if found.bytes != file.bytes {
                    let why = format!(
                        "it has {} bytes, but {} in checksums.json",
                        found.bytes, file.bytes
                    );
                    return Err(Error::invalid(&found.location, why));
                }
                found.sha256 = Some(file.sha256);
            }
        }
        let unlisted =
            self.tables.iter().flat_map(|table| &table.files).find(|file| file.sha256.is_none());
        match unlisted {
            Some(file) => {
                Err(Error::invalid(&file.location, "checksums.json does not list this file"))
            }
            None => Ok(()),
        }
    }
}

/// A table, view or sequence with its CREATE statement.
struct Definition {
    database: String,
    name: String,
    statement: String,
}

/// Reads a CREATE TABLE, VIEW or SEQUENCE.
/// `database_stems` pairs each known database's file name stem with its name.
fn read_definition(
    location: &Location,
    stem: &str,
    database_stems: &[(String, String)],
) -> Result<Definition, Error> {
    let statement = read_create(location)?;
    // Old versions of mydumper do not escape dots in names, so pick the longest database stem that
    // matches.
    let known = database_stems
        .iter()
        .filter(|(database, _)| {
            stem.strip_prefix(database.as_str()).is_some_and(|rest| rest.starts_with('.'))
        })
        .max_by_key(|(database, _)| database.len())
        .map(|(_, name)| name.clone());
    let Some(database) = known.or_else(|| Some(file_name::decode(stem.split_once('.')?.0))) else {
        let why = "its name has no database. reparo reads files with the names that Dumpling gives \
                   by default";
        return Err(Error::invalid(location, why));
    };
    match Statement::parse(&statement).subject {
        Subject::Tables(names) if names.len() == 1 => {
            let (_, name) = names.into_iter().next().unwrap_or_default();
            Ok(Definition { database, name, statement })
        }
        _ => Err(Error::invalid(location, "reparo does not understand its CREATE statement")),
    }
}

/// Finds the table that a data file belongs to. `stem` may end with up to two numbers: a part and a
/// sub-part.
fn table_of<'a>(
    tables: &'a mut BTreeMap<String, BackupTable>,
    stem: &str,
) -> Option<&'a mut BackupTable> {
    let once = file_name::without_number(stem);
    let twice = once.and_then(file_name::without_number);
    let name =
        [Some(stem), once, twice].into_iter().flatten().find(|name| tables.contains_key(*name))?;
    tables.get_mut(name)
}

/// Whether a file of an unknown kind is named like a data file of one of the tables, such as
/// `shop.orders.000000000.parquet`. A companion of a known file, such as `shop.orders.sql.md5`,
/// does not count.
fn may_have_rows(name: &str, tables: &BTreeMap<String, BackupTable>) -> bool {
    let mut stems = name.match_indices('.').filter_map(|(dot, _)| name.get(..dot));
    !stems.clone().any(|stem| matches!(file_name::parse(stem), Ok(Some(_))))
        && stems.any(|stem| tables.contains_key(stem))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn write(dir: &Path, files: &[(&str, &str)]) {
        for (name, text) in files {
            fs::write(dir.join(name), text).unwrap();
        }
    }

    #[test]
    fn a_directory_of_dumpling_is_understood() {
        let dir = tempfile::tempdir().unwrap();
        write(
            dir.path(),
            &[
                ("metadata", "Pos: 1"),
                (
                    "shop-schema-create.sql",
                    "CREATE DATABASE `shop` /*!40100 DEFAULT CHARACTER SET utf8mb4 */;",
                ),
                (
                    "shop.a%2Eb-schema.sql",
                    "/*!40101 SET NAMES binary*/;\nCREATE TABLE `a.b` (`id` int);",
                ),
                ("shop.a%2Eb.0000000010000.sql", "x"),
                ("shop.a%2Eb.0000000000000.sql", "xy"),
                ("shop.v-schema.sql", "CREATE TABLE `v` (`id` int);"),
                (
                    "shop.v-schema-view.sql",
                    "DROP TABLE IF EXISTS `v`;\nCREATE VIEW `v` (`id`) AS SELECT 1;",
                ),
                ("old.t-schema.sql", "CREATE TABLE `t` (`id` int);"),
            ],
        );
        let backup = BackupFiles::read(dir.path()).unwrap();
        let names: Vec<&str> =
            backup.databases.iter().map(|database| database.name.as_str()).collect();
        assert_eq!(names, ["old", "shop"]);
        let tables: Vec<_> =
            backup.tables.iter().map(|t| (t.name.as_str(), t.files.len())).collect();
        assert_eq!(tables, [("t", 0), ("a.b", 2)]);
        assert_eq!(backup.tables[1].files[0].bytes, 2, "the first part comes first");
        assert_eq!(backup.other_objects[0].name, "v");
        write(dir.path(), &[("shop.c.0.sql", "")]);
        assert!(BackupFiles::read(dir.path()).unwrap_err().to_string().contains("no CREATE TABLE"));
    }

    #[test]
    fn dots_in_names_are_found_without_an_encoding() {
        let dir = tempfile::tempdir().unwrap();
        write(
            dir.path(),
            &[
                ("we.ird-schema-create.sql", "CREATE DATABASE `we.ird`;"),
                ("we.ird.a.b-schema.sql", "CREATE TABLE `a.b` (`id` int);"),
                ("we.ird.a.b.00001.sql", "x"),
            ],
        );
        let table = &BackupFiles::read(dir.path()).unwrap().tables[0];
        assert_eq!(
            (table.database.as_str(), table.name.as_str(), table.files.len()),
            ("we.ird", "a.b", 1)
        );
    }

    #[test]
    fn rows_in_an_unknown_format_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let schema = ("shop.orders-schema.sql", "CREATE TABLE `orders` (a INT);");
        write(
            dir.path(),
            &[schema, ("shop.orders.0.sql", ""), ("shop.orders.0.sql.md5", ""), ("notes.txt", "")],
        );
        assert_eq!(BackupFiles::read(dir.path()).unwrap().tables.len(), 1);
        write(dir.path(), &[("shop.orders.000000000.snappy.parquet", "PAR1")]);
        let error = BackupFiles::read(dir.path()).unwrap_err().to_string();
        assert!(error.contains("snappy.parquet") && error.contains("only SQL and CSV"), "{error}");
    }

    #[test]
    fn checksums_reveal_missing_files() {
        let dir = tempfile::tempdir().unwrap();
        let checksums = r#"{"tables":[{"db":"d","table":"t","rows":3,"files":[{"name":"d.t.0.sql","bytes":1,"sha256":"ab"}]}]}"#;
        write(
            dir.path(),
            &[("d.t-schema.sql", "CREATE TABLE `t` (`id` int);"), ("checksums.json", checksums)],
        );
        let read = || BackupFiles::read(dir.path()).map_err(|error| error.to_string());
        assert!(read().unwrap_err().contains("d.t.0.sql: the file is missing"));
        write(dir.path(), &[("d.t.0.sql", "xy")]);
        assert!(read().unwrap_err().contains("2 bytes, but 1"));
        write(dir.path(), &[("d.t.0.sql", "x")]);
        let table = &read().unwrap().tables[0];
        assert_eq!((table.rows, table.files[0].sha256.as_deref()), (Some(3), Some("ab")));
        write(dir.path(), &[("d.t.1.sql", "x")]);
        assert!(read().unwrap_err().contains("does not list"));
        let definitions =
            r#"{"definitions":[{"name":"d.t-schema.sql","bytes":28,"sha256":"ab"}],"tables":[]}"#;
        write(dir.path(), &[("checksums.json", definitions)]);
        assert!(read().unwrap_err().contains("d.t-schema.sql: its SHA-256"));
    }
}
