//! The foreign keys with an action that a range has.

use std::collections::BTreeSet;

use binlog_catalog::TableFilter;
use binlog_catalog::internals::{Cascade, QualifiedName, reachable_cascades};
use binlog_range::CheckedRange;
use binlog_types::{CommitTs, Range};

use crate::advice::flashback::full_name;
use crate::error::Error;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cascades {
    pub(super) all: Vec<Cascade>,
    /// The children whose rows the pumps do not capture.
    pub(super) uncaptured: BTreeSet<QualifiedName>,
    /// Whether a transaction has only the net change of each row.
    pub(super) has_net_changes: bool,
}

impl Cascades {
    /// Fetches the definitions of all tables.
    ///
    /// # Errors
    /// If the schema history cannot be read.
    pub(crate) async fn read(source: &CheckedRange) -> Result<Self, Error> {
        let CheckedRange { feed, range, .. } = source;
        if range.is_empty() {
            return Ok(Cascades::default());
        }
        let all = feed.cascades(*range).await?;
        let children = all.iter().map(|cascade| cascade.child.clone());
        let uncaptured =
            children.filter(|child| feed.lacks_table(&child.database, &child.table, *range));
        let uncaptured = uncaptured.collect();
        Ok(Cascades { all, uncaptured, has_net_changes: feed.is_captured() })
    }

    /// The other tables that a change of the `selected` ones can cascade to, as `DB.TABLE`. Leaves
    /// out those that are not captured, because an undo that selects them is refused.
    pub(crate) fn tables_beyond(&self, selected: &TableFilter, during: Range) -> Vec<String> {
        let is_selected = |name: &QualifiedName| selected.allows(&name.database, &name.table);
        let existing = self.all.iter().filter(|cascade| cascade.period.overlaps(during));
        let reached = reachable_cascades(existing, is_selected);
        let children: BTreeSet<_> = reached.into_iter().map(|cascade| &cascade.child).collect();
        children
            .into_iter()
            .filter(|child| !is_selected(child) && !self.uncaptured.contains(child))
            .map(|child| full_name(&child.database, &child.table))
            .collect()
    }

    /// Like [`Cascades::tables_beyond`], for one transaction.
    pub(crate) fn tables_beyond_at(
        &self,
        selected: &TableFilter,
        commit_ts: CommitTs,
    ) -> Vec<String> {
        let after = commit_ts.ts().prev().into();
        self.tables_beyond(selected, Range { after, through: commit_ts })
    }
}
