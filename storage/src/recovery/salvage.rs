//! Determines how far a store with corrupt data can be read. Such a store can only be opened
//! read-only.
//!
//! If a commit marker is corrupt, a record is missing and its commit_ts is unknown. However, that
//! commit_ts is above
//!
//! - the start_ts of the transaction, and
//! - all records in the SST files of the column family `log`, because the copier appends records in
//!   order.
//!
//! The store is therefore readable up to the larger of these two bounds. If a prewrite is corrupt,
//! only its own record is unreadable.
//!
//! If a WAL entry is lost, the store is read as if it had crashed just before that entry.

use binlog_types::{CommitTs, Range, StartTs};

use crate::format::keys::LogKey;
use crate::format::{meta, record};
use crate::read::recovered_records::RecoveredRecords;
use crate::record::CorruptRange;
use crate::rocks::{Cf, DamageReport, Db, ReadPattern};
use crate::{Error, identity};

/// What a corrupt entry contained. This decides how far the store can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnreadableKind {
    /// One or more markers.
    Marker,
    /// An unknown number of prewrites.
    UnknownPrewrites,
    /// A bundle: one entry with an unknown number of prewrites and markers.
    Bundle,
    /// A fragment of a prewrite.
    Prewrite,
    /// A fragment of a committed prewrite. Readers of the record get an error.
    CommittedPrewrite,
}

/// A corrupt entry of `bundle`, `pending` or `commit`.
pub(crate) struct Unreadable {
    /// [`StartTs::ZERO`] if the transaction is not known.
    pub(crate) start_ts: StartTs,
    pub(crate) kind: UnreadableKind,
    error: Error,
}

impl Unreadable {
    /// Describes a corrupt entry of this transaction. If `error` is not caused by corruption,
    /// returns it as `Err`.
    pub(crate) fn of(start_ts: StartTs, kind: UnreadableKind, error: Error) -> Result<Self, Error> {
        match error {
            // The store's format has already been checked, so a single entry that claims a newer
            // format must be corrupt.
            Error::Corrupt { .. } | Error::NewerFormat { .. } => {
                Ok(Unreadable { start_ts, kind, error })
            }
            other => Err(other),
        }
    }

    /// Like [`Unreadable::of`], for an unknown transaction.
    pub(crate) fn of_unknown(kind: UnreadableKind, error: Error) -> Result<Self, Error> {
        Self::of(StartTs::ZERO, kind, error)
    }
}

/// A function that recovery calls for each corrupt entry. If it returns an error, recovery stops.
pub(crate) type OnUnreadable<'a> = &'a mut dyn FnMut(Unreadable) -> Result<(), Error>;

/// The [`OnUnreadable`] for stores that are opened for writing: any corrupt entry is an error.
pub(crate) fn fail_on_unreadable(found: Unreadable) -> Result<(), Error> {
    Err(found.error)
}

/// The commit_ts up to which all records are flushed to `log` files; at least the safe point.
///
/// The copier appends records to `log` in order and without the WAL, so this follows from the last
/// entry of `log`. Capture mode is the exception: there, `log` is known to be complete only up to
/// the stored watermark.
pub(crate) fn complete_in_files(db: &Db, safe_point: CommitTs) -> Result<CommitTs, Error> {
    if identity::captured_after(db)?.is_some() {
        return Ok(identity::read_ts(db, meta::WATERMARK)?.max(safe_point));
    }
    // A file may end in the middle of a record. Assume so if its last block is damaged.
    let (key, record_is_complete) = match db.last_entry(Cf::Log) {
        Ok(Some((key, value))) => {
            (Some(key), record::split(&value).is_ok_and(|(header, ..)| header.last))
        }
        Ok(None) => return Ok(safe_point),
        Err(Error::Corrupt { .. }) => (db.file_bounds(Cf::Log)?.max(), false),
        Err(error) => return Err(error),
    };
    let Some(commit_ts) = key.and_then(|key| LogKey::commit_ts_of(&key)) else {
        return Ok(safe_point);
    };
    let files_complete_through =
        if record_is_complete { commit_ts } else { CommitTs::from(commit_ts.ts().prev()) };
    Ok(files_complete_through.max(safe_point))
}

