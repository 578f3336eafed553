//! A file or a directory, on this machine or in a bucket.

use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};

use crate::{Bucket, BucketUrl, Error, ObjectWriter, is_url};

/// A file or a directory that may or may not exist. In a bucket, a file is an object, and a
/// directory is a prefix.
#[derive(Clone, Debug)]
pub struct Location {
    path: PathBuf,
    /// A prefix, and a name directly under it. An empty name stands for the prefix itself.
    in_bucket: Option<(Bucket, String)>,
}

/// The content of a file.
pub trait FileReader: Read + Seek + Send {}

impl<T: Read + Seek + Send> FileReader for T {}

impl Location {
    /// Takes a path, or a URL as a user writes it. Sends no request yet.
    ///
    /// # Errors
    /// [`Error::Url`].
    pub fn new(path: &Path) -> Result<Self, Error> {
        let Some(text) = path.to_str().filter(|text| is_url(text)) else {
            return Ok(Self::local(path));
        };
        let url: BucketUrl = text.parse()?;
        let (prefix, name) = url.split_name().unwrap_or((url, String::new()));
        Ok(Self::in_bucket(Bucket::open(&prefix)?, name))
    }

    /// A path on this machine.
    pub fn local(path: impl Into<PathBuf>) -> Self {
        Location { path: path.into(), in_bucket: None }
    }

    fn in_bucket(prefix: Bucket, name: String) -> Self {
        Location {
            path: prefix.url().join(&name).without_options().into(),
            in_bucket: Some((prefix, name)),
        }
    }

    /// The path, or the URL without its options. For messages.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path, or the URL with its options. For [`Location::new`], and for commands.
    pub fn full_path(&self) -> PathBuf {
        self.bucket().map_or_else(|| self.path.clone(), |bucket| bucket.url().to_string().into())
    }

    /// The objects in this directory, or `None` if it is local.
    pub fn bucket(&self) -> Option<Bucket> {
        self.in_bucket.as_ref().map(|(prefix, name)| prefix.folder(name))
    }

    /// The file or directory `name` in this directory.
    #[must_use]
    pub fn join(&self, name: &str) -> Location {
        match self.bucket() {
            None => Self::local(self.path.join(name)),
            Some(bucket) => Self::in_bucket(bucket, name.to_owned()),
        }
    }

    /// The directory of this file.
    #[must_use]
    pub fn directory(&self) -> Location {
        match &self.in_bucket {
            None => Self::local(self.path.parent().unwrap_or(Path::new(""))),
            Some((prefix, _)) => Self::in_bucket(prefix.clone(), String::new()),
        }
    }

    /// Whether this is a directory. In a bucket, everything but an object is one.
    ///
    /// # Errors
    /// When the request fails.
    pub fn is_dir(&self) -> io::Result<bool> {
        if self.in_bucket.is_some() { Ok(!self.is_file()?) } else { Ok(self.path.is_dir()) }
    }

    /// Whether this is a file.
    ///
    /// # Errors
    /// When the request fails.
    pub fn is_file(&self) -> io::Result<bool> {
        match &self.in_bucket {
            None => Ok(self.path.is_file()),
            Some((prefix, name)) => Ok(!name.is_empty() && prefix.contains(name)?),
        }
    }

    /// Lists this directory, without the content of its subdirectories.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn list(&self) -> io::Result<Listing> {
        if let Some(bucket) = self.bucket() {
            let (objects, directories) = bucket.list_folder()?;
            let files = objects.into_iter().map(|object| (object.name, object.size)).collect();
            return Ok(Listing { files, directories });
        }
        let mut listing = Listing::default();
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            // A broken link, or a file that has just been deleted, is listed with size 0. The error
            // comes when it is opened.
            match fs::metadata(entry.path()) {
                Ok(metadata) if metadata.is_dir() => listing.directories.push(name),
                metadata => {
                    listing.files.push((name, metadata.map_or(0, |metadata| metadata.len())))
                }
            }
        }
        listing.files.sort();
        listing.directories.sort();
        Ok(listing)
    }

    /// Opens this file for reading.
    ///
    /// # Errors
    /// When it cannot be opened. The kind is `NotFound` if it does not exist.
    pub fn open(&self) -> io::Result<Box<dyn FileReader>> {
        Ok(match &self.in_bucket {
            None => Box::new(File::open(&self.path)?),
            Some((prefix, name)) => Box::new(prefix.reader(name)?),
        })
    }

    /// Creates this file for writing. Never replaces an existing file.
    ///
    /// # Errors
    /// When a local file exists, or cannot be created. A bucket reports errors later.
    pub fn create(&self) -> io::Result<NewFile> {
        Ok(match &self.in_bucket {
            None => NewFile::Local(File::create_new(&self.path)?),
            Some((prefix, name)) => NewFile::Object(Box::new(prefix.writer(name))),
        })
    }
}

impl PartialEq for Location {
    fn eq(&self, other: &Self) -> bool {
        self.full_path() == other.full_path()
    }
}

impl Eq for Location {}

/// The entries of a directory, in order of their names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// The name and the size of each file.
    pub files: Vec<(String, u64)>,
    /// The names of the subdirectories.
    pub directories: Vec<String>,
}

/// A file that is being written.
#[derive(Debug)]
pub enum NewFile {
    /// On this machine.
    Local(File),
    /// In a bucket.
    Object(Box<ObjectWriter>),
}

impl NewFile {
    /// Makes the content durable. In a bucket, the object becomes visible only at this point.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn finish(self) -> io::Result<()> {
        match self {
            NewFile::Local(file) => file.sync_all(),
            NewFile::Object(writer) => Ok(writer.finish()?),
        }
    }
}

impl Write for NewFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            NewFile::Local(file) => file.write(bytes),
            NewFile::Object(writer) => writer.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
