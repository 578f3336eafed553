//! Opens binlog files, and decompresses them if needed.

use std::io::{self, BufReader, Read};

use binlog_object_store::Location;
use flate2::read::MultiGzDecoder;

const BUFFER_BYTES: usize = 1 << 20;
const GZIP: [u8; 2] = [0x1f, 0x8b];
const TAR_BLOCK: usize = 512;
const TAR_MAGIC: &[u8] = b"ustar";
const TAR_MAGIC_OFFSET: usize = 257;
/// The bytes of a tar header that hold the file size: twelve octal digits.
const TAR_SIZE: std::ops::Range<usize> = 124..136;

/// The uncompressed bytes of a binlog file.
pub(crate) type ByteStream = Box<dyn Read + Send>;

/// Opens a binlog file, and returns its uncompressed bytes. The first bytes show whether the file
/// is compressed with gzip, and whether it is a tar archive. Such an archive contains a single
/// binlog file.
pub(crate) fn open(file: &Location) -> io::Result<ByteStream> {
    let mut file = BufReader::with_capacity(BUFFER_BYTES, file.open()?);
    let head = read_head(&mut file, GZIP.len())?;
    if head != GZIP {
        return Ok(Box::new(io::Cursor::new(head).chain(file)));
    }
    let packed = io::Cursor::new(head).chain(file);
    let mut unpacked = BufReader::with_capacity(BUFFER_BYTES, MultiGzDecoder::new(packed));
    let head = read_head(&mut unpacked, TAR_BLOCK)?;
    let magic = head.get(TAR_MAGIC_OFFSET..TAR_MAGIC_OFFSET + TAR_MAGIC.len());
    if magic != Some(TAR_MAGIC) {
        return Ok(Box::new(io::Cursor::new(head).chain(unpacked)));
    }
    let size = head.get(TAR_SIZE).and_then(|digits| {
        let text = std::str::from_utf8(digits).ok()?.trim_matches(['\0', ' ']);
        u64::from_str_radix(text, 8).ok()
    });
    match size {
        Some(size) => Ok(Box::new(unpacked.take(size))),
        None => {
            Err(io::Error::new(io::ErrorKind::InvalidData, "the tar header has no valid file size"))
        }
    }
}

fn read_head(from: &mut impl Read, len: usize) -> io::Result<Vec<u8>> {
    let mut head = Vec::with_capacity(len);
    from.by_ref().take(len as u64).read_to_end(&mut head)?;
    Ok(head)
}
