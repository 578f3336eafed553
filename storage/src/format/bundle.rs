//! The value in `bundle`: the small prewrites and the commits of one batch, compressed together.
//!
//! ```text
//! 0  format u8 = 2
//! 1  reserved u8 = 0
//! 2  extension u16     bytes before the directory, to skip
//! 4  check u32         CRC-32 of everything before the body, except this field
//! 8  length u32        of the directory
//! 12 extension ‖ directory ‖ body
//! ```
//!
//! The directory consists of varints (LEB128):
//!
//! 1. the number of prewrites, and the number of commits;
//! 2. for each prewrite, its start_ts;
//! 3. for each commit, its start_ts, the difference between commit_ts and start_ts, and the number
//!    of its extra bytes.
//!
//! Each start_ts is stored as a zigzag-encoded delta from the previous one. The deltas of the first
//! prewrite and of the first commit are relative to 0.
//!
//! The body is [`packed`]. It holds a length u32 and a [`record`](super::record) for each prewrite,
//! and then the extra bytes of all commits. An empty body is omitted. The body has its own
//! checksum, so the directory still lists the transactions if the body is corrupt.
//!
//! In format 1 there are no commits. The field at offset 8 is the number of prewrites, and the
//! directory holds each start_ts as u64.

use binlog_types::{CommitTs, StartTs, varint};
use bytes::Bytes;
use static_assertions::const_assert_eq;

use super::reader::Reader;
use super::{FormatError, checksum, packed};

const FORMAT: u8 = 2;
const HEADER_LEN: usize = 12;
const_assert_eq!(HEADER_LEN, 1 + 1 + 2 + 4 + 4);

#[derive(Debug, Default)]
pub(crate) struct BundleBuilder {
    prewrites: DirectoryPart,
    commits: DirectoryPart,
    body: Vec<u8>,
    extras: Vec<u8>,
    out: Vec<u8>,
}

/// One part of the directory: the prewrites, or the commits.
#[derive(Debug, Default)]
struct DirectoryPart {
    count: u64,
    last_start_ts: u64,
    bytes: Vec<u8>,
}

impl DirectoryPart {
    fn add_start_ts(&mut self, start_ts: StartTs) {
        let difference = start_ts.raw().wrapping_sub(self.last_start_ts).cast_signed();
        varint::put(&mut self.bytes, ((difference << 1) ^ (difference >> 63)).cast_unsigned());
        self.last_start_ts = start_ts.raw();
        self.count += 1;
    }

    fn clear(&mut self) {
        self.bytes.clear();
        self.count = 0;
        self.last_start_ts = 0;
    }
}

/// Reads a start_ts that [`DirectoryPart::add_start_ts`] has written. `last_start_ts` is the one
/// before it.
fn read_start_ts(r: &mut Reader<'_>, last_start_ts: &mut u64) -> Result<StartTs, FormatError> {
    let coded = r.varint()?;
    let difference = (coded >> 1).cast_signed() ^ -(coded & 1).cast_signed();
    *last_start_ts = last_start_ts.wrapping_add(difference.cast_unsigned());
    Ok(StartTs::new(*last_start_ts))
}

impl BundleBuilder {
    /// Adds a prewrite that is encoded as a [`record`](super::record): `head`, then `payload`.
    pub(crate) fn add_prewrite(&mut self, start_ts: StartTs, head: &[u8], payload: &[u8]) {
        let length =
            u32::try_from(head.len() + payload.len()).expect("only small prewrites are bundled");
        self.prewrites.add_start_ts(start_ts);
        self.body.extend_from_slice(&length.to_be_bytes());
        self.body.extend_from_slice(head);
        self.body.extend_from_slice(payload);
    }

    pub(crate) fn add_commit(&mut self, start_ts: StartTs, commit_ts: CommitTs, extra: &[u8]) {
        self.commits.add_start_ts(start_ts);
        varint::put(&mut self.commits.bytes, commit_ts.raw().wrapping_sub(start_ts.raw()));
        varint::put(&mut self.commits.bytes, extra.len() as u64);
        self.extras.extend_from_slice(extra);
    }

    /// The approximate size of the bundle so far, before compression.
    pub(crate) fn bytes(&self) -> usize {
        self.body.len() + self.extras.len() + self.commits.bytes.len()
    }

    pub(crate) fn clear(&mut self) {
        self.prewrites.clear();
        self.commits.clear();
        self.body.clear();
        self.extras.clear();
    }

