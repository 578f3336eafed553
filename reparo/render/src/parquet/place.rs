//! The output location (*place*): a directory or a bucket, with a single writer at a time.

use std::fs::{self, File};
use std::io::{self, Read as _, Write};
use std::path::Path;

use binlog_fs::{FileLock, sync_dir};
use binlog_object_store::{BucketUrl, Location, WriterLock};

use crate::parquet::error::Error;

/// The folder for reparo's own files. Query engines skip names that begin with `_`.
pub(crate) const OWN_FOLDER: &str = "_reparo";

/// An output directory or bucket. File names are relative to it, with `/` between folders.
#[derive(Debug)]
pub(crate) struct Place(Location);

/// The exclusive write lock on a place. It is released on drop.
#[derive(Debug)]
pub(crate) enum Lock {
    File { _lock: FileLock },
    Object(WriterLock),
}

impl Place {
    /// Opens a URL, or a directory. Creates the directory if it is missing.
    pub(crate) fn open(text: &str) -> Result<Self, Error> {
        let path = Path::new(text);
        if binlog_object_store::is_url(text) {
            let url: BucketUrl = text.parse()?;
            if url.has_key_file() {
                return Err(Error::KeyFile { place: url.to_string() });
            }
        } else {
            fs::create_dir_all(path).map_err(io_error("create the directory", path))?;
        }
        Ok(Place(Location::new(path)?))
    }

    /// Returns the name of the place, for messages.
    pub(crate) fn name(&self) -> String {
        self.0.path().display().to_string()
    }

    /// Acquires the writer lock, which also verifies write permission.
    pub(crate) fn lock(&self, owner: &str) -> Result<Lock, Error> {
        let folder = self.0.join(OWN_FOLDER);
        if let Some(bucket) = folder.bucket() {
            return Ok(Lock::Object(bucket.lock(owner)?));
        }
        let folder = folder.path();
        let path = folder.join("lock");
        let lock = fs::create_dir_all(folder).and_then(|()| FileLock::take(&path));
        let lock = lock
            .map_err(io_error("write", &path))?
            .ok_or_else(|| Error::InUse { place: self.name() })?;
        Ok(Lock::File { _lock: lock })
    }

    /// Returns the top-level directories.
    pub(crate) fn folders(&self) -> Result<Vec<String>, Error> {
        let mut folders = self.0.list().map_err(io_error("read", self.0.path()))?.directories;
        // The root of a file system contains `lost+found`.
        folders.retain(|folder| folder != "lost+found");
        Ok(folders)
    }

    /// Returns the files in `folder` and in all folders below it.
    pub(crate) fn files(&self, folder: &str) -> Result<Vec<String>, Error> {
        let location = self.0.join(folder);
        let full_name = |name: &str| format!("{folder}/{name}");
        if let Some(bucket) = location.bucket() {
            // One recursive listing needs far fewer requests than listing each directory.
            return Ok(bucket.list()?.iter().map(|object| full_name(&object.name)).collect());
        }
        let listing = location.list().map_err(io_error("read", location.path()))?;
        let mut files: Vec<String> =
            listing.files.iter().map(|(name, _)| full_name(name)).collect();
        for below in &listing.directories {
            files.extend(self.files(&full_name(below))?);
        }
        Ok(files)
    }

    pub(crate) fn read(&self, name: &str) -> Result<Vec<u8>, Error> {
        let file = self.0.join(name);
        let mut bytes = Vec::new();
        file.open()
            .and_then(|mut reader| reader.read_to_end(&mut bytes))
            .map_err(io_error("read", file.path()))?;
        Ok(bytes)
    }

    /// Creates a file atomically and durably. Never replaces an existing file.
    pub(crate) fn create(
        &self,
        lock: &Lock,
        name: &str,
        write: impl FnOnce(&mut (dyn Write + Send)) -> io::Result<()>,
    ) -> Result<(), Error> {
        let path = self.0.path().join(name);
        let Some(bucket) = self.0.bucket() else {
            return create_file(self.0.path(), name, write).map_err(io_error("write", &path));
        };
        let mut object = bucket.writer(name);
        write(&mut object).map_err(io_error("write", &path))?;
        lock.check()?;
        Ok(object.finish()?)
    }

    pub(crate) fn delete(&self, lock: &Lock, name: &str) -> Result<(), Error> {
        lock.check()?;
        if let Some(bucket) = self.0.bucket() {
            return Ok(bucket.delete(name)?);
        }
        let path = self.0.path().join(name);
        fs::remove_file(&path)
            .and_then(|()| sync_folders(self.0.path(), name))
            .map_err(io_error("delete", &path))
    }
}

impl Lock {
    fn check(&self) -> Result<(), Error> {
        match self {
            Lock::File { .. } => Ok(()),
            Lock::Object(lock) => Ok(lock.check()?),
        }
    }
}

fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |source| Error::Io { action, path: path.display().to_string(), source }
}

fn create_file(
    root: &Path,
    name: &str,
    write: impl FnOnce(&mut (dyn Write + Send)) -> io::Result<()>,
) -> io::Result<()> {
    let incomplete = root.join(OWN_FOLDER).join("incomplete");
    let path = root.join(name);
    // The lock keeps other writers from creating the file after this check.
    if path.try_exists()? {
        return Err(io::ErrorKind::AlreadyExists.into());
    }
    let mut file = File::create(&incomplete)?;
    write(&mut file)?;
    file.sync_all()?;
    fs::create_dir_all(path.parent().unwrap_or(root))?;
    fs::rename(&incomplete, &path)?;
    sync_folders(root, name)
}

/// Fsyncs the directories from `root` down to the file `name`.
fn sync_folders(root: &Path, name: &str) -> io::Result<()> {
    Path::new(name).ancestors().skip(1).try_for_each(|folder| sync_dir(&root.join(folder)))
}
