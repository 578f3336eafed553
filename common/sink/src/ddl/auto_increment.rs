//! Temporarily removes AUTO_INCREMENT from a column while the table's indexes are altered.
//!
//! Servers require an AUTO_INCREMENT column to be the first column of an index. If an ALTER TABLE
//! drops that index before it adds another, the sink removes AUTO_INCREMENT first and restores it
//! at the end.

use binlog_catalog::{Column, Table, flag};
use binlog_sql_client::names::backtick;

use super::column::{DefaultFor, column_definition};
use super::dialect::Dialect;
use super::innodb_limits::{Adjustments, has_auto_increment};
use super::supported_parts::visible_columns;
use crate::warn_once::WarnOnce;

/// A table with an AUTO_INCREMENT column, before and after an ALTER TABLE.
pub(super) struct AutoIncrementChange<'a> {
    pub(super) dialect: &'a Dialect,
    pub(super) before: &'a Table,
    pub(super) after: &'a Table,
    /// Names the table in warnings.
    pub(super) label: &'a str,
}

impl AutoIncrementChange<'_> {
    /// Whether the column can keep AUTO_INCREMENT throughout the change. This requires that an
    /// index starting with the column survives.
    fn is_kept(&self, id: i64) -> bool {
        let is_auto_increment_in = |table: &Table| {
            visible_columns(table).any(|c| c.id == id && has_auto_increment(self.dialect, table, c))
        };
        let starts_with_column = |table: &Table, index: &binlog_catalog::Index| {
            let first = index.columns.first().and_then(|part| table.columns.get(part.offset));
            index.public && first.is_some_and(|c| c.id == id)
        };
        let index_stays =
            self.before.indexes.iter().filter(|old| starts_with_column(self.before, old)).any(
                |old| {
                    self.after.indexes.iter().any(|new| {
                        (new.id, new.primary) == (old.id, old.primary)
                            && starts_with_column(self.after, new)
                    })
                },
            );
        index_stays && is_auto_increment_in(self.before) && is_auto_increment_in(self.after)
    }

    /// Returns the table without AUTO_INCREMENT, unless the column can keep it.
    pub(super) fn strip_unless_kept(&self, table: &Table) -> Table {
        let mut table = table.clone();
        for column in &mut table.columns {
            if column.ty.flag & flag::AUTO_INCREMENT != 0 && !self.is_kept(column.id) {
                column.ty.flag &= !flag::AUTO_INCREMENT;
            }
        }
        table
    }

    /// Returns the clause that removes AUTO_INCREMENT.
    pub(super) fn drop_clause(&self, warnings: &mut WarnOnce) -> Option<String> {
        self.columns_to_change(self.before)
            .find(|c| has_auto_increment(self.dialect, self.before, c))
            .map(|column| {
                let mut stripped = column.clone();
                stripped.ty.flag &= !flag::AUTO_INCREMENT;
                self.change_clause(self.before, &stripped, warnings)
            })
    }

    /// Returns the clause that adds AUTO_INCREMENT again.
    pub(super) fn add_clause(&self, warnings: &mut WarnOnce) -> Option<String> {
        let column = self.columns_to_change(self.after).next()?;
        // Build the clause even if it goes unused, to get the warning when the column cannot have
        // AUTO_INCREMENT.
        let clause = self.change_clause(self.after, column, warnings);
        has_auto_increment(self.dialect, self.after, column).then_some(clause)
    }

    fn columns_to_change<'t>(&'t self, table: &'t Table) -> impl Iterator<Item = &'t Column> {
        visible_columns(table)
            .filter(|c| c.ty.flag & flag::AUTO_INCREMENT != 0 && !self.is_kept(c.id))
    }

    fn change_clause(&self, table: &Table, column: &Column, warnings: &mut WarnOnce) -> String {
        let adjustments = Adjustments::new(self.dialect, table, column);
        let definition = column_definition(
            self.dialect,
            column,
            self.label,
            adjustments,
            DefaultFor::NewRows,
            warnings,
        );
        format!("CHANGE COLUMN {} {definition}", backtick(&column.name))
    }
}
