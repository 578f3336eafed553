//! Maps the errors of lower crates to the variants of reparo's public [`Error`].

use binlog_sink::MapperError;
use binlog_snapshot::Error as Snapshot;
use binlog_types::CommitTs;

use crate::Error;

impl From<MapperError> for Error {
    fn from(error: MapperError) -> Self {
        match error {
            MapperError::Sink { position, source } => Error::Sink { position, source },
            MapperError::MissingTable { table, commit_ts } => {
                Error::MissingTable { table, commit_ts }
            }
            MapperError::MissingColumns { table, columns, commit_ts } => {
                Error::MissingColumns { table, columns, commit_ts }
            }
            MapperError::DdlFailed { commit_ts, statement, why } => {
                Error::DdlFailed { commit_ts, statement, why }
            }
        }
    }
}

impl From<binlog_net_changes::Error> for Error {
    fn from(binlog_net_changes::Error { directory, source }: binlog_net_changes::Error) -> Self {
        Error::TemporaryFile { directory, source }
    }
}

impl From<Snapshot> for Error {
    fn from(error: Snapshot) -> Self {
        match error {
            Snapshot::StaleSchema { .. } => Error::Config(error.to_string()),
            Snapshot::Live(source) | Snapshot::NoSafePoint { source, .. } => {
                Error::LiveDatabase { source }
            }
            Snapshot::Backup(error) => error.into(),
            Snapshot::Mapper(error) => error.into(),
            Snapshot::Config(text) => Error::Config(text),
            Snapshot::Panicked => Error::ReaderPanicked { position: CommitTs::ZERO },
            Snapshot::ReceiverClosed => Error::ReceiverClosed,
            Snapshot::Output { path, source } => Error::Output { path, source },
            Snapshot::BackupExists { path } => Error::BackupExists { path },
            Snapshot::BackupRunning { path } => Error::BackupRunning { path },
            Snapshot::SnapshotCollected { time } => Error::BackupTooOld { time },
            Snapshot::UnknownTimeZone { backup, table } => Error::UnknownTimeZone { backup, table },
            Snapshot::NotCreated { object, why, statement } => {
                Error::NotCreated { object, why, statement }
            }
            Snapshot::LoadFailed { object, source } => Error::LoadFailed { object, source },
            Snapshot::WrongRowCount { why } => Error::WrongRowCount { why },
            Snapshot::OwnTable { source } => Error::RestoreTable { source },
            Snapshot::OwnTableUnreadable { row } => Error::RestoreTableUnreadable { row },
            Snapshot::CopyExists { table } => Error::CopyExists { table },
            Snapshot::ForeignRows { .. }
            | Snapshot::EmptyMember { .. }
            | Snapshot::AmbiguousMember { .. }
            | Snapshot::CopyTooLarge { .. }
            | Snapshot::UnusableKey { .. } => Error::Config(error.to_string()),
            Snapshot::CopyNotCreated { statement, why } => Error::CopyNotCreated { statement, why },
            Snapshot::CopyFailed { source } => Error::CopyFailed { source },
            Snapshot::CopyIncomplete { table, expected, found } => {
                Error::CopyIncomplete { table, expected, found }
            }
        }
    }
}
