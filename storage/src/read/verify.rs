//! Reads the whole store and lists the ranges with corrupt data.

use binlog_types::{CommitTs, Gap, Range};

use crate::format::keys::{LogKey, PendingKey, SchemaKey};
use crate::format::{checked, packed, record};
use crate::read::recovered_records::RecoveredRecords;
use crate::record::CorruptRange;
use crate::rocks::{Cf, Cursor, Db, ReadPattern};
use crate::shared::Shared;
use crate::{Error, schema};

/// The result of [`Store::verify`](crate::Store::verify).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifyReport {
    /// The range that was read: from the safe point to the watermark.
    pub range: Range,
    /// The number of complete records without an error.
    pub records: u64,
    /// The size of the payloads of these records.
    pub bytes: u64,
    /// The ranges with corrupt data, in order.
    pub corrupt_ranges: Vec<CorruptRange>,
    /// Ranges in which records may be missing, although nothing is corrupt.
    pub gaps: Vec<Gap>,
}

/// Verifies `log`, the records that a read-only store has recovered, and the other column families.
pub(crate) fn verify(shared: &Shared, gaps: Vec<Gap>) -> Result<VerifyReport, Error> {
    let db = shared.db()?;
    let range = Range { after: shared.safe_point(), through: shared.watermark() };
    let mut report = VerifyReport { range, records: 0, bytes: 0, corrupt_ranges: Vec::new(), gaps };
    let recovered_records = shared.recovered_records.as_ref();
    if range.after < range.through {
        LogVerifier {
            db: &db,
            report: &mut report,
            recovered_records,
            readable_through: range.after,
            expected_key: None,
            payload_bytes: 0,
        }
        .verify()?;
    }
    if let Some(recovered_records) = recovered_records {
        for finished in recovered_records.records_through(range.through) {
            match recovered_records.fragments(&db, finished) {
                Ok(fragments) => {
                    report.records += 1;
                    report.bytes +=
                        fragments.iter().map(|fragment| fragment.payload.len() as u64).sum::<u64>();
                }
                Err(error) => report.add_corrupt(range_at(finished.commit_ts), error.to_string()),
            }
        }
    }
    report.corrupt_ranges.sort_by_key(|corrupt| corrupt.range.after);
    if let Some(recovered_records) = recovered_records {
        report.corrupt_ranges.extend_from_slice(&recovered_records.corrupt_ranges);
    }
    verify_unresolved(shared, &db, &mut report);
    for (cf, name) in [(Cf::Schema, "schema"), (Cf::Meta, "meta")] {
        verify_checked_values(&db, cf, name, &mut report);
    }
    Ok(report)
}

/// Verifies the payloads of large prewrites without an outcome, which are not in `log` yet. Small
/// prewrites need no check here: recovery has verified them when the store was opened.
fn verify_unresolved(shared: &Shared, db: &Db, report: &mut VerifyReport) {
    let mut cursor = db.cursor(Cf::Pending, &[], None, ReadPattern::Everything);
    // If the cursor fails, recovery has already reported the same error.
    while let Ok(Some((key, value))) = cursor.entry() {
        if let Ok(key) = PendingKey::decode(key)
            && let Ok(value) = packed::unpack_pending(value)
            && let Ok((header, _, payload)) = record::split(&value)
            && payload.decode(&header).is_err()
            && shared.pairing.lock().is_unresolved(key.start_ts)
        {
            let PendingKey { start_ts, fragment } = key;
            let after = report.range.through.max(start_ts.ts().into());
            let problem = format!(
                "corrupt data at pending start_ts {start_ts} fragment {fragment}: the payload's \
                 checksum does not match; it is unknown whether the transaction committed"
            );
            report
                .corrupt_ranges
                .push(CorruptRange { range: Range { after, through: CommitTs::MAX }, problem });
        }
        cursor.advance();
    }
}

/// Verifies the checksums of `schema` or `meta`. Any record may depend on these entries, so an
/// error affects the whole range.
fn verify_checked_values(db: &Db, cf: Cf, name: &str, report: &mut VerifyReport) {
    let range = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
    let mut cursor = db.cursor(cf, &[], None, ReadPattern::Everything);
    loop {
        let decode_error = match cursor.entry() {
            Ok(None) => return,
            Ok(Some((key, value))) => checked::decode(value).err().map(|error| {
                let position = || match SchemaKey::decode(key) {
                    Ok(key) if cf == Cf::Schema => schema::describe(key),
                    _ => format!("{name} {:?}", String::from_utf8_lossy(key)),
                };
                error.with_position(position)
            }),
            Err(error) => {
                report.corrupt_ranges.push(CorruptRange {
                    range,
                    problem: format!("{name}: {error}; entries after it were not checked"),
                });
                return;
            }
        };
        if let Some(error) = decode_error {
            report.corrupt_ranges.push(CorruptRange { range, problem: error.to_string() });
        }
        cursor.advance();
    }
}

/// The range that contains only this commit_ts.
fn range_at(commit_ts: CommitTs) -> Range {
    Range { after: CommitTs::from(commit_ts.ts().prev()), through: commit_ts }
}

