//! Reads foreign keys. On TiDB, this takes an additional statement for each table that has any.

use super::Session;
use crate::definitions::{self, ForeignKeyActions, WantedKeys, child_of};
use crate::error::Error;
use crate::error_class::{MISSING_OBJECT, server_code};
use crate::shown_table::ShownTable;

const TABLE_ACCESS_DENIED: u32 = 1142;

impl Session {
    /// Returns the foreign keys that the server enforces, by child and name. SQLite has none.
    /// The actions of a key are empty if the account cannot see them.
    pub async fn enforced_foreign_keys(&mut self) -> Result<Vec<ForeignKeyActions>, Error> {
        if self.is_sqlite() {
            return Ok(Vec::new());
        }
        self.read(definitions::enforced_foreign_keys()).await
    }

    pub(super) async fn correct_keys(
        &mut self,
        listed: &[Vec<Option<String>>],
        wanted: &WantedKeys,
    ) -> Result<Vec<Vec<Option<String>>>, Error> {
        let children = Vec::from_iter(listed.chunk_by(|one, next| child_of(one) == child_of(next)));
        let mut corrected = Vec::new();
        for rows in children {
            let [database, table] = child_of(&rows[0]);
            let query = definitions::create_table(database, table);
            let statement = match self.fetch_texts(query.sql()).await {
                Ok(answer) => query.parse(answer),
                Err(error) => match server_code(error.cause()) {
                    // It was dropped meanwhile.
                    Some(code) if MISSING_OBJECT.contains(&code) => continue,
                    Some(TABLE_ACCESS_DENIED) => None,
                    _ => return Err(error),
                },
            };
            let child = statement.and_then(|text| ShownTable::parse(&text)).unwrap_or_default();
            corrected.extend(rows.iter().filter_map(|row| wanted.correct(row, &child)));
        }
        Ok(corrected)
    }
}
