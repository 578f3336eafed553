//! Keeps table definitions compressed (*packed*) in memory.
//!
//! A cluster can have hundreds of thousands of tables, and TiDB's JSON takes 500 bytes per column.
//! The JSON is highly repetitive, so zstd with a built-in dictionary compresses it to about a
//! twentieth of its size. Packed JSON never leaves the process.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::{Arc, Weak};

use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::{SchemaVersion, TableId};
use bytes::Bytes;
use parking_lot::Mutex;
use zstd::bulk::{Compressor, Decompressor};

use crate::meta::parse_table;
use crate::{Table, TableKind};

/// How many tables a cache may keep unpacked.
pub const MAX_CACHED_TABLES: usize = 10_000;

/// JSON shorter than this is not compressed.
const MIN_BYTES: usize = 1024;
/// JSON longer than this is not compressed, which bounds the allocation when corrupt input is
/// decompressed.
const MAX_BYTES: usize = 64 << 20;

/// The zstd dictionary: the text that most definitions have in common.
const DICTIONARY: &[u8] = br#"{"Lock":null,"ShardRowIDBits":0,"auto_id_cache":0,"auto_inc_id":0,"auto_rand_id":0,"auto_random_bits":0,"auto_random_range_bits":0,"cache_table_status":0,"charset":"utf8mb4","collate":"utf8mb4_bin","cols":[{"change_state_info":null,"comment":"","default":null,"default_bit":null,"default_is_expr":false,"dependences":null,"generated_expr_string":"","generated_stored":false,"hidden":false,"id":1,"name":{"L":"id","O":"id"},"offset":0,"origin_default":null,"origin_default_bit":null,"state":5,"type":{"Array":false,"Charset":"binary","Collate":"binary","Decimal":0,"Elems":null,"ElemsIsBinaryLit":null,"Flag":0,"Flen":20,"Tp":8},"version":2}],"comment":"","common_handle_version":0,"compression":"","constraint_info":null,"exchange_partition_info":null,"fk_info":null,"id":1,"index_info":[{"backfill_state":0,"comment":"","id":1,"idx_cols":[{"length":-1,"name":{"L":"k","O":"k"},"offset":1}],"idx_name":{"L":"k","O":"k"},"index_type":1,"is_global":false,"is_invisible":false,"is_primary":false,"is_unique":false,"mv_index":false,"state":5,"tbl_name":{"L":"","O":""}}],"is_columnar":false,"is_common_handle":false,"max_col_id":1,"max_cst_id":0,"max_fk_id":0,"max_idx_id":0,"max_shard_row_id_bits":0,"name":{"L":"t","O":"t"},"partition":null,"pk_is_handle":true,"policy_ref_info":null,"pre_split_regions":0,"sequence":null,"state":5,"stats_options":null,"temp_table_type":0,"tiflash_replica":null,"ttl_info":null,"update_timestamp":4,"version":5,"view":null}"#;

thread_local! {
    static COMPRESSOR: RefCell<Compressor<'static>> =
        RefCell::new(Compressor::with_dictionary(1, DICTIONARY).expect("any text is a dictionary"));
    static DECOMPRESSOR: RefCell<Decompressor<'static>> =
        RefCell::new(Decompressor::with_dictionary(DICTIONARY).expect("any text is a dictionary"));
}

/// The decompressed length of packed JSON, or `None` if the JSON is not packed. Plain JSON never
/// begins like a zstd frame.
fn unpacked_len(json: &[u8]) -> Option<usize> {
    let len = zstd::zstd_safe::get_frame_content_size(json).ok()??;
    usize::try_from(len).ok().filter(|len| *len <= MAX_BYTES)
}

fn pack_json(json: &Bytes) -> Bytes {
    if unpacked_len(json).is_some() {
        return json.clone();
    }
    let packed = if (MIN_BYTES..=MAX_BYTES).contains(&json.len()) {
        COMPRESSOR.with_borrow_mut(|compressor| compressor.compress(json).ok())
    } else {
        None
    };
    // Copy the bytes, to drop spare capacity and to release the large message that they may point
    // into.
    Bytes::copy_from_slice(packed.as_deref().unwrap_or(json))
}

/// Unpacks the JSON of an object, if it is packed.
pub fn unpack_json(json: &Bytes) -> Bytes {
    let unpack =
        |len| DECOMPRESSOR.with_borrow_mut(|decompressor| decompressor.decompress(json, len).ok());
    unpacked_len(json).and_then(unpack).map_or_else(|| json.clone(), Bytes::from)
}

