//! Keeps net changes in temporary files.

use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use binlog_types::CommitTs;
use bytes::{BufMut, Bytes};

use super::codec::{put_row, take_bytes, take_row, take_u8, take_u32, take_u64};
use super::net::{ENTRY_BYTES, Image, NetChange, NetChangeMap, UnselectedChanges};
use crate::error::Error;

/// The number of files. The rows of one file must fit into memory at once.
const FILE_COUNT: usize = 64;

/// Temporary files without names. The system deletes them when the program ends, even after a crash. All net changes of
/// a row are in the same file.
#[derive(Debug)]
pub(super) struct TemporaryFiles {
    directory: PathBuf,
    files: Vec<BufWriter<File>>,
}

impl TemporaryFiles {
    pub(super) fn new(directory: &Path) -> Result<Self, Error> {
        let directory = directory.to_owned();
        let file_error = |source| Error::TemporaryFile { directory: directory.clone(), source };
        let open = |_| tempfile::tempfile_in(&directory).map(BufWriter::new).map_err(file_error);
        let files = (0..FILE_COUNT).map(open).collect::<Result<_, _>>()?;
        Ok(TemporaryFiles { directory, files })
    }

    pub(super) fn count(&self) -> usize {
        self.files.len()
    }

    /// Returns a closure that adds the directory to an error.
    fn file_error(&self) -> impl Fn(io::Error) -> Error + use<> {
        let directory = self.directory.clone();
        move |source| Error::TemporaryFile { directory: directory.clone(), source }
    }

    /// Appends the net change of a row. The net changes of each row must be written in stream order.
    pub(super) fn write(&mut self, key: &[u8], net: &NetChange) -> Result<(), Error> {
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        let index = hasher.finish() as usize % self.files.len().max(1);
        let mut record = Vec::with_capacity(256);
        record.put_u32(key.len() as u32);
        record.put_slice(key);
        put_net_change(&mut record, net);
        let file_error = self.file_error();
        let Some(file) = self.files.get_mut(index) else { return Ok(()) };
        let len = u32::try_from(record.len()).map_err(|_| file_error(io::ErrorKind::FileTooLarge.into()))?;
        file.write_all(&len.to_be_bytes()).and_then(|()| file.write_all(&record)).map_err(file_error)
    }

    /// Reads one file, and combines the net changes of each row.
    pub(super) fn read(&mut self, index: usize, max_bytes: usize) -> Result<NetChangeMap, Error> {
        let file_error = self.file_error();
        let mut rows = NetChangeMap::new();
        let Some(writer) = self.files.get_mut(index) else { return Ok(rows) };
        writer.flush().map_err(&file_error)?;
        let file = writer.get_mut();
        let file_len = file.seek(SeekFrom::End(0)).map_err(&file_error)?;
        file.seek(SeekFrom::Start(0)).map_err(&file_error)?;
        let mut file = BufReader::with_capacity(1 << 16, file);
        let (mut offset, mut row_bytes) = (0, 0);
        while offset < file_len {
            let mut record_len = [0; 4];
            file.read_exact(&mut record_len).map_err(&file_error)?;
            let record_len = u64::from(u32::from_be_bytes(record_len));
            offset += 4 + record_len;
            let corrupt = || {
                file_error(io::Error::new(
                    io::ErrorKind::InvalidData,
                    "a temporary file was changed by another program",
                ))
            };
            if offset > file_len {
                return Err(corrupt());
            }
            let mut record = vec![0; record_len as usize];
            file.read_exact(&mut record).map_err(&file_error)?;
            let (key, net) = take_record(Bytes::from(record)).ok_or_else(corrupt)?;
            match rows.get_mut(&*key) {
                Some(earlier) => {
                    let earlier_bytes = earlier.image_bytes();
                    earlier.append(net);
                    row_bytes = (row_bytes + earlier.image_bytes()).saturating_sub(earlier_bytes);
                }
                None => {
                    row_bytes += ENTRY_BYTES + key.len() + net.image_bytes();
                    rows.insert(key.to_vec().into_boxed_slice(), net);
                }
            }
            if row_bytes > max_bytes {
                return Err(Error::TooManyRows { max_bytes, files: FILE_COUNT });
            }
        }
        Ok(rows)
    }
}

fn take_record(mut record: Bytes) -> Option<(Bytes, NetChange)> {
    let key = take_bytes(&mut record)?;
    let net = take_net_change(&mut record)?;
    record.is_empty().then_some((key, net))
}

fn put_net_change(out: &mut Vec<u8>, net: &NetChange) {
    for image in [&net.before, &net.after] {
        match image {
            None => out.put_u8(0),
            Some(image) => {
                out.put_u8(1);
                out.put_u32(image.version);
                put_row(out, &image.row);
            }
        }
    }
    let (first, last) = (net.first_commit_ts.raw(), net.last_commit_ts.raw());
    for number in [net.selected_count, net.added_copies as u64, first, last] {
        out.put_u64(number);
    }
    for unselected in [&net.earlier_unselected, &net.later_unselected] {
        let (first, last) = (unselected.first_commit_ts.raw(), unselected.last_commit_ts.raw());
        for number in [unselected.count, unselected.copies as u64, first, last] {
            out.put_u64(number);
        }
    }
}

fn take_net_change(input: &mut Bytes) -> Option<NetChange> {
    let image = |input: &mut Bytes| match take_u8(input)? {
        0 => Some(None),
        _ => Some(Some(Image { version: take_u32(input)?, row: take_row(input)? })),
    };
    let commit_ts = |input: &mut Bytes| take_u64(input).map(CommitTs::new);
    let unselected = |input: &mut Bytes| {
        Some(UnselectedChanges {
            count: take_u64(input)?,
            copies: take_u64(input)? as i64,
            first_commit_ts: commit_ts(input)?,
            last_commit_ts: commit_ts(input)?,
        })
    };
    // The order is that of `put_net_change`.
    Some(NetChange {
        before: image(input)?,
        after: image(input)?,
        selected_count: take_u64(input)?,
        added_copies: take_u64(input)? as i64,
        first_commit_ts: commit_ts(input)?,
        last_commit_ts: commit_ts(input)?,
        earlier_unselected: unselected(input)?,
        later_unselected: unselected(input)?,
    })
}
