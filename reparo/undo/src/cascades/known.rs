//! The foreign keys with a referential action that exist during a range.

use std::collections::BTreeSet;

use binlog_catalog::TableFilter;
use binlog_catalog::cascades::{Cascade, reachable_cascades, related_tables};
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_error::Error;
use binlog_hints::flashback::full_name;
use binlog_range::CheckedRange;
use binlog_types::{CommitTs, Range};

/// The foreign keys with CASCADE or SET NULL in a range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cascades {
    pub(super) all: Vec<Cascade>,
    /// The tables whose rows the pumps do not capture.
    pub(super) uncaptured: BTreeSet<QualifiedName>,
    /// Whether a transaction has only the net change of each row.
    pub(super) has_net_changes: bool,
}

impl Cascades {
    /// Fetches the definitions of all tables.
    ///
    /// # Errors
    /// If the schema history cannot be read.
    pub async fn read(source: &CheckedRange) -> Result<Self, Error> {
        let CheckedRange { feed, range, .. } = source;
        if range.is_empty() {
            return Ok(Cascades::default());
        }
        let all = feed.cascades(*range).await?;
        let tables = all.iter().flat_map(|cascade| [&cascade.child, &cascade.parent]);
        let uncaptured =
            tables.filter(|name| feed.lacks_table(&name.database, &name.table, *range));
        let uncaptured = uncaptured.cloned().collect();
        Ok(Cascades { all, uncaptured, has_net_changes: feed.is_captured() })
    }

    /// The other tables that a cascade at `commit_ts` can change together with the `selected` ones.
    pub fn tables_beyond_at(&self, selected: &TableFilter, commit_ts: CommitTs) -> Vec<String> {
        let is_selected = |name: &QualifiedName| selected.allows(&name.database, &name.table);
        self.related_to(is_selected, commit_ts)
    }

    pub(super) fn related_to(
        &self,
        is_selected: impl Fn(&QualifiedName) -> bool,
        commit_ts: CommitTs,
    ) -> Vec<String> {
        let existing = self.all.iter().filter(|cascade| cascade.period.contains(commit_ts));
        let mut tables = related_tables(existing, &is_selected);
        tables.retain(|table| !is_selected(table));
        self.selectable(tables)
    }

    /// The tables that an update of these columns cascades to. A table may reference itself.
    pub fn tables_below_update(
        &self,
        table: &QualifiedName,
        columns: &[String],
        during: Range,
    ) -> Vec<String> {
        let is_updated = |name: &String| columns.iter().any(|own| own.is_same_name(name));
        let acting =
            self.all.iter().filter(|key| key.acts_on_update && key.period.overlaps(during));
        let first = acting.clone().filter(|key| {
            key.parent.folded() == table.folded() && key.parent_columns.iter().any(is_updated)
        });
        let children: BTreeSet<_> = first.clone().map(|key| key.child.folded()).collect();
        let further = reachable_cascades(acting, |parent| children.contains(&parent.folded()));
        self.selectable(first.chain(further).map(|key| &key.child).collect())
    }

    /// Formats the names as `DB.TABLE`. Omits tables that are not captured, because an undo that
    /// selects them is rejected.
    fn selectable(&self, tables: BTreeSet<&QualifiedName>) -> Vec<String> {
        let captured = tables.into_iter().filter(|name| !self.uncaptured.contains(name));
        captured.map(|name| full_name(&name.database, &name.table)).collect()
    }
}
