//! Reads the stored bytes of an object, with range requests that grow while the reads are
//! sequential.

use bytes::Bytes;

use crate::Error;
use crate::object::ObjectHandle;
use crate::request::{self, Request};

const MIN_RANGE_BYTES: u64 = 256 << 10;
const MAX_RANGE_BYTES: u64 = 8 << 20;

/// A download with read-ahead. It has at most two ranges in memory: the current one and the next.
#[derive(Debug)]
pub(crate) struct Download {
    pub(crate) object: ObjectHandle,
    pub(crate) size: u64,
    /// The ETag of the first response. A different one later means that the object was replaced.
    e_tag: Option<String>,
    offset: u64,
    bytes: Bytes,
    /// The request for the range that follows `bytes`.
    prefetch: Option<Request<Bytes>>,
}

impl Download {
    pub(crate) fn start(object: ObjectHandle) -> Result<Self, Error> {
        let requested = object.clone();
        let (bytes, meta) = request::run(async move {
            match requested.get(Some(0..MIN_RANGE_BYTES)).await {
                // S3 refuses a range request for an empty object.
                Err(Error::Refused { .. }) if requested.size().await? == Some(0) => {
                    requested.get(None).await
                }
                result => result,
            }
        })?;
        Ok(Download {
            object,
            size: meta.size,
            e_tag: meta.e_tag,
            offset: 0,
            bytes,
            prefetch: None,
        })
    }

    /// The next bytes at `offset`. Empty only at the end of the object.
    pub(crate) fn bytes_at(&mut self, offset: u64) -> Result<&[u8], Error> {
        if offset >= self.size {
            return Ok(&[]);
        }
        let end = self.offset + self.bytes.len() as u64;
        if !(self.offset..end).contains(&offset) {
            let is_sequential = offset == end;
            if !is_sequential {
                self.prefetch = None;
            }
            let request =
                self.prefetch.take().unwrap_or_else(|| self.request(offset, MIN_RANGE_BYTES));
            self.bytes = request.wait()?;
            self.offset = offset;
            let len = self.bytes.len() as u64;
            if is_sequential && offset + len < self.size {
                self.prefetch = Some(self.request(offset + len, (4 * len).min(MAX_RANGE_BYTES)));
            }
        }
        Ok(&self.bytes[(offset - self.offset) as usize..])
    }

    /// Reads `len` bytes at `offset`, or fewer at the end of the object.
    pub(crate) fn read_at(&mut self, offset: u64, len: usize) -> Result<Vec<u8>, Error> {
        let mut out = Vec::with_capacity(len);
        while out.len() < len {
            let bytes = self.bytes_at(offset + out.len() as u64)?;
            if bytes.is_empty() {
                break;
            }
            out.extend_from_slice(&bytes[..bytes.len().min(len - out.len())]);
        }
        Ok(out)
    }

    fn request(&self, offset: u64, len: u64) -> Request<Bytes> {
        let object = self.object.clone();
        let e_tag = self.e_tag.clone();
        let end = self.size.min(offset + len);
        Request::start(async move {
            let (bytes, meta) = object.get(Some(offset..end)).await?;
            if meta.e_tag != e_tag || bytes.len() as u64 != end - offset {
                return Err(Error::Unreadable {
                    url: object.url,
                    problem: "it was replaced while it was read",
                });
            }
            Ok(bytes)
        })
    }
}
