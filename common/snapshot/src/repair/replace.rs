//! Saves rows, and then deletes or updates them.
//!
//! No statement is a REPLACE or an upsert, because these can change a row that was not saved.

use std::slice;

use binlog_catalog::Row;
use binlog_sink::bulk::write_row;
use binlog_sql_client::names::backtick;
use binlog_types::CommitTs;

use super::error::RepairError;
use super::plan::Update;
use super::replica::{Key, Replica};
use super::saved_rows::{Action, SavedRows, exact_column};

pub(super) struct Replacer<'a> {
    pub(super) replica: &'a mut Replica,
    pub(super) saved: &'a SavedRows,
    pub(super) as_of: CommitTs,
}

impl Replacer<'_> {
    pub(super) async fn run(
        &mut self,
        deletes: &[Key],
        mut updates: Vec<Update>,
    ) -> Result<(), RepairError> {
        let updated: Vec<Key> = updates.iter().map(|update| update.key.clone()).collect();
        self.save(&updated, Action::Update).await?;
        self.save(deletes, Action::Delete).await?;
        self.delete(deletes).await?;
        if self.may_skip_updates() {
            return self.exchange(&updates).await;
        }
        // An update may free the unique value that an earlier one needed.
        loop {
            let count = updates.len();
            updates = self.update_unblocked(updates).await?;
            if updates.len() == count {
                return self.exchange(&updates).await;
            }
            updates.reverse();
        }
    }

    /// TiDB does not write an updated row whose values print as before. But the value 0 of an ENUM
    /// or SET prints like its empty member.
    fn may_skip_updates(&self) -> bool {
        let mut members = self.replica.source_columns().flat_map(|column| &column.ty.elems);
        self.replica.session.is_tidb() && members.any(String::is_empty)
    }

    async fn save(&mut self, keys: &[Key], action: Action) -> Result<(), RepairError> {
        let mut count = 0;
        for condition in self.replica.conditions(keys) {
            let Replica { session, table, .. } = &mut *self.replica;
            count +=
                self.saved.save(session, &table.target, &condition, self.as_of, action).await?;
        }
        if count != keys.len() as u64 {
            let why = format!("{} keys find {count} rows in the downstream", keys.len());
            return Err(RepairError::NeedsCopy(why));
        }
        Ok(())
    }

    async fn delete(&mut self, keys: &[Key]) -> Result<(), RepairError> {
        let name = self.replica.quoted_name();
        for condition in self.replica.conditions(keys) {
            self.replica.session.execute(&format!("DELETE FROM {name} WHERE {condition}")).await?;
        }
        Ok(())
    }

    /// Returns the updates that need a unique value of another row.
    async fn update_unblocked(&mut self, updates: Vec<Update>) -> Result<Vec<Update>, RepairError> {
        let mut blocked = Vec::new();
        for update in updates {
            match self.update(&update).await {
                Err(error) if error.duplicate_message().is_some() => blocked.push(update),
                result => result?,
            }
        }
        Ok(blocked)
    }

    /// Sets the equal columns too, because ON UPDATE CURRENT_TIMESTAMP would change them.
    async fn update(&mut self, Update { key, row }: &Update) -> Result<(), RepairError> {
        let table = self.replica.quoted_name();
        let names = self.column_names();
        let condition = self.replica.conditions(slice::from_ref(key)).concat();
        let statement = |values: Vec<String>| {
            let pairs = names.iter().zip(values);
            let list: Vec<_> = pairs.map(|(name, value)| format!("{name} = {value}")).collect();
            format!("UPDATE {table} SET {} WHERE {condition}", list.join(", "))
        };
        self.write(row, statement).await
    }

    /// Deletes all the rows, and then inserts them anew. So they can trade unique values.
    pub(super) async fn exchange(&mut self, updates: &[Update]) -> Result<(), RepairError> {
        let ids = -(updates.len() as i64)..0;
        for (id, update) in ids.clone().zip(updates) {
            let key = slice::from_ref(&update.key);
            self.save(key, Action::Park(id)).await?;
            self.delete(key).await?;
        }
        for (id, update) in ids.zip(updates) {
            self.bring_back(id, &update.row).await?;
        }
        Ok(())
    }

    /// Inserts `row`, with the values that the parked row has in the destination's own columns.
    async fn bring_back(&mut self, id: i64, row: &Row) -> Result<(), RepairError> {
        let mut names = self.column_names();
        let mut own_values = Vec::new();
        for (offset, column) in self.saved.columns.iter().enumerate() {
            let is_own = !self.replica.source_columns().any(|source| column.is_named(&source.name));
            if is_own && !column.is_generated {
                names.push(backtick(&column.name));
                own_values.push(exact_column(offset, column));
            }
        }
        let table = self.replica.quoted_name();
        let parked_row = self.saved.parked_row(id);
        let statement = |values: Vec<String>| {
            let values = [values, own_values].concat().join(", ");
            format!("INSERT INTO {table} ({}) SELECT {values} {parked_row}", names.join(", "))
        };
        self.write(row, statement).await?;
        self.replica.session.execute(&format!("DELETE {parked_row}")).await?;
        Ok(())
    }

    fn column_names(&self) -> Vec<String> {
        self.replica.source_columns().map(|column| backtick(&column.name)).collect()
    }

    async fn write(
        &mut self,
        row: &Row,
        statement: impl FnOnce(Vec<String>) -> String,
    ) -> Result<(), RepairError> {
        let Replica { session, table, columns, .. } = &mut *self.replica;
        Ok(write_row(session, &table.target, columns, row, statement).await?)
    }
}
