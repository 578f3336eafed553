//! Lists the binlog files in a directory, which may be in a bucket.

use std::path::{Path, PathBuf};

use binlog_object_store::Location;
use binlog_types::{CommitTs, Gap, Range};

use crate::files::byte_stream::open;
use crate::files::part::{Definitions, Part, Rows};
use crate::files::record::{ReadError, RecordReader};
use crate::files::records::read_error;
use crate::files::splitter::Splitter;
use crate::files::{CorruptRecord, Error, FileName, Records};

/// A binlog file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileInfo {
    /// The file's path, or its URL without options.
    pub path: PathBuf,
    /// The file's name.
    pub name: FileName,
    /// The commit_ts of the file's first intact record; `None` if it has none.
    pub first: Option<CommitTs>,
}

/// The binlog files of a directory, in order.
#[derive(Clone, Debug)]
pub struct Archive {
    dir: Location,
    files: Vec<FileInfo>,
    /// The numbers of the files that start with a corrupt record.
    corrupt_starts: Vec<u64>,
    spool_dir: PathBuf,
}

impl Archive {
    /// Lists a directory, which may be a URL. If a file's name contains no commit_ts, reads it from
    /// the file's first record. Logs and ignores files that are not binlog files.
    ///
    /// # Errors
    /// When the directory has no binlog file, or two files have the same number.
    pub fn open(dir: &Path) -> Result<Self, Error> {
        Self::open_with_spool(dir, std::env::temp_dir())
    }

    /// Like [`Archive::open`], with the directory in which readers spool large records.
    ///
    /// # Errors
    /// As [`Archive::open`].
    pub fn open_with_spool(dir: &Path, spool_dir: PathBuf) -> Result<Self, Error> {
        let dir = Location::new(dir)?;
        let mut files = list_files_at(&dir)?;
        let mut corrupt_starts = Vec::new();
        for file in &mut files {
            let start = match file.name.first {
                Some(first) => FileStart { commit_ts: Some(first), is_corrupt: false },
                None => read_start(&dir.join(&file.name.text), &spool_dir)?,
            };
            file.first = start.commit_ts;
            if start.is_corrupt {
                corrupt_starts.push(file.name.index);
            }
        }
        if files.is_empty() {
            return Err(Error::NoFile { dir: dir.path().to_owned() });
        }
        Ok(Archive { dir, files, corrupt_starts, spool_dir })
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

    /// The gaps caused by missing files. Each gap names the missing file numbers. Numbering starts
    /// at 0, so old files that the drainer has purged also count as missing.
    pub fn gaps(&self) -> Vec<Gap> {
        let mut gaps = Vec::new();
        let mut next = 0;
        let mut before = CommitTs::ZERO;
        for (at, file) in self.files.iter().enumerate() {
            let index = file.name.index;
            if index > next {
                let text = match index - 1 {
                    last if last == next => format!("file number {next} is missing"),
                    last => format!("files number {next} to {last} are missing"),
                };
                let next_record = self.files.iter().skip(at).find_map(|file| file.first);
                let through = next_record.map_or(CommitTs::MAX, |first| first.ts().prev().into());
                gaps.push(Gap::new(Range { after: before.min(through), through }, text));
            }
            next = index + 1;
            before = file.first.unwrap_or(before);
        }
        gaps
    }

    /// Returns a reader for the records of `range`. It opens only files that may have such records.
    pub fn records(&self, range: Range) -> Records {
        // A corrupt record has an unknown commit_ts. So a file that begins with one may belong to
        // any range that ends after the previous file.
        let is_corrupt = |f: &FileInfo| self.corrupt_starts.contains(&f.name.index);
        let nonempty_files: Vec<&FileInfo> =
            self.files.iter().filter(|f| f.first.is_some() || is_corrupt(f)).collect();
        let last_nonempty = nonempty_files.last().map(|f| f.path.clone());
        // Start with the last file whose first record is at or before the start of the range.
        // Earlier files end before it.
        let from = nonempty_files
            .iter()
            .rposition(|f| f.first.is_some_and(|first| first <= range.after))
            .unwrap_or(0);
        let files_in_range = nonempty_files.into_iter().skip(from);
        let files_in_range = files_in_range
            .take_while(|f| is_corrupt(f) || f.first.is_some_and(|first| first <= range.through));
        let paths = files_in_range.map(|f| self.dir.join(&f.name.text)).collect();
        Records::new(paths, range, last_nonempty, self.spool_dir.clone())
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
            Ok(name) => {
                files.push(FileInfo { path: dir.join(&text).path().to_owned(), name, first: None })
            }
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

/// How a file begins.
struct FileStart {
    /// The commit_ts of the first intact record, if there is one.
    commit_ts: Option<CommitTs>,
    /// Whether the file begins with corrupt bytes.
    is_corrupt: bool,
}

fn read_start(file: &Location, spool_dir: &Path) -> Result<FileStart, Error> {
    let path = file.path();
    let mut is_corrupt = false;
    let mut first_record = || {
        let mut reader = RecordReader::new(open(file)?, spool_dir.to_owned());
        match reader.read() {
            Err(ReadError::Corrupt(CorruptRecord::Torn { have })) if !reader.has_later_record() => {
                tracing::warn!(
                    path = %path.display(),
                    bytes = have,
                    "the file has only an incomplete record"
                );
                is_corrupt = true;
                Ok(None)
            }
            Err(ReadError::Corrupt(_)) => {
                is_corrupt = true;
                reader.find_next().and_then(|_| reader.read())
            }
            read => read,
        }
    };
    match first_record() {
        Ok(Some(record)) => {
            let part = Part::read(
                path,
                record.offset,
                &mut Splitter::new(record.payload),
                &mut Definitions::new(),
                Rows::Skip,
            )?;
            Ok(FileStart { commit_ts: part.map(|part| part.commit_ts()), is_corrupt })
        }
        Ok(None) => Ok(FileStart { commit_ts: None, is_corrupt }),
        Err(ReadError::Corrupt(_)) => Ok(FileStart { commit_ts: None, is_corrupt: true }),
        Err(failure) => Err(read_error(path, 0, CommitTs::ZERO, failure)),
    }
}
