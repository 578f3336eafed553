//! The objects under one prefix.

use std::fs::File;
use std::io::{self, BufReader, Read as _, Write as _};
use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore};

use crate::cipher::{self, FileKey};
#[cfg(feature = "s3")]
use crate::client::connect;
use crate::lock::LOCK_NAME;
use crate::object::ObjectHandle;
use crate::{BucketUrl, Error, ObjectReader, ObjectWriter, WriterLock, request};

#[cfg(not(feature = "s3"))]
fn connect(url: &BucketUrl) -> Result<Arc<dyn ObjectStore>, Error> {
    Err(url.invalid("this program was built without S3. Use `./dev build`"))
}

/// The objects under one prefix. Their names are relative to it. Cheap to clone.
#[derive(Clone)]
pub struct Bucket {
    store: Arc<dyn ObjectStore>,
    url: BucketUrl,
    key: Option<Arc<FileKey>>,
}

impl std::fmt::Debug for Bucket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Bucket").field(&self.url.without_options()).finish()
    }
}

/// An entry of a listing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Object {
    /// The name, relative to the prefix.
    pub name: String,
    /// The size of the content.
    pub size: u64,
    /// When the object was written, in Unix milliseconds, according to the object store's clock.
    pub modified_millis: u64,
}

/// One page of a listing.
#[derive(Debug)]
pub struct Page {
    /// Its objects, in order of their names.
    pub objects: Vec<Object>,
    /// The name after which the next page begins, or `None` if this is the last page.
    pub last: Option<String>,
}

impl Bucket {
    /// Reads the credentials and the key file. Sends no request yet.
    ///
    /// # Errors
    /// [`Error::Url`].
    pub fn open(url: &BucketUrl) -> Result<Self, Error> {
        let key = url
            .option("key-file")
            .map(FileKey::read)
            .transpose()
            .map_err(|text| url.invalid(text))?;
        Ok(Bucket { store: connect(url)?, url: url.clone(), key: key.map(Arc::new) })
    }

    /// The URL of the prefix.
    pub fn url(&self) -> &BucketUrl {
        &self.url
    }

    /// The objects under `name/`.
    #[must_use]
    pub fn folder(&self, name: &str) -> Bucket {
        Bucket { url: self.url.join(name), ..self.clone() }
    }

    /// Lists all objects recursively, in order of their names. Leaves out locks.
    ///
    /// # Errors
    /// When the request fails.
    pub fn list(&self) -> Result<Vec<Object>, Error> {
        let prefix = self.object("");
        let listing = request::run(async move {
            prefix.store.list(Some(&prefix.path)).try_collect().await.map_err(prefix.error("list"))
        })?;
        Ok(self.objects_of(listing))
    }

    /// Like [`Bucket::list`], for about `limit` objects whose names come after `after`.
    ///
    /// # Errors
    /// When the request fails.
    pub fn list_page(&self, after: &str, limit: usize) -> Result<Page, Error> {
        let prefix = self.object("");
        // MinIO answers with nothing if the offset lies before the prefix.
        let offset = (!after.is_empty()).then(|| self.object(after).path);
        let (listing, is_cut) = request::run(async move {
            let mut stream = match &offset {
                Some(offset) => prefix.store.list_with_offset(Some(&prefix.path), offset),
                None => prefix.store.list(Some(&prefix.path)),
            };
            let mut listing = Vec::new();
            while let Some(object) = stream.try_next().await.map_err(prefix.error("list"))? {
                listing.push(object);
                // Some stores, such as S3's directory buckets, list in no order. Only their whole
                // listing tells that an object is missing.
                if listing.len() == limit && listing.is_sorted_by_key(|object| &object.location) {
                    return Ok((listing, true));
                }
            }
            Ok((listing, false))
        })?;
        let last = listing.last().filter(|_| is_cut).map(|object| self.name_of(&object.location));
        Ok(Page { objects: self.objects_of(listing), last })
    }

    /// Lists the objects and the folders directly under the prefix, in order. Leaves out the lock.
    ///
    /// # Errors
    /// When the request fails.
    pub fn list_folder(&self) -> Result<(Vec<Object>, Vec<String>), Error> {
        let prefix = self.object("");
        let listing = request::run(async move {
            prefix.store.list_with_delimiter(Some(&prefix.path)).await.map_err(prefix.error("list"))
        })?;
        let mut names: Vec<String> =
            listing.common_prefixes.iter().map(|path| self.name_of(path)).collect();
        names.sort();
        Ok((self.objects_of(listing.objects), names))
    }

