//! The directory or the bucket that gets the files. Only one process writes there at a time.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use binlog_bucket::{Bucket, BucketUrl, WriterLock};

use crate::error::Error;

/// The folder for reparo's own files. Query engines skip names that begin with `_`.
pub(crate) const OWN_FOLDER: &str = "_reparo";

/// Names of files are relative to the place, with `/` between folders.
#[derive(Debug)]
pub(crate) enum Place {
    Directory(PathBuf),
    Bucket(Bucket),
}

/// The right to write. It ends when it is dropped.
#[derive(Debug)]
pub(crate) enum Lock {
    File { _file: File },
    Object(WriterLock),
}

impl Place {
    /// Opens a URL, or a directory. Creates the directory if it is missing.
    pub(crate) fn open(text: &str) -> Result<Self, Error> {
        if !binlog_bucket::is_url(text) {
            fs::create_dir_all(text).map_err(failed("create the directory", Path::new(text)))?;
            return Ok(Place::Directory(text.into()));
        }
        let url: BucketUrl = text.parse()?;
        if url.has_key_file() {
            return Err(Error::KeyFile { place: url.to_string() });
        }
        Ok(Place::Bucket(Bucket::open(&url)?))
    }

    /// Returns the name of the place, for messages.
    pub(crate) fn name(&self) -> String {
        match self {
            Place::Directory(root) => root.display().to_string(),
            Place::Bucket(bucket) => bucket.url().to_string(),
        }
    }

    /// Returns the full name of a file, for messages.
    pub(crate) fn name_of(&self, file: &str) -> String {
        match self {
            Place::Directory(root) => root.join(file).display().to_string(),
            Place::Bucket(bucket) => bucket.url().join(file).to_string(),
        }
    }

    /// Takes the lock. This also proves the permission to write.
    pub(crate) fn lock(&self, owner: &str) -> Result<Lock, Error> {
        let folder = match self {
            Place::Directory(root) => root.join(OWN_FOLDER),
            Place::Bucket(bucket) => return Ok(Lock::Object(bucket.folder(OWN_FOLDER).lock(owner)?)),
        };
        let path = folder.join("lock");
        let file =
            fs::create_dir_all(&folder).and_then(|()| File::create(&path)).map_err(failed("write", &path))?;
        match file.try_lock() {
            Ok(()) => Ok(Lock::File { _file: file }),
            Err(TryLockError::WouldBlock) => Err(Error::InUse { place: self.name() }),
            Err(TryLockError::Error(source)) => Err(failed("lock", &path)(source)),
        }
    }

    /// Returns the folders at the top.
    pub(crate) fn folders(&self) -> Result<Vec<String>, Error> {
        let mut folders = match self {
            Place::Directory(root) => entries(root)?.0,
            Place::Bucket(bucket) => bucket.folders()?,
        };
        // A file system has `lost+found` at its top.
        folders.retain(|folder| folder != "lost+found");
        Ok(folders)
    }

    /// Returns the files in `folder` and in all folders below it.
    pub(crate) fn files(&self, folder: &str) -> Result<Vec<String>, Error> {
        let (folders, files) = match self {
            Place::Directory(root) => entries(&root.join(folder))?,
            Place::Bucket(bucket) => {
                (Vec::new(), bucket.folder(folder).list()?.into_iter().map(|object| object.name).collect())
            }
        };
        let mut files: Vec<String> = files.iter().map(|name| format!("{folder}/{name}")).collect();
        for below in folders {
            files.extend(self.files(&format!("{folder}/{below}"))?);
        }
        Ok(files)
    }

    pub(crate) fn read(&self, name: &str) -> Result<Vec<u8>, Error> {
        match self {
            Place::Directory(root) => fs::read(root.join(name)).map_err(failed("read", &root.join(name))),
            Place::Bucket(bucket) => Ok(bucket.read(name)?.into()),
        }
    }

    /// Creates a file, which is complete and durable when it appears. Never replaces one.
    pub(crate) fn create(
        &self,
        lock: &Lock,
        name: &str,
        write: impl FnOnce(&mut (dyn Write + Send)) -> io::Result<()>,
    ) -> Result<(), Error> {
        let failed = |source| Error::Io { action: "write", path: self.name_of(name), source };
        match self {
            Place::Directory(root) => create_file(root, name, write).map_err(failed),
            Place::Bucket(bucket) => {
                let mut object = bucket.writer(name);
                write(&mut object).map_err(failed)?;
                lock.check()?;
                Ok(object.finish()?)
            }
        }
    }

    pub(crate) fn delete(&self, lock: &Lock, name: &str) -> Result<(), Error> {
        lock.check()?;
        match self {
            Place::Directory(root) => fs::remove_file(root.join(name))
                .and_then(|()| sync_folders(root, name))
                .map_err(failed("delete", &root.join(name))),
            Place::Bucket(bucket) => Ok(bucket.delete(name)?),
        }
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

fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |source| Error::Io { action, path: path.display().to_string(), source }
}

/// Returns the names of the folders and of the files in a directory.
fn entries(directory: &Path) -> Result<(Vec<String>, Vec<String>), Error> {
    let read = || {
        let (mut folders, mut files) = (Vec::new(), Vec::new());
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let names = if entry.path().is_dir() { &mut folders } else { &mut files };
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
        Ok((folders, files))
    };
    read().map_err(failed("read", directory))
}

fn create_file(
    root: &Path,
    name: &str,
    write: impl FnOnce(&mut (dyn Write + Send)) -> io::Result<()>,
) -> io::Result<()> {
    let (incomplete, path) = (root.join(OWN_FOLDER).join("incomplete"), root.join(name));
    // The lock keeps other writers from creating it after this check.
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

/// Syncs the folders from `root` down to the file `name`.
fn sync_folders(root: &Path, name: &str) -> io::Result<()> {
    Path::new(name).ancestors().skip(1).try_for_each(|folder| File::open(root.join(folder))?.sync_all())
}
