//! Finds the tables with a TTL. TiDB deletes their expired rows without writing binlogs:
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

/// Whether a TableInfo has TTL enabled.
pub fn has_ttl(json: &[u8]) -> bool {
    // Few tables have a TTL, and a substring search is much faster than parsing the JSON.
    str::from_utf8(json).is_ok_and(|text| text.contains(r#""ttl_info":{"#))
        && serde_json::from_slice::<serde_json::Value>(json)
            .is_ok_and(|table| table["ttl_info"]["enable"] == true)
}

/// TiDB's simple time units, numbered from 1, with their length in seconds. The compound units
/// follow them: <https://github.com/pingcap/tidb/blob/v7.5.0/pkg/parser/ast/functions.go>.
const UNITS: [(&str, f64); 9] = [
    ("MICROSECOND", 1e-6),
    ("SECOND", 1.0),
    ("MINUTE", 60.0),
    ("HOUR", 3600.0),
    ("DAY", DAY),
    ("WEEK", 7.0 * DAY),
    ("MONTH", 30.5 * DAY),
    ("QUARTER", 91.5 * DAY),
    ("YEAR", 366.0 * DAY),
];
const COMPOUND_UNITS: [&str; 11] = [
    "SECOND_MICROSECOND",
    "MINUTE_MICROSECOND",
    "MINUTE_SECOND",
    "HOUR_MICROSECOND",
    "HOUR_SECOND",
    "HOUR_MINUTE",
    "DAY_MICROSECOND",
    "DAY_SECOND",
    "DAY_MINUTE",
    "DAY_HOUR",
    "YEAR_MONTH",
];
const DAY: f64 = 86_400.0;

/// A table's TTL expiration rule, whether or not it is enabled.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct TtlRule {
    /// The time column from which expiration is computed.
    pub column: String,
    count: String,
    unit: usize,
}

impl TtlRule {
    /// Parses the rule from a TableInfo. Returns `None` if there is none.
    pub fn of(json: &[u8]) -> Option<Self> {
        let table: serde_json::Value = serde_json::from_slice(json).ok()?;
        let info = &table["ttl_info"];
        Some(TtlRule {
            column: info["column"]["O"].as_str()?.to_owned(),
            count: info["interval_expr"].as_str()?.to_owned(),
            unit: info["interval_time_unit"].as_u64()? as usize,
        })
    }

    /// Formats the rule as SHOW CREATE TABLE does.
    pub fn shown(&self) -> String {
        let mut names = UNITS.iter().map(|(name, _)| *name).chain(COMPOUND_UNITS);
        let unit = names.nth(self.unit.saturating_sub(1)).unwrap_or_default();
        format!("TTL=`{}` + INTERVAL {} {unit}", self.column.replace('`', "``"), self.count)
    }

    /// Whether this rule is guaranteed to retain every row that `other` retains.
    pub fn keeps_all_of(&self, other: &TtlRule) -> bool {
        let is_longer =
            self.seconds().zip(other.seconds()).is_some_and(|(own, other)| own >= other);
        self == other || self.column == other.column && is_longer
    }

    fn simple_unit(&self) -> Option<&(&str, f64)> {
        UNITS.get(self.unit.checked_sub(1)?)
    }

    fn seconds(&self) -> Option<f64> {
        Some(self.count.parse::<f64>().ok()? * self.simple_unit()?.1)
    }
}
