//! Converts old rows of a table to its current definition by replaying each DDL in turn.
//!
//! Comparing only the first and the last definition is not enough, because a column gets a new ID
//! when a DDL rewrites its values, and a new column may reuse the name of a dropped one.

pub(crate) mod returned;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use binlog_catalog::column_pairs::new_column_ids;
use binlog_catalog::undo_marks::undone_job;
use binlog_catalog::{Column, Ddl, Projection, Row, Table};
use binlog_net_changes::equal_values::Equality;
use binlog_row_changes::partitions::LostPartitions;
use binlog_row_changes::successors::successors;
use binlog_row_changes::type_change::TypeChange;
use binlog_types::JobId;

/// One effect of a DDL on the table's rows.
#[derive(Debug)]
enum Step {
    Type(Box<TypeChange>),
    Columns(Projection),
    Partitions(LostPartitions),
    UnreadableDefault,
    /// Saves the value of a column that the next step drops or narrows.
    SetAside(HarmedColumn),
    /// Restores the saved value of a column whose DROP was undone. A row that was written in
    /// between gets no value, because its binlog does not show what was restored.
    PutBack(HarmedColumn),
    /// Likewise for a column whose narrowing was undone. A row that was written in between keeps
    /// its value.
    Widen(HarmedColumn),
}

#[derive(Debug)]
struct HarmedColumn {
    job: JobId,
    name: String,
    offset: usize,
}

#[derive(Debug)]
pub(crate) struct Conversions {
    /// Whether values that do not fit pass through intact, to be checked when they are written.
    /// Otherwise they are truncated, or the conversion of their row fails.
    keeps_values: bool,
    /// Whether all rows get values for added columns, because these are part of their identity.
    always_fills: bool,

    /// The columns whose values are saved, each with its DDL job and its definition before that
    /// job.
    dropped: Vec<(JobId, Column)>,
    narrowed: Vec<(JobId, Column)>,
    present: Arc<Table>,
    /// Each earlier definition, with the number of steps that came before it.
    earlier: Vec<(Arc<Table>, usize)>,
    steps: Vec<Step>,
    /// With `keeps_values`: the positions of the columns that were added or changed their type.
    pub(crate) altered_columns: Vec<usize>,
    /// Notes for the user about these schema changes.
    pub(crate) notes: Vec<String>,
}

fn last_of(
    columns: &[(JobId, Column)],
    is_wanted: impl Fn(JobId, &Column) -> bool,
) -> Option<(JobId, Column)> {
    columns.iter().rfind(|(job, column)| is_wanted(*job, column)).cloned()
}

impl Conversions {
    pub(crate) fn new(first: &Arc<Table>) -> Self {
        Conversions {
            keeps_values: false,
            always_fills: false,

            dropped: Vec::new(),
            narrowed: Vec::new(),
            present: Arc::clone(first),
            earlier: Vec::new(),
            steps: Vec::new(),
            altered_columns: Vec::new(),
            notes: Vec::new(),
        }
    }

    /// Creates conversions for rows that may be written back. The caller must check their
    /// `altered_columns`.
    pub(crate) fn for_undo(first: &Arc<Table>) -> Self {
        let always_fills = first.key_columns().is_none();
        Conversions { keeps_values: true, always_fills, ..Conversions::new(first) }
    }

    /// Whether the table has had more than one definition.
    pub(crate) fn is_altered(&self) -> bool {
        !self.earlier.is_empty()
    }

    /// Makes `table` the current definition. `ddl` is the DDL that produced it.
    pub(crate) fn add(&mut self, table: &Arc<Table>, ddl: Option<&Ddl>) {
        if Arc::ptr_eq(&self.present, table) {
            return;
        }
        let mut old = std::mem::replace(&mut self.present, Arc::clone(table));
        self.earlier.push((Arc::clone(&old), self.steps.len()));
        if self.keeps_values {
            self.add_type_changes(Arc::make_mut(&mut old), ddl);
        }
        if let Some(new_ids) =
            ddl.map(|ddl| new_column_ids(&old, table, Some(ddl))).filter(|ids| !ids.is_empty())
        {
            for column in &mut Arc::make_mut(&mut old).columns {
                column.id = new_ids.get(&column.id).copied().unwrap_or(column.id);
            }
        }
        match Projection::new(old, Arc::clone(table)) {
            Ok(step) if step.is_identity() => {}
            Ok(step) => {
                let step = step.in_zone(ddl.and_then(|ddl| ddl.zone.clone()));
                self.add_projection(step, ddl.filter(|_| self.keeps_values && !self.always_fills));
            }
            Err(error) => {
                self.notes.push(error.to_string());
                self.steps.push(Step::UnreadableDefault);
            }
        }
    }

    /// Adds the steps that convert the columns of `old` to their current types, and updates the
    /// types in `old`.
    fn add_type_changes(&mut self, old: &mut Table, ddl: Option<&Ddl>) {
        let present = Arc::clone(&self.present);
        let mut is_altered = vec![true; self.present.columns.len()];
        for (offset, successor) in successors(old, &self.present, ddl).into_iter().enumerate() {
            let Some(successor) = successor else { continue };
            let column = &mut old.columns[offset];
            let new = &present.columns[successor];
            if column.ty == new.ty {
                is_altered[successor] =
                    !column.is_writable() || self.altered_columns.contains(&offset);
                continue;
            }
            self.add_type_change(offset, column, new, ddl);
            column.ty = new.ty.clone();
        }
        self.altered_columns = (0..is_altered.len()).filter(|offset| is_altered[*offset]).collect();
    }

