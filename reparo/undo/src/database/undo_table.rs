//! The undo table, which records each undo in the database that it modifies. Every transaction of
//! an undo also updates its progress in this table, so after a crash or a lost connection, reparo
//! knows exactly what has been committed.
//!
//! The pumps also receive the binlogs of these transactions. Each one begins with the update of the
//! undo table, which contains the undo's ID and serves as the marker by which `-of-undo` finds all
//! changes of an undo.

use std::time::Duration;

use binlog_error::Error;
use binlog_error::undo::UndoError;
use binlog_sink::BEGIN_SQL;
use binlog_sql_client::{Destination, Session, literal};
use binlog_state_tables::own_tables::{LOCK_TIMEOUT_SECONDS, UNDO, lock_server};
use binlog_types::CommitTs;
use tokio::time::timeout;

use super::progress::{UndoProgress, selection_text};

/// After a signal, wait this long for the server to end the open transaction.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The SQL condition for an undo that has finished, but has skipped some rows.
const HAS_REST: &str = "state = 'finished' AND skipped_changes > 0";

/// The undo table, and the connection that the undo also uses to change the user's rows.
#[derive(Debug)]
pub(super) struct UndoTable {
    pub(super) session: Session,
    /// The quoted name of the table.
    name: String,
}

fn table_error(source: impl Into<binlog_sink::Error>) -> Error {
    UndoError::Table { source: source.into() }.into()
}

/// An undo that is being reverted, with its progress as last read.
#[derive(Debug)]
pub(super) struct TakenBack {
    pub(super) id: String,
    pub(super) done: u64,
    pub(super) skipped: u64,
    pub(super) is_interrupted: bool,
}

impl TakenBack {
    /// Whether the undo was interrupted and skipped every row up to then. This cannot be determined
    /// for a finished undo, whose `skipped` includes rows that it never planned.
    pub(super) fn has_only_skipped(&self) -> bool {
        self.is_interrupted && self.skipped >= self.done
    }
}

impl UndoTable {
    /// Connects without creating or locking anything.
    pub(super) async fn connect(database: &Destination) -> Result<Self, Error> {
        let session = Session::open(database).await.map_err(table_error)?;
        let name = UNDO.quoted(&session);
        Ok(UndoTable { session, name })
    }

    /// Creates the table if there is none, and locks the server against other undos and restores.
    ///
    /// # Errors
    /// [`Error::RestoreInProgress`] if another one is running.
    pub(super) async fn create_and_lock(&mut self) -> Result<(), Error> {
        UNDO.create(&mut self.session).await.map_err(table_error)?;
        self.lock().await
    }

    /// Locks the server, if this connection has not done so yet.
    pub(super) async fn lock(&mut self) -> Result<(), Error> {
        lock_server(&mut self.session, LOCK_TIMEOUT_SECONDS).await
    }

    async fn execute(&mut self, sql: &str) -> Result<u64, Error> {
        self.session.execute(sql).await.map_err(table_error)
    }

    async fn exists(&mut self) -> Result<bool, Error> {
        UNDO.exists(&mut self.session).await.map_err(table_error)
    }

    /// Returns the undos that are incomplete, but have committed some of their parts. The newest
    /// one comes first.
    pub(super) async fn read_unfinished(&mut self) -> Result<Vec<UndoProgress>, Error> {
        self.read("WHERE state = 'running' AND done_changes > 0 ORDER BY started_utc DESC").await
    }

    /// Returns the earlier undos of this selection that have finished, but have skipped some rows.
    pub(super) async fn read_runs_with_rest(
        &mut self,
        selection: &str,
    ) -> Result<Vec<UndoProgress>, Error> {
        self.read(&format!("WHERE {HAS_REST} AND {}", equals_selection(selection))).await
    }

