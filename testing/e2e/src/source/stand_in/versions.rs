//! What each table has been at each moment.

use std::collections::{BTreeMap, HashMap};

use binlog_types::Ts;

use super::queries::{Mention, tables_in};

/// The database of the frozen copies.
pub(super) const FROZEN: &str = "_standin";

/// A table between two of its changes.
#[derive(Debug)]
pub(super) struct Version {
    /// The full name of its frozen copy.
    pub(super) copy: String,
    pub(super) create_table: String,
}

#[derive(Debug, Default)]
pub(super) struct Versions {
    /// By quoted name and commit_ts. `None`: no table has had the name since then.
    tables: HashMap<String, BTreeMap<Ts, Option<Version>>>,
}

impl Versions {
    pub(super) fn add(&mut self, name: String, commit_ts: Ts, version: Option<Version>) {
        self.tables.entry(name).or_default().insert(commit_ts, version);
    }

    /// Makes a query read the tables as they were at `snapshot`. System tables have no versions.
    pub(super) fn redirect(&self, sql: &str, snapshot: Ts) -> String {
        let mut redirected = sql.to_owned();
        for Mention { name, place } in tables_in(sql) {
            let Some(versions) = self.tables.get(&name) else { continue };
            let Some((_, Some(version))) = versions.range(..=snapshot).next_back() else {
                return format!("SELECT 1 FROM {FROZEN}.table_at_{snapshot}");
            };
            if sql.starts_with("SHOW CREATE TABLE") {
                let text = version.create_table.replace('\\', r"\\").replace('\'', "''");
                return format!("SELECT '', '{text}'");
            }
            redirected.replace_range(place, &version.copy);
        }
        redirected
    }
}
