//! Reads the records of a range from the column family `log`.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::sync::Arc;

use binlog_types::{CommitTs, Fragment, Range, RecordId, StartTs};

use crate::Error;
use crate::format::keys::LogKey;
use crate::format::{FormatError, record};
use crate::read::arena::Arena;
use crate::rocks::{Cf, Db, ReadPattern};
use crate::shared::Shared;

/// The minimum number of bytes to read from RocksDB at a time. With smaller reads, the cost of the
/// seek would be noticeable.
const MIN_READ_BYTES: usize = 1 << 20;

/// Reads the records of a range, in order of (commit_ts, start_ts, fragment).
///
/// A scan ends at the end of the range or at the watermark at its creation, whichever is lower.
/// Records up to the watermark are complete and immutable, so a scan sees a consistent snapshot
/// however long it takes.
#[derive(Debug)]
pub struct Scan {
    shared: Arc<Shared>,
    through: CommitTs,
    /// All records at or below this commit_ts were returned.
    complete_through: CommitTs,
    /// Where to continue reading. Within a record, this is the key of its next fragment. After a
    /// complete record, it is at or before the key of the next record.
    next_key: LogKey,
    /// Fragments that were read, but not returned yet.
    buffered: VecDeque<Fragment>,
    arena: Arena,
    at_end: bool,
}

// Servers move scans between the threads of a blocking pool.
static_assertions::assert_impl_all!(Scan: Send);

impl Scan {
    pub(crate) fn new(shared: Arc<Shared>, range: Range) -> Result<Self, Error> {
        shared.db()?;
        let through = range.through.min(shared.watermark());
        let safe_point = shared.safe_point();
        if range.after < safe_point {
            return Err(Error::Purged { safe_point });
        }
        let next_key = LogKey {
            commit_ts: CommitTs::from(range.after.ts().next()),
            start_ts: StartTs::ZERO,
            fragment: 0,
        };
        let at_end = through <= range.after;
        Ok(Scan {
            shared,
            through,
            complete_through: range.after,
            next_key,
            buffered: VecDeque::new(),
            arena: Arena::default(),
            at_end,
        })
    }

    /// A scan that has already ended at `through`.
    pub(crate) fn empty(shared: Arc<Shared>, through: CommitTs) -> Self {
        let next_key = LogKey::first_fragment_of(RecordId::last_at(through));
        Scan {
            shared,
            through,
            complete_through: through,
            next_key,
            buffered: VecDeque::new(),
            arena: Arena::default(),
            at_end: true,
        }
    }

    /// Returns the next fragments: up to about `max_bytes`, but at least one. An empty batch ends
    /// the scan.
    ///
    /// # Errors
    /// [`Error::Purged`] if GC has overtaken the scan, [`Error::Corrupt`] with the position of a
    /// corrupt record, [`Error::Closed`].
    pub fn next_batch(&mut self, max_bytes: usize) -> Result<Vec<Fragment>, Error> {
        if self.buffered.is_empty()
            && !self.at_end
            && let Err(error) = self.read_ahead(max_bytes.max(MIN_READ_BYTES))
            && self.buffered.is_empty()
        {
            // Fragments that were read before the error are returned first. A later call then
            // returns the error.
            return Err(error);
        }
        let safe_point = self.shared.safe_point();
        if safe_point > self.complete_through && self.complete_through < self.through {
            return Err(Error::Purged { safe_point });
        }
        let batch = self.take_buffered(max_bytes);
        // The next fragment may belong to the same record, or to another one with the same
        // commit_ts.
        let before = |next: CommitTs| CommitTs::from(next.ts().prev());
        let complete_through = match self.buffered.front() {
            Some(next) => before(next.commit_ts),
            None if self.at_end => self.through,
            None => before(self.next_key.commit_ts),
        };
        self.complete_through = self.complete_through.max(complete_through);
        Ok(batch)
    }

