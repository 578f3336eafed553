//! Derives from the changes of a transaction what happened to each row and its key.
//!
//! Binlog mode logs the update of a clustered key as a delete immediately followed by an insert,
//! and capture mode delivers only the net change of each key. In both cases a key update looks like
//! one row being replaced by another. It counts as a move only if all other values are equal.
//! Otherwise the row is ambiguous.

use std::collections::HashMap;

use binlog_catalog::{ChangeKind, Row, RowChange, Table};
use binlog_net_changes::codec::put_value;
use binlog_sql_client::literal::push_literal;
use binlog_types::TableId;

use crate::lineage::ColumnLineage;

/// The values of a key, as SQL literals.
pub(super) type Key = Vec<String>;

#[derive(Debug, PartialEq)]
pub(super) struct Move {
    pub(super) from: Key,
    pub(super) to: Key,
}

/// What a later transaction did to the row with a given key.
#[derive(Debug, PartialEq)]
pub(super) enum KeyEvent {
    Deleted(Key),
    /// A new row has this key.
    Inserted(Key),
    Ambiguous(Key),
    /// Rows that change their keys simultaneously.
    Moved(Vec<Move>),
    /// The re-added column with this old ID has been given a newer value.
    Written(Key, i64),
}

/// The relevant parts of a row before or after a change.
#[derive(Clone)]
pub(super) struct Image {
    key: Key,
    /// The non-key values, except those that the database computes.
    content: Vec<u8>,
    /// The values of the re-added columns, by their old IDs.
    returned: Vec<(i64, Vec<u8>)>,
}

pub(super) struct Change {
    before: Option<Image>,
    after: Option<Image>,
}

/// The columns that an [`Image`] is made of.
pub(super) struct ImageColumns {
    pub(super) old_table: TableId,
    pub(super) key: Vec<ColumnLineage>,
    pub(super) returned: Vec<ColumnLineage>,
    /// Whether a delete and an insert may be the update of a key.
    pub(super) compares_contents: bool,
}

impl ImageColumns {
    /// Returns `None` if a key value is missing from the binlog.
    pub(super) fn read(&self, change: &RowChange) -> Option<Change> {
        let image = |row| self.image(&change.table.table, row).map(Some);
        Some(match &change.kind {
            ChangeKind::Insert(row) => Change { before: None, after: image(row)? },
            ChangeKind::Delete(row) => Change { before: image(row)?, after: None },
            ChangeKind::Update { before, after } => {
                Change { before: image(before)?, after: image(after)? }
            }
        })
    }

    fn image(&self, table: &Table, row: &Row) -> Option<Image> {
        let mut image = Image { key: Vec::new(), content: Vec::new(), returned: Vec::new() };
        let key: Vec<usize> = self.key.iter().map(|c| c.offset_in(table)).collect::<Option<_>>()?;
        for &offset in &key {
            let mut literal = String::new();
            push_literal(&mut literal, row.get(offset)?.as_ref()?, &table.columns[offset]);
            image.key.push(literal);
        }
        for (offset, (column, value)) in table.columns.iter().zip(row).enumerate() {
            let Some(value) = value else { continue };
            // While the DROP is running, only some images have the column. A narrowed column may
            // keep its ID.
            if table.id == self.old_table
                && self
                    .returned
                    .iter()
                    .any(|one| one.old.id == column.id && one.offset_in(table) != Some(offset))
            {
                continue;
            }
            if let Some(returned) =
                self.returned.iter().find(|c| c.offset_in(table) == Some(offset))
            {
                let mut bytes = Vec::new();
                put_value(&mut bytes, value);
                image.returned.push((returned.old.id, bytes));
            } else if column.is_writable() && !column.updates_itself() && !key.contains(&offset) {
                put_value(&mut image.content, value);
            }
        }
        if !self.compares_contents {
            image.content.clear();
        }
        Some(image)
    }
}

