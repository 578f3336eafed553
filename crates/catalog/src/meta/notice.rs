//! Notices: records by which a capture reports changes that have no rows, such as imports.
//!
//! A notice is a `PrewriteValue` without mutations and with extra fields. Older readers take it for
//! an empty transaction.

use binlog_proto::PrewriteBody;
use binlog_types::SchemaVersion;
use prost::Message;

/// The version of the format that this program writes. A later one only adds fields.
const VERSION: u32 = 1;

/// What a transaction has changed besides rows of known tables.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct Notice {
    #[prost(int64, tag = "1")]
    schema_version: i64,
    #[prost(uint32, tag = "1000")]
    version: u32,
    /// The ids of the tables into which files are imported.
    #[prost(int64, repeated, tag = "1001")]
    pub imported_tables: Vec<i64>,
    /// The ids of tables or partitions that received rows, but are missing in the schema.
    #[prost(int64, repeated, tag = "1002")]
    pub unknown_tables: Vec<i64>,
    /// For each sequence by its id, the last value that TiDB has reserved.
    #[prost(btree_map = "int64, int64", tag = "1003")]
    pub sequences: std::collections::BTreeMap<i64, i64>,
}

impl Notice {
    /// Whether there is nothing to tell.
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