    /// Starts another scan of the same store or file.
    ///
    /// # Errors
    /// As [`Store::scan`](crate::Store::scan).
    pub fn again(&self, range: Range) -> Result<Scan, Error> {
        Scan::new(Arc::clone(&self.shared), range)
    }

    /// All records of the range at or below this commit_ts were returned.
    pub fn complete_through(&self) -> CommitTs {
        self.complete_through
    }

    /// Where the scan ends: at the end of the range or at the watermark at its creation, whichever
    /// is lower.
    pub fn through(&self) -> CommitTs {
        self.through
    }

    /// The total payload length of a record, across all its fragments. `first` is the first
    /// fragment of the record.
    ///
    /// # Errors
    /// [`Error::Purged`] if GC has overtaken the scan, [`Error::Corrupt`], [`Error::Closed`].
    pub fn payload_len(&self, first: &Fragment) -> Result<u64, Error> {
        let fragment_len = first.payload.len() as u64;
        if first.last {
            return Ok(fragment_len);
        }
        let db = self.shared.db()?;
        let Fragment { commit_ts, start_ts, .. } = *first;
        let record = RecordId { commit_ts, start_ts };
        if let Some(recovered_records) = &self.shared.recovered_records
            && let Some(finished) = recovered_records.first_between(record, record)
        {
            return Ok(recovered_records
                .fragments(&db, finished)?
                .iter()
                .map(|fragment| fragment.payload.len() as u64)
                .sum());
        }
        // Search for the last fragment: double the fragment number, then bisect. A backward seek
        // would be simpler, but it reads blocks of other records, so damage there would hide this
        // record.
        let mut present = 0;
        let mut absent = u32::MAX;
        while absent - present > 1 {
            let fragment = present + present.clamp(1, (absent - present) / 2);
            let key = LogKey { commit_ts, start_ts, fragment };
            let Some(value) = db.get(Cf::Log, &key.encode())? else {
                absent = fragment;
                continue;
            };
            let (header, _, payload) = record::split(value.as_ref())
                .map_err(|error| error.with_position(|| position(&key)))?;
            if header.last {
                // All fragments but the last have the same length.
                return Ok(u64::from(fragment) * fragment_len + payload.len() as u64);
            }
            present = fragment;
        }
        Err(self.missing_fragment_error(&LogKey { commit_ts, start_ts, fragment: absent }))
    }

    /// Takes fragments from `buffered`: up to `max_bytes`, but at least one.
    fn take_buffered(&mut self, max_bytes: usize) -> Vec<Fragment> {
        let mut bytes = 0;
        let fits = |fragment: &Fragment| {
            let first = bytes == 0;
            bytes += fragment.size();
            first || bytes <= max_bytes
        };
        let count = self.buffered.iter().map(fits).take_while(|fits| *fits).count();
        if count == self.buffered.len() {
            return Vec::from(std::mem::take(&mut self.buffered));
        }
        self.buffered.drain(..count).collect()
    }

