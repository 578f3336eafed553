//! Finds the tables whose old rows TiDB deletes by itself. It sends no binlogs for these deletes:
//! <https://docs.pingcap.com/tidb/v7.5/time-to-live>.

use binlog_types::TableId;

use super::SchemaHistory;
use crate::packed::unpack_json;

impl SchemaHistory {
    pub(super) fn note_ttl(&mut self, id: TableId, json: &bytes::Bytes) {
        if has_ttl(&unpack_json(json)) {
            self.once_had_ttl.insert(id);
        }
    }

    /// The tables that have a TTL in any of their versions.
    pub(crate) fn once_had_ttl(&self) -> impl Iterator<Item = TableId> {
        self.once_had_ttl.iter().copied()
    }
}

/// Whether a TableInfo has a TTL that is on.
pub fn has_ttl(json: &[u8]) -> bool {
    // Few tables have one, and the search is much faster than the parser.
    str::from_utf8(json).is_ok_and(|text| text.contains(r#""ttl_info":{"#))
        && serde_json::from_slice::<serde_json::Value>(json)
            .is_ok_and(|table| table["ttl_info"]["enable"] == true)
}
