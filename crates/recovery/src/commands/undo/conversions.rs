//! Converts old rows of a table to its present columns, through one DDL after the other.
//!
//! The first and the last definition alone are not enough. A column gets a new id when a DDL
//! rewrites its values, and a new column may take the name of a dropped one.

use std::borrow::Cow;
use std::sync::Arc;

use binlog_catalog::{Ddl, Projection, Row, Table};
use binlog_sink::new_column_ids;

#[derive(Debug)]
pub(super) struct Conversions {
    present: Arc<Table>,
    /// Each earlier definition, with the number of steps that came before it.
    earlier: Vec<(Arc<Table>, usize)>,
    /// The changes of the columns. An error says why rows cannot pass this one.
    steps: Vec<Result<Projection, String>>,
    /// What a user should know about these changes.
    pub(super) notes: Vec<String>,
}

impl Conversions {
    pub(super) fn new(first: &Arc<Table>) -> Self {
        Conversions {
            present: Arc::clone(first),
            earlier: Vec::new(),
            steps: Vec::new(),
            notes: Vec::new(),
        }
    }

    /// Makes `table` the present definition. `ddl` has made it.
    pub(super) fn add(&mut self, table: &Arc<Table>, ddl: Option<&Ddl>) {
        if Arc::ptr_eq(&self.present, table) {
            return;
        }
        let mut old = std::mem::replace(&mut self.present, Arc::clone(table));
        self.earlier.push((Arc::clone(&old), self.steps.len()));
        if let Some(new_ids) =
            ddl.map(|ddl| new_column_ids(&old, table, ddl)).filter(|ids| !ids.is_empty())
        {
            for column in &mut Arc::make_mut(&mut old).columns {
                column.id = new_ids.get(&column.id).copied().unwrap_or(column.id);
            }
        }
        match Projection::new(old, Arc::clone(table)) {
            Ok(step) if step.is_identity() => {}
            Ok(step) => {
                for name in step.dropped().map(|column| &column.name) {
                    self.notes
                        .push(format!("column {name} was dropped; its values cannot be restored"));
                }
                for name in step.added().map(|column| &column.name) {
                    self.notes.push(format!(
                        "column {name} was added later; rows that are inserted again get its \
                         default"
                    ));
                }
                self.steps.push(Ok(step.in_zone(ddl.and_then(|ddl| ddl.zone.clone()))));
            }
            Err(error) => {
                self.notes.push(error.to_string());
                self.steps.push(Err(
                    "a default of the table's present columns cannot be read".to_owned()
                ));
            }
        }
    }

    /// Converts a row of the definition `table`. See [`Projection::row`] for `fill`.
    pub(super) fn convert<'a>(
        &self,
        table: &Arc<Table>,
        row: &'a Row,
        fill: bool,
    ) -> Result<Cow<'a, Row>, String> {
        let mut row = Cow::Borrowed(row);
        if Arc::ptr_eq(table, &self.present) {
            return Ok(row);
        }
        let earlier = self.earlier.iter().rfind(|(earlier, _)| Arc::ptr_eq(earlier, table));
        let (_, first_step) = earlier.ok_or("the table's version is not known")?;
        for step in &self.steps[*first_step..] {
            row = Cow::Owned(step.as_ref()?.row(&row, fill).map_err(|error| error.to_string())?);
        }
        Ok(row)
    }
}
