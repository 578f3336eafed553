//! Replaces a table with its copy. Keeps the table's triggers, and its incoming and outgoing
//! foreign keys.
//!
//! RENAME moves triggers and foreign keys along with the old table, while grants stay with the
//! name: <https://dev.mysql.com/doc/refman/8.4/en/rename-table.html>. So a swap reads the triggers
//! and foreign keys first, and recreates them after the rename.

use binlog_catalog::TableRef;
use binlog_catalog::sql::tokens;
use binlog_database::error_class::{ErrorClass, classify};
use binlog_database::names::{backtick, mysql_table, sqlite_table_name};
use binlog_database::{Error, Session, literal};
use serde::{Deserialize, Serialize};

use crate::definition::is_foreign_key;

/// The steps of a swap. Save them before [`Swap::run`], and run them again after a crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Swap {
    database: String,
    /// The temporary name of the copy. While a table has this name, the renames have not happened.
    copy: String,
    /// The statements that give the copy the table's name. They take effect atomically.
    renames: Vec<String>,
    /// The statements that drop the old table, foreign keys and triggers. Their permanent errors
    /// are ignored, because they may have run before a crash.
    removals: Vec<String>,
    /// One list of statements for each foreign key, trigger or index to recreate. The last
    /// statement creates the object, and the others prepare the session.
    additions: Vec<Vec<String>>,
}

/// How a swap has ended.
#[derive(Debug)]
pub enum SwapOutcome {
    /// The copy has the table's name. Contains an error for each key or trigger that could not be
    /// recreated.
    Done(Vec<Error>),
    /// Nothing has changed, for example because a reader holds a lock on the table.
    Refused(Error),
}

impl Swap {
    /// Plans the statements that replace `table` with `copy`. Both must be in the same database.
    ///
    /// # Errors
    /// If the destination cannot be read.
    pub async fn plan(
        session: &mut Session,
        copy: &TableRef,
        table: &TableRef,
    ) -> Result<Self, Error> {
        let database = &*table.schema;
        let name = table.table.name.as_str();
        let new = session.quoted_table_name(database, &copy.table.name);
        let target = session.quoted_table_name(database, name);
        let old = session.quoted_table_name(database, &format!("{}_old", copy.table.name));
        let mut swap = Swap {
            database: database.to_owned(),
            copy: copy.table.name.clone(),
            renames: Vec::new(),
            removals: Vec::new(),
            additions: Vec::new(),
        };
        if session.is_sqlite() {
            swap.renames.push(format!("DROP TABLE IF EXISTS {target}"));
            swap.renames.extend(binlog_sink::bulk::sqlite_rename(copy, table));
            // Recreate only the triggers and the user's own indexes. The copy already has the
            // replicated indexes, whose names begin with the table's name.
            let sql = format!(
                "SELECT sql FROM sqlite_master WHERE tbl_name = {} \
                 AND (type = 'trigger' OR type = 'index' AND instr(name, tbl_name || '.') <> 1)",
                session.text_literal(&sqlite_table_name(database, name))
            );
            let rows = session.fetch_texts(&sql).await?;
            for create in rows.into_iter().flatten().flatten() {
                swap.additions.push(vec![create]);
            }
        } else if session.has_table(database, name).await? {
            swap.renames.push(format!("RENAME TABLE {target} TO {old}, {new} TO {target}"));
            swap.plan_foreign_keys(session, name).await?;
            swap.removals.push(format!("DROP TABLE IF EXISTS {old}"));
            swap.plan_triggers(session, name).await?;
        } else {
            swap.renames.push(format!("RENAME TABLE {new} TO {target}"));
        }
        Ok(swap)
    }

