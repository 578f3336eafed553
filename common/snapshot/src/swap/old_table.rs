//! The steps after the rename: moves the constraints, and keeps or drops the old table.
//!
//! Replication does not depend on these steps, and continues concurrently. Each step inspects the
//! downstream first, so all of them are idempotent and can be retried after a crash, or after being
//! blocked by a reader.

use binlog_sql_client::DbKind;
use binlog_sql_client::names::backtick;
use serde::{Deserialize, Serialize};

use super::checks::{Check, free_names};
use super::error::SwapError;
use super::foreign_keys::{ForeignKey, fits_any_child, may_be_parent};
use super::names::TableName;
use super::session::SwapSession;

/// The errors of MySQL and MariaDB for the DROP of a parent table.
const IS_PARENT: [u32; 3] = [1217, 1451, 3730];

/// The report from the final steps of a swap.
#[derive(Debug, Default)]
pub struct SwapReport {
    /// What no longer works as it did before the swap.
    pub problems: Vec<String>,
    /// What works, but has changed.
    pub notes: Vec<String>,
    /// The quoted name of the table that has the old rows.
    pub saved_in: Option<String>,
}

impl SwapReport {
    /// Notes a lasting error, so that the other steps still run.
    fn note_lasting_error<T: Default>(
        &mut self,
        result: Result<T, SwapError>,
    ) -> Result<T, SwapError> {
        match result {
            Err(error) if !error.is_retryable() => {
                self.problems.push(error.to_string());
                Ok(T::default())
            }
            result => result,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OldTable {
    /// Its name after the rename.
    pub(super) name: TableName,
    /// Its name before the rename, which is the copy's afterwards.
    pub(super) successor: TableName,
    /// `None`: drop it.
    pub(super) keep_as: Option<TableName>,
    pub(super) foreign_keys: Vec<ForeignKey>,
    pub(super) checks: Vec<Check>,
}

impl OldTable {
    pub(super) async fn retire(&self, session: &mut SwapSession) -> Result<SwapReport, SwapError> {
        let mut report = SwapReport::default();
        if session.kind() != DbKind::Sqlite {
            report.note_lasting_error(free_names(session, &self.name).await)?;
        }
        if !self.foreign_keys.is_empty() && !session.has(&self.successor).await? {
            report.problems.push(format!(
                "{} was renamed or dropped while its foreign keys moved. Check them",
                self.successor
            ));
        }
        for key in &self.foreign_keys {
            report.note_lasting_error(key.restore(session, &self.name).await)?;
        }
        report.note_lasting_error(self.remove(session).await)?;
        for check in &self.checks {
            let note =
                report.note_lasting_error(check.restore_name(session, &self.successor).await)?;
            report.notes.extend(note);
        }
        if let Some(kept) = &self.keep_as
            && session.has(kept).await?
        {
            report.saved_in = Some(session.quoted(kept));
        }
        Ok(report)
    }

    async fn remove(&self, session: &mut SwapSession) -> Result<(), SwapError> {
        if !session.has(&self.name).await? {
            // An earlier attempt may have ended between the DROP and this step.
            return self.adopt_children(session).await;
        }
        if may_be_parent(session, &self.name).await? {
            return self.remove_parent(session).await;
        }
        let old = session.quoted(&self.name);
        match (&self.keep_as, session.kind()) {
            (Some(kept), DbKind::Sqlite) => {
                let kept = session.quoted(kept);
                session.run(&format!("ALTER TABLE {old} RENAME TO {kept}")).await
            }
            (Some(kept), _) => session.run(&format!("RENAME TABLE {old} TO {kept}")).await,
            (None, DbKind::Sqlite) => session.run(&format!("DROP TABLE {old}")).await,
            (None, _) => self.drop_unless_parent(session).await,
        }
    }

    async fn drop_unless_parent(&self, session: &mut SwapSession) -> Result<(), SwapError> {
        let setup = ["SET foreign_key_checks = 1".to_owned()];
        session.run_after(&setup, &format!("DROP TABLE {}", self.name)).await
    }

    /// Removes a table that may have children which the account cannot see or alter. They follow
    /// each rename, so only a DROP parts them from it.
    async fn remove_parent(&self, session: &mut SwapSession) -> Result<(), SwapError> {
        let OldTable { name, successor, .. } = self;
        let left = SwapError::CannotKeep(format!(
            "a foreign key still refers to the old table, which is now called {name}. Let the key \
             refer to {successor}, and drop the old table"
        ));
        if session.kind() == DbKind::TiDb {
            return Err(left);
        }
        self.save_rows(session).await?;
        match self.drop_unless_parent(session).await {
            Err(error) if error.code().is_some_and(|code| IS_PARENT.contains(&code)) => {}
            result => return result,
        }
        if !fits_any_child(&session.describe(name).await?, &session.describe(successor).await?) {
            return Err(left);
        }
        session.run(&format!("DROP TABLE {name}")).await?;
        self.adopt_children(session).await
    }

    async fn save_rows(&self, session: &mut SwapSession) -> Result<(), SwapError> {
        let OldTable { name, keep_as: Some(kept), .. } = self else { return Ok(()) };
        let mut columns = session.describe(name).await?.columns;
        columns.retain(|column| column.is_writable());
        let columns = Vec::from_iter(columns.iter().map(|column| backtick(&column.name))).join(",");
        session.run(&format!("CREATE TABLE IF NOT EXISTS {kept} LIKE {name}")).await?;
        // The INSERT is one transaction. The lock waits for the INSERT of a killed run.
        if session.rows(&format!("SELECT 1 FROM {kept} LIMIT 1 FOR UPDATE")).await?.is_empty() {
            session
                .run(&format!("INSERT INTO {kept} ({columns}) SELECT {columns} FROM {name}"))
                .await?;
        }
        Ok(())
    }

    /// The keys that referred to a dropped table still have its name. The successor takes that name
    /// for the length of one statement, and the keys follow it back. This needs no privilege for
    /// the children.
    async fn adopt_children(&self, session: &mut SwapSession) -> Result<(), SwapError> {
        let OldTable { name, successor, .. } = self;
        if matches!(session.kind(), DbKind::Sqlite | DbKind::TiDb)
            || !session.has(successor).await?
        {
            return Ok(());
        }
        let there_and_back = format!("RENAME TABLE {successor} TO {name}, {name} TO {successor}");
        let result = session.run(&there_and_back).await;
        if result.is_err() {
            self.undo_half_rename(session).await?;
        }
        result
    }

    /// If the second half of a RENAME gets no lock, MariaDB may also fail to undo the first.
    pub(super) async fn undo_half_rename(
        &self,
        session: &mut SwapSession,
    ) -> Result<(), SwapError> {
        let OldTable { name, successor, .. } = self;
        if session.has(successor).await? || !session.has(name).await? {
            return Ok(());
        }
        let refusal = session.insist(&[], &format!("RENAME TABLE {name} TO {successor}")).await?;
        refusal.map_or(Ok(()), Err)
    }
}