    /// Returns the IDs of the runs of this selection that `-restart` has abandoned. If `restarts`
    /// is true, includes the incomplete runs, which this run is about to abandon.
    pub(super) async fn read_restarted(
        &mut self,
        selection: &str,
        restarts: bool,
    ) -> Result<Vec<String>, Error> {
        let states =
            format!("state = 'restarted' OR {restarts} AND (state = 'running' OR {HAS_REST})");
        let runs =
            self.read(&format!("WHERE ({states}) AND {}", equals_selection(selection))).await?;
        Ok(runs.into_iter().map(|run| run.id).collect())
    }

    async fn read(&mut self, clauses: &str) -> Result<Vec<UndoProgress>, Error> {
        let columns = "id, selection, through_ts, conflicts_through_ts, plan_digest, \
                       total_changes, done_changes, skipped_changes, take_back";
        let rows = UNDO.select(&mut self.session, columns, clauses).await.map_err(table_error)?;
        let unreadable = |row| UndoError::TableUnreadable { row: format!("{row:?}") }.into();
        rows.iter().map(|row| progress_of_row(row).ok_or_else(|| unreadable(row))).collect()
    }

    /// Whether an undo of these changes has changed rows, and is complete, interrupted or reverted.
    pub(super) async fn has_changed_rows(&mut self, selection: &str) -> Result<bool, Error> {
        if !self.exists().await? {
            return Ok(false);
        }
        let mut condition =
            format!("done_changes > 0 AND NOT ({HAS_REST}) AND {}", equals_selection(selection));
        // A restarted run must not prevent retrying the rows that its successor skipped.
        if !self.read_runs_with_rest(selection).await?.is_empty() {
            condition += " AND state <> 'restarted'";
        }
        let sql = format!("SELECT COUNT(*) FROM {} WHERE {condition}", self.name);
        Ok(self.session.fetch_number(&sql).await.map_err(table_error)? > 0)
    }

    /// Returns how many changes of an undo are done, and how many of them are skipped. Returns
    /// `None` if the undo table has no row with this id.
    ///
    /// Uses a locking read, because a transaction of a lost connection may still commit. Sends one
    /// request, so that a retry repeats all statements.
    pub(super) async fn read_done(&mut self, id: &str) -> Result<Option<(u64, u64)>, Error> {
        if !self.exists().await? {
            return Ok(None);
        }
        let sql = format!(
            "{BEGIN_SQL}; SELECT done_changes, skipped_changes FROM {} WHERE id = {} FOR UPDATE; \
             COMMIT",
            self.name,
            self.session.text_literal(id)
        );
        let rows = self.session.fetch_texts(&sql).await.map_err(table_error)?;
        let Some(row) = rows.first() else { return Ok(None) };
        let mut numbers = row.iter().map(|text| text.as_ref()?.parse::<u64>().ok());
        match (numbers.next().flatten(), numbers.next().flatten()) {
            (Some(done), Some(skipped)) => Ok(Some((done, skipped))),
            _ => Err(UndoError::TableUnreadable { row: format!("{row:?}") }.into()),
        }
    }

    /// Records the start of an undo. Also ends the following undos, so that they cannot resume:
    ///
    /// - running undos that have changed nothing;
    /// - with `may_repeat`, incomplete undos with the same selection;
    /// - the undo in `taken_back`, if it is incomplete.
    ///
    /// Some servers do not support `GET_LOCK`, so two undos may run this concurrently. Each inserts
    /// its own row before it looks for others, so at least one of them sees the other.
    ///
    /// # Errors
    /// [`UndoError::AlreadyRun`] if the same undo has already changed rows and `may_repeat` is
    /// false. [`UndoError::TakenOver`] if the undo to revert has made progress since it was read.
    pub(super) async fn save_start(
        &mut self,
        undo: &UndoProgress,
        taken_back: Option<&TakenBack>,
        may_repeat: bool,
    ) -> Result<(), Error> {
        let UndoProgress { id, through, conflicts_through, plan_digest, total, .. } = undo;
        let selection = text_literal(&undo.selection);
        let take_back = text_literal(&undo.take_back);
        let sql = format!(
            "INSERT INTO {} VALUES ('{id}', 'running', USER(), UTC_TIMESTAMP(), {selection}, \
             {through}, {conflicts_through}, '{plan_digest}', {total}, 0, 0, {take_back})",
            self.name
        );
        self.execute(&sql).await?;
        let result = self.end_other_undos(undo, taken_back, may_repeat).await;
        if result.is_err() {
            // If this fails, too, the next undo marks the row as abandoned.
            let sql =
                format!("ROLLBACK; UPDATE {} SET state = 'abandoned' WHERE id = '{id}'", self.name);
            let _ = self.session.execute(&sql).await;
        }
        result
    }

