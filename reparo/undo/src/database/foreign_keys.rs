//! Reports the foreign keys that an undo may violate. The undo does not enforce them, because it
//! does not change the rows in their original order.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::names::SqlName as _;
use binlog_runner::counts::RowCounts;
use binlog_sql_client::Session;
use binlog_sql_client::definitions::{self, ForeignKey};

use crate::report::UndoReport;

/// Adds a note for each table whose rows may refer to missing rows after the undo.
pub(super) async fn add_notes(session: &mut Session, report: &mut UndoReport) {
    if report.changed_rows() == 0 {
        return;
    }
    match session.read(definitions::all_foreign_keys()).await {
        Ok(keys) => {
            // Several keys between the same tables get one note.
            let notes: BTreeSet<String> =
                keys.iter().filter_map(|key| note(key, &report.tables)).collect();
            report.notes.extend(notes);
        }
        Err(error) => {
            tracing::warn!(%error, "cannot find out which foreign keys the undo may break")
        }
    }
}

fn note(foreign_key: &ForeignKey, tables: &BTreeMap<String, RowCounts>) -> Option<String> {
    let child = foreign_key.child.to_string();
    let parent = foreign_key.parent.to_string();
    // Some servers return names in lower case.
    let counts = |name: &str| {
        tables.iter().find(|(known, _)| known.is_same_name(name)).map(|(_, rows)| rows)
    };
    let loses_parents = counts(&parent).is_some_and(|rows| rows.deleted > 0);
    let gets_children = counts(&child).is_some_and(|rows| rows.inserted > 0);
    (loses_parents || gets_children).then(|| {
        format!(
            "{child} refers to {parent}. The undo does not check this foreign key: afterwards, \
             look for rows that refer to missing ones"
        )
    })
}

#[cfg(test)]
mod tests {
    use binlog_catalog::names::QualifiedName;

    use super::*;

    #[test]
    fn only_keys_that_the_undo_may_break_are_noted() {
        let tables = |name: &str, deleted, inserted| {
            BTreeMap::from([(name.to_owned(), RowCounts { inserted, updated: 1, deleted })])
        };
        let foreign_key = ForeignKey {
            name: "f".to_owned(),
            child: QualifiedName::new("shop", "items"),
            parent: QualifiedName::new("shop", "orders"),
            columns: Vec::new(),
        };
        let is_noted = |name, deleted, inserted| {
            note(&foreign_key, &tables(name, deleted, inserted)).is_some()
        };
        assert!(is_noted("shop.Orders", 1, 0) && is_noted("shop.items", 0, 1));
        assert!(
            !is_noted("shop.orders", 0, 1)
                && !is_noted("shop.items", 1, 0)
                && !is_noted("shop.users", 1, 1)
        );
    }
}
