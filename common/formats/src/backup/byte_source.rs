//! Opens a file of a backup: decompresses it, and checks its SHA-256.

use std::io::{self, BufReader, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use binlog_object_store::{FileReader, Location};
use flate2::read::MultiGzDecoder;
use sha2::{Digest as _, Sha256};

use crate::backup::error::Error;

const BUFFER_BYTES: usize = 1 << 18;
const GZIP: &[u8] = &[0x1f, 0x8b];
const ZSTD: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];

/// The decompressed content of a file.
pub(crate) type PlainBytes = BufReader<Box<dyn Read + Send>>;

/// Opens a file, and detects its compression from the magic bytes. The reader adds the bytes that
/// it reads from disk to `bytes_read`.
///
/// If `sha256` is given, verifies the whole file first, so that no row of a corrupt file is loaded.
pub(crate) fn open(
    location: &Location,
    sha256: Option<&str>,
    bytes_read: Arc<AtomicU64>,
) -> Result<PlainBytes, Error> {
    if let Some(expected) = sha256 {
        check_sha256(location, expected)?;
    }
    let file = location.open().map_err(Error::reading(location))?;
    let mut stored = BufReader::with_capacity(BUFFER_BYTES, CountedFile { file, bytes_read });
    let mut head = Vec::with_capacity(ZSTD.len());
    stored
        .by_ref()
        .take(ZSTD.len() as u64)
        .read_to_end(&mut head)
        .map_err(Error::reading(location))?;
    let is_gzip = head.starts_with(GZIP);
    let is_zstd = head.starts_with(ZSTD);
    let stored = io::Cursor::new(head).chain(stored);
    let plain: Box<dyn Read + Send> = if is_gzip {
        Box::new(ExplainTruncation(MultiGzDecoder::new(stored)))
    } else if is_zstd {
        Box::new(ExplainTruncation(zstd::Decoder::new(stored).map_err(Error::reading(location))?))
    } else {
        Box::new(stored)
    };
    Ok(BufReader::with_capacity(BUFFER_BYTES, plain))
}

/// Wraps a decompressor, and gives its error for a truncated file a clear message.
struct ExplainTruncation<R>(R);

impl<R: Read> Read for ExplainTruncation<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        self.0.read(out).map_err(|error| match error.kind() {
            kind @ io::ErrorKind::UnexpectedEof => {
                io::Error::new(kind, "the file ends too early: it was cut off")
            }
            _ => error,
        })
    }
}

/// Compares a file with its SHA-256 in `checksums.json`.
pub(crate) fn check_sha256(location: &Location, expected: &str) -> Result<(), Error> {
    let mut file = location.open().map_err(Error::reading(location))?;
    let mut digest = Sha256::new();
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        match file.read(&mut buffer).map_err(Error::reading(location))? {
            0 => break,
            length => digest.update(buffer.get(..length).unwrap_or_default()),
        }
    }
    if hex::encode(digest.finalize()).eq_ignore_ascii_case(expected) {
        return Ok(());
    }
    let why = "its SHA-256 is not that of checksums.json: the file was changed or damaged after \
               the backup";
    Err(Error::invalid(location, why))
}

/// Counts the bytes that are read from a file.
struct CountedFile {
    file: Box<dyn FileReader>,
    bytes_read: Arc<AtomicU64>,
}

impl Read for CountedFile {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let length = self.file.read(out)?;
        self.bytes_read.fetch_add(length as u64, Ordering::Relaxed);
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write as _;
    use std::path::Path;

    use super::*;

    fn read(path: &Path, sha256: Option<&str>) -> Result<String, String> {
        let bytes_read = Arc::new(AtomicU64::new(0));
        let mut text = String::new();
        let mut file = open(&Location::local(path), sha256, Arc::clone(&bytes_read))
            .map_err(|error| format!("{error:?}"))?;
        file.read_to_string(&mut text).map_err(|error| error.to_string())?;
        assert_eq!(bytes_read.load(Ordering::Relaxed), fs::metadata(path).unwrap().len());
        Ok(text)
    }

    #[test]
    fn compressed_and_damaged_files_are_recognised() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        fs::write(&path, "ab").unwrap();
        let sha256 = "fb8e20fc2e4c3f248c60c39bd652f3c1347298bb977b8b4d5903b85055620603";
        assert_eq!(read(&path, Some(sha256)).as_deref(), Ok("ab"));
        assert!(read(&path, Some("00")).unwrap_err().contains("damaged"));
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(b"text").unwrap();
        fs::write(&path, gzip.finish().unwrap()).unwrap();
        assert_eq!(read(&path, None).as_deref(), Ok("text"));
        fs::write(&path, "").unwrap();
        assert_eq!(read(&path, None).as_deref(), Ok(""));
    }

    fn plain(stored: &[u8]) -> io::Result<Vec<u8>> {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, stored).unwrap();
        let mut plain = Vec::new();
        open(&Location::new(file.path()).unwrap(), None, Default::default())
            .unwrap()
            .read_to_end(&mut plain)?;
        Ok(plain)
    }

    #[test]
    fn all_frames_of_zstd_are_read_and_a_part_of_one_is_an_error() {
        let zeros = vec![0; 3_000_000];
        let numbers: Vec<u8> = (0..300_000u32).flat_map(u32::to_le_bytes).collect();
        let stored = [&zeros[..], b"", &numbers]
            .map(|plain| zstd::bulk::compress(plain, 3).unwrap())
            .concat();
        assert!(plain(&stored).unwrap() == [zeros, numbers].concat());

        let error = plain(&stored[..stored.len() - 5]).unwrap_err();
        assert!(error.to_string().contains("it was cut off"), "{error}");
        let error = plain(&[ZSTD, b"no zstd at all"].concat()).unwrap_err();
        assert!(error.to_string().contains("Unsupported frame parameter"), "{error}");
    }
}