fn add_written(key_events: &mut Vec<KeyEvent>, before: &Image, after: &Image) {
    let changed = after.returned.iter().filter(|value| !before.returned.contains(value));
    key_events.extend(changed.map(|(id, _)| KeyEvent::Written(before.key.clone(), *id)));
}

/// Adds the key events of a change that needs no pairing.
fn add_change(key_events: &mut Vec<KeyEvent>, change: Change) {
    match (change.before, change.after) {
        (Some(before), Some(after)) => {
            add_written(key_events, &before, &after);
            if before.key != after.key {
                key_events.push(KeyEvent::Moved(vec![Move { from: before.key, to: after.key }]));
            }
        }
        (Some(before), None) => key_events.push(KeyEvent::Deleted(before.key)),
        (None, after) => key_events.extend(after.map(|after| KeyEvent::Inserted(after.key))),
    }
}

fn is_same_row(before: &Image, after: &Image) -> bool {
    !before.content.is_empty() && before.content == after.content
}

/// Derives key events from a transaction in binlog mode, which may arrive in several chunks.
#[derive(Default)]
pub(super) struct Statements {
    /// A delete whose insert may follow.
    deleted: Option<Image>,
}

impl Statements {
    pub(super) fn add(&mut self, changes: Vec<Change>, is_last_chunk: bool) -> Vec<KeyEvent> {
        let mut key_events = Vec::new();
        for mut change in changes {
            match (self.deleted.take(), &change.before, &change.after) {
                (Some(old), None, Some(new)) if is_same_row(&old, new) => change.before = Some(old),
                (Some(old), None, _) => key_events.push(KeyEvent::Ambiguous(old.key)),
                (old, ..) => key_events.extend(old.map(|old| KeyEvent::Deleted(old.key))),
            }
            match change.after {
                None => self.deleted = change.before,
                Some(_) => add_change(&mut key_events, change),
            }
        }
        if is_last_chunk {
            key_events.extend(self.deleted.take().map(|old| KeyEvent::Deleted(old.key)));
        }
        key_events
    }
}

/// Derives key events from a captured transaction, or from a chunk of one that does not both delete
/// and insert.
pub(super) fn from_net_changes(changes: Vec<Change>) -> Vec<KeyEvent> {
    let changes = pair_equal_keys(changes);
    let has_deletes = changes.iter().any(|change| change.after.is_none());
    let has_inserts = changes.iter().any(|change| change.before.is_none());
    let changes_key = |change: &Change| match (&change.before, &change.after) {
        (Some(before), Some(after)) => before.key != after.key,
        _ => false,
    };
    let has_moves = changes.len() > 1 && changes.iter().any(changes_key);
    if (has_deletes && has_inserts) || has_moves {
        return pair_equal_contents(&changes);
    }
    let mut key_events = Vec::new();
    changes.into_iter().for_each(|change| add_change(&mut key_events, change));
    key_events
}

/// Handles a chunk of a captured transaction that has too many deletes and inserts to pair, by
/// marking all of its keys as ambiguous.
pub(super) fn from_unpaired_changes(changes: Vec<Change>) -> Vec<KeyEvent> {
    let images = changes.into_iter().flat_map(|change| [change.before, change.after]);
    images.flatten().map(|image| KeyEvent::Ambiguous(image.key)).collect()
}

/// Rejoins the delete and the insert into which capture mode splits the update of a unique value.
fn pair_equal_keys(changes: Vec<Change>) -> Vec<Change> {
    let mut paired: Vec<Change> = Vec::new();
    let mut deletes: HashMap<Key, usize> = HashMap::new();
    for change in changes {
        match (&change.before, &change.after) {
            (Some(old), None) => drop(deletes.insert(old.key.clone(), paired.len())),
            (None, Some(new)) => {
                if let Some(position) = deletes.remove(&new.key) {
                    paired[position].after = change.after;
                    continue;
                }
            }
            _ => {}
        }
        paired.push(change);
    }
    paired
}

