//! Takes a mistake out of a row that the application has written since, such as a counter.

use binlog_catalog::internals::{QualifiedName, SqlName as _};
use binlog_catalog::{Column, Row, Table, Value, tp};
use binlog_database::literal::push_literal;
use binlog_database::names::{backtick, mysql_table};
use binlog_undo::{OpenColumn, OpenRow};

use crate::settings::RescueSettings;
use crate::verdict::ColumnQuestions;

pub(crate) fn literal(value: &Value, column: &Column) -> String {
    let mut text = String::new();
    push_literal(&mut text, value, column);
    text
}

/// A damaged column that others have written since. Only the user knows how.
struct NewerColumn {
    /// `DB.TABLE.COLUMN`.
    name: String,
    may_be_counter: bool,
    /// Otherwise a later step of a loop may have overwritten the newer value.
    has_newer_value: bool,
}

enum Answer {
    Counter,
    Keep,
}

impl NewerColumn {
    fn of(row: &OpenRow, open: &OpenColumn) -> Option<Self> {
        let column = &row.table.table.columns[open.offset];
        let is_exact = column.ty.is_integer() || column.ty.tp == tp::NEW_DECIMAL;
        let has_null =
            open.steps.iter().any(|step| step.before == Value::Null || step.after == Value::Null);
        let now = row.now.as_ref().and_then(|now| now.get(open.offset)?.as_ref());
        open.is_written_later.then(|| NewerColumn {
            name: format!("{}.{}", QualifiedName::of(&row.table), column.name),
            may_be_counter: is_exact && !has_null,
            has_newer_value: open.steps.len() == 1
                || now.zip(open.steps.last()).is_some_and(|(now, last)| *now != last.after),
        })
    }

    fn all_of(row: &OpenRow) -> impl Iterator<Item = Self> {
        row.columns.iter().filter_map(|open| Self::of(row, open))
    }

    fn answer(&self, settings: &RescueSettings) -> Option<Answer> {
        let is_in = |names: &[String]| names.iter().any(|name| name.is_same_name(&self.name));
        if is_in(&settings.counters) {
            return Some(Answer::Counter);
        }
        is_in(&settings.keep_newer).then_some(Answer::Keep)
    }
}

/// Whether others have written damaged columns of the row, and only such as may be counters.
pub(crate) fn has_only_counters(row: &OpenRow) -> bool {
    NewerColumn::all_of(row).next().is_some()
        && NewerColumn::all_of(row).all(|column| column.may_be_counter)
}

/// Adds the questions that the user has not answered about this row.
pub(crate) fn ask(row: &OpenRow, settings: &RescueSettings, questions: &mut ColumnQuestions) {
    if row.is_partly_back {
        return;
    }
    for column in NewerColumn::all_of(row).filter(|column| column.answer(settings).is_none()) {
        if column.may_be_counter {
            questions.counters.insert(column.name.clone());
        }
        if column.has_newer_value {
            questions.keep_newer.insert(column.name);
        }
    }
}

/// Says by how much the selected updates have moved the row's columns.
pub(crate) fn fingerprint(row: &OpenRow) -> String {
    let terms =
        row.columns.iter().map(|open| difference(open, &row.table.table.columns[open.offset]));
    Vec::from_iter(terms).join(";")
}

fn difference(open: &OpenColumn, column: &Column) -> String {
    let terms = open.steps.iter().map(|step| {
        format!("+ ({}) - ({})", literal(&step.before, column), literal(&step.after, column))
    });
    Vec::from_iter(terms).join(" ")
}

/// The condition that finds the row by its key.
pub(crate) fn key_condition(table: &Table, values: &Row) -> Option<String> {
    let is_equal = |offset: usize| {
        let column = &table.columns[offset];
        Some(format!(
            "{} = {}",
            backtick(&column.name),
            literal(values.get(offset)?.as_ref()?, column)
        ))
    };
    let parts: Option<Vec<String>> = table.key_columns()?.into_iter().map(is_equal).collect();
    Some(parts?.join(" AND "))
}

/// Returns the UPDATE that gives each counter `now + before - after`, keeps the newer values that
/// are right, and gives the row's other damaged columns their old values. `None`: the user's
/// answers are not enough to bring the row back.
pub(crate) fn correction(row: &OpenRow, settings: &RescueSettings) -> Option<String> {
    if row.is_partly_back {
        return None;
    }
    NewerColumn::all_of(row).next()?;
    let table = &row.table.table;
    let mut conditions = vec![key_condition(table, row.now.as_ref()?)?];
    let mut assignments = Vec::new();
    for open in &row.columns {
        let column = &table.columns[open.offset];
        let name = backtick(&column.name);
        let Some(newer) = NewerColumn::of(row, open) else {
            assignments.push(format!("{name} = {}", literal(&open.steps.first()?.before, column)));
            let binary = if column.ty.is_text() { "BINARY " } else { "" };
            conditions
                .push(format!("{binary}{name} <=> {}", literal(&open.steps.last()?.after, column)));
            continue;
        };
        match newer.answer(settings)? {
            Answer::Counter if newer.may_be_counter => {
                // As a decimal, no partial sum overflows.
                let scale = column.ty.decimal.max(0);
                assignments.push(format!(
                    "{name} = CAST({name} AS DECIMAL(65, {scale})) {}",
                    difference(open, column)
                ));
                conditions.push(format!("{name} IS NOT NULL"));
            }
            Answer::Keep if newer.has_newer_value => assignments.push(format!("{name} = {name}")),
            Answer::Counter | Answer::Keep => return None,
        }
    }
    let times = table.columns.iter().filter(|column| column.updates_itself());
    assignments.extend(times.map(|column| format!("{0} = {0}", backtick(&column.name))));
    Some(format!(
        "UPDATE {} SET {} WHERE {}",
        mysql_table(&row.table.schema, &table.name),
        assignments.join(", "),
        conditions.join(" AND ")
    ))
}