    /// Lists the folders directly under the prefix, in order.
    ///
    /// # Errors
    /// When the request fails.
    pub fn folders(&self) -> Result<Vec<String>, Error> {
        let (_, folders) = self.list_folder()?;
        Ok(folders)
    }

    pub(crate) fn contains(&self, name: &str) -> Result<bool, Error> {
        let object = self.object(name);
        Ok(request::run(async move { object.size().await })?.is_some())
    }

    /// Opens an object for reading.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::Unreadable`], or when the request fails.
    pub fn reader(&self, name: &str) -> Result<ObjectReader, Error> {
        ObjectReader::open(self.object(name), self.key.as_deref())
    }

    /// Reads a small object.
    ///
    /// # Errors
    /// As [`Bucket::reader`].
    pub fn read(&self, name: &str) -> Result<Bytes, Error> {
        let mut bytes = Vec::new();
        self.reader(name)?.read_to_end(&mut bytes)?;
        Ok(bytes.into())
    }

    /// Begins a new object.
    pub fn writer(&self, name: &str) -> ObjectWriter {
        ObjectWriter::new(self.object(name), self.key.clone())
    }

    /// Writes a new object.
    ///
    /// # Errors
    /// As [`ObjectWriter::finish`].
    pub fn create(&self, name: &str, bytes: &[u8]) -> Result<(), Error> {
        let mut writer = self.writer(name);
        writer.write_all(bytes)?;
        writer.finish()
    }

    /// Writes a new object with the content of a file.
    ///
    /// # Errors
    /// As [`ObjectWriter::finish`], or when the file cannot be read.
    pub fn upload(&self, name: &str, path: &std::path::Path) -> Result<(), Error> {
        let file = File::open(path)
            .map_err(|error| Error::Local(format!("cannot read {}: {error}", path.display())))?;
        let mut writer = self.writer(name);
        io::copy(&mut BufReader::with_capacity(cipher::PIECE_LEN, file), &mut writer)?;
        writer.finish()
    }

    /// Deletes an object, if it exists.
    ///
    /// # Errors
    /// When the request fails.
    pub fn delete(&self, name: &str) -> Result<(), Error> {
        let object = self.object(name);
        request::run(async move { object.delete().await })
    }

    /// Makes this process the only writer of the prefix. Taking the lock also verifies write
    /// permission.
    ///
    /// `owner` must identify a resource that only one running process can hold, such as a locked
    /// directory on a host. After a crash, the same owner gets the lock immediately, and a
    /// different owner after 30 seconds.
    ///
    /// # Errors
    /// [`Error::Locked`] if another owner is running, or when a request fails.
    pub fn lock(&self, owner: &str) -> Result<WriterLock, Error> {
        WriterLock::take(self.object(LOCK_NAME), self.url.without_options(), owner)
    }

    fn object(&self, name: &str) -> ObjectHandle {
        let url = self.url.join(name);
        // `parse` keeps the name as it is. `from` escapes what cannot be in a name.
        let path = Path::parse(&url.path).unwrap_or_else(|_| Path::from(url.path.as_str()));
        ObjectHandle { store: Arc::clone(&self.store), path, url: url.without_options() }
    }

    fn objects_of(&self, listing: Vec<ObjectMeta>) -> Vec<Object> {
        let object = |meta: ObjectMeta| Object {
            name: self.name_of(&meta.location),
            size: if self.key.is_some() { cipher::content_size(meta.size) } else { meta.size },
            modified_millis: meta.last_modified.timestamp_millis().try_into().unwrap_or(0),
        };
        let mut objects: Vec<Object> = listing.into_iter().map(object).collect();
        objects.retain(|object| !matches!(object.name.rsplit('/').next(), Some("" | LOCK_NAME)));
        objects.sort();
        objects
    }

    fn name_of(&self, path: &Path) -> String {
        let path: &str = path.as_ref();
        path.strip_prefix(&self.url.path).unwrap_or(path).trim_start_matches('/').to_owned()
    }
}
