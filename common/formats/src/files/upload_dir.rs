//! The local directory in which binlog files wait for their upload.
//!
//! A closed file has its final name, which ends with the commit_ts of its first record. Its bytes
//! no longer change.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use binlog_object_store::{Bucket, Object};
use binlog_types::CommitTs;
use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::files::directory::list_files;
use crate::files::{Error, FileInfo, FileName};

/// The binlog files of a bucket, in order.
pub(crate) fn list_objects(bucket: &Bucket) -> Result<Vec<(FileName, Object)>, Error> {
    let (objects, _) = bucket.list_folder()?;
    let objects = objects.into_iter().filter(|object| !FileName::is_companion(&object.name));
    let mut files: Vec<_> =
        objects.filter_map(|object| Some((FileName::parse(&object.name).ok()?, object))).collect();
    files.sort_by(|(a, _), (b, _)| a.cmp(b));
    Ok(files)
}

/// Gives a synced file its final name, durably.
pub(crate) fn close_file(path: &Path, index: u64, first: CommitTs) -> Result<FileInfo, Error> {
    // The name does not depend on the writer. So if two writers upload the same number, one of them
    // fails.
    let time = Timestamp::from_millisecond(first.ts().physical() as i64).unwrap_or_default();
    let text = format!("{}-{first}", FileName::new(index, TimeZone::UTC.to_datetime(time)));
    let closed = path.with_file_name(&text);
    binlog_fs::rename(path, &closed).map_err(Error::writing(path))?;
    Ok(FileInfo {
        path: closed,
        name: FileName { index, first: Some(first), text },
        first: Some(first),
    })
}

/// Prepares `dir` for a new writer. Afterwards it has only copies of the last objects, which tell
/// the writer where to continue. Returns their paths.
pub(crate) fn prepare(dir: &Path, bucket: &Bucket) -> Result<Vec<PathBuf>, Error> {
    binlog_fs::create_dir(dir).map_err(Error::writing(dir))?;
    let files = list_files(dir)?;
    let mut objects: Vec<FileName> =
        list_objects(bucket)?.into_iter().map(|(name, _)| name).collect();
    // The store may still complete the upload that the last process began. So upload the same file,
    // and not another one with its number.
    if let Some(file) = interrupted_upload(&files, &objects) {
        bucket.upload(&file.name.text, &file.path)?;
        tracing::info!(file = file.name.text, "uploaded a binlog file of the last run");
        objects.push(file.name.clone());
    }
    // Delete the newest file first. After a crash in this loop, the oldest file is still the same,
    // so `interrupted_upload` makes the same decision.
    for FileInfo { path, .. } in files.iter().rev() {
        fs::remove_file(path).map_err(Error::writing(path))?;
    }
    let mut copies = Vec::new();
    for name in objects.iter().rev() {
        let path = dir.join(&name.text);
        let bytes = download(bucket, &name.text, &path)?;
        copies.push(path);
        // The last object can be empty if somebody has copied the files from a directory. Then the
        // writer also needs the object before it.
        if bytes > 0 {
            break;
        }
    }
    Ok(copies)
}

/// Copies an object to `path`, and returns its size. An incomplete copy has another name, so that
/// it never looks like a closed file.
fn download(bucket: &Bucket, name: &str, path: &Path) -> Result<u64, Error> {
    let mut object = bucket.reader(name)?;
    let temporary = path.with_file_name("download.tmp");
    tracing::info!(
        file = name,
        bytes = object.size(),
        "reading the last binlog file, to see where it ends"
    );
    let mut copy = || {
        let mut file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&temporary)?;
        let bytes = io::copy(&mut object, &mut file)?;
        fs::rename(&temporary, path).map(|()| bytes)
    };
    copy().map_err(|error| error.downcast().map_or_else(Error::writing(path), Error::Bucket))
}

/// Finds the closed file whose number follows the last object. There is none if another writer has
/// added objects since.
fn interrupted_upload<'a>(files: &'a [FileInfo], objects: &[FileName]) -> Option<&'a FileInfo> {
    let next_index = objects.last().map_or(0, |name| name.index + 1);
    // Uploads run in order, so only the oldest file can have been in flight. A later file may not
    // fit: another writer uses the same names, but may split the stream at other points.
    files.first().filter(|file| file.name.index == next_index && file.name.first.is_some())
}
