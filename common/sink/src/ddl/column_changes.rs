//! Generates the ALTER TABLE clauses for column changes, in the MySQL dialect.

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Column, ColumnType, Ddl, Table, flag, tp};
use binlog_sql_client::names::{backtick, mysql_table};

use super::column::{DefaultFor, column_definition, ddl_time, interim_column};
use super::conversion::{Conversion, ConversionStep, conversion};
use super::dialect::Dialect;
use super::innodb_limits::{Adjustments, RowLayout};
use super::numbering::Numbering;
use super::statement::PlannedSql;
use super::supported_parts::visible_columns;
use super::table_diff::TableDiff;
use super::zone_shift::Shift;
use crate::warn_once::WarnOnce;

/// The columns of a table before and after an ALTER TABLE, and the clauses for their changes.
pub(super) struct ColumnChanges<'a, 'n> {
    pub(super) dialect: &'a Dialect,
    pub(super) ddl: &'a Ddl,
    pub(super) diff: &'a TableDiff<'a>,
    pub(super) schema: &'a str,
    pub(super) before: &'a Table,
    pub(super) after: &'a Table,
    pub(super) old_layout: RowLayout,
    pub(super) new_layout: RowLayout,
    pub(super) label: &'a str,
    pub(super) warnings: &'n mut WarnOnce,
    pub(super) clauses: Vec<PlannedSql>,
    /// IDs of the columns that already have their new type.
    pub(super) converted: Vec<i64>,
}

impl ColumnChanges<'_, '_> {
    /// Writes all clauses. Goes through the new columns from left to right, because a clause can
    /// only place a column after one that the destination already has.
    pub(super) fn write_clauses(&mut self) {
        for column in &self.diff.dropped {
            self.clauses.push(format!("DROP COLUMN {}", backtick(&column.name)).into());
        }
        // The destination's columns after the clauses written so far, under their current names.
        let mut present: Vec<Column> = visible_columns(self.before)
            .filter_map(|old| self.diff.kept.iter().find(|(o, _)| o.id == old.id))
            .map(|(old, new)| Column { name: old.name.clone(), ..(*new).clone() })
            .collect();
        self.free_taken_names(&mut present);
        self.make_room(&present);
        let mut previous: Option<&str> = None;
        for (new_index, column) in visible_columns(self.after).enumerate() {
            let position = match previous {
                Some(name) => format!(" AFTER {}", backtick(name)),
                None => " FIRST".to_owned(),
            };
            match present.iter().position(|c| c.id == column.id) {
                Some(old_index) => {
                    let present_name = present.remove(old_index).name;
                    let position = if old_index == new_index { "" } else { &position };
                    let old = self.diff.old_version(column);
                    if !position.is_empty()
                        || present_name != column.name
                        || self.is_changed(old, column)
                    {
                        self.change_column(&present_name, old, column, position);
                    }
                }
                None if new_index == present.len() => self.add_column(column, ""),
                None => self.add_column(column, &position),
            }
            present.insert(new_index.min(present.len()), column.clone());
            previous = Some(&column.name);
        }
    }

    /// Turns unchanged columns into TEXT before others are added or grow, because the row must fit
    /// after each clause.
    fn make_room(&mut self, present: &[Column]) {
        if self.dialect.numbering < Numbering::EXACT_COLUMNS || self.dialect.is_tidb() {
            return;
        }
        for column in present {
            if self.new_layout.is_text(column)
                && let Some(old) = self.diff.old_version(column)
                && !self.old_layout.is_text(old)
                && old.ty == column.ty
            {
                let definition = self.definition(column, DefaultFor::NewRows);
                self.clauses.push(format!("MODIFY COLUMN {definition}").into());
            }
        }
    }

    /// Gives a temporary name to each column whose name another column needs.
    fn free_taken_names(&mut self, present: &mut [Column]) {
        let kept = &self.diff.kept;
        for (old, new) in kept {
            let is_needed = visible_columns(self.after)
                .any(|other| other.id != new.id && other.name.is_same_name(&old.name));
            if !is_needed || old.name.is_same_name(&new.name) {
                continue;
            }
            let renamed = Column { name: format!("_binlog_rename_{}", new.id), ..(*new).clone() };
            self.change_column(&old.name, Some(old), &renamed, "");
            for column in present.iter_mut().filter(|c| c.id == new.id) {
                column.clone_from(&renamed);
            }
        }
    }

