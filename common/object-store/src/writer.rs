//! Writes an object like a file.

use std::collections::VecDeque;
use std::io::{self, Read as _, Write};
use std::mem;
use std::sync::Arc;

use bytes::Bytes;
use futures::TryFutureExt as _;
use object_store::{MultipartUpload, ObjectStoreExt as _, PutMode};
use ring::digest::{Context, SHA256};

use crate::cipher::{Cipher, FileKey, PIECE_LEN};
use crate::object::ObjectHandle;
use crate::request::{self, Request};
use crate::{Error, ObjectReader};

/// The size of the first parts. S3 allows 10 000 parts, so the size doubles after each 1000.
const PART_BYTES: usize = 8 << 20;
const MAX_PARTS_IN_FLIGHT: usize = 2;

/// Writes a new object, which is invisible until [`ObjectWriter::finish`]. After an error, start
/// over with a new writer.
pub struct ObjectWriter {
    object: ObjectHandle,
    key: Option<Arc<FileKey>>,
    encryption: Option<Encryption>,
    /// The SHA-256 of the content so far, to recognize an object that an earlier attempt has
    /// written.
    digest: Context,
    /// The bytes that wait for their upload, already encrypted if there is a key.
    buffer: Vec<u8>,
    /// The multipart upload. It is `None` while the object fits into one request.
    upload: Option<Box<dyn MultipartUpload>>,
    parts_in_flight: VecDeque<Request<()>>,
    part_count: usize,
    /// The first error. It leaves a hole, so the object must not be finished.
    failure: Option<Error>,
}

struct Encryption {
    cipher: Cipher,
    piece: Vec<u8>,
    number: u64,
}

impl Encryption {
    fn end_piece(&mut self, is_last: bool, out: &mut Vec<u8>) {
        self.cipher.encrypt(self.number, is_last, &mut self.piece);
        out.append(&mut self.piece);
        self.number += 1;
    }
}

impl ObjectWriter {
    pub(crate) fn new(object: ObjectHandle, key: Option<Arc<FileKey>>) -> Self {
        let (header, cipher) = key.as_deref().map(FileKey::new_object).unzip();
        ObjectWriter {
            object,
            key,
            encryption: cipher.map(|cipher| Encryption { cipher, piece: Vec::new(), number: 0 }),
            digest: Context::new(&SHA256),
            buffer: header.unwrap_or_default(),
            upload: None,
            parts_in_flight: VecDeque::new(),
            part_count: 0,
            failure: None,
        }
    }

    /// Makes the object visible and durable.
    ///
    /// # Errors
    /// [`Error::Exists`] if an object with this name has different content. After any other error,
    /// the object may or may not exist.
    pub fn finish(mut self) -> Result<(), Error> {
        if let Some(failure) = self.failure.take() {
            return Err(failure);
        }
        if let Some(encryption) = &mut self.encryption {
            encryption.end_piece(true, &mut self.buffer);
        }
        let is_written =
            if self.upload.is_some() { self.complete_parts() } else { self.put_whole() };
        match is_written {
            Ok(true) => Ok(()),
            Ok(false) if self.has_same_content()? => Ok(()),
            Ok(false) => Err(Error::Exists { url: self.object.url.clone() }),
            // The write may have succeeded, with only its response lost.
            Err(error) if error.is_transient() && self.has_same_content() == Ok(true) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Uploads the object in one request. Returns `false` if it already exists.
    fn put_whole(&mut self) -> Result<bool, Error> {
        let object = self.object.clone();
        let bytes = Bytes::from(mem::take(&mut self.buffer));
        request::run(async move { Ok(object.put(bytes, PutMode::Create).await?.is_some()) })
    }

    /// Completes the multipart upload. Returns `false` if the object exists. `object_store` cannot
    /// make the check and the write atomic, so writers need a lock.
    fn complete_parts(&mut self) -> Result<bool, Error> {
        if !self.buffer.is_empty() {
            self.send_part(Vec::new())?;
        }
        self.wait_for_parts(0)?;
        let object = self.object.clone();
        if request::run(async move { object.size().await })?.is_some() {
            return Ok(false);
        }
        let Some(mut upload) = self.upload.take() else { return Ok(false) };
        let (result, upload) = request::run(async move { Ok((upload.complete().await, upload)) })?;
        if result.is_err() {
            // Keep the upload, so that `drop` aborts it.
            self.upload = Some(upload);
        }
        result.map(|_| true).map_err(self.object.error("write"))
    }

    fn has_same_content(&self) -> Result<bool, Error> {
        let mut reader = ObjectReader::open(self.object.clone(), self.key.as_deref())?;
        let mut digest = Context::new(&SHA256);
        let mut buffer = vec![0; PIECE_LEN];
        while let len @ 1.. = reader.read(&mut buffer)? {
            digest.update(&buffer[..len]);
        }
        Ok(digest.finish().as_ref() == self.digest.clone().finish().as_ref())
    }

    /// Uploads the buffer as the next part. `rest` becomes the new buffer.
    fn send_part(&mut self, rest: Vec<u8>) -> Result<(), Error> {
        self.wait_for_parts(MAX_PARTS_IN_FLIGHT - 1)?;
        let upload = match &mut self.upload {
            Some(upload) => upload,
            none => {
                let object = self.object.clone();
                let upload = request::run(async move {
                    object.store.put_multipart(&object.path).await.map_err(object.error("write"))
                });
                none.insert(upload?)
            }
        };
        let part = upload.put_part(mem::replace(&mut self.buffer, rest).into());
        self.parts_in_flight.push_back(Request::start(part.map_err(self.object.error("write"))));
        self.part_count += 1;
        Ok(())
    }

    /// Waits until at most `remaining` parts are in flight.
    fn wait_for_parts(&mut self, remaining: usize) -> Result<(), Error> {
        let count = self.parts_in_flight.len().saturating_sub(remaining);
        self.parts_in_flight.drain(..count).try_for_each(Request::wait)
    }
}

impl Write for ObjectWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let part_bytes = PART_BYTES << (self.part_count / 1000);
        if self.failure.is_none() && self.buffer.len() >= part_bytes {
            // Cloudflare R2 needs parts of equal size:
            // <https://developers.cloudflare.com/r2/objects/multipart-objects/>.
            let rest = self.buffer.split_off(part_bytes);
            self.failure = self.send_part(rest).err();
        }
        if let Some(failure) = &self.failure {
            return Err(failure.clone().into());
        }
        let out = match &mut self.encryption {
            None => &mut self.buffer,
            Some(encryption) => {
                // A full piece waits for more bytes, because it may be the last one.
                if encryption.piece.len() == PIECE_LEN && !bytes.is_empty() {
                    encryption.end_piece(false, &mut self.buffer);
                }
                &mut encryption.piece
            }
        };
        let taken = &bytes[..bytes.len().min(PIECE_LEN - out.len() % PIECE_LEN)];
        out.extend_from_slice(taken);
        self.digest.update(taken);
        Ok(taken.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for ObjectWriter {
    /// Asks the store to delete the parts of an unfinished object.
    fn drop(&mut self) {
        if let Some(mut upload) = self.upload.take() {
            let _ = request::spawn(async move { drop(upload.abort().await) });
        }
    }
}

impl std::fmt::Debug for ObjectWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ObjectWriter").field("object", &self.object).finish_non_exhaustive()
    }
}
