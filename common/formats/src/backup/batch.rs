//! Reads the rows of a file in batches.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use crate::backup::byte_source;
use crate::backup::csv_rows::CsvRows;
use crate::backup::error::Error;
use crate::backup::files::{BackupTable, DataFile};
use crate::backup::form::DumpForm;
use crate::backup::sql_rows::SqlRows;

/// A batch ends when it reaches this size. Never change the value: an interrupted load resumes by
/// batch number.
const BATCH_BYTES: usize = 1 << 20;

/// A batch of a table's rows, as SQL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// The columns, as `(a, b)`. Empty means all columns.
    pub columns: String,
    /// The rows, as `(1,'x'),(2,'y')`.
    pub values: String,
    /// The number of rows.
    pub rows: u64,
}

/// Splits a data file into batches. The same file always yields the same batches.
pub struct BatchReader {
    path: PathBuf,
    rows: Rows,
    /// A row that was read ahead, and starts the next batch. This happens when the column list
    /// changes.
    next_row: Option<String>,
}

enum Rows {
    Sql(SqlRows),
    Csv(CsvRows),
}

impl BatchReader {
    /// Opens a data file. `columns` holds the table's column names, which are used to detect a CSV
    /// header. The reader adds the bytes that it reads from disk to `bytes_read`.
    ///
    /// # Errors
    /// [`Error::Read`] if the file cannot be opened, and [`Error::Invalid`] if its SHA-256 does not
    /// match.
    pub fn open(
        table: &BackupTable,
        file: &DataFile,
        columns: Vec<String>,
        form: DumpForm,
        bytes_read: Arc<AtomicU64>,
    ) -> Result<Self, Error> {
        let bytes = byte_source::open(&file.location, file.sha256.as_deref(), bytes_read)?;
        let rows = if file.is_csv {
            Rows::Csv(CsvRows::new(bytes, columns, form))
        } else {
            Rows::Sql(SqlRows::new(bytes, &table.name, form))
        };
        Ok(BatchReader { path: file.location.path().to_owned(), rows, next_row: None })
    }

    /// Reads the next batch, or returns `None` at the end of the file.
    ///
    /// # Errors
    /// [`Error::Read`] if the file is corrupt or malformed.
    pub fn next_batch(&mut self) -> Result<Option<Batch>, Error> {
        let mut batch = Batch::default();
        while batch.values.len() < BATCH_BYTES {
            let row = match self.next_row.take() {
                Some(row) => row,
                None => match self.read_row()? {
                    Some(row) => row,
                    None => break,
                },
            };
            if batch.rows == 0 {
                self.columns().clone_into(&mut batch.columns);
            } else if batch.columns != self.columns() {
                self.next_row = Some(row);
                break;
            } else {
                batch.values.push(',');
            }
            batch.values.push_str(&row);
            batch.rows += 1;
        }
        Ok((batch.rows > 0).then_some(batch))
    }

    /// Returns the time zone that the file sets before its first row, if any.
    ///
    /// # Errors
    /// As [`BatchReader::next_batch`].
    pub fn time_zone(&mut self) -> Result<Option<String>, Error> {
        let Rows::Sql(rows) = &mut self.rows else { return Ok(None) };
        rows.find_row().map_err(|source| Error::Read { path: self.path.clone(), source })?;
        Ok(rows.time_zone.clone())
    }

    fn read_row(&mut self) -> Result<Option<String>, Error> {
        let row = match &mut self.rows {
            Rows::Sql(rows) => rows.next_row(),
            Rows::Csv(rows) => rows.next_row(),
        };
        row.map_err(|source| Error::Read { path: self.path.clone(), source })
    }

    fn columns(&self) -> &str {
        match &self.rows {
            Rows::Sql(rows) => &rows.columns,
            Rows::Csv(rows) => &rows.columns,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn batches_end_with_their_size_and_with_other_columns() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("d.t.0.sql");
        let row = format!("(1,'{}')", "x".repeat(400_000));
        let text = format!(
            "/*!40103 SET TIME_ZONE='+08:00' */;\nINSERT INTO t VALUES \
             {row},{row},{row},{row};INSERT INTO t (a) VALUES (1),(2);"
        );
        fs::write(&path, text).unwrap();
        let file = DataFile {
            location: binlog_object_store::Location::local(path),
            bytes: 0,
            is_csv: false,
            sha256: None,
        };
        let table = BackupTable {
            database: "d".to_owned(),
            name: "t".to_owned(),
            statement: String::new(),
            files: Vec::new(),
            rows: None,
        };
        let mut reader =
            BatchReader::open(&table, &file, Vec::new(), DumpForm::default(), Arc::default())
                .unwrap();
        assert_eq!(reader.time_zone().unwrap().as_deref(), Some("+08:00"));
        let mut batches = Vec::new();
        while let Some(batch) = reader.next_batch().unwrap() {
            batches.push((batch.columns, batch.rows));
        }
        assert_eq!(batches, [(String::new(), 3), (String::new(), 1), ("(a)".to_owned(), 2)]);
    }
}
