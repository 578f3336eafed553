//! The persisted steps of a swap, and their execution.

use binlog_sql_client::error_class::{ErrorClass, classify};
use binlog_sql_client::{DbKind, Error};
use serde::{Deserialize, Serialize};

use super::error::{ADVICE, SwapError};
use super::names::TableName;
use super::old_table::{OldTable, SwapReport};
use super::session::{Renamed, SwapSession};

/// The steps of a swap. Save them before [`Swap::run`], and run them again after a crash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Swap {
    pub(super) database: String,
    /// The temporary name of the copy. While a table has this name, the renames have not happened.
    pub(super) copy: String,
    /// The statements that give the copy the table's name. They take effect atomically.
    pub(super) renames: Vec<String>,
    /// The statements that drop the triggers. Their permanent errors are ignored, because they may
    /// have run before a crash.
    pub(super) removals: Vec<String>,
    /// One list of statements for each trigger, and in SQLite for each index. The last statement
    /// creates the object, and the others prepare the session.
    pub(super) additions: Vec<Vec<String>>,
    /// `None`: nothing is left to do. In format 1, the two lists above did all the work.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) old_table: Option<Box<OldTable>>,
}

/// The outcome of the first phase of a swap.
#[derive(Debug)]
pub enum SwapOutcome {
    /// The copy has the table's name.
    Done {
        /// The error for each trigger that could not be recreated.
        problems: Vec<String>,
        /// False if some TiDB servers may not know the new name yet.
        is_confirmed: bool,
    },
    /// Nothing has changed, for example because a reader holds a lock on the table.
    Refused(SwapError),
}

impl Swap {
    /// Renames the tables and moves the triggers. The table must have no concurrent writers.
    ///
    /// # Errors
    /// If these steps may have been partially applied.
    pub async fn run(&self, session: &mut SwapSession) -> Result<SwapOutcome, SwapError> {
        let copy = TableName::new(&self.database, &self.copy);
        if session.kind() == DbKind::Sqlite {
            return self.run_in_sqlite(session, &copy).await;
        }
        let mut is_confirmed = session.kind() != DbKind::TiDb;
        if session.has(&copy).await? {
            match session.rename(&self.renames.join("; "), &copy).await {
                Ok(renamed) => is_confirmed = renamed == Renamed::Confirmed,
                Err(error) if may_still_happen(session.kind(), &error) => return Err(error),
                Err(error) => {
                    // The RENAME of a killed run may have come first.
                    if self.is_untouched(session).await? {
                        return Ok(SwapOutcome::Refused(error));
                    }
                }
            }
        }
        let problems = self.move_triggers(session).await?;
        Ok(SwapOutcome::Done { problems, is_confirmed })
    }

    /// Whether the table and the copy still have their original names. Reverts a partially applied
    /// rename. In TiDB, a rename may still be waiting in the DDL queue.
    ///
    /// # Errors
    /// If the downstream fails.
    pub async fn is_untouched(&self, session: &mut SwapSession) -> Result<bool, SwapError> {
        let copy = TableName::new(&self.database, &self.copy);
        // This waits for a RENAME that has locked the copy, and fails if that has succeeded.
        let barrier = format!("SELECT 1 FROM {} LIMIT 0", session.quoted(&copy));
        if let Err(error) = session.rows(&barrier).await
            && error.is_retryable()
        {
            return Err(error.into());
        }
        let has_copy = session.has(&copy).await?;
        if has_copy && let Some(old_table) = &self.old_table {
            old_table.undo_half_rename(session).await?;
        }
        Ok(has_copy)
    }

    /// SQLite does all in one transaction.
    async fn run_in_sqlite(
        &self,
        session: &mut SwapSession,
        copy: &TableName,
    ) -> Result<SwapOutcome, SwapError> {
        if session.has(copy).await? {
            if let Err(error) = session.run("BEGIN IMMEDIATE").await {
                return Ok(SwapOutcome::Refused(error));
            }
            let statements = [self.renames.clone(), self.additions.concat()].concat();
            if let Err(error) = run_all(session, &statements).await {
                // This fails if the error has ended the transaction already.
                drop(session.run("ROLLBACK").await);
                let refusal = SwapError::from(error).would_lose("an index or a trigger", ADVICE);
                return Ok(SwapOutcome::Refused(refusal));
            }
            session.run("COMMIT").await?;
        }
        Ok(SwapOutcome::Done { problems: Vec::new(), is_confirmed: true })
    }

    /// Waits for readers, because a trigger must miss no row.
    async fn move_triggers(&self, session: &mut SwapSession) -> Result<Vec<String>, SwapError> {
        for sql in &self.removals {
            session.insist(&[], sql).await?;
        }
        let mut problems = Vec::new();
        for statements in &self.additions {
            let Some((create, setup)) = statements.split_last() else { continue };
            if let Some(error) = session.insist(setup, create).await? {
                tracing::error!(
                    %error,
                    statements = statements.join("; "),
                    "a copy is missing a key or a trigger of its table"
                );
                problems.push(error.to_string());
            }
        }
        Ok(problems)
    }

    /// Moves the constraints, and keeps or drops the old table. The table may be written
    /// concurrently.
    ///
    /// # Errors
    /// If a reader blocks it, or the downstream is unavailable. The caller should then retry.
    pub async fn finish(&self, session: &mut SwapSession) -> Result<SwapReport, SwapError> {
        match &self.old_table {
            Some(old_table) => old_table.retire(session).await,
            None => Ok(SwapReport::default()),
        }
    }

    /// Whether [`Swap::finish`] has to move foreign keys.
    pub fn has_foreign_keys(&self) -> bool {
        self.old_table.as_ref().is_some_and(|old| !old.foreign_keys.is_empty())
    }

    /// Whether [`Swap::finish`] moves a foreign key from or to this table.
    pub fn moves_key_of(&self, database: &str, table: &str) -> bool {
        let table = TableName::new(database, table);
        let mut keys = self.old_table.iter().flat_map(|old| &old.foreign_keys);
        keys.any(|key| key.child.matches(&table) || key.parent.matches(&table))
    }
}

/// Whether a statement may take effect despite `error`. TiDB runs a DDL in the background.
fn may_still_happen(kind: DbKind, error: &SwapError) -> bool {
    match error {
        _ if kind == DbKind::TiDb => error.is_retryable(),
        SwapError::Database(error) => classify(error.cause()) == ErrorClass::ConnectionLost,
        _ => false,
    }
}

async fn run_all(session: &mut SwapSession, statements: &[String]) -> Result<(), Error> {
    for sql in statements {
        session.sql.execute(sql).await?;
    }
    Ok(())
}
