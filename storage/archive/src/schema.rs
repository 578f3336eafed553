//! Encodes the schema history of a store for its archive: a `SchemaResponse` with all objects,
//! compressed with gzip.

use std::io::{Read as _, Write as _};

use binlog_object_store::Bucket;
use binlog_proto::store::SchemaResponse;
use binlog_storage::{SchemaEntry, SchemaId, Store};
use binlog_types::SchemaVersion;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use prost::Message as _;
use sha2::{Digest as _, Sha256};

use crate::Error;
use crate::manifest::SchemaFile;

/// The number of the field `objects` in `SchemaResponse`.
const OBJECTS_FIELD: u32 = 1;
/// The largest message that protobuf allows.
const MAX_BYTES: u64 = i32::MAX as u64;

/// A snapshot of a store's schema history.
#[derive(Clone, Debug)]
pub(crate) struct SchemaHistory {
    pub(crate) version: SchemaVersion,
    pub(crate) sha256: String,
    ids: Vec<SchemaId>,
}

impl SchemaHistory {
    /// Takes a snapshot of the store's schema history. Reuses the checksum of `earlier` if the ids
    /// are the same, because a stored entry never changes.
    pub(crate) fn of(store: &Store, earlier: Option<Self>) -> Result<Self, Error> {
        // Read the version first, so that the entries include everything up to it.
        let version = store.schema_version();
        let ids = store.schema_ids(SchemaVersion(-1))?;
        let sha256 = match earlier {
            Some(earlier) if earlier.ids == ids => earlier.sha256,
            _ => encode(store, &ids, |_| Ok(()))?,
        };
        Ok(SchemaHistory { version, sha256, ids })
    }

    pub(crate) fn upload(&self, store: &Store, bucket: &Bucket, name: &str) -> Result<(), Error> {
        let mut encoder = GzEncoder::new(bucket.writer(name), Compression::default());
        let written_sha256 = encode(store, &self.ids, |bytes| Ok(encoder.write_all(bytes)?))?;
        if written_sha256 != self.sha256 {
            return Err(Error::unusable(
                bucket,
                name,
                "GC has changed the schema history during the upload",
            ));
        }
        let object = encoder.finish().map_err(binlog_object_store::Error::from)?;
        Ok(object.finish()?)
    }
}

/// Passes the encoded entries to `write`, and returns their checksum.
fn encode(
    store: &Store,
    ids: &[SchemaId],
    mut write: impl FnMut(&[u8]) -> Result<(), binlog_object_store::Error>,
) -> Result<String, Error> {
    let mut checksum = Sha256::new();
    let mut bytes = Vec::new();
    for entry in ids.iter().filter_map(|id| store.schema_entry(*id).transpose()) {
        bytes.clear();
        prost::encoding::bytes::encode(OBJECTS_FIELD, &entry?.value, &mut bytes);
        checksum.update(&bytes);
        write(&bytes)?;
    }
    Ok(hex::encode(checksum.finalize()))
}

pub(crate) fn download(bucket: &Bucket, file: &SchemaFile) -> Result<Vec<SchemaEntry>, Error> {
    let compressed = bucket.read(&file.name)?;
    let mut bytes = Vec::new();
    let read = GzDecoder::new(&compressed[..]).take(MAX_BYTES).read_to_end(&mut bytes);
    if read.is_err() || sha256(&bytes) != file.sha256 {
        return Err(Error::unusable(bucket, &file.name, "its checksum does not match"));
    }
    decode(&bytes).map_err(|error| Error::unusable(bucket, &file.name, error))
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Vec<SchemaEntry>, prost::DecodeError> {
    let entries = SchemaResponse::decode(bytes)?.objects.into_iter().map(|object| SchemaEntry {
        kind: object.kind as u8,
        id: object.id,
        schema_version: SchemaVersion(object.schema_version),
        value: object.encode_to_vec().into(),
    });
    Ok(entries.collect())
}

fn sha256(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}
