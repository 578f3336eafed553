//! Reads and checks the identity of a store: its cluster, its pump and its uuid. The store does
//! this before it reads anything else.

use std::path::Path;
use std::sync::Arc;

use binlog_types::{ClusterId, CommitTs, NodeId, StoreUuid};
use parking_lot::Mutex;

use crate::format::{checked, meta};
use crate::rocks::{Batch, Cf, Db, Durability, ReadPattern};
use crate::{Error, Options};

#[derive(Clone, Debug)]
pub(crate) struct StoreIdentity {
    pub(crate) cluster_id: ClusterId,
    pub(crate) node_id: NodeId,
    pub(crate) uuid: StoreUuid,
    /// How many times the store was opened for writing.
    pub(crate) incarnation: u64,
    /// The commit_ts after which the capture began; `None` in binlog mode.
    pub(crate) captured_after: Option<CommitTs>,
    /// The format of the directory, see [`meta::FORMAT`].
    format: u32,
    /// The required features in the stamp. Locked while the stamp is written.
    features: Arc<Mutex<u64>>,
}

/// Reads and decodes an entry of `meta`; `None` if it was never stored.
pub(crate) fn read_meta<T>(
    db: &Db,
    key: &[u8],
    decode: impl FnOnce(&[u8]) -> Result<T, crate::format::FormatError>,
) -> Result<Option<T>, Error> {
    let Some(value) = db.get(Cf::Meta, key)? else { return Ok(None) };
    checked::decode(value.as_ref())
        .and_then(decode)
        .map(Some)
        .map_err(|error| error.with_position(|| format!("meta {:?}", String::from_utf8_lossy(key))))
}

/// Reads a timestamp from `meta`; zero if it was never stored.
pub(crate) fn read_ts(db: &Db, key: &[u8]) -> Result<CommitTs, Error> {
    Ok(read_meta(db, key, meta::decode_number)?.map_or(CommitTs::ZERO, CommitTs::new))
}

/// Reads [`StoreIdentity::captured_after`].
pub(crate) fn captured_after(db: &Db) -> Result<Option<CommitTs>, Error> {
    Ok(read_meta(db, meta::CAPTURED_AFTER, meta::decode_number)?.map(CommitTs::new))
}

impl StoreIdentity {
    /// Creates the identity of a temporary store that holds data exported from another store.
    pub(crate) fn of_copy(
        cluster_id: ClusterId,
        node_id: NodeId,
        uuid: StoreUuid,
        captured_after: Option<CommitTs>,
    ) -> Self {
        StoreIdentity {
            cluster_id,
            node_id,
            uuid,
            incarnation: 0,
            captured_after,
            format: meta::FORMAT,
            features: Arc::default(),
        }
    }

    /// Reads the identity of an existing store.
    pub(crate) fn read(db: &Db, dir: &Path) -> Result<Self, Error> {
        let stamp = read_meta(db, meta::STAMP, meta::Stamp::decode)
            .map_err(|error| with_writer_version(error, db, dir))?
            .ok_or_else(|| Error::NotAStore { dir: dir.to_owned() })?;
        let incarnation = read_meta(db, meta::INCARNATION, meta::decode_number)?.unwrap_or(0);
        let node_id = read_meta(db, meta::NODE_ID, decode_text)?.ok_or_else(|| Error::Corrupt {
            position: "meta \"node-id\"".to_owned(),
            problem: "it is missing".to_owned(),
        })?;
        let node_id = NodeId::new(&node_id).map_err(|error| Error::Corrupt {
            position: "meta \"node-id\"".to_owned(),
            problem: error.to_string(),
        })?;
        Ok(StoreIdentity {
            cluster_id: ClusterId(stamp.cluster_id),
            node_id,
            uuid: stamp.uuid,
            incarnation,
            captured_after: captured_after(db)?,
            format: stamp.format,
            features: Arc::new(Mutex::new(stamp.required_features)),
        })
    }

    /// Adds the stamp of a store with this identity to `batch`, in the current format.
    fn put_stamp(&self, required_features: u64, batch: &mut Batch<'_>) {
        let stamp = meta::Stamp {
            format: meta::format_for(required_features),
            ignorable_features: 0,
            required_features,
            uuid: self.uuid,
            cluster_id: self.cluster_id.0,
        };
        batch.put(Cf::Meta, meta::STAMP, &checked::encode(&stamp.encode()));
    }

