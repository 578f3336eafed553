//! Lists the binlog files in a directory, which may be in a bucket.

use std::path::{Path, PathBuf};

use binlog_bucket::Location;
use binlog_types::{CommitTs, Gap, Range};

use crate::byte_stream::open;
use crate::record::{ReadError, RecordReader};
use crate::records::{commit_ts_of, read_error};
use crate::{Error, FileName, Records};

/// A binlog file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileInfo {
    /// The file's path, or its URL without options.
    pub path: PathBuf,
    /// The file's name.
    pub name: FileName,
    /// The commit_ts of the file's first record; `None` if it has none.
    pub first: Option<CommitTs>,
}

/// The binlog files of a directory, in order.
#[derive(Clone, Debug)]
pub struct Archive {
    dir: Location,
    files: Vec<FileInfo>,
}

impl Archive {
    /// Lists a directory, which may be a URL. If a file's name contains no commit_ts, reads it from the file's first
    /// record. Logs and ignores files that are not binlog files.
    ///
    /// # Errors
    /// When the directory has no binlog file, two files have the same number, or a file starts with a corrupt
    /// record.
    pub fn open(dir: &Path) -> Result<Self, Error> {
        let dir = Location::new(dir)?;
        let mut files = list_files_at(&dir)?;
        for file in &mut files {
            file.first = match file.name.first {
                Some(first) => Some(first),
                None => first_commit_ts(&dir.join(&file.name.text))?,
            };
        }
        if files.is_empty() {
            return Err(Error::NoFile { dir: dir.path().to_owned() });
        }
        Ok(Archive { dir, files })
    }

    /// The directory.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The files, in order.
    pub fn files(&self) -> &[FileInfo] {
        &self.files
    }

    /// The commit_ts of the first record.
    pub fn first(&self) -> Option<CommitTs> {
        self.files.iter().find_map(|f| f.first)
    }

    /// The gaps caused by missing files. Each gap names the missing file numbers. Numbering starts at 0, so old files
    /// that the drainer has purged also count as missing.
    pub fn gaps(&self) -> Vec<Gap> {
        let mut gaps = Vec::new();
        let mut next = 0;
        let mut before = CommitTs::ZERO;
        for file in &self.files {
            let index = file.name.index;
            if index > next
                && let Some(first) = file.first
            {
                let text = match index - 1 {
                    last if last == next => format!("file number {next} is missing"),
                    last => format!("files number {next} to {last} are missing"),
                };
                let through = first.ts().prev().into();
                gaps.push(Gap::new(Range { after: before.min(through), through }, text));
            }
            next = index + 1;
            before = file.first.unwrap_or(before);
        }
        gaps
    }

    /// Returns a reader for the records of `range`. It opens only files that may have such records.
    pub fn records(&self, range: Range) -> Records {
        let nonempty_files: Vec<&FileInfo> = self.files.iter().filter(|f| f.first.is_some()).collect();
        // Start with the last file whose first record is at or before the start of the range. Earlier files
        // end before it.
        let from = nonempty_files
            .iter()
            .rposition(|f| f.first.is_some_and(|first| first <= range.after))
            .unwrap_or(0);
        let files_in_range = nonempty_files.into_iter().skip(from);
        let files_in_range =
            files_in_range.take_while(|f| f.first.is_some_and(|first| first <= range.through));
        let last_nonempty = self.files.iter().rev().find(|f| f.first.is_some()).map(|f| f.path.clone());
        Records::new(files_in_range.map(|f| self.dir.join(&f.name.text)).collect(), range, last_nonempty)
    }
}

/// Lists the binlog files in order, without opening them.
pub fn list_files(dir: &Path) -> Result<Vec<FileInfo>, Error> {
    list_files_at(&Location::local(dir))
}

fn list_files_at(dir: &Location) -> Result<Vec<FileInfo>, Error> {
    let listing = dir.list().map_err(|source| Error::Io { path: dir.path().to_owned(), source })?;
    let mut files = Vec::new();
    for (text, _) in listing.files {
        if FileName::is_companion(&text) {
            continue;
        }
        match FileName::parse(&text) {
            Ok(name) => files.push(FileInfo { path: dir.join(&text).path().to_owned(), name, first: None }),
            Err(_) => tracing::info!(name = text, "ignoring a file that is not a binlog file"),
        }
    }
    files.sort_by(|a, b| a.name.cmp(&b.name));
    for pair in files.windows(2) {
        if let [a, b] = pair
            && a.name.index == b.name.index
        {
            return Err(Error::DuplicateIndex { first: a.path.clone(), second: b.path.clone() });
        }
    }
    Ok(files)
}

/// The commit_ts of a file's first record; `None` if the file is empty or has only an incomplete record.
fn first_commit_ts(file: &Location) -> Result<Option<CommitTs>, Error> {
    let path = file.path();
    let bytes = open(file).map_err(|e| read_error(path, 0, CommitTs::ZERO, e.into()))?;
    let mut reader = RecordReader::new(bytes);
    match reader.read() {
        Ok(None) => {
            tracing::warn!(path = %path.display(), "the file is empty");
            Ok(None)
        }
        Ok(Some(record)) => commit_ts_of(path, &record).map(Some),
        Err(ReadError::Corrupt(crate::CorruptRecord::Torn { have })) if !reader.has_later_record() => {
            tracing::warn!(path = %path.display(), bytes = have, "the file has only an incomplete record");
            Ok(None)
        }
        Err(failure) => Err(read_error(path, 0, CommitTs::ZERO, failure)),
    }
}
