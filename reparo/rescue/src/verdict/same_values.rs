//! Reports the rows in which the application may have deliberately written the same value as the
//! accident.
//!
//! A binlog does not show that an UPDATE set a column to its existing value. That is most likely in
//! rows where the application wrote other damaged columns.

use std::collections::BTreeMap;

use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_cli::text::counted_as;
use binlog_render::masks::Masks;
use binlog_render::row_text::key_text;
use binlog_row_history::Target;

const MAX_NAMED_ROWS: usize = 10;

/// By `DB.TABLE.COLUMN`, the corrected rows in which that column still had the accident's value.
#[derive(Clone, Debug, Default)]
pub(crate) struct SameValues(BTreeMap<String, Rows>);

#[derive(Clone, Debug, Default)]
struct Rows {
    count: u64,
    first_keys: Vec<String>,
}

impl SameValues {
    pub(crate) fn add_corrected(&mut self, row: &Target, masks: &Masks) {
        let Some((now, wanted)) = row.now.as_ref().zip(row.wanted.as_ref()) else { return };
        let table = &row.table.table;
        for at in (0..now.len()).filter(|at| now[*at] != wanted[*at] && !row.answered.contains(at))
        {
            let column = &table.columns[at].name;
            let name = format!("{}.{column}", QualifiedName::of(&row.table));
            let rows = self.0.entry(name).or_default();
            rows.count += 1;
            if rows.first_keys.len() < MAX_NAMED_ROWS {
                rows.first_keys.push(key_text(table.key_columns().as_deref(), table, now, masks));
            }
        }
    }

    /// Call this for a column that the application has set in other rows.
    pub(crate) fn note(&self, column: &str) -> Option<String> {
        let (name, rows) = self.0.iter().find(|(name, _)| name.is_same_name(column))?;
        Some(format!(
            "NOTE: {} written since, and still had the accident's value in {name}. The old value \
             is restored. Check whether your application had set that very value, as in {}",
            counted_as(rows.count, "row was", "rows were"),
            rows.first_keys.join(", ")
        ))
    }
}