    fn read_ahead(&mut self, max_bytes: usize) -> Result<(), Error> {
        let shared = Arc::clone(&self.shared);
        let db = shared.db()?;
        let upper = LogKey::first_above(self.through);
        let mut cursor =
            db.cursor(Cf::Log, &self.next_key.encode(), Some(&upper), ReadPattern::OneMegabyte);
        let mut bytes = 0;
        loop {
            let found = match cursor.entry()? {
                Some((key, value)) => Some((decode_key(key)?, value)),
                None => None,
            };
            let search_through =
                found.as_ref().map_or(RecordId::last_at(self.through), |(key, _)| key.record());
            // The scan reads all fragments of a recovered record at once. So if `next_key` points
            // into the middle of a record, that record comes from `log`.
            let at_record_start = self.next_key.fragment == 0;
            let recovered = if at_record_start && let Some(records) = &shared.recovered_records {
                let first = records.first_between(self.next_key.record(), search_through);
                first.map(|record| (records, record))
            } else {
                None
            };
            if recovered.is_none() && found.is_none() {
                self.check_record_complete()?;
                self.at_end = true;
                return Ok(());
            }
            let found = found.map(|(key, value)| (key, record::split(value)));
            // An upper bound on [`Fragment::size`], which `take_buffered` uses to limit a batch.
            let size = match &found {
                Some((_, Ok((_, extra, payload)))) => {
                    2 * record::HEADER_LEN + extra.len() + payload.len()
                }
                _ => 0,
            };
            if at_record_start {
                // Everything below the next record is complete, even if that record turns out to be
                // corrupt.
                self.next_key = LogKey::first_fragment_of(
                    recovered.map_or(search_through, |(_, record)| record.id()),
                );
            }
            if !self.buffered.is_empty() && bytes + size > max_bytes {
                return Ok(());
            }
            if let Some((recovered_records, record)) = recovered {
                for fragment in recovered_records.fragments(&db, record)? {
                    bytes += fragment.size();
                    self.buffered.push_back(fragment);
                }
                self.continue_after(record.id());
                cursor.seek(&self.next_key.encode());
            } else if let Some((key, parts)) = found {
                bytes += size;
                let fragment = parts
                    .and_then(|parts| decode(key, parts, &mut self.arena))
                    .map_err(|error| with_file(error, &db, key))?;
                self.check_no_fragment_missing(&key)?;
                if fragment.last {
                    self.continue_after(key.record());
                } else {
                    self.next_key = LogKey { fragment: key.fragment + 1, ..key };
                }
                self.buffered.push_back(fragment);
                cursor.advance();
            }
        }
    }

    fn continue_after(&mut self, record: RecordId) {
        let start_ts = StartTs::new(record.start_ts.raw().saturating_add(1));
        self.next_key = LogKey { commit_ts: record.commit_ts, start_ts, fragment: 0 };
    }

    fn check_no_fragment_missing(&self, key: &LogKey) -> Result<(), Error> {
        let is_within_record = self.next_key.fragment > 0;
        if is_within_record && *key != self.next_key {
            return Err(self.missing_fragment_error(&self.next_key));
        }
        if !is_within_record && key.fragment != 0 {
            return Err(self.missing_fragment_error(key));
        }
        Ok(())
    }

    fn check_record_complete(&self) -> Result<(), Error> {
        if self.next_key.fragment > 0 {
            Err(self.missing_fragment_error(&self.next_key))
        } else {
            Ok(())
        }
    }

    fn missing_fragment_error(&self, key: &LogKey) -> Error {
        // GC may have deleted a part of the record during the scan.
        let safe_point = self.shared.safe_point();
        if key.commit_ts <= safe_point {
            return Error::Purged { safe_point };
        }
        Error::Corrupt {
            position: position(key),
            problem: "this fragment or one before it is missing".to_owned(),
        }
    }
}

/// The position of a key, for error messages.
fn position(key: &LogKey) -> String {
    let LogKey { commit_ts, start_ts, fragment } = key;
    format!("log commit_ts {commit_ts} start_ts {start_ts} fragment {fragment}")
}

fn decode_key(key: &[u8]) -> Result<LogKey, Error> {
    LogKey::decode(key).map_err(|error| error.with_position(|| format!("log key {key:02x?}")))
}

fn decode(
    key: LogKey,
    (header, extra, payload): (record::Header, &[u8], record::StoredPayload<'_>),
    arena: &mut Arena,
) -> Result<Fragment, FormatError> {
    let payload = match payload.decode(&header)? {
        Cow::Borrowed(plain) => arena.copy(plain),
        Cow::Owned(decompressed) => decompressed.into(),
    };
    Ok(header.fragment(key.commit_ts, key.start_ts, arena.copy(extra), payload))
}

fn with_file(error: FormatError, db: &Db, key: LogKey) -> Error {
    error.with_position(|| {
        let file = db.file_of(Cf::Log, &key.encode());
        format!("{} ({})", position(&key), file.as_deref().unwrap_or("in memory"))
    })
}
