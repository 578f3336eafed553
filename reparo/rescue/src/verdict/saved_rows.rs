//! Saves the rows that a rescue did not restore, or that are suspect, together with their values.

use anyhow::Result;
use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Row, Table};
use binlog_row_history::{Target, Targets};
use binlog_runner::producer::Producer;
use binlog_sql_client::names::backtick;
use binlog_sql_client::{Session, literal};
use binlog_types::CommitTs;
use sha2::{Digest as _, Sha256};

use crate::plans::tables::RESCUE_ROWS;

const STATEMENT_BYTES: usize = 256 << 10;
/// Three images must fit into one row, which TiDB limits to 6 MiB.
const MAX_IMAGE_BYTES: usize = 1536 << 10;
const ROWS_PER_DELETE: usize = 2000;

/// A set of saved rows that one query returns.
#[derive(Clone, Copy)]
pub(crate) struct SavedRows {
    /// The commit_ts of the first change that they belong to.
    first: CommitTs,
    state: &'static str,
}

impl SavedRows {
    pub(crate) fn left(first: CommitTs) -> Self {
        SavedRows { first, state: "left" }
    }

    /// Old rows of a DDL that a kept change would have removed.
    pub(crate) fn removed(first: CommitTs) -> Self {
        SavedRows { first, state: "removed" }
    }

    /// Rows at their targets that may still be wrong.
    pub(crate) fn suspect(first: CommitTs) -> Self {
        SavedRows { first, state: "suspect" }
    }

    pub(crate) fn query(self, session: &Session) -> String {
        format!("SELECT * {}", self.source(session))
    }

    fn source(self, session: &Session) -> String {
        let SavedRows { first, state } = self;
        format!(
            "FROM {} WHERE incident = {first} AND state = '{state}'",
            RESCUE_ROWS.quoted(session)
        )
    }

    /// Removes what an earlier run has saved.
    pub(crate) async fn clear(self, session: &mut Session) -> Result<()> {
        let sql = format!("DELETE {} LIMIT {ROWS_PER_DELETE}", self.source(session));
        if RESCUE_ROWS.exists(session).await? {
            while session.execute_with_retry(&sql).await? > 0 {}
        }
        Ok(())
    }

    /// Saves the targets for which `reason` returns a value.
    pub(crate) async fn save(
        self,
        session: &mut Session,
        mut targets: Targets,
        reason: impl Fn(&Target) -> Option<String> + Send + 'static,
    ) -> Result<Targets> {
        RESCUE_ROWS.create(session).await?;
        let mut statements = Producer::start(self.first, move |send| {
            let mut values = String::new();
            let mut last_name = String::new();
            targets.for_each(|target| {
                let Some(reason) = reason(&target) else { return Ok(()) };
                // Several rows may have had the same key.
                let name = self.name_of(&target);
                last_name = if last_name.trim_end_matches('+') == name {
                    format!("{last_name}+")
                } else {
                    name
                };
                values += &self.values_of(&target, &last_name, &reason);
                if values.len() < STATEMENT_BYTES {
                    Ok(())
                } else {
                    send(std::mem::take(&mut values))
                }
            })?;
            send(values).map(|()| targets)
        });
        while let Some(values) = statements.next().await {
            let Some(values) = values.strip_suffix(',') else { continue };
            let table = RESCUE_ROWS.quoted(session);
            session.execute_with_retry(&format!("REPLACE INTO {table} VALUES {values}")).await?;
        }
        Ok(statements.finish().await?)
    }

    fn name_of(self, target: &Target) -> String {
        let table = &target.table.table;
        let key = target.any_image().map(|row| {
            key_condition(table, row).unwrap_or_else(|| assignments(table, row).join(", "))
        });
        let suffix = if self.state == "left" { "" } else { self.state };
        format!("{} {} {}{suffix}", self.first, table.id.0, key.unwrap_or_default())
    }

    fn values_of(self, target: &Target, name: &str, reason: &str) -> String {
        let text = |image: &Row| {
            literal::text(&join_within_limit(assignments(&target.table.table, image)))
        };
        let images = [&target.original, &target.damaged, &target.now];
        format!(
            "({}, '{}', '{}', {}, {}, {}, {}),",
            self.first,
            hex::encode(Sha256::digest(name)),
            self.state,
            literal::text(&QualifiedName::of(&target.table).to_string()),
            target.copies,
            literal::text(reason),
            images.map(|image| image.as_ref().map_or("NULL".to_owned(), text)).join(", ")
        )
    }
}

/// The value of a column as an SQL literal, or `None` if it is unknown.
pub(crate) fn literal_at(table: &Table, row: &Row, offset: usize) -> Option<String> {
    let mut text = String::new();
    literal::push_literal(&mut text, row.get(offset)?.as_ref()?, &table.columns[offset]);
    Some(text)
}

fn equation(table: &Table, row: &Row, offset: usize) -> Option<String> {
    Some(format!("{} = {}", backtick(&table.columns[offset].name), literal_at(table, row, offset)?))
}

/// The condition that finds a row by its key.
pub(crate) fn key_condition(table: &Table, row: &Row) -> Option<String> {
    let parts = table.key_columns()?.into_iter().map(|offset| equation(table, row, offset));
    Some(parts.collect::<Option<Vec<_>>>()?.join(" AND "))
}

/// Formats the values as the assignments of a SET clause.
fn assignments(table: &Table, row: &Row) -> Vec<String> {
    let writable = (0..table.columns.len()).filter(|offset| table.columns[*offset].is_writable());
    writable.filter_map(|offset| equation(table, row, offset)).collect()
}

/// Omits the largest values until the rest fits, and prepends a notice if it does.
fn join_within_limit(mut assignments: Vec<String>) -> String {
    let mut notice = "";
    while assignments.iter().map(String::len).sum::<usize>() > MAX_IMAGE_BYTES {
        let largest = (0..assignments.len()).max_by_key(|at| assignments[*at].len());
        assignments.remove(largest.unwrap_or_default());
        notice = "/* WITHOUT its largest values, which only the binlogs have */ ";
    }
    notice.to_owned() + &assignments.join(", ")
}
