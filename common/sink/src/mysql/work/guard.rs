//! The statements that resolve a row collision in a table with downstream-only unique indexes.

use std::sync::Arc;

use binlog_catalog::Row;
use binlog_sql_client::literal;
use sqlx::Row as _;
use sqlx::mysql::MySqlRow;

use crate::dml::statement;
use crate::sql::layout::Layout;

#[derive(Debug)]
pub(crate) struct Guard {
    /// Updates the row under its new key. An earlier attempt may have written it.
    pub(crate) update_in_place: Arc<String>,
    pub(crate) obstacles: Vec<Obstacle>,
}

/// The row that may be in the way in one index.
#[derive(Debug)]
pub(crate) struct Obstacle {
    pub(crate) index: String,
    pub(crate) select: String,
    pub(crate) delete: Arc<String>,
}

impl Guard {
    pub(crate) fn new(layout: &Layout, before: &Row, after: &Row, comment: &str) -> Self {
        let quoted = |offset: &usize| statement::quoted_column(layout, *offset);
        let names = Vec::from_iter(layout.written_columns.iter().map(quoted)).join(",");
        let mut obstacles = Vec::new();
        for (index, columns) in layout.displacing_indexes() {
            if let Some(rows) = statement::conflicting_rows(layout, [&*columns], before, after) {
                obstacles.push(Obstacle {
                    index: index.to_owned(),
                    select: format!("SELECT {names} {rows}"),
                    delete: Arc::new(format!("{comment}DELETE {rows}")),
                });
            }
        }
        let assignments = statement::assignments(layout, after);
        let key = statement::key_condition(layout, after);
        let update = statement::update_where(layout, &assignments, &key);
        Guard { update_in_place: Arc::new(format!("{comment}{update}")), obstacles }
    }
}

/// Returns the values of a row that was read as text: `'1',NULL`.
pub(crate) fn literals(row: &MySqlRow) -> sqlx::Result<String> {
    let mut values = Vec::new();
    for index in 0..row.len() {
        values.push(match row.try_get_unchecked::<Option<&[u8]>, _>(index)? {
            None => "NULL".to_owned(),
            Some(bytes) => {
                str::from_utf8(bytes).map_or_else(|_| literal::hex(bytes), literal::text)
            }
        });
    }
    Ok(values.join(","))
}
