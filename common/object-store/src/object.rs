//! The individual requests on one object.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use object_store::path::Path;
use object_store::{
    GetOptions, ObjectMeta, ObjectStore, ObjectStoreExt as _, PutMode, PutPayload, PutResult,
};

use crate::Error;

/// An object that may or may not exist.
#[derive(Clone)]
pub(crate) struct ObjectHandle {
    pub(crate) store: Arc<dyn ObjectStore>,
    pub(crate) path: Path,
    /// The object's URL, for messages.
    pub(crate) url: String,
}

impl std::fmt::Debug for ObjectHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.url)
    }
}

impl ObjectHandle {
    /// For `map_err`: converts the error of a request.
    pub(crate) fn error(
        &self,
        action: &'static str,
    ) -> impl Fn(object_store::Error) -> Error + use<> {
        let url = self.url.clone();
        move |error| Error::of_request(action, url.clone(), &error)
    }

    /// Reads the stored bytes of `range`, or the whole object if `range` is `None`. The range may
    /// reach beyond the end.
    pub(crate) async fn get(
        &self,
        range: Option<Range<u64>>,
    ) -> Result<(Bytes, ObjectMeta), Error> {
        let options = GetOptions { range: range.map(Into::into), ..GetOptions::default() };
        let result = self.store.get_opts(&self.path, options).await.map_err(self.error("read"))?;
        let meta = result.meta.clone();
        Ok((result.bytes().await.map_err(self.error("read"))?, meta))
    }

    /// The stored size. `None`: the object does not exist.
    pub(crate) async fn size(&self) -> Result<Option<u64>, Error> {
        match self.store.head(&self.path).await.map_err(self.error("read")) {
            Err(Error::NotFound { .. }) => Ok(None),
            meta => Ok(Some(meta?.size)),
        }
    }

    /// Writes the object in one request. `None`: the condition of `mode` is not met.
    pub(crate) async fn put(
        &self,
        bytes: Bytes,
        mode: PutMode,
    ) -> Result<Option<PutResult>, Error> {
        use object_store::Error::{AlreadyExists, Precondition};
        match self.store.put_opts(&self.path, PutPayload::from(bytes), mode.into()).await {
            Err(AlreadyExists { .. } | Precondition { .. }) => Ok(None),
            result => result.map(Some).map_err(self.error("write")),
        }
    }

    pub(crate) async fn delete(&self) -> Result<(), Error> {
        match self.store.delete(&self.path).await.map_err(self.error("delete")) {
            Err(Error::NotFound { .. }) => Ok(()),
            result => result,
        }
    }
}
