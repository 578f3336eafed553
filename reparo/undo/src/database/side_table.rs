//! Saves copies of the rows of a unit that spans transactions, so that wherever the undo stops,
//! each such row is either in its own table or in this one.
//!
//! | `state` | meaning |
//! |---|---|
//! | `begun` | The unit that starts at this step has changed rows. |
//! | `removed` | This step removed a row. The statement reinserts it as it was at that time. |
//! | `left` | This step could not be applied. The statement, if any, writes the desired values. |
//! | `deleted` | A rescue step was to delete a row. The statement inserts it. Kept permanently. |
//! | `replaced` | The same, for a row to be overwritten because of an inferred mistake. |
//! | `more0002`, … | A continuation of such a statement, if it is too long for one row. |

use std::ops::Range;

use binlog_error::Error;
use binlog_row_changes::guarded_change::{Guard, GuardedChange, Phase};
use binlog_snapshot::SCHEMA;
use binlog_sql_client::{OwnTable, Session};

use super::differences::{ReadMode, failed, fetch_numbers};
use super::obstacles::{Exclusions, Obstacle};
use crate::planning::parts::{Part, Piece};
use crate::planning::schedule::Label;
use crate::sql::guarded_group::GuardedGroups;

/// The rows that an undo has removed or left while a unit spanned transactions. The suffix of the
/// name is the format version.
pub(super) const UNDO_ROWS: OwnTable = OwnTable::new(
    SCHEMA,
    "undo_rows_1",
    "undo_id VARCHAR(64), state VARCHAR(8), step BIGINT UNSIGNED, plan_row BIGINT UNSIGNED NOT \
     NULL, table_name VARCHAR(129) NOT NULL, copies BIGINT UNSIGNED NOT NULL, statement LONGTEXT \
     NOT NULL, PRIMARY KEY (undo_id, state, step)",
)
.with_options("CHARACTER SET utf8mb4 COLLATE utf8mb4_bin");

/// Keeps a statement below the server's size limit.
const MAX_STATEMENT_BYTES: usize = 256 << 10;
/// TiDB limits a row to 6 MiB.
const MAX_ENTRY_BYTES: usize = 4 << 20;
const ROWS_PER_DELETE: usize = 5000;

pub(super) struct SideTable<'a> {
    pub(super) session: &'a mut Session,
    pub(super) undo_id: &'a str,
}

