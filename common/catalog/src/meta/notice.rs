//! Notices: records with which a pump in capture mode reports changes that no row carries, such as
//! imports.
//!
//! A notice is a `PrewriteValue` with extra fields and no mutations, so older consumers treat it as
//! an empty transaction.

use binlog_proto::PrewriteBody;
use binlog_types::SchemaVersion;
use prost::Message;

/// The format version that this release writes. Later versions only add fields.
const VERSION: u32 = 1;

/// The changes of a transaction other than to the rows of known tables.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct Notice {
    #[prost(int64, tag = "1")]
    schema_version: i64,
    #[prost(uint32, tag = "1000")]
    version: u32,
    /// The IDs of the tables into which files are imported.
    #[prost(int64, repeated, tag = "1001")]
    pub imported_tables: Vec<i64>,
    /// The IDs of tables or partitions that received rows, but are missing in the schema.
    #[prost(int64, repeated, tag = "1002")]
    pub unknown_tables: Vec<i64>,
    /// The last value that TiDB has reserved for each sequence, keyed by its ID.
    #[prost(btree_map = "int64, int64", tag = "1003")]
    pub sequences: std::collections::BTreeMap<i64, i64>,
}

impl Notice {
    /// Whether there is nothing to report.
    pub fn is_empty(&self) -> bool {
        self.imported_tables.is_empty()
            && self.unknown_tables.is_empty()
            && self.sequences.is_empty()
    }

    /// Returns the payload of the record.
    pub fn into_payload(mut self, schema_version: SchemaVersion) -> Vec<u8> {
        for ids in [&mut self.imported_tables, &mut self.unknown_tables] {
            ids.sort_unstable();
            ids.dedup();
        }
        let value =
            Notice { schema_version: schema_version.0, version: VERSION, ..self }.encode_to_vec();
        PrewriteBody { prewrite_value: Some(value.into()), ..PrewriteBody::default() }
            .encode_to_vec()
    }

    /// Decodes the notice in a record without rows. Returns `None` for an ordinary record.
    pub(crate) fn of(body: &PrewriteBody) -> Option<Self> {
        Notice::decode(body.prewrite_value.clone()?).ok().filter(|notice| notice.version >= VERSION)
    }
}
