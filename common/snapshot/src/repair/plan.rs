//! Decides which rows to delete, update and insert, and checks the result.

use std::slice;

use binlog_catalog::{Row, Value, tp};

use super::error::RepairError;
use super::replica::{Key, MAX_ROWS, Replica, Summaries, Summary};
use super::unique_conflicts;
use crate::ranges::Side;

/// The most bytes that a repair writes, unless they are one row.
const MAX_BYTES: usize = 4 << 20;
/// The longest chain of rows, each in the way of the one before, that a repair follows.
const MAX_CHAIN: usize = 100;

/// The rows of some keys on both sides.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The given keys, their other spellings, and the keys of the rows in the way.
    pub(super) keys: Vec<Key>,
    /// The rows of the source.
    wanted: Summaries,
    /// The rows of the destination.
    found: Summaries,
    /// The source's values of the rows that differ.
    values: Vec<Row>,
}

#[derive(Default)]
pub(super) struct Changes {
    pub(super) deletes: Vec<Key>,
    pub(super) updates: Vec<Update>,
    pub(super) inserts: Vec<Row>,
}

pub(super) struct Update {
    /// The key as the destination spells it.
    pub(super) key: Key,
    pub(super) row: Row,
}

impl Plan {
    /// Reads `keys` on both sides, and then each key that these rows lead to.
    pub(super) async fn read(
        replica: &mut Replica,
        source: &mut Side,
        keys: &[Key],
    ) -> Result<Self, RepairError> {
        let mut plan = Plan::default();
        let mut unread = plan.add_keys(keys.to_vec());
        for _ in 0..MAX_CHAIN {
            let seen = plan.read_keys(replica, source, &unread).await?;
            unread = plan.add_keys(seen);
            if unread.is_empty() {
                return Ok(plan);
            }
            if plan.keys.len() > MAX_ROWS {
                return Err(RepairError::TooLarge);
            }
        }
        let why = format!("more than {MAX_CHAIN} rows have each other's unique values");
        Err(RepairError::NeedsCopy(why))
    }

    /// Returns the keys that are new.
    fn add_keys(&mut self, keys: Vec<Key>) -> Vec<Key> {
        let known = self.keys.len();
        for key in keys {
            if !self.keys.contains(&key) {
                self.keys.push(key);
            }
        }
        self.keys[known..].to_vec()
    }

    /// Returns the keys of all rows that it has seen.
    async fn read_keys(
        &mut self,
        replica: &mut Replica,
        source: &mut Side,
        keys: &[Key],
    ) -> Result<Vec<Key>, RepairError> {
        let found = replica.read(keys).await?;
        let wanted = replica.read_source(source, keys).await?;
        let mut seen = keys_of(found.values().chain(wanted.values()));
        self.found.extend(found);
        let wrong = keys_of(differing(&wanted, &self.found));
        self.wanted.extend(wanted);
        self.check_size()?;
        let lookup = replica.lookup();
        let values = lookup.values(source, &wrong).await?;
        let conditions = unique_conflicts::conditions(replica, &values);
        self.values.extend(values);
        let in_the_way = replica.read_where(&conditions).await?;
        seen.extend(keys_of(in_the_way.values()));
        Ok(seen)
    }

    fn check_size(&self) -> Result<(), RepairError> {
        let sizes: Vec<usize> = differing(&self.wanted, &self.found).map(|row| row.bytes).collect();
        if sizes.len() > 1 && sizes.iter().sum::<usize>() > MAX_BYTES {
            return Err(RepairError::TooLarge);
        }
        Ok(())
    }

    pub(super) fn replaces_rows(&self) -> bool {
        differing(&self.found, &self.wanted).next().is_some()
    }