/// The commit_ts up to which no record can be missing, and the corrupt ranges above it.
///
/// - `files_complete_through`: the result of [`complete_in_files`];
/// - `stored_watermark`: the watermark in `meta`;
/// - `recovered_watermark`: where the watermark would be if nothing were corrupt.
pub(crate) fn readable_through(
    unreadable: Vec<Unreadable>,
    files_complete_through: CommitTs,
    stored_watermark: CommitTs,
    recovered_watermark: CommitTs,
) -> (CommitTs, Vec<CorruptRange>) {
    let readable_up_to = |found: &Unreadable| match found.kind {
        UnreadableKind::Marker | UnreadableKind::Bundle => {
            files_complete_through.max(found.start_ts.ts().into())
        }
        // The watermark never passes an unresolved prewrite, so nothing at or below it is missing.
        UnreadableKind::UnknownPrewrites => files_complete_through.max(stored_watermark),
        UnreadableKind::Prewrite | UnreadableKind::CommittedPrewrite => CommitTs::MAX,
    };
    let readable_through = unreadable
        .iter()
        .map(readable_up_to)
        .min()
        .map_or(recovered_watermark, |ts| ts.min(recovered_watermark));
    let corrupt_range = |found: Unreadable| {
        let (after, consequence) = match found.kind {
            UnreadableKind::Marker => (readable_up_to(&found), "its commit_ts is unknown"),
            UnreadableKind::UnknownPrewrites | UnreadableKind::Bundle => {
                (readable_up_to(&found), "it is unknown which transactions it contained")
            }
            UnreadableKind::Prewrite => (
                recovered_watermark.max(found.start_ts.ts().into()),
                "it is unknown whether it committed",
            ),
            UnreadableKind::CommittedPrewrite => return None,
        };
        let problem = format!(
            "{}; {consequence}, so the store is readable only up to {readable_through}",
            found.error
        );
        Some(CorruptRange { range: Range { after, through: CommitTs::MAX }, problem })
    };
    (readable_through, unreadable.into_iter().filter_map(corrupt_range).collect())
}

/// The commit_ts before the first record; at most the watermark. GC has deleted nothing above it.
pub(crate) fn before_first_record(
    db: &Db,
    recovered: &RecoveredRecords,
    watermark: CommitTs,
) -> Result<CommitTs, Error> {
    let cursor = db.cursor(Cf::Log, &[], None, ReadPattern::FewEntries);
    let in_files = match cursor.entry() {
        Err(Error::Corrupt { .. }) => {
            db.file_bounds(Cf::Log)?.min().and_then(|key| LogKey::commit_ts_of(&key))
        }
        first => first?.and_then(|(key, _)| LogKey::commit_ts_of(key)),
    };
    let first_recovered =
        recovered.records_through(watermark).next().map(|record| record.commit_ts);
    let before_first =
        in_files.into_iter().chain(first_recovered).map(|first| first.ts().prev().into());
    Ok(before_first.fold(watermark, CommitTs::min))
}

/// Converts the damage that [`Db::open_read_only`] has found into corrupt ranges. Damage without
/// data loss gets an empty range.
pub(crate) fn corrupt_ranges_of(
    damage: DamageReport,
    readable_through: CommitTs,
) -> impl Iterator<Item = CorruptRange> {
    let harmless = damage.harmless.into_iter().map(|problem| CorruptRange {
        range: Range { after: CommitTs::ZERO, through: CommitTs::ZERO },
        problem: format!("{problem}; nothing is lost"),
    });
    harmless.chain(damage.lost_writes.map(|problem| CorruptRange {
        range: Range { after: readable_through, through: CommitTs::MAX },
        problem: format!(
            "{problem}; later writes are lost, so the store is readable only up to \
             {readable_through}"
        ),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::record::Header;
    use crate::rocks::{DbSettings, Durability};

    fn put(db: &Db, commit_ts: u64, fragment: u32, last: bool) {
        let header = Header { last, sequence: fragment, ..record::fake_header() };
        let mut value = Vec::new();
        record::encode(&header, &[], &[], &mut value);
        let key =
            LogKey { commit_ts: CommitTs::new(commit_ts), start_ts: StartTs::new(1), fragment };
        let mut batch = db.batch(64);
        batch.put(Cf::Log, &key.encode(), &value);
        db.write(batch, Durability::Memory).unwrap();
    }

    #[test]
    fn files_are_complete_up_to_the_last_complete_record() {
        let dir = tempfile::tempdir().unwrap();
        let db = Db::open(dir.path(), &DbSettings::small()).unwrap();
        let files_complete_through =
            |safe_point| complete_in_files(&db, CommitTs::new(safe_point)).unwrap().raw();
        assert_eq!(files_complete_through(5), 5, "nothing is left of what was dropped");
        put(&db, 10, 0, true);
        assert_eq!((files_complete_through(5), files_complete_through(11)), (10, 11));
        put(&db, 20, 0, false);
        assert_eq!(files_complete_through(5), 19);
        put(&db, 20, 1, true);
        assert_eq!(files_complete_through(5), 20);
    }
}