    /// Redefines the column `present_name` as `column`, and moves it to `position` unless that is
    /// empty.
    fn change_column(
        &mut self,
        present_name: &str,
        old: Option<&Column>,
        column: &Column,
        position: &str,
    ) {
        let definition = self.definition(column, DefaultFor::NewRows);
        let sql = format!("CHANGE COLUMN {} {definition}{position}", backtick(present_name));
        let not_generated = |c: &&Column| !c.is_generated() && !column.is_generated();
        let old = if self.converted.contains(&column.id) { None } else { old };
        self.converted.push(column.id);
        if let Some(old) = old.filter(not_generated)
            && self.convert_in_zone(present_name, old, column)
        {
            // What is left is a change from DATETIME, which needs no zone.
            let datetime = as_datetime(if column.ty.tp == tp::TIMESTAMP { column } else { old });
            let Conversion { before, after } = conversion(self.dialect, &datetime.ty, &column.ty);
            for step in before {
                self.add_conversion_step(step, present_name, Some(old), false);
            }
            self.clauses.push(sql.into());
            for step in after {
                self.add_conversion_step(step, &column.name, Some(old), false);
            }
            return;
        }
        let Conversion { before, after } = old
            .filter(not_generated)
            .map_or_else(Conversion::default, |old| conversion(self.dialect, &old.ty, &column.ty));
        let is_timestamp = column.ty.tp == tp::TIMESTAMP;
        let mut was_timestamp = old.map_or(is_timestamp, |old| old.ty.tp == tp::TIMESTAMP);
        for step in before {
            was_timestamp = self.add_conversion_step(step, present_name, old, was_timestamp);
        }
        let needs_time_zone = self.ddl.zone.is_some() && was_timestamp != is_timestamp;
        self.clauses.push(PlannedSql { needs_time_zone, ..PlannedSql::from(sql) });
        let default = column.default.as_deref().filter(|text| column.time_default(text).is_none());
        if needs_time_zone && is_timestamp && default.is_some() {
            // The first clause ran in another time zone, but the default in `definition` is in UTC.
            // Set it again.
            self.clauses
                .push(format!("CHANGE COLUMN {} {definition}", backtick(&column.name)).into());
        }
        for step in after {
            self.add_conversion_step(step, &column.name, old, is_timestamp);
        }
        let becomes_char =
            column.ty.tp == tp::STRING && old.is_some_and(|old| old.ty.tp != tp::STRING);
        if becomes_char && self.new_layout.is_text(column) {
            let name = backtick(&column.name);
            self.update_rows(&name, &format!("RTRIM({name})"), &format!("{name} LIKE '% '"));
        }
    }

    /// Converts a column to DATETIME, and shifts its values between UTC and the DDL's time zone.
    /// The final type change can then run in UTC.
    ///
    /// This is needed only if the column becomes or ceases to be a TIMESTAMP, in a zone whose
    /// offset changes. Returns whether it was needed.
    fn convert_in_zone(&mut self, name: &str, old: &Column, new: &Column) -> bool {
        const SHIFTED: &str = "`_binlog_shifted`";
        let Some(zone) = &self.ddl.zone else { return false };
        if self.dialect.is_tidb() || zone.transitions().is_empty() {
            return false;
        }
        let (shift, datetime) = match (old.ty.tp == tp::TIMESTAMP, new.ty.tp == tp::TIMESTAMP) {
            (true, false) => (Shift::ToLocal, as_datetime(old)),
            (false, true) => (Shift::ToUtc, as_datetime(new)),
            _ => return false,
        };
        let null = if old.ty.is_not_null() { "NOT NULL" } else { "NULL" };
        let name = backtick(name);
        let order = if shift.is_forward(zone) { "DESC" } else { "ASC" };
        self.clauses
            .push(format!("MODIFY COLUMN {name} DATETIME({}) {null}", datetime.ty.fsp()).into());
        // A temporary column makes both UPDATEs idempotent. The ORDER BY avoids duplicate keys
        // while the values move.
        self.clauses.push(format!("ADD COLUMN {SHIFTED} DATETIME(6) NULL").into());
        self.update_rows(SHIFTED, &shift.expression(zone, &name), &format!("MONTH({name}) > 0"));
        self.update_rows(&name, SHIFTED, &format!("{SHIFTED} IS NOT NULL ORDER BY {name} {order}"));
        self.clauses.push(format!("DROP COLUMN {SHIFTED}").into());
        true
    }