    /// Values survive a narrowing that is undone later.
    fn add_type_change(&mut self, offset: usize, old: &Column, new: &Column, ddl: Option<&Ddl>) {
        let note = format!(
            "column {} changed its type later; values that come back are converted like those of \
             the other rows, which may round them",
            new.name
        );
        let undone = ddl.and_then(undone_job);
        let widened = last_of(&self.narrowed, |job, first| {
            Some(job) == undone && first.name == new.name && first.ty == new.ty
        });
        if widened.is_some() {
            self.remove_note(&note);
        } else if new.is_writable() && !Equality::EXACT.survives(&old.ty, &new.ty) {
            self.notes.push(note);
            if let Some(ddl) = ddl.filter(|_| !self.always_fills) {
                self.set_aside(old, ddl.job_id);
                self.narrowed.push((ddl.job_id, old.clone()));
            }
        }
        let zone = ddl.and_then(|ddl| ddl.zone.clone());
        self.steps.push(Step::Type(Box::new(TypeChange::new(offset, old, new, zone))));
        if let Some((job, Column { name, .. })) = widened {
            self.steps.push(Step::Widen(HarmedColumn { job, name, offset }));
        }
    }

    /// With `ddl`, values survive a DROP COLUMN that is undone later.
    fn add_projection(&mut self, projection: Projection, ddl: Option<&Ddl>) {
        let loss_note = |name: &str| {
            format!(
                "column {name} was dropped; its values cannot be restored, unless `reparo rescue` \
                 reverts that DDL first, and then these rows"
            )
        };
        for column in projection.dropped() {
            self.notes.push(loss_note(&column.name));
            if let Some(ddl) = ddl {
                self.set_aside(column, ddl.job_id);
                self.dropped.push((ddl.job_id, column.clone()));
            }
        }
        let added: Vec<Column> = projection.added().cloned().collect();
        self.steps.push(Step::Columns(projection));
        let undone = ddl.and_then(undone_job);
        for new in added {
            let name = &new.name;
            let dropped =
                last_of(&self.dropped, |job, old| old.name == *name && Some(job) == undone);
            if let Some(job) = undone {
                let column = HarmedColumn { job, name: name.clone(), offset: new.offset };
                self.steps.push(Step::PutBack(column));
            }
            if dropped.is_none() {
                self.notes.push(format!(
                    "column {name} was added later; rows that are inserted again get its default"
                ));
                continue;
            }
            self.remove_note(&loss_note(name));
        }
    }

    fn set_aside(&mut self, column: &Column, job: JobId) {
        let name = column.name.clone();
        self.steps.push(Step::SetAside(HarmedColumn { job, name, offset: column.offset }));
    }

    fn remove_note(&mut self, note: &str) {
        if let Some(at) = self.notes.iter().rposition(|other| other == note) {
            self.notes.remove(at);
        }
    }

    /// Makes `table` the current definition. It has the same columns, possibly with different IDs.
    pub(crate) fn add_equal(&mut self, table: &Arc<Table>) {
        let old = std::mem::replace(&mut self.present, Arc::clone(table));
        self.earlier.push((old, self.steps.len()));
    }

    /// Adds the partitions that were removed by the DDL that produced the current definition.
    pub(crate) fn add_lost_partitions(&mut self, lost: LostPartitions) {
        self.steps.push(Step::Partitions(lost));
    }

    /// Converts a row from the definition `table` to the current one. If the row `exists` in the
    /// table now, it receives the values that the DDLs assigned to existing rows.
    pub(crate) fn convert<'a>(
        &self,
        table: &Arc<Table>,
        row: &'a Row,
        exists: bool,
    ) -> Result<Cow<'a, Row>, String> {
        let mut row = Cow::Borrowed(row);
        if Arc::ptr_eq(table, &self.present) {
            return Ok(row);
        }
        let earlier = self.earlier.iter().rfind(|(earlier, _)| Arc::ptr_eq(earlier, table));
        let (_, first_step) = earlier.ok_or("the table's version is not known")?;
        let mut aside = BTreeMap::new();
        for step in &self.steps[*first_step..] {
            match step {
                Step::Type(change) => change.apply(row.to_mut(), exists),
                Step::Columns(projection) => {
                    let projected = projection.row(&row, exists || self.always_fills);
                    row = Cow::Owned(projected.map_err(|error| error.to_string())?);
                }
                Step::SetAside(HarmedColumn { job, name, offset }) => {
                    aside.insert((job.0, name), row.get(*offset).cloned().flatten());
                }
                Step::PutBack(HarmedColumn { job, name, offset }) => {
                    if let Some(value) = row.to_mut().get_mut(*offset) {
                        *value = aside.get(&(job.0, name)).cloned().flatten();
                    }
                }
                Step::Widen(HarmedColumn { job, name, offset }) => {
                    if let Some(old) = aside.get(&(job.0, name))
                        && let Some(value) = row.to_mut().get_mut(*offset)
                    {
                        value.clone_from(old);
                    }
                }
                Step::Partitions(lost) => lost.check(&row)?,
                Step::UnreadableDefault => {
                    return Err("a default of the table's present columns cannot be read".into());
                }
            }
        }
        Ok(row)
    }
}
