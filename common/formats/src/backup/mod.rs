//! Reads full backups: the dumps of Dumpling, mydumper and `reparo backup`, and the metadata of BR.
//! Writes nothing. A backup can be in a bucket: each path may be a URL.
//!
//! `position.rs` and `br.rs` read the metadata. `files.rs` groups the files by table, and compares
//! them with `checksums.json`. To read rows, `byte_source.rs` decompresses a file, and
//! `sql_rows.rs` or `csv_rows.rs` parses it with the escaping that `form.rs` has detected.
//!
//! - [`Backup`]: the position of a backup, and how to load it. Start here.
//! - [`BackupFiles`]: the databases and tables of a directory, with their files.
//! - [`BatchReader`]: reads the rows of a file as SQL, in batches. It never has more than one batch
//!   in memory.

mod batch;
mod br;
mod byte_source;
mod checksums;
mod csv_rows;
mod error;
mod file_name;
mod files;
mod form;
mod full_backup;
#[cfg(test)]
mod fuzz;
mod literal;
mod position;
mod schema_file;
mod sql_rows;

pub use batch::{Batch, BatchReader};
pub use error::Error;
pub use files::{BackupDatabase, BackupFiles, BackupTable, DataFile, OtherObject};
pub use form::DumpForm;
pub use full_backup::{Backup, BackupKind, TableName};
pub use position::find_backups;