/// Pairs each row whose content occurs exactly once before the transaction and once after it.
fn pair_equal_contents(changes: &[Change]) -> Vec<KeyEvent> {
    let old_rows = by_content(changes.iter().filter_map(|change| change.before.as_ref()));
    let new_rows = by_content(changes.iter().filter_map(|change| change.after.as_ref()));
    let pair = |image: &Image| {
        let content = image.content.as_slice();
        match (old_rows.get(content)?.as_slice(), new_rows.get(content)?.as_slice()) {
            ([old], [new]) if is_same_row(old, new) => Some(*new),
            _ => None,
        }
    };
    let mut key_events = Vec::new();
    let mut moves = Vec::new();
    for old in changes.iter().filter_map(|change| change.before.as_ref()) {
        let Some(new) = pair(old) else {
            key_events.push(KeyEvent::Ambiguous(old.key.clone()));
            continue;
        };
        add_written(&mut key_events, old, new);
        moves.push(Move { from: old.key.clone(), to: new.key.clone() });
    }
    if !moves.is_empty() {
        key_events.push(KeyEvent::Moved(moves));
    }
    let new = changes.iter().filter_map(|change| change.after.as_ref());
    key_events.extend(
        new.filter(|new| pair(new).is_none()).map(|new| KeyEvent::Inserted(new.key.clone())),
    );
    key_events
}

fn by_content<'a>(images: impl Iterator<Item = &'a Image>) -> HashMap<&'a [u8], Vec<&'a Image>> {
    let mut groups: HashMap<&[u8], Vec<&Image>> = HashMap::new();
    for image in images {
        groups.entry(&image.content).or_default().push(image);
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses changes such as `1a>2a`, with the key 1 and the content a before the change.
    fn changes(text: &str) -> Vec<Change> {
        let image = |text: &str| {
            let (id, content) = text.split_at_checked(1)?;
            Some(Image { key: key(id), content: content.into(), returned: Vec::new() })
        };
        let halves = text.split(' ').map(|change| change.split_once('>').unwrap());
        halves.map(|(old, new)| Change { before: image(old), after: image(new) }).collect()
    }

    fn key(id: &str) -> Key {
        vec![id.to_owned()]
    }

    fn moved(pairs: &[(&str, &str)]) -> KeyEvent {
        KeyEvent::Moved(
            pairs.iter().map(|(from, to)| Move { from: key(from), to: key(to) }).collect(),
        )
    }

    #[test]
    fn a_delete_and_its_insert_may_be_in_two_chunks() {
        let mut statements = Statements::default();
        assert_eq!(statements.add(changes("1a> 2b>"), false), [KeyEvent::Deleted(key("1"))]);
        let key_events = statements.add(changes(">3b 4c>"), true);
        assert_eq!(key_events, [moved(&[("2", "3")]), KeyEvent::Deleted(key("4"))]);
    }

    #[test]
    fn a_replaced_row_is_ambiguous() {
        for text in ["1a> >2b", "1> >2"] {
            let expected = [KeyEvent::Ambiguous(key("1")), KeyEvent::Inserted(key("2"))];
            assert_eq!(Statements::default().add(changes(text), true), expected);
            assert_eq!(from_net_changes(changes(text)), expected);
        }
    }

    #[test]
    fn captured_rows_move_together_if_their_contents_tell_them_apart() {
        assert_eq!(from_net_changes(changes("1a> 2b>2a >3b")), [moved(&[("1", "2"), ("2", "3")])]);
        assert_eq!(from_net_changes(changes("1a> 2b> >1c")), [KeyEvent::Deleted(key("2"))]);
        let twins = from_net_changes(changes("1a> 2a> >3a >4a"));
        assert_eq!(twins[..2], [KeyEvent::Ambiguous(key("1")), KeyEvent::Ambiguous(key("2"))]);
    }
}
