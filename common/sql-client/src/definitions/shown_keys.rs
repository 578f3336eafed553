//! Corrects the foreign keys in TiDB's `information_schema` using SHOW CREATE TABLE.
//!
//! TiDB reports the child's database as the parent's database:
//! <https://github.com/pingcap/tidb/issues/52350>. It also lists foreign keys that it does not
//! enforce.

use binlog_catalog::names::SqlName as _;

use crate::shown_table::{Kind, ShownTable};

/// Positions in a row of the queries for foreign keys.
const NAME: usize = 2;
const PARENT_DATABASE: usize = 3;

/// The part of a query's condition that TiDB's list cannot answer.
#[derive(Debug)]
pub(crate) enum WantedKeys {
    All,
    Enforced,
    ToDatabase(String),
}

/// The database and the name of the table that has the key.
pub(crate) fn child_of(row: &[Option<String>]) -> [&str; 2] {
    [0, 1].map(|at| row.get(at).and_then(Option::as_deref).unwrap_or_default())
}

impl WantedKeys {
    /// Returns the row with the right parent. `None`: its key is not wanted.
    pub(crate) fn correct(
        &self,
        row: &[Option<String>],
        child: &ShownTable,
    ) -> Option<Vec<Option<String>>> {
        let key = child.find(Kind::ForeignKey, row.get(NAME)?.as_ref()?);
        let mut row = row.to_vec();
        let database = row.get_mut(PARENT_DATABASE)?.as_mut()?;
        // The statement has the letter case that the key's author typed.
        if let Some(shown) = key.and_then(|key| key.parent_database())
            && !shown.is_same_name(database)
        {
            *database = shown;
        }
        let is_wanted = match self {
            WantedKeys::All => true,
            WantedKeys::Enforced => !key.is_some_and(|key| key.is_unenforced_key()),
            WantedKeys::ToDatabase(name) => name.is_same_name(database),
        };
        is_wanted.then_some(row)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{all_foreign_keys, enforced_foreign_keys, foreign_keys_to};
    use super::*;

    #[test]
    fn the_statement_has_the_last_word_on_parent_and_enforcement() {
        let child = ShownTable::parse(
            "CREATE TABLE `orders` (`references` int,
             CONSTRAINT `far` FOREIGN KEY (`references`) REFERENCES `a.x`.`users` (`id`),
             CONSTRAINT `near` FOREIGN KEY (`references`) REFERENCES `B`.`users` (`id`),
             CONSTRAINT `old` FOREIGN KEY (`u`) REFERENCES `users` (`id`) /* FOREIGN KEY INVALID */
             )",
        )
        .unwrap();
        let listed = ["far", "near", "old"]
            .map(|name| ["b", "orders", name, "b", "users"].map(|text| Some(text.to_owned())));
        for (wanted, expected) in [
            (all_foreign_keys().keys, "far a.x, near b, old b"),
            (enforced_foreign_keys().keys, "far a.x, near b"),
            (foreign_keys_to("A.x", "users").keys, "far a.x"),
            (foreign_keys_to("b", "users").keys, "near b, old b"),
        ] {
            let wanted = wanted.unwrap();
            let rows = listed.iter().filter_map(|row| wanted.correct(row, &child));
            let keys = all_foreign_keys().parse(rows.collect());
            let found = keys.iter().map(|key| format!("{} {}", key.name, key.parent.database));
            assert_eq!(Vec::from_iter(found).join(", "), expected);
        }
    }
}