impl SideTable<'_> {
    /// Call this before the transaction of a piece. It updates `exclusions` with the outcome of the
    /// unit's earlier pieces, which may belong to an interrupted run.
    pub(super) async fn prepare(
        &mut self,
        part: &Part,
        piece: Piece,
        exclusions: &mut Exclusions,
    ) -> Result<(), Error> {
        if exclusions.has_unit(piece.unit) || exclusions.begun_unit == Some(piece.unit) {
            return Ok(());
        }
        if !part.continues_unit() {
            return Ok(());
        }
        let done = piece.unit_start..part.steps.start;
        if self.rows("begun", &done).await?.is_empty() {
            exclusions.add_unit(piece.unit);
            return Ok(());
        }
        exclusions.begun_unit = Some(piece.unit);
        for row in self.rows("left", &done).await? {
            exclusions.add_row(row, Obstacle::Changed { found: 0 });
        }
        Ok(())
    }

    /// Records the effect of a piece, in the open transaction that applies it.
    pub(super) async fn save(
        &mut self,
        part: &Part,
        piece: Piece,
        exclusions: &Exclusions,
    ) -> Result<(), Error> {
        if exclusions.has_unit(piece.unit) {
            return Ok(());
        }
        let id = self.session.text_literal(self.undo_id);
        let mut values = String::new();
        if !part.continues_unit() {
            values = format!("({id}, 'begun', {}, {}, '', 0, ''),", piece.unit_start, piece.unit);
        }
        for group in &part.groups {
            for (index, change) in group.changes().iter().enumerate() {
                let label = part.label(group, index);
                let (state, statement) = match (exclusions.contains(label), change.phase()) {
                    (false, Phase::Delete) => ("removed", insert_of_removed(change)),
                    (false, _) => continue,
                    (true, Phase::Delete) => ("left", String::new()),
                    (true, _) => ("left", group.only(index).statement().to_owned()),
                };
                self.add_entry(&mut values, state, label, change, &statement).await?;
            }
        }
        self.insert(&values).await
    }

    /// Saves the rows that the open transaction deletes permanently, or overwrites because of an
    /// inferred mistake.
    pub(super) async fn save_lost_rows(
        &mut self,
        part: &Part,
        exclusions: &Exclusions,
    ) -> Result<(), Error> {
        let mut values = String::new();
        for group in part.groups.iter().filter(|group| group.phase() != Phase::Insert) {
            for (index, change) in group.changes().iter().enumerate() {
                let label = part.label(group, index);
                let first_state = match label.phase_of_row(change) {
                    _ if exclusions.contains(label) => continue,
                    Phase::Delete => "deleted",
                    _ if label.origin.is_inferred => "replaced",
                    _ => continue,
                };
                let statement = insert_of_removed(change);
                let mut rest = statement.as_str();
                let more = (2..).map(|number| format!("more{number:04}"));
                for state in std::iter::once(first_state.to_owned()).chain(more) {
                    let text;
                    (text, rest) = rest.split_at(rest.floor_char_boundary(MAX_ENTRY_BYTES));
                    self.add_entry(&mut values, &state, label, change, text).await?;
                    if rest.is_empty() {
                        break;
                    }
                }
            }
        }
        self.insert(&values).await
    }

    /// Appends an entry to `values`, and flushes them once they reach the statement size limit.
    async fn add_entry(
        &mut self,
        values: &mut String,
        state: &str,
        label: &Label,
        change: &GuardedChange,
        statement: &str,
    ) -> Result<(), Error> {
        let table = format!("{}.{}", change.table.schema, change.table.table.name);
        let [id, table, statement] =
            [self.undo_id, &table, statement].map(|text| self.session.text_literal(text));
        let Label { position, row, .. } = label;
        let copies = change.copies;
        *values +=
            &format!("({id}, '{state}', {position}, {row}, {table}, {copies}, {statement}),");
        if values.len() >= MAX_STATEMENT_BYTES {
            self.insert(&std::mem::take(values)).await?;
        }
        Ok(())
    }

    async fn insert(&mut self, values: &str) -> Result<(), Error> {
        let Some(values) = values.strip_suffix(',') else { return Ok(()) };
        let sql = format!("INSERT INTO {} VALUES {values}", UNDO_ROWS.quoted(self.session));
        self.session.execute(&sql).await.map(drop).map_err(failed)
    }

    /// Deletes the entries of the unit with these committed steps, if all of its rows were
    /// restored.
    pub(super) async fn clean_up(&mut self, steps: Range<u64>) -> Result<(), Error> {
        if !self.rows("left", &steps).await?.is_empty() {
            return Ok(());
        }
        for state in ["removed", "begun"] {
            for start in steps.clone().step_by(ROWS_PER_DELETE) {
                let end = steps.end.min(start + ROWS_PER_DELETE as u64);
                let sql = format!("DELETE {}", self.source(state, &(start..end)));
                self.session.execute_with_retry(&sql).await.map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Returns a note on where to find the saved rows, if this undo restored a unit only partly.
    pub(super) async fn note(&mut self) -> Result<Option<String>, Error> {
        let exists = UNDO_ROWS.exists(self.session).await.map_err(failed)?;
        if !exists || self.rows("begun", &(0..u64::MAX)).await?.is_empty() {
            return Ok(None);
        }
        Ok(Some(format!(
            "some rows that change together came back only in part. So a row may be MISSING, or \
             there twice. These are the rows that the undo removed or could not write: SELECT \
             state, statement FROM {SCHEMA}.{} WHERE undo_id = '{}' AND statement <> ''",
            UNDO_ROWS.name, self.undo_id
        )))
    }

    /// Returns the plan row numbers of the entries in `state` within `steps`.
    async fn rows(&mut self, state: &str, steps: &Range<u64>) -> Result<Vec<u64>, Error> {
        let sql = format!("SELECT plan_row {}", self.source(state, steps));
        fetch_numbers(self.session, &sql, ReadMode::Retrying).await
    }

    fn source(&self, state: &str, Range { start, end }: &Range<u64>) -> String {
        format!(
            "FROM {} WHERE undo_id = {} AND state = '{state}' AND step >= {start} AND step < {end}",
            UNDO_ROWS.quoted(self.session),
            self.session.text_literal(self.undo_id)
        )
    }
}

/// Builds an INSERT for one copy of the row that `removal` deletes or overwrites.
fn insert_of_removed(removal: &GuardedChange) -> String {
    let mut insert = GuardedChange { copies: 1, guard: Guard::Row, ..removal.clone() };
    insert.wanted = insert.expected.take();
    let mut open = GuardedGroups::new(None);
    let mut groups = open.add(insert, 0);
    groups.extend(open.finish());
    groups.iter().map(|group| group.statement()).collect()
}