/// Packs the JSON of a table or a job. [`SchemaHistory`](crate::SchemaHistory) and
/// [`same_object`](crate::same_object) take packed objects. For anything else, call [`unpack`]
/// first.
pub fn pack(object: SchemaObject) -> SchemaObject {
    let json = match object.kind() {
        ObjectKind::Table | ObjectKind::Job => pack_json(&object.json),
        _ => Bytes::copy_from_slice(&object.json),
    };
    SchemaObject { json, ..object }
}

/// Reverses [`pack`].
pub fn unpack(object: &SchemaObject) -> SchemaObject {
    SchemaObject { json: unpack_json(&object.json), ..*object }
}

/// Empties a cache of unpacked tables if it is full.
pub fn limit_cache<K, V>(cache: &mut HashMap<K, V>) {
    if cache.len() > MAX_CACHED_TABLES {
        cache.clear();
    }
}

/// A [`Table`] that is kept compressed, and is unpacked only while it is in use.
#[derive(Debug)]
#[allow(missing_docs, reason = "see Table")]
pub struct PackedTable {
    pub id: TableId,
    pub name: Box<str>,
    pub version: SchemaVersion,
    pub kind: TableKind,
    pub partitioned: bool,
    pub(crate) has_foreign_keys: bool,
    content: Content,
}

#[derive(Debug)]
enum Content {
    Packed { json: Bytes, in_use: Mutex<Weak<Table>> },
    Whole(Arc<Table>),
}

impl PackedTable {
    /// Validates and packs a table's JSON. The JSON may already be packed.
    ///
    /// # Errors
    /// As [`parse_table`].
    pub fn parse(json: &Bytes, version: SchemaVersion) -> Result<Self, crate::Error> {
        let table = parse_table(&unpack_json(json), version)?;
        Ok(Self::new(&table, Content::Packed { json: pack_json(json), in_use: Mutex::default() }))
    }

    /// Wraps a table without packing it. Use this for a table that may differ from its JSON.
    pub(crate) fn whole(table: Arc<Table>) -> Arc<Self> {
        Arc::new(Self::new(&table, Content::Whole(Arc::clone(&table))))
    }

    fn new(table: &Table, content: Content) -> Self {
        let Table { id, version, kind, partitioned, .. } = *table;
        let name = table.name.as_str().into();
        let has_foreign_keys = !table.foreign_keys.is_empty();
        PackedTable { id, name, version, kind, partitioned, has_foreign_keys, content }
    }

    /// Returns the unpacked table. While any reference to it is alive, further calls return the
    /// same `Arc`.
    pub fn unpack(&self) -> Arc<Table> {
        let (json, mut in_use) = match &self.content {
            Content::Whole(table) => return Arc::clone(table),
            Content::Packed { json, in_use } => (json, in_use.lock()),
        };
        in_use.upgrade().unwrap_or_else(|| {
            let table = Arc::new(
                parse_table(&unpack_json(json), self.version)
                    .expect("`parse` has checked the JSON"),
            );
            *in_use = Arc::downgrade(&table);
            table
        })
    }

    pub(crate) fn has_same_json(&self, other: &Self) -> bool {
        match (&self.content, &other.content) {
            (Content::Packed { json: a, .. }, Content::Packed { json: b, .. }) => a == b,
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ColumnType, TableBuilder};

    fn wide_table() -> Table {
        let table = TableBuilder::new(TableId(7), "t", SchemaVersion(3));
        (0..10).fold(table, |table, n| table.column(format!("c{n}"), ColumnType::int())).build()
    }

    #[test]
    fn an_object_packs_to_a_fraction_and_comes_back() {
        let object = SchemaObject {
            kind: ObjectKind::Table as i32,
            json: wide_table().json,
            ..SchemaObject::default()
        };
        let packed = pack(object.clone());
        assert!(packed.json.len() * 10 < object.json.len(), "{} bytes", packed.json.len());
        assert_eq!(unpack(&pack(packed)), object);
        assert_eq!(unpack(&object), object);
    }

    #[test]
    fn a_table_is_shared_while_it_is_used_and_freed_afterwards() {
        let packed = PackedTable::parse(&wide_table().json, SchemaVersion(3)).unwrap();
        let table = packed.unpack();
        assert!(Arc::ptr_eq(&table, &packed.unpack()));
        let table = Arc::into_inner(table).expect("nobody else keeps it");
        assert_eq!(*packed.unpack(), table);
    }
}
