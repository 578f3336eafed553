//! Encodes the schema history of a store for its archive: a `SchemaResponse` with all objects, compressed with gzip.

use std::io::{Read as _, Write as _};

use binlog_bucket::Bucket;
use binlog_proto::store::SchemaResponse;
use binlog_storage::{SchemaEntry, Store};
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

/// The schema history of a store at one moment.
pub(crate) struct SchemaHistory {
    pub(crate) version: SchemaVersion,
    pub(crate) sha256: String,
    bytes: Vec<u8>,
}

impl SchemaHistory {
    pub(crate) fn of(store: &Store) -> Result<Self, Error> {
        // Read the version first, so that the entries include everything up to it.
        let (version, mut bytes) = (store.schema_version(), Vec::new());
        for entry in store.schema(SchemaVersion(-1))? {
            prost::encoding::bytes::encode(OBJECTS_FIELD, &entry.value, &mut bytes);
        }
        Ok(SchemaHistory { version, sha256: sha256(&bytes), bytes })
    }

    pub(crate) fn upload(&self, bucket: &Bucket, name: &str) -> Result<(), binlog_bucket::Error> {
        let mut encoder = GzEncoder::new(bucket.writer(name), Compression::default());
        encoder.write_all(&self.bytes)?;
        encoder.finish()?.finish()
    }
}

pub(crate) fn download(bucket: &Bucket, file: &SchemaFile) -> Result<Vec<SchemaEntry>, Error> {
    let (compressed, mut bytes) = (bucket.read(&file.name)?, Vec::new());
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
    format!("{:x}", Sha256::digest(bytes))
}
