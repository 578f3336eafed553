//! Spills the payloads of large transactions to anonymous temporary files.

use std::io::{Error, Read as _, Result, Write as _};
use std::path::PathBuf;
use std::sync::Arc;

use binlog_catalog::PayloadReader;
use binlog_fs::Spool;
use bytes::Bytes;

/// A transaction with a larger payload is written to a file, and decoded in chunks. This does not
/// depend on the memory budget, because the chunks must be the same in every run.
pub(crate) const LARGE_PAYLOAD_BYTES: usize = 4 << 20;

/// The largest payload that stays in memory. The last fragment, of up to 1 MiB, does not count
/// towards [`LARGE_PAYLOAD_BYTES`].
pub(crate) const MAX_WHOLE_BYTES: usize = LARGE_PAYLOAD_BYTES + (1 << 20);

/// The large transactions of one pump may take this many bytes on the disk. A single one may be
/// larger.
pub(crate) const MAX_SPOOLED_BYTES: usize = 1 << 30;

/// How many bytes of two payloads to compare at a time.
const COMPARE_BYTES: u64 = 256 << 10;

/// The directory for the files.
#[derive(Clone, Debug)]
pub(crate) struct SpoolDir(pub(crate) PathBuf);

impl SpoolDir {
    /// Appends to `spool`, or to a new one. Does so on a thread for blocking work, so that a slow
    /// disk does not stop other tasks.
    pub(crate) async fn append(&self, spool: Option<Spool>, buffers: Vec<Bytes>) -> Result<Spool> {
        let mut spool = spool.unwrap_or_else(|| Spool::new(&self.0));
        let append =
            move || buffers.iter().try_for_each(|buffer| spool.write_all(buffer)).map(|()| spool);
        let appended = tokio::task::spawn_blocking(append).await.map_err(Error::other)?;
        appended.map_err(|error| Error::new(error.kind(), format!("{}: {error}", self.0.display())))
    }
}

/// The payload of a large transaction: a file, or the joined parts of several pumps.
pub(crate) type LargePayload = Arc<dyn PayloadReader>;

/// The payload of a record, wherever it is.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Payload<'a> {
    Memory(&'a Bytes),
    Large(&'a LargePayload),
}

impl Payload<'_> {
    pub(crate) fn len(self) -> u64 {
        match self {
            Payload::Memory(bytes) => bytes.len() as u64,
            Payload::Large(large) => large.len(),
        }
    }

    /// Fills `out` with the bytes from `offset` on.
    #[inline]
    pub(crate) fn read_at(self, offset: u64, out: &mut [u8]) -> Result<()> {
        match self {
            Payload::Memory(bytes) => bytes.get(offset as usize..).unwrap_or(&[]).read_exact(out),
            Payload::Large(large) => large.read_at(offset, out),
        }
    }
}

/// Whether two payloads are equal.
pub(crate) fn same_payload(a: Payload<'_>, b: Payload<'_>) -> Result<bool> {
    let payload_len = a.len();
    let mut offset = 0;
    if b.len() != payload_len {
        return Ok(false);
    }
    if let (Payload::Memory(a), Payload::Memory(b)) = (a, b) {
        return Ok(a == b);
    }
    let read_part = |payload: Payload<'_>, offset: u64, len: u64| {
        let mut out = vec![0; len as usize];
        payload.read_at(offset, &mut out).map(|()| out)
    };
    while offset < payload_len {
        let len = COMPARE_BYTES.min(payload_len - offset);
        if read_part(a, offset, len)? != read_part(b, offset, len)? {
            return Ok(false);
        }
        offset += len;
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn payloads_in_memory_and_in_files_compare_equal() {
        let dir = SpoolDir(std::env::temp_dir());
        let whole = Bytes::from((0..600_000u32).map(|n| (n % 251) as u8).collect::<Vec<_>>());
        let pieces = vec![whole.slice(..1), whole.slice(1..400_000)];
        let spool = dir.append(None, pieces).await.unwrap();
        let spool: LargePayload =
            Arc::new(dir.append(Some(spool), vec![whole.slice(400_000..)]).await.unwrap());
        assert!(same_payload(Payload::Large(&spool), Payload::Memory(&whole)).unwrap());
        assert!(same_payload(Payload::Memory(&whole), Payload::Large(&spool)).unwrap());
        assert!(same_payload(Payload::Large(&spool), Payload::Large(&spool)).unwrap());
        let mut other = whole.to_vec();
        other[599_999] ^= 1;
        assert!(!same_payload(Payload::Large(&spool), Payload::Memory(&other.into())).unwrap());
        assert!(!same_payload(Payload::Large(&spool), Payload::Memory(&whole.slice(1..))).unwrap());
        let mut out = [0; 3];
        let error = spool.read_at(599_998, &mut out).unwrap_err();
        assert!(error.to_string().contains("beyond the end"), "{error}");
    }

    #[tokio::test]
    async fn a_missing_spool_directory_is_an_error() {
        let error = SpoolDir("/no/such/folder".into())
            .append(None, vec![Bytes::from("a")])
            .await
            .unwrap_err();
        assert!(error.to_string().starts_with("/no/such/folder: "), "{error}");
    }
}