    pub(super) async fn changes(&self, replica: &mut Replica) -> Result<Changes, RepairError> {
        let mut changes = Changes::default();
        for (identity, found) in &self.found {
            if !self.wanted.contains_key(identity) {
                changes.deletes.push(found.key.clone());
            }
        }
        for (identity, wanted) in &self.wanted {
            let old_key = match self.found.get(identity) {
                Some(found) if found.hashes == wanted.hashes => continue,
                Some(found) => Some(found.key.clone()),
                None => take_other_spelling(replica, &wanted.key, &mut changes.deletes).await?,
            };
            let row = self.values_of(replica, &wanted.key)?;
            match old_key {
                Some(key) => changes.updates.push(Update { key, row }),
                None => changes.inserts.push(row),
            }
        }
        Ok(changes)
    }

    fn values_of(&self, replica: &Replica, key: &Key) -> Result<Row, RepairError> {
        let offsets = replica.lookup().key;
        let has_key = |row: &&Row| unique_conflicts::values_at(row, offsets).as_ref() == Some(key);
        let row = self.values.iter().find(has_key).cloned();
        row.ok_or_else(|| RepairError::NeedsCopy("a row is not found by its key".to_owned()))
    }

    /// Returns the updated rows whose JSON still differs. MySQL 8 and TiDB take `2` and `2.0` for
    /// equal, and skip an UPDATE that changes nothing else.
    pub(super) async fn skipped_json_updates(
        &self,
        replica: &mut Replica,
    ) -> Result<Vec<Update>, RepairError> {
        let is_json = Vec::from_iter(replica.source_columns().map(|c| c.ty.tp == tp::JSON));
        if !is_json.contains(&true) {
            return Ok(Vec::new());
        }
        let mut skipped = Vec::new();
        for (identity, stored) in replica.read(&self.keys).await? {
            let Some(wanted) = self.wanted.get(&identity) else { continue };
            let is_untouched =
                self.found.get(&identity).is_some_and(|old| old.hashes == stored.hashes);
            let differs = |at: &usize| stored.hashes[*at] != wanted.hashes[*at];
            let differing = Vec::from_iter((0..is_json.len()).filter(differs));
            if is_untouched && !differing.is_empty() && differing.iter().all(|at| is_json[*at]) {
                let row = self.values_of(replica, &wanted.key)?;
                skipped.push(Update { key: stored.key, row });
            }
        }
        Ok(skipped)
    }

    /// Reads the destination's rows again, and expects the source's rows.
    pub(super) async fn read_back(&self, replica: &mut Replica) -> Result<(), RepairError> {
        let stored = replica.read(&self.keys).await?;
        let refused = |what: &str| {
            RepairError::Refused(format!(
                "the downstream does not store {what} as the upstream has it. Check the table's \
                 column types and triggers"
            ))
        };
        if !stored.keys().eq(self.wanted.keys()) {
            return Err(refused("a key"));
        }
        for (stored, wanted) in stored.values().zip(self.wanted.values()) {
            for (index, column) in replica.source_columns().enumerate() {
                if stored.hashes[index] != wanted.hashes[index] {
                    return Err(refused(&format!("a value of column `{}`", column.name)));
                }
            }
        }
        Ok(())
    }
}

/// The `rows` that `others` lacks, or has with other values.
fn differing<'a>(rows: &'a Summaries, others: &'a Summaries) -> impl Iterator<Item = &'a Summary> {
    rows.iter().filter_map(|(identity, row)| {
        others.get(identity).is_none_or(|other| other.hashes != row.hashes).then_some(row)
    })
}

fn keys_of<'a>(rows: impl Iterator<Item = &'a Summary>) -> Vec<Key> {
    rows.map(|row| row.key.clone()).collect()
}

/// Takes from `deletes` the key that equals `key` by the destination's collation. That row gets an
/// update instead, so that it keeps its own columns.
async fn take_other_spelling(
    replica: &mut Replica,
    key: &Key,
    deletes: &mut Vec<Key>,
) -> Result<Option<Key>, RepairError> {
    if deletes.is_empty() || !key.iter().any(|value| matches!(value, Value::Text(_))) {
        return Ok(None);
    }
    let rows = replica.read(slice::from_ref(key)).await?;
    let position = deletes.iter().position(|delete| rows.values().any(|row| row.key == *delete));
    Ok(position.map(|position| deletes.swap_remove(position)))
}
