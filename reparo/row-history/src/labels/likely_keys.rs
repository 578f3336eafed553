//! Infers references from column names. TiDB has enforced foreign keys only since 6.6, so many
//! schemas have none.

use binlog_catalog::TableRef;
use binlog_catalog::names::{QualifiedName, SqlName as _};

use crate::plan::Reference;

/// The references among `tables`, from columns that have no declared foreign key.
pub(super) fn likely_keys(tables: &[&TableRef], declared: &[Reference]) -> Vec<Reference> {
    let is_declared = |guess: &Reference| {
        let own = declared.iter().filter(|key| key.child.folded() == guess.child.folded());
        own.flat_map(|key| &key.child_columns).any(|one| one.is_same_name(&guess.child_columns[0]))
    };
    let guesses = tables
        .iter()
        .flat_map(|child| tables.iter().filter_map(move |parent| likely_key(child, parent)));
    guesses.filter(|guess| !is_declared(guess)).collect()
}

fn likely_key(child: &TableRef, parent: &TableRef) -> Option<Reference> {
    if child.schema != parent.schema || child.table.id == parent.table.id {
        return None;
    }
    let [offset] = parent.table.key_columns()?[..] else { return None };
    let key = &parent.table.columns[offset].name;
    let table = &parent.table.name;
    if !key.is_same_name("id") && !is_id_of(key, table) {
        return None;
    }
    let column = child.table.columns.iter().find(|column| is_id_of(&column.name, table))?;
    Some(Reference {
        child: QualifiedName::of(child),
        child_columns: vec![column.name.clone()],
        parent: QualifiedName::of(parent),
        parent_columns: vec![key.clone()],
    })
}

fn is_id_of(column: &str, table: &str) -> bool {
    let [column, table] = [column, table].map(|name| name.folded().replace('_', ""));
    let endings = [("", "id"), ("s", "id"), ("es", "id"), ("ies", "yid")];
    endings.iter().any(|(of_table, of_column)| {
        table
            .strip_suffix(of_table)
            .is_some_and(|stem| !stem.is_empty() && column.strip_suffix(of_column) == Some(stem))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_name_of_the_table_makes_a_reference() {
        assert!(is_id_of("rider_id", "riders"));
        assert!(is_id_of("walletEntryId", "wallet_entries"));
        assert!(is_id_of("address_id", "Addresses"));
        assert!(is_id_of("user_id", "user"));
        assert!(!is_id_of("rider_id", "rides"));
        assert!(!is_id_of("old_user_id", "users"));
        assert!(!is_id_of("id", "s"));
    }
}