    pub(crate) fn has_feature(&self, bit: u64) -> bool {
        *self.features.lock() & bit != 0
    }

    /// Writes `batch` durably, together with a change of the required features.
    pub(crate) fn write_with_features(
        &self,
        db: &Db,
        mut batch: Batch<'_>,
        change: impl FnOnce(u64) -> u64,
    ) -> Result<(), Error> {
        let mut features = self.features.lock();
        let changed = change(*features);
        self.put_stamp(changed, &mut batch);
        db.write(batch, Durability::Synced)?;
        *features = changed;
        Ok(())
    }

    /// Reads the identity, or creates it in a new store. Also increments the incarnation, and
    /// upgrades the format to the current one.
    pub(crate) fn open(db: &Db, dir: &Path, options: &Options) -> Result<Self, Error> {
        let mut batch = db.batch(256);
        let mut identity = match StoreIdentity::read(db, dir) {
            Ok(identity) => identity,
            Err(Error::NotAStore { .. }) => StoreIdentity {
                cluster_id: options.cluster_id,
                node_id: options.node_id.clone(),
                uuid: random_uuid()?,
                incarnation: 0,
                captured_after: None,
                format: 0,
                features: Arc::default(),
            },
            Err(error) => return Err(error),
        };
        if identity.cluster_id != options.cluster_id {
            return Err(Error::WrongCluster {
                stored: identity.cluster_id,
                given: options.cluster_id,
            });
        }
        if identity.node_id != options.node_id {
            tracing::warn!(stored = %identity.node_id, given = %options.node_id, "the store was \
                written under another node id; it now belongs to the new one");
            identity.node_id = options.node_id.clone();
        }
        // Rewrite all entries, because earlier versions did not maintain the copy of `meta`.
        let mut cursor = db.cursor(Cf::Meta, &[], None, ReadPattern::FewEntries);
        while let Some((key, value)) = cursor.entry()? {
            batch.put(Cf::Meta, key, value);
            cursor.advance();
        }
        let features = *identity.features.lock();
        if identity.format < meta::format_for(features) {
            identity.format = meta::format_for(features);
            // Existing entries stay readable. The new format prevents earlier versions, which
            // cannot read the new entries, from opening the store.
            identity.put_stamp(features, &mut batch);
        }
        identity.incarnation += 1;
        batch.put(Cf::Meta, meta::NODE_ID, &checked::encode(identity.node_id.as_str().as_bytes()));
        batch.put(
            Cf::Meta,
            meta::WRITTEN_BY,
            &checked::encode(env!("CARGO_PKG_VERSION").as_bytes()),
        );
        batch.put(
            Cf::Meta,
            meta::INCARNATION,
            &checked::encode(&meta::encode_number(identity.incarnation)),
        );
        db.write(batch, Durability::Synced)?;
        Ok(identity)
    }
}

fn decode_text(body: &[u8]) -> Result<String, crate::format::FormatError> {
    Ok(String::from_utf8_lossy(body).into_owned())
}

/// Extends an [`Error::NewerFormat`] with the version that last wrote the store. Returns other
/// errors unchanged.
fn with_writer_version(error: Error, db: &Db, dir: &Path) -> Error {
    let Error::NewerFormat { found, supported, .. } = error else { return error };
    let position = match read_meta(db, meta::WRITTEN_BY, decode_text) {
        Ok(Some(version)) => {
            format!("the store in {}, which version {version} has written,", dir.display())
        }
        _ => format!("the store in {}", dir.display()),
    };
    Error::NewerFormat { position, found, supported }
}

/// Creates a version 4 UUID, which has 122 random bits.
fn random_uuid() -> Result<StoreUuid, Error> {
    use std::io::Read;
    let mut uuid = StoreUuid::default();
    std::fs::File::open("/dev/urandom").and_then(|mut file| file.read_exact(&mut uuid.0)).map_err(
        |error| Error::Internal { action: "create its uuid", message: error.to_string() },
    )?;
    uuid.0[6] = uuid.0[6] & 0x0f | 0x40;
    uuid.0[8] = uuid.0[8] & 0x3f | 0x80;
    Ok(uuid)
}
