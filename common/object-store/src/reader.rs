//! Reads an object like a file.

use std::io::{self, Read, Seek, SeekFrom};

use crate::Error;
use crate::cipher::{self, Cipher, FileKey, HEADER_LEN, MAGIC, PIECE_LEN, STORED_PIECE_LEN};
use crate::download::Download;
use crate::object::ObjectHandle;

/// Reads the content of an object. It reads ahead, and needs at most 16 MiB. After an error, the
/// same read can be retried.
#[derive(Debug)]
pub struct ObjectReader {
    download: Download,
    decryption: Option<Decryption>,
    position: u64,
}

#[derive(Debug)]
struct Decryption {
    cipher: Cipher,
    /// The number and the content of the last piece that was read.
    piece: Option<(u64, Vec<u8>)>,
}

impl Decryption {
    fn piece(&mut self, download: &mut Download, number: u64) -> Result<&[u8], Error> {
        if let Some(piece) = self.piece.take().filter(|(last, _)| *last == number) {
            return Ok(&self.piece.insert(piece).1);
        }
        let offset = HEADER_LEN as u64 + number * STORED_PIECE_LEN as u64;
        let mut piece = download.read_at(offset, STORED_PIECE_LEN)?;
        let is_last = number + 1 == cipher::piece_count(download.size);
        if !self.cipher.decrypt(number, is_last, &mut piece) {
            let problem = "it is damaged, or it was encrypted with another key file";
            return Err(Error::Unreadable { url: download.object.url.clone(), problem });
        }
        Ok(&self.piece.insert((number, piece)).1)
    }
}

impl ObjectReader {
    pub(crate) fn open(object: ObjectHandle, key: Option<&FileKey>) -> Result<Self, Error> {
        let mut download = Download::start(object)?;
        let header = download.read_at(0, HEADER_LEN)?;
        let unreadable =
            |problem| Err(Error::Unreadable { url: download.object.url.clone(), problem });
        let decryption = match (header.strip_prefix(MAGIC), key) {
            (None, None) => None,
            (Some(salt), Some(key)) => Some(Decryption { cipher: key.cipher(salt), piece: None }),
            (Some(_), None) => return unreadable("it is encrypted. Add ?key-file=FILE to the URL"),
            (None, Some(_)) => {
                return unreadable("it is not encrypted. Remove key-file from the URL");
            }
        };
        Ok(ObjectReader { download, decryption, position: 0 })
    }

    /// The size of the content.
    pub fn size(&self) -> u64 {
        match self.decryption {
            Some(_) => cipher::content_size(self.download.size),
            None => self.download.size,
        }
    }

    fn next_bytes(&mut self) -> Result<&[u8], Error> {
        let Some(decryption) = &mut self.decryption else {
            return self.download.bytes_at(self.position);
        };
        // At the end, this reads the last piece, which proves that nothing was cut off.
        let number =
            (self.position / PIECE_LEN as u64).min(cipher::piece_count(self.download.size) - 1);
        let piece = decryption.piece(&mut self.download, number)?;
        let offset = (self.position - number * PIECE_LEN as u64).min(piece.len() as u64);
        Ok(&piece[offset as usize..])
    }
}

impl Read for ObjectReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let len = self.next_bytes()?.read(out)?;
        self.position += len as u64;
        Ok(len)
    }
}

impl Seek for ObjectReader {
    fn seek(&mut self, target: SeekFrom) -> io::Result<u64> {
        let position = match target {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::Current(distance) => self.position.checked_add_signed(distance),
            SeekFrom::End(distance) => self.size().checked_add_signed(distance),
        };
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.position)
    }
}
