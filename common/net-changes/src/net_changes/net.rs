//! The net change of one row.

use std::collections::HashMap;

use binlog_catalog::Row;
use binlog_types::CommitTs;

use crate::codec;
use crate::versions::VersionId;

/// Net changes by the keys of their rows.
pub(super) type NetChangeMap = HashMap<Box<[u8]>, NetChange>;

/// A row, with the table version that it was written under.
#[derive(Clone, Debug, PartialEq)]
pub struct Image {
    /// The definition of the table.
    pub version: VersionId,
    /// The values.
    pub row: Row,
}

/// A summary of the changes of a row that the user has not selected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UnselectedChanges {
    /// The number of changes.
    pub count: u64,
    /// Copies of a keyless row that these changes added, minus the copies that they removed.
    pub copies: i64,
    /// The commit_ts of the first change.
    pub first_commit_ts: CommitTs,
    /// The commit_ts of the last change.
    pub last_commit_ts: CommitTs,
}

impl UnselectedChanges {
    fn add(&mut self, later: &UnselectedChanges) {
        if self.count == 0 {
            *self = *later;
        } else if later.count > 0 {
            self.count += later.count;
            self.copies += later.copies;
            self.last_commit_ts = later.last_commit_ts;
        }
    }
}

/// The net change of one row, identified by its key. In a keyless table, the whole row is the key,
/// and its copies are counted.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NetChange {
    /// The row before the first selected change. `None`: it did not exist.
    pub before: Option<Image>,
    /// The row after the last change, selected or not. `None`: it does not exist. In a keyless
    /// table: the row whose copies are counted.
    pub after: Option<Image>,
    /// The number of selected changes. Even if it is 0, a temporary file may hold earlier selected
    /// changes of this row.
    pub selected_count: u64,
    /// Copies that the selected changes added, minus the copies that they removed.
    pub added_copies: i64,
    /// The commit_ts of the first selected change.
    pub first_commit_ts: CommitTs,
    /// The commit_ts of the last selected change.
    pub last_commit_ts: CommitTs,
    /// Unselected changes before the first selected one. Only tracked after the first spill.
    pub(crate) earlier_unselected: UnselectedChanges,
    /// Unselected changes after the first selected one.
    pub later_unselected: UnselectedChanges,
}

/// The memory that a net change takes in addition to its key and images.
pub(super) const ENTRY_BYTES: usize = size_of::<(Box<[u8]>, NetChange)>() + 48;

impl NetChange {
    pub(super) fn image_bytes(&self) -> usize {
        let bytes =
            |image: &Option<Image>| image.as_ref().map_or(0, |image| codec::row_size(&image.row));
        bytes(&self.before) + bytes(&self.after)
    }

    /// The net change of a single change. `copies` is the number of copies that it adds to a
    /// keyless table.
    pub fn new(
        before: Option<Image>,
        after: Option<Image>,
        copies: i64,
        commit_ts: CommitTs,
        is_selected: bool,
    ) -> Self {
        let mut net = NetChange { before, after, ..NetChange::default() };
        if is_selected {
            net.selected_count = 1;
            net.added_copies = copies;
            net.first_commit_ts = commit_ts;
            net.last_commit_ts = commit_ts;
        } else {
            net.earlier_unselected = UnselectedChanges {
                count: 1,
                copies,
                first_commit_ts: commit_ts,
                last_commit_ts: commit_ts,
            };
        }
        net
    }

    /// Merges in `later`, which covers subsequent changes of the same row.
    pub fn append(&mut self, later: NetChange) {
        if self.selected_count == 0 {
            // Keep the unselected changes. If a temporary file has an earlier selected change of
            // this row, they are conflicts.
            let mut earlier_unselected = self.earlier_unselected;
            earlier_unselected.add(&later.earlier_unselected);
            *self = NetChange { earlier_unselected, ..later };
            return;
        }
        self.after = later.after;
        self.later_unselected.add(&later.earlier_unselected);
        self.later_unselected.add(&later.later_unselected);
        self.added_copies += later.added_copies;
        if later.selected_count > 0 {
            self.selected_count += later.selected_count;
            self.last_commit_ts = later.last_commit_ts;
        }
    }
}

#[cfg(test)]
mod tests {
    use binlog_catalog::Value;
    use proptest::prelude::*;

    use super::*;

    fn image(v: Option<u8>) -> Option<Image> {
        v.map(|v| Image { version: 0, row: vec![Some(Value::Int(v.into()))] })
    }

    fn combine(nets: &[NetChange]) -> Option<NetChange> {
        let (first, rest) = nets.split_first()?;
        let mut net = first.clone();
        rest.iter().for_each(|later| net.append(later.clone()));
        Some(net)
    }

    proptest! {
        /// A history may be cut anywhere: its parts combine to the net change of the whole.
        #[test]
        fn a_split_history_has_the_same_net_change(
            states in proptest::collection::vec(
                (proptest::option::of(0u8..4), any::<bool>()),
                2..12,
            ),
            cut in 1usize..11,
        ) {
            let steps: Vec<NetChange> = states.windows(2).zip(1u64..).map(|(pair, at)| {
                let (before, _) = pair[0];
                let (after, is_selected) = pair[1];
                let copies = i64::from(after.is_some()) - i64::from(before.is_some());
                NetChange::new(image(before), image(after), copies, CommitTs::new(at), is_selected)
            }).collect();
            let cut = cut.min(steps.len());
            let (early, late) = steps.split_at(cut);
            let parts: Vec<NetChange> =
                [combine(early), combine(late)].into_iter().flatten().collect();
            prop_assert_eq!(combine(&parts), combine(&steps));
            let whole = combine(&steps).unwrap();
            let first = states.iter().skip(1).position(|(_, selected)| *selected);
            if let Some(first) = first {
                prop_assert_eq!(&whole.before, &image(states[first].0));
                prop_assert_eq!(&whole.after, &image(states[states.len() - 1].0));
                let unselected =
                    states.iter().skip(first + 2).filter(|(_, selected)| !selected).count();
                prop_assert_eq!(whole.later_unselected.count, unselected as u64);
            } else {
                prop_assert_eq!(whole.selected_count, 0);
            }
        }
    }
}