    async fn end_other_undos(
        &mut self,
        undo: &UndoProgress,
        taken_back: Option<&TakenBack>,
        may_repeat: bool,
    ) -> Result<(), Error> {
        let name = self.name.clone();
        let own_id = &undo.id;
        let selection = equals_selection(&undo.selection);
        self.execute(BEGIN_SQL).await?;
        // If another undo is committing its first part, this UPDATE waits for it. So it must run
        // before the check below.
        self.execute(&format!(
            "UPDATE {name} SET state = 'abandoned' WHERE state = 'running' AND done_changes = 0 \
             AND id <> '{own_id}'"
        ))
        .await?;
        if may_repeat {
            let sql = format!(
                "UPDATE {name} SET state = 'restarted' WHERE (state = 'running' OR {HAS_REST}) AND \
                 id <> '{own_id}' AND {selection}"
            );
            self.execute(&sql).await?;
        } else {
            // A no-op UPDATE counts the latest committed rows. A SELECT could read the
            // transaction's older snapshot.
            let has_run = format!("done_changes > 0 AND state <> 'restarted' AND {selection}");
            let sql = format!("UPDATE {name} SET state = state WHERE {has_run}");
            if self.execute(&sql).await? > undo.earlier_runs.len() as u64 {
                return Err(
                    UndoError::AlreadyRun { selection: selection_text(&undo.selection) }.into()
                );
            }
        }
        if let Some(taken_back) = taken_back {
            self.abandon(taken_back).await?;
        }
        self.execute("COMMIT").await.map(drop)
    }

    /// Marks an undo that is being reverted as abandoned, if it is incomplete.
    ///
    /// # Errors
    /// [`UndoError::TakenOver`] if it has made progress since it was read.
    pub(super) async fn abandon(&mut self, undo: &TakenBack) -> Result<(), Error> {
        let sql = format!(
            "UPDATE {} SET state = IF(state IN ('running', 'restarted') OR {HAS_REST}, \
             'abandoned', state) WHERE id = {} AND done_changes = {}",
            self.name,
            self.session.text_literal(&undo.id),
            undo.done
        );
        match self.execute(&sql).await? {
            0 => Err(UndoError::TakenOver.into()),
            _ => Ok(()),
        }
    }

    /// Begins a transaction of the undo, and writes the progress `after` as its first change.
    ///
    /// # Errors
    /// [`UndoError::TakenOver`] if the saved progress differs from `before`, or the undo is no
    /// longer marked as running.
    pub(super) async fn begin_part(
        &mut self,
        before: &UndoProgress,
        after: &UndoProgress,
    ) -> Result<(), Error> {
        self.execute(BEGIN_SQL).await?;
        let state = if after.is_finished() { "finished" } else { "running" };
        let sql = format!(
            "UPDATE {} SET state = '{state}', done_changes = {} WHERE id = {} AND state = \
             'running' AND done_changes = {}",
            self.name,
            after.done,
            self.session.text_literal(&before.id),
            before.done
        );
        match self.execute(&sql).await? {
            1 => Ok(()),
            _ => Err(UndoError::TakenOver.into()),
        }
    }

