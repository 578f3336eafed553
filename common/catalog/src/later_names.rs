//! Finds the names to which tables are renamed in a range, so that reparo can follow a selected
//! table after a rename.

use std::collections::HashSet;

use binlog_types::Range;

use crate::SchemaHistory;
use crate::cascades::versions_in;
use crate::names::QualifiedName;

/// A name of a table, and when the table had it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names say it")]
pub struct NameInUse {
    pub name: QualifiedName,
    pub period: Range,
}

/// Returns the unselected names that tables take on in `range` after having had a selected name.
pub fn later_names(
    history: &SchemaHistory,
    range: Range,
    is_selected: impl Fn(&QualifiedName) -> bool,
) -> Vec<NameInUse> {
    let mut versions = versions_in(history, range);
    versions.sort_by_key(|version| version.period.after);
    let mut followed_ids = HashSet::new();
    let mut names: Vec<NameInUse> = Vec::new();
    for version in versions {
        let name = QualifiedName::new(version.database, &version.table.name);
        let period = version.period;
        let is_continued =
            |known: &&mut NameInUse| known.name == name && known.period.through >= period.after;
        // Also look for the name, because TRUNCATE and a new partitioning change a table's ID.
        if let Some(known) = names.iter_mut().find(is_continued) {
            known.period.through = known.period.through.max(period.through);
            followed_ids.insert(version.id);
        } else if is_selected(&name) {
            followed_ids.insert(version.id);
        } else if followed_ids.contains(&version.id) {
            names.push(NameInUse { name, period });
        }
    }
    names
}