    async fn plan_foreign_keys(&mut self, session: &mut Session, name: &str) -> Result<(), Error> {
        let sql = format!(
            "SELECT DISTINCT table_schema, table_name FROM information_schema.key_column_usage \
             WHERE referenced_table_schema = {} AND referenced_table_name = {}",
            literal::text(&self.database),
            literal::text(name)
        );
        let own = vec![Some(self.database.clone()), Some(name.to_owned())];
        // Visit the tables that reference this one, and then the table itself.
        let mut tables = session.fetch_texts(&sql).await?;
        tables.retain(|table| *table != own);
        tables.push(own.clone());
        let reference = format!("{} (", backtick(name)).to_lowercase();
        for row in &tables {
            let [Some(database), Some(table)] = row.as_slice() else { continue };
            let table = mysql_table(database, table);
            let shown = session.fetch_texts(&format!("SHOW CREATE TABLE {table}")).await?;
            let lines = shown.iter().filter_map(|row| row.get(1)?.as_deref()).flat_map(str::lines);
            for line in lines.filter(|line| is_foreign_key(line)) {
                if *row != own && !line.to_lowercase().contains(&reference) {
                    continue;
                }
                let key = tokens(line).nth(1).map(|key| key.text).unwrap_or_default();
                self.removals.push(format!("ALTER TABLE {table} DROP FOREIGN KEY {key}"));
                let add = format!("ALTER TABLE {table} ADD {}", line.trim().trim_end_matches(','));
                self.additions.push(vec![format!("USE {}", backtick(database)), add]);
            }
        }
        Ok(())
    }

    async fn plan_triggers(&mut self, session: &mut Session, name: &str) -> Result<(), Error> {
        let sql = format!(
            "SELECT trigger_name FROM information_schema.triggers \
             WHERE event_object_schema = {} AND event_object_table = {} ORDER BY action_order",
            literal::text(&self.database),
            literal::text(name)
        );
        for trigger in session.fetch_texts(&sql).await?.concat() {
            let trigger = mysql_table(&self.database, &trigger.unwrap_or_default());
            let shown =
                session.fetch_texts(&format!("SHOW CREATE TRIGGER {trigger}")).await?.concat();
            if let [_, Some(mode), Some(create), ..] = shown.as_slice() {
                self.removals.push(format!("DROP TRIGGER IF EXISTS {trigger}"));
                let set_mode = format!("SET SESSION sql_mode = {}", literal::text(mode));
                self.additions.push(vec![
                    format!("USE {}", backtick(&self.database)),
                    set_mode,
                    create.clone(),
                ]);
            }
        }
        Ok(())
    }

    /// Runs the swap, or finishes it after a crash. Nobody may write to the table meanwhile.
    /// Consumes the session, because the swap changes its settings.
    ///
    /// # Errors
    /// If the swap may be half done.
    pub async fn run(&self, mut session: Session) -> Result<SwapOutcome, Error> {
        let has_copy = session.has_table(&self.database, &self.copy).await?;
        if session.is_sqlite() && !has_copy {
            // SQLite swaps in one transaction, so nothing is left to do.
            return Ok(SwapOutcome::Done(Vec::new()));
        }
        if has_copy {
            if session.is_sqlite() {
                // Without this, SQLite refuses the rename while a view lacks its table.
                session.execute("PRAGMA legacy_alter_table = ON").await?;
                session.execute("BEGIN IMMEDIATE").await?;
            } else {
                // Give up soon, because new readers queue up behind a waiting RENAME.
                session.execute("SET SESSION lock_wait_timeout = 1").await?;
            }
            match run_all(&mut session, &self.renames).await {
                Err(error) if classify(error.cause()) != ErrorClass::ConnectionLost => {
                    // After a transient error, TiDB may still finish the DDL in the background.
                    let is_unchanged = !session.is_tidb() || !error.is_retryable();
                    session.close().await;
                    return if is_unchanged { Ok(SwapOutcome::Refused(error)) } else { Err(error) };
                }
                result => result?,
            }
        }
        if !session.is_sqlite() {
            session.execute("SET SESSION lock_wait_timeout = DEFAULT").await?;
        }
        for sql in &self.removals {
            if let Err(error) = session.execute(sql).await
                && error.is_retryable()
            {
                return Err(error);
            }
        }
        let mut failed_additions = Vec::new();
        for statements in &self.additions {
            if let Err(error) = run_all(&mut session, statements).await {
                if error.is_retryable() {
                    return Err(error);
                }
                tracing::error!(%error, statements = statements.join("; "), "a copy lacks a key or \
                    a trigger of its table");
                failed_additions.push(error);
            }
        }
        if session.is_sqlite() {
            session.execute("COMMIT").await?;
        }
        session.close().await;
        Ok(SwapOutcome::Done(failed_additions))
    }
}

async fn run_all(session: &mut Session, statements: &[String]) -> Result<(), Error> {
    for sql in statements {
        session.execute(sql).await?;
    }
    Ok(())
}