    /// Commits a transaction of the undo. On success, sets `undo` to `after`.
    pub(super) async fn commit_part(
        &mut self,
        undo: &mut UndoProgress,
        after: &UndoProgress,
    ) -> Result<(), Error> {
        let skipped = after.skipped + if after.is_finished() { after.left_out } else { 0 };
        if skipped != undo.skipped {
            let id = self.session.text_literal(&undo.id);
            self.execute(&format!(
                "UPDATE {} SET skipped_changes = {skipped} WHERE id = {id}",
                self.name
            ))
            .await?;
        }
        undo.unconfirmed = after.done - undo.done;
        self.execute("COMMIT").await?;
        undo.clone_from(after);
        Ok(())
    }

    /// Rolls back after an error, and reloads the progress into `undo`. The transaction may have
    /// committed despite the error.
    pub(super) async fn settle(&mut self, undo: &mut UndoProgress) -> Result<(), Error> {
        // Ignore errors: if the connection is lost, the next statement reconnects, and the server
        // ends the old connection first.
        let _ = self.session.execute("ROLLBACK").await;
        let (done, skipped) = self.read_done(&undo.id).await?.ok_or(UndoError::TakenOver)?;
        undo.done = done;
        undo.skipped = skipped;
        undo.unconfirmed = 0;
        Ok(())
    }

    /// Like [`UndoTable::settle`], after a signal. The connection may be in the middle of a
    /// statement.
    ///
    /// # Errors
    /// [`UndoError::Signal`] if the undo is not complete.
    pub(super) async fn settle_after_signal(
        &mut self,
        undo: &mut UndoProgress,
    ) -> Result<(), Error> {
        self.session.abandon_statement();
        // If `settle` fails after COMMIT was sent, `undo.unconfirmed` stays set. If COMMIT was not
        // sent, the server rolls back.
        let _ = timeout(SETTLE_TIMEOUT, self.settle(undo)).await;
        if undo.is_finished() { Ok(()) } else { Err(UndoError::Signal.into()) }
    }
}

/// Reads a row of the table, with the columns in the order of [`UndoTable::read`].
fn progress_of_row(row: &[Option<String>]) -> Option<UndoProgress> {
    let [id, selection, through, conflicts_through, plan_digest, total, done, skipped, take_back] =
        row
    else {
        return None;
    };
    let number = |text: &Option<String>| text.as_ref()?.parse::<u64>().ok();
    let progress = UndoProgress {
        id: id.clone()?,
        selection: selection.clone()?,
        through: CommitTs::new(number(through)?),
        conflicts_through: CommitTs::new(number(conflicts_through)?),
        plan_digest: plan_digest.clone()?,
        total: number(total)?,
        done: number(done)?,
        skipped: number(skipped)?,
        take_back: take_back.clone()?,
        ..UndoProgress::default()
    };
    (progress.done <= progress.total).then_some(progress)
}

/// Returns a SQL condition that compares the selection byte for byte.
fn equals_selection(selection: &str) -> String {
    format!("HEX(selection) = '{}'", hex_digits(selection))
}

/// Returns `text` as a SQL expression whose meaning does not depend on server settings.
fn text_literal(text: &str) -> String {
    format!("CONVERT(X'{}' USING utf8mb4)", hex_digits(text))
}

fn hex_digits(text: &str) -> String {
    let mut hex = String::new();
    literal::push_hex_digits(&mut hex, text.as_bytes());
    hex
}

#[cfg(test)]
mod fuzz {
    use super::*;
    use crate::drive;
    use crate::text_row::row_of;

    fn undo_row(data: &[u8]) {
        let Some(undo) = progress_of_row(&row_of(data)) else { return };
        assert!(
            undo.total.checked_sub(undo.done).is_some(),
            "a resumed undo counts its remaining changes"
        );
        let _ = (
            selection_text(&undo.selection),
            undo.explain(UndoError::Signal.into(), "").to_string(),
        );
    }

    #[test]
    fn no_row_of_the_undo_table_makes_reparo_panic() {
        let real = b"a1\tafter 471404056896339968, through 471404056896339999, tables \
                    a.b\t9\t10\tf0\t30\t20\t1\treparo undo";
        assert!(progress_of_row(&row_of(real)).is_some());
        drive::drive(&[("undo_row", undo_row)], &[real.to_vec()]);
    }
}