impl VerifyReport {
    fn add_corrupt(&mut self, range: Range, problem: String) {
        // Report several corrupt fragments of one record only once.
        if self.corrupt_ranges.last().is_none_or(|last| last.range != range) {
            self.corrupt_ranges.push(CorruptRange { range, problem });
        }
    }
}

struct LogVerifier<'a> {
    db: &'a Db,
    report: &'a mut VerifyReport,
    /// These records are skipped here and verified separately, because `log` may hold only part of
    /// the last one.
    recovered_records: Option<&'a RecoveredRecords>,
    /// The commit_ts of the last entry that could be read.
    readable_through: CommitTs,
    /// Within a record, the key that must follow.
    expected_key: Option<LogKey>,
    /// The payload size of the current record so far.
    payload_bytes: u64,
}

impl LogVerifier<'_> {
    fn verify(mut self) -> Result<(), Error> {
        let through = self.report.range.through;
        let upper = LogKey::first_above(through);
        let mut cursor = self.db.cursor(
            Cf::Log,
            &LogKey::first_above(self.report.range.after),
            Some(&upper),
            ReadPattern::Everything,
        );
        loop {
            match cursor.entry() {
                Ok(Some((key, value))) => {
                    let key = LogKey::decode(key)
                        .map_err(|error| error.with_position(|| format!("log key {key:02x?}")))?;
                    self.check_fragment(key, value);
                    cursor.advance();
                }
                Ok(None) => {
                    self.report_missing_fragment();
                    return Ok(());
                }
                Err(error) => {
                    self.expected_key = None;
                    // Include the last readable commit_ts, because unreadable entries may share it.
                    let after = CommitTs::from(self.readable_through.ts().prev())
                        .max(self.report.range.after);
                    let (next, next_cursor) =
                        find_readable(self.db, self.readable_through, through);
                    let Some(next) = next else {
                        self.report.add_corrupt(Range { after, through }, error.to_string());
                        return Ok(());
                    };
                    cursor = next_cursor;
                    let through = CommitTs::from(next.ts().prev());
                    self.report.add_corrupt(Range { after, through }, error.to_string());
                    self.readable_through = through;
                }
            }
        }
    }

    fn check_fragment(&mut self, key: LogKey, value: &[u8]) {
        let is_expected = self.expected_key == Some(key);
        if !is_expected {
            self.report_missing_fragment();
        }
        self.readable_through = key.commit_ts;
        if self
            .recovered_records
            .is_some_and(|recovered_records| recovered_records.contains(key.record()))
        {
            return;
        }
        let (header, _, payload) = match record::verify(value) {
            Ok(parts) => parts,
            Err(error) => {
                let file = self.db.file_of(Cf::Log, &key.encode());
                let position = || {
                    format!(
                        "fragment {} ({})",
                        key.fragment,
                        file.as_deref().unwrap_or("in memory")
                    )
                };
                self.report.add_corrupt(
                    range_at(key.commit_ts),
                    error.with_position(position).to_string(),
                );
                self.expected_key = None;
                return;
            }
        };
        if !is_expected && key.fragment > 0 {
            self.report.add_corrupt(
                range_at(key.commit_ts),
                format!("a fragment before {} is missing", key.fragment),
            );
            return;
        }
        if !is_expected {
            self.payload_bytes = 0;
        }
        self.payload_bytes += payload.len() as u64;
        if header.last {
            self.expected_key = None;
            self.report.records += 1;
            self.report.bytes += self.payload_bytes;
        } else {
            self.expected_key = Some(LogKey { fragment: key.fragment + 1, ..key });
        }
    }

    /// Reports the last record if a fragment is missing at its end.
    fn report_missing_fragment(&mut self) {
        if let Some(key) = self.expected_key.take() {
            self.report.add_corrupt(
                range_at(key.commit_ts),
                format!("fragment {} is missing", key.fragment),
            );
        }
    }
}

/// Finds the first readable entry above `readable_through` with a binary search. Returns its
/// commit_ts, if there is one, and a cursor at this entry.
fn find_readable<'db>(
    db: &'db Db,
    readable_through: CommitTs,
    through: CommitTs,
) -> (Option<CommitTs>, Cursor<'db>) {
    let upper = LogKey::first_above(through);
    // A cursor cannot be used any more after an error.
    let cursor_after = |after: u64| {
        db.cursor(
            Cf::Log,
            &LogKey::first_above(CommitTs::new(after)),
            Some(&upper),
            ReadPattern::OneMegabyte,
        )
    };
    let is_readable_after = |after: u64| cursor_after(after).entry().is_ok();
    let mut low = readable_through.raw();
    let mut step = 1_u64;
    let mut high = loop {
        let probe = readable_through.raw().saturating_add(step).min(through.raw());
        if probe == through.raw() || is_readable_after(probe) {
            break probe;
        }
        low = probe;
        step = step.saturating_mul(2);
    };
    while high - low > 1 {
        let middle = low + (high - low) / 2;
        if is_readable_after(middle) {
            high = middle;
        } else {
            low = middle;
        }
    }
    let cursor = cursor_after(high);
    let next = cursor.entry().ok().flatten().and_then(|(key, _)| LogKey::commit_ts_of(key));
    (next, cursor)
}