    /// Encodes the value, and starts an empty bundle.
    pub(crate) fn finish(&mut self) -> &[u8] {
        let out = &mut self.out;
        out.clear();
        out.extend_from_slice(&[FORMAT, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
        varint::put(out, self.prewrites.count);
        varint::put(out, self.commits.count);
        out.extend_from_slice(&self.prewrites.bytes);
        out.extend_from_slice(&self.commits.bytes);
        let length = u32::try_from(out.len() - HEADER_LEN).expect("a bundle is small");
        out[8..12].copy_from_slice(&length.to_be_bytes());
        let checksum = checksum(&out[..4], &out[8..]);
        out[4..8].copy_from_slice(&checksum.to_be_bytes());
        self.body.extend_from_slice(&self.extras);
        if !self.body.is_empty() {
            packed::append_compressed(&self.body, out);
        }
        self.clear();
        &self.out
    }
}

/// The directory of a bundle, and its compressed body.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct BundleContents<'a> {
    /// The transactions whose prewrites are in the bundle.
    pub(crate) prewrites: Vec<StartTs>,
    pub(crate) commits: Vec<CommitEntry>,
    body: &'a [u8],
}

/// A commit in the directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CommitEntry {
    pub(crate) start_ts: StartTs,
    pub(crate) commit_ts: CommitTs,
    /// The number of the commit's extra bytes.
    pub(crate) extra_len: usize,
}

/// The decompressed body of a bundle.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct UnpackedBody {
    /// The prewrites, encoded as records, sorted by start_ts.
    pub(crate) prewrites: Vec<(StartTs, Bytes)>,
    /// The extra bytes of each commit, in the order of the directory.
    pub(crate) extras: Vec<Bytes>,
}

/// Decodes the directory of a bundle and verifies its checksum.
pub(crate) fn decode_directory(value: &[u8]) -> Result<BundleContents<'_>, FormatError> {
    let mut r = Reader(value);
    let format = r.u8()?;
    if format > FORMAT {
        return Err(FormatError::Newer { found: u32::from(format), supported: u32::from(FORMAT) });
    }
    let _reserved = r.u8()?;
    let extension = usize::from(r.u16()?);
    let stored_checksum = r.u32()?;
    let length_unit = if format == 1 { size_of::<u64>() } else { 1 };
    let length = usize::try_from(r.u32()?).ok().and_then(|count| count.checked_mul(length_unit));
    r.bytes(extension)?;
    let length = length.ok_or(FormatError::Corrupt("its directory is too long"))?;
    let mut directory = Reader(r.bytes(length)?);
    let body = r.0;
    if checksum(&value[..4], &value[8..value.len() - body.len()]) != stored_checksum {
        return Err(FormatError::Corrupt("the directory's checksum does not match"));
    }
    let mut contents = BundleContents { prewrites: Vec::new(), commits: Vec::new(), body };
    if format == 1 {
        while !directory.0.is_empty() {
            contents.prewrites.push(StartTs::new(directory.u64()?));
        }
        return Ok(contents);
    }
    let prewrite_count = directory.varint()?;
    let commit_count = directory.varint()?;
    let mut last_start_ts = 0;
    for _ in 0..prewrite_count {
        contents.prewrites.push(read_start_ts(&mut directory, &mut last_start_ts)?);
    }
    last_start_ts = 0;
    for _ in 0..commit_count {
        let start_ts = read_start_ts(&mut directory, &mut last_start_ts)?;
        let commit_ts = CommitTs::new(start_ts.raw().wrapping_add(directory.varint()?));
        let extra_len = usize::try_from(directory.varint()?).unwrap_or(usize::MAX);
        contents.commits.push(CommitEntry { start_ts, commit_ts, extra_len });
    }
    directory.end()?;
    Ok(contents)
}

