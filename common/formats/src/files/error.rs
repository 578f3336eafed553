//! Why binlog files cannot be read or written.

use std::path::{Path, PathBuf};

use binlog_types::CommitTs;

/// Why binlog files cannot be read or written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The directory or a file cannot be read.
    #[error("cannot read {path}")]
    Io {
        /// The directory or file.
        path: PathBuf,
        /// The error of the operating system.
        #[source]
        source: std::io::Error,
    },
    /// The directory or a file cannot be written.
    #[error("cannot write {path}: {cause}")]
    Write {
        /// The directory or file.
        path: PathBuf,
        /// The error of the operating system.
        cause: std::io::Error,
    },
    /// The bucket cannot be read or written.
    #[error(transparent)]
    Bucket(#[from] binlog_object_store::Error),
    /// The upload thread has panicked, or has already reported its error.
    #[error(
        "the upload of the binlog files has failed; start again to continue from the checkpoint"
    )]
    UploadsEnded,
    /// The last object was copied from the directory of a killed drainer.
    #[error(
        "{url} ends with an incomplete record, and an object cannot be repaired. Start a drainer \
         on the directory that it came from, pause it, and copy the file again"
    )]
    IncompleteObject {
        /// The object.
        url: String,
    },
    /// The rows that are encoded in one step exceed the size limit of a record.
    #[error(
        "the rows of the transaction at commit_ts {commit_ts} are too large for a record of 2 GiB"
    )]
    TooLarge {
        /// The transaction's commit_ts.
        commit_ts: CommitTs,
    },
    /// The directory has no binlog file.
    #[error("{dir} has no binlog files; their names start with `binlog-`")]
    NoFile {
        /// The directory.
        dir: PathBuf,
    },
    /// Two files have the same number.
    #[error(
        "{first} and {second} have the same number; move away the one that does not belong here"
    )]
    DuplicateIndex {
        /// The first file.
        first: PathBuf,
        /// The second file.
        second: PathBuf,
    },
    /// A record is corrupt.
    #[error(
        "{path}: the record at offset {offset} is corrupt: {corruption}. Records up to commit_ts \
         {last} are complete. Replace the file by a good copy, or add -allow-gaps to skip the \
         corrupt part"
    )]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// The record's offset in the uncompressed file.
        offset: u64,
        /// How the record is corrupt.
        corruption: CorruptRecord,
        /// All records at or below this commit_ts have been read.
        last: CommitTs,
    },
    /// A record has a valid checksum, but its contents cannot be decoded.
    #[error("{path}: cannot decode the record at offset {offset} (commit_ts {commit_ts}): {what}")]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The record's offset in the uncompressed file.
        offset: u64,
        /// The record's commit_ts; 0 if unknown.
        commit_ts: CommitTs,
        /// What is wrong with the contents.
        what: String,
    },
    /// A record is older than the one before it, and not a duplicate.
    #[error(
        "{path}: the record at offset {offset} is out of order: its commit_ts {commit_ts} is below \
         {last}, the one before it"
    )]
    OutOfOrder {
        /// The file.
        path: PathBuf,
        /// The record's offset in the uncompressed file.
        offset: u64,
        /// The record's commit_ts.
        commit_ts: CommitTs,
        /// The highest commit_ts before it.
        last: CommitTs,
    },
}

impl Error {
    /// Returns a closure for `map_err` that wraps an I/O error in [`Error::Write`].
    pub(crate) fn writing(path: &Path) -> impl FnOnce(std::io::Error) -> Self {
        move |cause| Error::Write { path: path.to_owned(), cause }
    }
}

/// How a record is corrupt.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CorruptRecord {
    /// The record is incomplete.
    #[error("the file ends after its first {have} bytes")]
    Torn {
        /// How many bytes of the record the file contains.
        have: u64,
    },
    /// The record does not start with the magic number.
    #[error("it starts with {found:#010x} instead of 0x1c1b0504")]
    Magic {
        /// The first four bytes.
        found: u32,
    },
    /// The length is too large for a record, or for the complete record at the end of the file.
    #[error("its length cannot be {length} bytes")]
    Length {
        /// The length in the file.
        length: u64,
    },
    /// The checksum does not match the contents.
    #[error("its checksum is {computed}, but the file says {stored}")]
    Checksum {
        /// The checksum in the file.
        stored: u32,
        /// The checksum of the contents.
        computed: u32,
    },
    /// The bytes cannot be decompressed.
    #[error("cannot decompress it: {0}")]
    Unpack(String),
}
