//! Splits a prewrite into fragments and compresses them, so that the writer thread does not have to.
//!
//! | payload | compressed by | stored in |
//! |---|---|---|
//! | small: under 8 KiB | the writer, together with the rest of its batch | `bundle` |
//! | medium | the thread that submits it | `pending` |
//! | large: over half a batch, 4 MiB by default | the packer, which also writes the fragments | `pending` |
//!
//! A fragment is compressed once, and the same bytes pass through the WAL, the memtables and an SST
//! file of `log`. That would not pay for small prewrites, which compress much better and faster
//! together.

use binlog_types::Ts;

use crate::failpoint::FailPoint;
use crate::format::keys::PendingKey;
use crate::format::packed;
use crate::format::record::{self, Header};
use crate::rocks::{Cf, Db, Durability};
use crate::{Error, FailPoints, Prewrite, Tuning, Write};

/// The longest primary key, in bytes. This is four times TiKV's limit.
const MAX_KEY_LEN: usize = 32 << 10;
/// The largest number of fragments of a transaction.
const MAX_FRAGMENTS: usize = 1 << 20;
/// From this length on, a payload compresses about as well alone as in a bundle.
const MIN_UNBUNDLED_LEN: usize = 8 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SizeClass {
    Small,
    Medium,
    Large,
}

/// A valid prewrite, viewed as a sequence of fragments.
#[derive(Clone, Copy)]
pub(super) struct Fragments<'p> {
    prewrite: &'p Prewrite,
    fragment_bytes: usize,
    pub(super) count: u32,
    pub(super) size_class: SizeClass,
}

/// The compressed fragments of a prewrite that is not small.
#[derive(Debug)]
pub(crate) struct PackedPrewrite {
    /// The checksum of the first fragment's payload.
    pub(super) checksum: u32,
    /// The number of leading fragments that are already in `pending`, and their size there.
    pub(super) written: u32,
    pub(super) written_bytes: usize,
    /// The values of the remaining fragments, which go into the prewrite's batch.
    pub(super) values: Vec<Vec<u8>>,
}

/// Compresses a write if it is a medium-sized prewrite.
pub(crate) fn pack_if_medium(write: &Write, tuning: &Tuning) -> Option<PackedPrewrite> {
    let Write::Prewrite(prewrite) = write else { return None };
    let fragments = Fragments::of(prewrite, tuning).ok()?;
    (fragments.size_class == SizeClass::Medium).then(|| fragments.pack_all())
}

impl<'p> Fragments<'p> {
    /// Checks the timestamp and the lengths of a prewrite.
    pub(super) fn of(prewrite: &'p Prewrite, tuning: &Tuning) -> Result<Self, Error> {
        let Prewrite { start_ts, key, payload, .. } = prewrite;
        check_ts(start_ts.ts())?;
        if key.len() > MAX_KEY_LEN {
            return Err(Error::invalid(format!(
                "transaction {start_ts}: its primary key has {} bytes, more than TiKV accepts",
                key.len()
            )));
        }
        let fragment_bytes = tuning.fragment_bytes.max(1);
        let count = payload.len().div_ceil(fragment_bytes).max(1);
        if count > MAX_FRAGMENTS {
            return Err(Error::invalid(format!(
                "transaction {start_ts}: its payload is too long ({} bytes)",
                payload.len()
            )));
        }
        let size_class = match count {
            1 if payload.len() < MIN_UNBUNDLED_LEN => SizeClass::Small,
            2.. if payload.len() > tuning.batch_bytes / 2 => SizeClass::Large,
            _ => SizeClass::Medium,
        };
        Ok(Fragments { prewrite, fragment_bytes, count: count as u32, size_class })
    }

    /// The header and the payload of a fragment.
    pub(super) fn get(&self, sequence: u32) -> (Header, &'p [u8]) {
        let rest = &self.prewrite.payload[sequence as usize * self.fragment_bytes..];
        let payload = &rest[..rest.len().min(self.fragment_bytes)];
        let header = Header {
            ddl: self.prewrite.ddl,
            fake: false,
            last: payload.len() == rest.len(),
            schema_version: self.prewrite.schema_version,
            sequence,
            payload_checksum: record::payload_checksum(payload),
        };
        (header, payload)
    }

    /// Returns the checksum of a fragment's payload, and its value for `pending`.
    fn pack(&self, sequence: u32) -> (u32, Vec<u8>) {
        let (header, payload) = self.get(sequence);
        let key: &[u8] = if sequence == 0 { &self.prewrite.key } else { &[] };
        (header.payload_checksum, packed::wrap(&record::encode_compressed(&header, key, payload)))
    }

    pub(super) fn pack_all(&self) -> PackedPrewrite {
        let (checksum, first) = self.pack(0);
        let rest = (1..self.count).map(|sequence| self.pack(sequence).1);
        let values = std::iter::once(first).chain(rest).collect();
        PackedPrewrite { checksum, written: 0, written_bytes: 0, values }
    }

    /// The packer's job: compresses all fragments, and writes all but the last one to `pending`.
    ///
    /// The fsync of the batch with the last fragment covers the earlier ones. If the process dies
    /// before that, recovery deletes them.
    pub(super) fn pack_and_write(
        &self,
        db: &Db,
        failpoints: &FailPoints,
    ) -> Result<PackedPrewrite, Error> {
        let pack =
            |sequence| failpoints.hit(FailPoint::BeforePacking).map(|()| self.pack(sequence));
        let (checksum, mut value) = pack(0)?;
        let written = self.count - 1;
        let mut written_bytes = 0;
        for fragment in 0..written {
            let key = PendingKey { start_ts: self.prewrite.start_ts, fragment };
            let mut batch = db.batch(value.len() + 64);
            batch.put(Cf::Pending, &key.encode(), &value);
            db.write(batch, Durability::Logged)?;
            written_bytes += value.len();
            failpoints.hit(FailPoint::AfterFragment)?;
            value = pack(fragment + 1)?.1;
        }
        Ok(PackedPrewrite { checksum, written, written_bytes, values: vec![value] })
    }
}

/// Timestamps are positive and have at most 63 bits, because etcd, MySQL and Go clients store them
/// as signed numbers.
pub(super) fn check_ts(ts: Ts) -> Result<(), Error> {
    if ts == Ts::ZERO || ts > Ts::MAX {
        return Err(Error::invalid(format!("{ts} is not a timestamp")));
    }
    Ok(())
}
