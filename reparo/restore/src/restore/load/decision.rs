//! Decides whether a backup must be loaded, so that no table is overwritten and no row is loaded
//! twice.

use std::collections::BTreeSet;

use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_error::Error;
use binlog_range::Renames;
use binlog_snapshot::LoadTable;

use crate::restore::settings::RestoreSettings;
use crate::restore::table::{RestoreTable, Stage};

const MAX_NAMES: usize = 5;

/// Whether to load a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// The destination has none of the tables.
    Load,
    /// An earlier run was interrupted.
    Resume,
    /// The tables are already loaded. The text explains how we know.
    AlreadyLoaded(&'static str),
}

/// A table of the backup.
#[derive(Clone, Debug)]
pub(super) struct TableToLoad {
    /// The database in the destination, and the table.
    pub(super) name: QualifiedName,
    /// Whether the backup has rows for it. None: not known.
    pub(super) has_rows: Option<bool>,
}

impl TableToLoad {
    pub(super) fn new(
        database: &str,
        table: &str,
        has_rows: Option<bool>,
        renames: &Renames,
    ) -> Self {
        let database = renames.new_name(database).map_or(database, |new| &**new);
        TableToLoad { name: QualifiedName::new(database, table), has_rows }
    }

    /// Returns `db.table` in lower case.
    pub(super) fn lowercase_name(&self) -> String {
        self.name.to_string().folded()
    }
}

/// Decides whether to load the tables of a backup. `identity` identifies this load across runs.
///
/// # Errors
/// [`Error::NotLoaded`] if the destination has only some of the tables, and [`Error::OtherLoad`] if
/// another load was interrupted.
pub(super) async fn decide(
    settings: &RestoreSettings,
    tables: &[TableToLoad],
    identity: &str,
    load_table: &mut LoadTable,
) -> Result<Decision, Error> {
    let Some(database) = settings.database() else { return Ok(Decision::AlreadyLoaded("")) };
    if settings.backup.as_ref().is_some_and(|backup| backup.is_loaded) {
        return Ok(Decision::AlreadyLoaded("-loaded says so"));
    }
    let databases: Vec<String> = tables.iter().map(|table| table.name.database.clone()).collect();
    let existing = load_table.existing_tables(&databases).await?;
    let last_load = load_table.read().await?;
    let last_restore = RestoreTable::read_unlocked(database).await?;
    let was_restore_interrupted = last_restore.is_some_and(|last| last.stage == Stage::Started);
    let has_any_table = tables.iter().any(|table| existing.contains(&table.lowercase_name()));
    if let Some(last) = last_load.filter(|last| !last.is_complete || last.identity == identity) {
        if last.identity == identity && !settings.restart {
            // Ignore the saved load if it created no table, or somebody has dropped its tables.
            if has_any_table || was_restore_interrupted {
                return Ok(if last.is_complete {
                    Decision::AlreadyLoaded("an earlier run has loaded them")
                } else {
                    Decision::Resume
                });
            }
        } else if !last.is_complete && (!settings.restart || has_any_table) {
            // -restart ignores the saved progress. But an interrupted load still blocks if it left
            // incomplete tables.
            return Err(Error::OtherLoad {
                interrupted: last.identity,
                requested: identity.to_owned(),
            });
        }
    } else if !settings.restart && was_restore_interrupted {
        // The interrupted restore may have dropped or emptied some tables, so do not check them.
        return Ok(Decision::AlreadyLoaded("a restore on top of them was interrupted"));
    }
    compare_tables(tables, &existing, load_table).await
}

/// Decides based on which of the tables exist in the destination, and whether they have rows.
async fn compare_tables(
    tables: &[TableToLoad],
    existing: &BTreeSet<String>,
    load_table: &mut LoadTable,
) -> Result<Decision, Error> {
    let (found, missing): (Vec<&TableToLoad>, Vec<&TableToLoad>) =
        tables.iter().partition(|table| existing.contains(&table.lowercase_name()));
    if found.is_empty() {
        return Ok(Decision::Load);
    }
    if !missing.is_empty() {
        let why =
            format!("the downstream already has {}, but not {}", names(&found), names(&missing));
        return Err(Error::NotLoaded { why });
    }
    let mut empty = Vec::new();
    for table in found.into_iter().filter(|table| table.has_rows == Some(true)) {
        if load_table.is_empty(&table.name.database, &table.name.table).await? {
            empty.push(table);
        }
    }
    if empty.is_empty() {
        return Ok(Decision::AlreadyLoaded("the downstream has all of them, with rows"));
    }
    Err(Error::NotLoaded {
        why: format!("the downstream has its tables, but without rows: {}", names(&empty)),
    })
}

/// Lists the first `MAX_NAMES` tables, and counts the rest.
fn names(tables: &[&TableToLoad]) -> String {
    let names = tables.iter().take(MAX_NAMES).map(|table| table.name.to_string());
    let names = names.collect::<Vec<_>>().join(", ");
    match tables.len().saturating_sub(MAX_NAMES) {
        0 => names,
        more => format!("{names} and {more} more"),
    }
}