    fn update_rows(&mut self, name: &str, value: &str, condition: &str) {
        let mut sql =
            format!("UPDATE {} SET {name} = {value}", mysql_table(self.schema, &self.before.name));
        // Assign ON UPDATE columns to themselves, or the server would set them to the current time.
        for (_, column) in &self.diff.kept {
            let other = backtick(&column.name);
            if column.ty.flag & flag::ON_UPDATE_NOW != 0
                && self.before.column(&column.name).is_some()
                && other != name
            {
                sql.push_str(&format!(", {other} = {other}"));
            }
        }
        sql.push_str(&format!(" WHERE {condition}"));
        self.clauses.push(PlannedSql { changes_rows: true, ..PlannedSql::from(sql) });
    }

    /// Writes the clause for one step of a conversion. Returns whether the column is a TIMESTAMP
    /// after it.
    fn add_conversion_step(
        &mut self,
        step: ConversionStep,
        name: &str,
        old: Option<&Column>,
        was_timestamp: bool,
    ) -> bool {
        let name = backtick(name);
        match step {
            ConversionStep::Type(ty) => {
                let is_timestamp = ty.starts_with("TIMESTAMP");
                let null =
                    if old.is_some_and(|old| old.ty.is_not_null()) { "NOT NULL" } else { "NULL" };
                let needs_time_zone = self.ddl.zone.is_some() && was_timestamp != is_timestamp;
                let sql = format!("MODIFY COLUMN {name} {ty} {null}");
                self.clauses.push(PlannedSql { needs_time_zone, ..PlannedSql::from(sql) });
                is_timestamp
            }
            ConversionStep::Rows { value, condition } => {
                self.update_rows(
                    &name,
                    &value.replace("{}", &name),
                    &condition.replace("{}", &name),
                );
                was_timestamp
            }
        }
    }

    /// Adds a column. In the source, existing rows may have been filled with a value other than the
    /// column's default. In that case, adds the column with that value as its default, and sets the
    /// real default in a second clause.
    fn add_column(&mut self, column: &Column, position: &str) {
        let is_current_time = |text: &Option<Vec<u8>>| {
            text.as_deref().is_some_and(|t| column.time_default(t).is_some())
        };
        let interim = interim_column(self.dialect, column);
        let same_default = column.is_generated()
            || (column.origin_default == column.default
                && !column.default_is_expr
                && !is_current_time(&column.default)
                && interim.is_none());
        let mut added = interim.unwrap_or_else(|| column.clone());
        if is_current_time(&column.origin_default) {
            added.origin_default =
                ddl_time(self.ddl, column).and_then(|value| value.to_text(column));
        }
        let definition = self.definition(&added, DefaultFor::ExistingRows);
        self.clauses.push(format!("ADD COLUMN {definition}{position}").into());
        if !same_default {
            self.change_column(&column.name, None, column, "");
        }
    }

    fn is_changed(&mut self, old: Option<&Column>, new: &Column) -> bool {
        let Some(old) = old else { return true };
        let renamed = Column { name: new.name.clone(), ..old.clone() };
        let adjustments = Adjustments::in_layout(self.dialect, self.before, &self.old_layout, old);
        let before = column_definition(
            self.dialect,
            &renamed,
            self.label,
            adjustments,
            DefaultFor::NewRows,
            self.warnings,
        );
        // Compare the source's character sets, too: both definitions may say utf8mb4 while the
        // destination's column still has the old character set.
        let has_new_charset = old.ty.charset != new.ty.charset;
        // The definitions omit a vector's default, so they do not differ. But the released GTID
        // numberings count a statement for this change.
        let has_new_vector = new.ty.tp == tp::VECTOR_FLOAT32 && old.default != new.default;
        has_new_charset || has_new_vector || before != self.definition(new, DefaultFor::NewRows)
    }

    fn definition(&mut self, column: &Column, default: DefaultFor) -> String {
        let adjustments =
            Adjustments::in_layout(self.dialect, self.after, &self.new_layout, column);
        column_definition(self.dialect, column, self.label, adjustments, default, self.warnings)
    }
}

/// Returns the column with the type DATETIME.
fn as_datetime(column: &Column) -> Column {
    Column { ty: ColumnType { tp: tp::DATETIME, ..column.ty.clone() }, ..column.clone() }
}
