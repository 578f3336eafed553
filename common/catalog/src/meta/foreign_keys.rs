//! Reads the foreign keys of a table that change its rows: the keys with CASCADE or SET NULL.
//!
//! See `FKInfo` in <https://github.com/pingcap/tidb/blob/ad01574a71b3/parser/model/model.go>, and
//! `buildOnDeleteOrUpdateFKTrigger` in
//! <https://github.com/pingcap/tidb/blob/ad01574a71b3/planner/core/foreign_key.go>.

use serde::Deserialize;

use super::json_keys::lower_keys;
use super::json_types::{Name, PUBLIC};
use crate::{Error, Table};

/// CASCADE and SET NULL, as values of `ReferOptionType`.
const ACTIONS: [i64; 2] = [2, 3];
/// TiDB ignores foreign keys of a lower version, which were created before TiDB 6.6.
const ENFORCED_VERSION: i64 = 1;

/// A foreign key with an action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ForeignKey {
    pub(crate) columns: Vec<String>,
    pub(crate) parent_database: String,
    pub(crate) parent_table: String,
    pub(crate) parent_columns: Vec<String>,
    pub(crate) acts_on_delete: bool,
    pub(crate) acts_on_update: bool,
}

#[derive(Deserialize)]
struct TableInfo {
    fk_info: Option<Vec<KeyInfo>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct KeyInfo {
    ref_schema: Name,
    ref_table: Name,
    ref_cols: Option<Vec<Name>>,
    cols: Option<Vec<Name>>,
    on_delete: i64,
    on_update: i64,
    state: i64,
    version: i64,
}

impl KeyInfo {
    fn acts(&self) -> bool {
        let has_action = ACTIONS.contains(&self.on_delete) || ACTIONS.contains(&self.on_update);
        has_action && self.state == PUBLIC && self.version >= ENFORCED_VERSION
    }
}

/// Returns the foreign keys by which TiDB changes the rows of `table`.
pub(crate) fn cascading_keys(table: &Table) -> Result<Vec<ForeignKey>, Error> {
    if table.foreign_keys.is_empty() {
        return Ok(Vec::new());
    }
    let info: TableInfo = serde_json::from_slice(&lower_keys(&table.json)).map_err(|source| {
        Error::Json { what: format!("the foreign keys of table {}", table.name), source }
    })?;
    let texts = |names: Option<Vec<Name>>| names.into_iter().flatten().map(|name| name.0).collect();
    let convert = |key: KeyInfo| ForeignKey {
        columns: texts(key.cols),
        parent_database: key.ref_schema.0,
        parent_table: key.ref_table.0,
        parent_columns: texts(key.ref_cols),
        acts_on_delete: ACTIONS.contains(&key.on_delete),
        acts_on_update: ACTIONS.contains(&key.on_update),
    };
    Ok(info.fk_info.into_iter().flatten().filter(KeyInfo::acts).map(convert).collect())
}
