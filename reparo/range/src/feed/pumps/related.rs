//! Finds the tables that an undo reads in addition to the selected ones: their names after later
//! renames, and the tables linked to them by cascades.
//!
//! A pump that has all tables sends these rows anyway. If the tables are split across pumps, the
//! reader must request them explicitly and wait for the pumps that capture them.
//!
//! A *replica* is one pump in capture mode, or its store. It is *unread* if it does not respond or
//! the user has omitted it.

use binlog_catalog::TableFilter;
use binlog_catalog::cascades::{Cascade, cascades_in, related_tables};
use binlog_catalog::later_names::{NameInUse, later_names};
use binlog_catalog::names::QualifiedName;
use binlog_types::{CommitTs, Range, SourceGap};

use super::Pumps;
use crate::error::Error;
use crate::names::{self, schema_error};

pub(super) struct RelatedTables {
    /// The selected tables and the related ones.
    pub(super) filter: TableFilter,
    later_names: Vec<NameInUse>,
}

impl Pumps {
    /// The foreign keys with CASCADE or SET NULL.
    pub(crate) async fn cascades(&self, range: Range) -> Result<Vec<Cascade>, Error> {
        cascades_in(&self.schema_history(range).await?, range).map_err(|error| schema_error(&error))
    }

    /// Returns `None` if a reader of `selected` already receives everything it needs.
    pub(super) async fn related_tables(
        &self,
        selected: &TableFilter,
        range: Range,
    ) -> Result<Option<RelatedTables>, Error> {
        if self.replicas.have_all_tables() {
            return Ok(None);
        }
        let history = self.schema_history(range).await?;
        let is_selected = |name: &QualifiedName| selected.allows(&name.database, &name.table);
        let cascades = cascades_in(&history, range).map_err(|error| schema_error(&error))?;
        let later_names = later_names(&history, range, is_selected);
        let mut related = related_tables(cascades.iter(), is_selected);
        related.extend(later_names.iter().map(|later| &later.name));
        related.retain(|name| !is_selected(name));
        if related.is_empty() {
            return Ok(None);
        }
        let mut lists = selected.lists().clone();
        if names::has_names(selected) {
            lists.do_tables.extend(related.iter().flat_map(|name| name.lists().do_tables));
        }
        // Drop the `ignore` lists, which would take precedence over the added names.
        let filter = TableFilter::user_tables(&lists.do_dbs, &lists.do_tables, &[], &[])
            .map_err(|error| Error::InvalidSettings(error.to_string()))?;
        Ok(Some(RelatedTables { filter, later_names }))
    }

    /// Adds the related tables to those whose pumps must reach the end of a range. This call does
    /// not wait for the pumps.
    pub(crate) async fn await_related(
        &mut self,
        selected: &TableFilter,
        after: CommitTs,
    ) -> Result<(), Error> {
        let range = Range { after, through: CommitTs::MAX };
        let related = self.related_tables(selected, range).await?;
        self.with_related = related.map(|related| self.replicas.want(related.filter.lists()));
        Ok(())
    }

    /// Checks that the pumps have the rows under the later names, and returns the accepted gaps. A
    /// rename may move a table out of every pump's selection, which only causes a warning.
    pub(super) fn check_later_names(
        &self,
        related: &RelatedTables,
    ) -> Result<Vec<SourceGap>, Error> {
        let mut gaps = Vec::new();
        for NameInUse { name, period } in &related.later_names {
            let wanted = self.replicas.want(&name.lists());
            let may_be_unread = self.replicas.unread.iter().any(|pump| {
                pump.tables.filter().is_none_or(|only| only.allows(&name.database, &name.table))
            });
            for missing in self.replicas.missing_tables(&wanted, *period) {
                if !may_be_unread && wanted.never_captured(missing.gap.gap.range).is_some() {
                    tracing::warn!(
                        "a selected table was renamed, and its later changes are not read: {}",
                        missing.gap
                    );
                } else if self.allows_missing_tables {
                    gaps.push(missing.gap);
                } else {
                    return Err(missing.error);
                }
            }
        }
        Ok(gaps)
    }
}
