//! Keeps the payloads of large transactions in temporary files without a name.

use std::io::{Error, Result, Write as _};
use std::path::PathBuf;
use std::sync::Arc;

use binlog_catalog::PayloadReader as _;
use binlog_disk::Spool;
use bytes::Bytes;

/// A transaction with a larger payload is written to a file, and decoded in chunks. This does not
/// depend on the memory budget, because the chunks must be the same in every run.
pub(crate) const LARGE_PAYLOAD_BYTES: usize = 4 << 20;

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

/// A payload in memory, or in the file if there is one.
type StoredPayload<'a> = (&'a Bytes, Option<&'a Arc<Spool>>);

/// Whether two payloads are equal.
pub(crate) fn same_payload(a: StoredPayload<'_>, b: StoredPayload<'_>) -> Result<bool> {
    let len = |(bytes, file): StoredPayload<'_>| file.map_or(bytes.len() as u64, |file| file.len());
    let payload_len = len(a);
    let mut offset = 0;
    if len(b) != payload_len {
        return Ok(false);
    }
    if let ((a, None), (b, None)) = (a, b) {
        return Ok(a == b);
    }
    let read_part = |(bytes, file): StoredPayload<'_>, offset: u64, len: u64| match file {
        Some(file) => {
            let mut out = vec![0; len as usize];
            file.read_at(offset, &mut out).map(|()| Bytes::from(out))
        }
        None => Ok(bytes.slice(offset as usize..(offset + len) as usize)),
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
        let spool = Arc::new(dir.append(Some(spool), vec![whole.slice(400_000..)]).await.unwrap());
        let empty = Bytes::new();
        assert!(same_payload((&empty, Some(&spool)), (&whole, None)).unwrap());
        assert!(same_payload((&whole, None), (&empty, Some(&spool))).unwrap());
        assert!(same_payload((&empty, Some(&spool)), (&empty, Some(&spool))).unwrap());
        let mut other = whole.to_vec();
        other[599_999] ^= 1;
        assert!(!same_payload((&empty, Some(&spool)), (&other.into(), None)).unwrap());
        assert!(!same_payload((&empty, Some(&spool)), (&whole.slice(1..), None)).unwrap());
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