impl BundleContents<'_> {
    /// Decompresses the body and verifies its checksum.
    pub(crate) fn unpack(&self) -> Result<UnpackedBody, FormatError> {
        let decompressed =
            if self.body.is_empty() { Vec::new() } else { packed::unpack(self.body)?.into_owned() };
        let mut body = Bytes::from(decompressed);
        let mut take = |length: usize| {
            if length > body.len() {
                return Err(FormatError::Corrupt("it ends too early"));
            }
            Ok(body.split_to(length))
        };
        let mut unpacked = UnpackedBody::default();
        for start_ts in &self.prewrites {
            let length = Reader(&take(size_of::<u32>())?).u32()?;
            let record = take(usize::try_from(length).unwrap_or(usize::MAX))?;
            unpacked.prewrites.push((*start_ts, record));
        }
        for commit in &self.commits {
            unpacked.extras.push(take(commit.extra_len)?);
        }
        if !body.is_empty() {
            return Err(FormatError::Corrupt("it has bytes after its end"));
        }
        unpacked.prewrites.sort_by_key(|(start_ts, _)| *start_ts);
        Ok(unpacked)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    type Records = Vec<(StartTs, Bytes)>;
    type Commit = (StartTs, CommitTs, Bytes);

    fn read(value: &[u8]) -> Result<(Records, Vec<Commit>), FormatError> {
        let contents = decode_directory(value)?;
        let UnpackedBody { prewrites, extras } = contents.unpack()?;
        let commits = contents.commits.iter().zip(extras);
        let commits =
            commits.map(|(known, extra)| (known.start_ts, known.commit_ts, extra)).collect();
        Ok((prewrites, commits))
    }

    fn bytes() -> impl Strategy<Value = Bytes> {
        proptest::collection::vec(any::<u8>(), 0..40).prop_map(Bytes::from)
    }

    fn commits() -> impl Strategy<Value = Vec<Commit>> {
        let ts = || prop_oneof![any::<u64>(), 0..300_u64];
        let commit = (ts(), ts(), bytes())
            .prop_map(|(start, commit, extra)| (StartTs::new(start), CommitTs::new(commit), extra));
        proptest::collection::vec(commit, 0..20)
    }

    proptest! {
        #[test]
        fn bundles_come_back_and_damage_is_noticed(
            records in proptest::collection::hash_map(any::<u64>(), bytes(), 0..20),
            commits in commits(),
            at in any::<proptest::sample::Index>(), bit in 0..8,
        ) {
            let mut builder = BundleBuilder::default();
            for (start, record) in &records {
                let (head, payload) = record.split_at(record.len() / 2);
                builder.add_prewrite(StartTs::new(*start), head, payload);
            }
            for (start_ts, commit_ts, extra) in &commits {
                builder.add_commit(*start_ts, *commit_ts, extra);
            }
            let mut value = builder.finish().to_vec();
            prop_assert_eq!(builder.bytes(), 0);
            let mut expected: Records =
                records.into_iter().map(|(start, record)| (StartTs::new(start), record)).collect();
            expected.sort();
            prop_assert_eq!(read(&value).unwrap(), (expected, commits));
            let at = at.index(value.len());
            prop_assert!(matches!(read(&value[..at]), Err(FormatError::Corrupt(_))));
            let body_at = value.len() - decode_directory(&value).unwrap().body.len();
            value[at] ^= 1_u8 << bit;
            // The bundle and its body each begin with a format version.
            let is_in_version = at == 0 || at == body_at;
            let error = read(&value).unwrap_err();
            prop_assert!(matches!(error, FormatError::Corrupt(_)) || is_in_version);
        }

        #[test]
        fn arbitrary_bytes_do_no_harm(bytes in proptest::collection::vec(any::<u8>(), 0..100)) {
            let _ = read(&bytes);
        }

        #[test]
        fn arbitrary_directories_do_no_harm(
            format in 1..3_u8, directory in proptest::collection::vec(any::<u8>(), 0..40),
        ) {
            let mut value = vec![format, 0, 0, 0, 0, 0, 0, 0];
            let unit = if format == 1 { 8 } else { 1 };
            value.extend_from_slice(&(directory.len() as u32 / unit).to_be_bytes());
            value.extend_from_slice(&directory);
            let checksum = checksum(&value[..4], &value[8..]);
            value[4..8].copy_from_slice(&checksum.to_be_bytes());
            let _ = read(&value);
        }
    }

    #[test]
    fn a_corrupt_body_leaves_the_directory_readable() {
        let mut builder = BundleBuilder::default();
        builder.add_prewrite(StartTs::new(7), b"se", b"ven");
        builder.add_prewrite(StartTs::new(5), b"fi", b"ve");
        builder.add_commit(StartTs::new(6), CommitTs::new(8), b"six");
        let mut value = builder.finish().to_vec();
        *value.last_mut().unwrap() ^= 1;
        let contents = decode_directory(&value).unwrap();
        assert_eq!(contents.prewrites, [StartTs::new(7), StartTs::new(5)]);
        let committed =
            CommitEntry { start_ts: StartTs::new(6), commit_ts: CommitTs::new(8), extra_len: 3 };
        assert_eq!(contents.commits, [committed]);
        assert!(matches!(contents.unpack(), Err(FormatError::Corrupt(_))));
    }

    #[test]
    fn a_commit_takes_a_few_bytes() {
        let mut builder = BundleBuilder::default();
        let second = 1000_u64 << 18;
        for n in 0..100_u64 {
            let start = (n << 18) + 400_000_000 * second;
            builder.add_commit(StartTs::new(start), CommitTs::new(start + (9 << 18)), &[]);
        }
        let length = builder.finish().len();
        assert!(length < 900, "{length}");
    }

    #[test]
    fn a_newer_format_is_refused() {
        let mut value = BundleBuilder::default().finish().to_vec();
        value[0] = 3;
        assert_eq!(read(&value), Err(FormatError::Newer { found: 3, supported: 2 }));
    }

    #[test]
    fn format_1_is_read() {
        let mut value = vec![1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2];
        for start in [7_u64, 5] {
            value.extend_from_slice(&start.to_be_bytes());
        }
        let checksum = checksum(&value[..4], &value[8..]);
        value[4..8].copy_from_slice(&checksum.to_be_bytes());
        value.extend_from_slice(&packed::pack(b"\0\0\0\x05seven\0\0\0\x04five"));
        let expected =
            [(StartTs::new(5), Bytes::from("five")), (StartTs::new(7), Bytes::from("seven"))];
        assert_eq!(read(&value), Ok((expected.to_vec(), Vec::new())));
    }
}
