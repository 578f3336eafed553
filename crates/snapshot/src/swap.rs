//! Puts a copy in the place of a table, with the table's triggers and the foreign keys from and to
//! it.
//!
//! RENAME takes these along with the old table, while grants stay with the name:
//! <https://dev.mysql.com/doc/refman/8.4/en/rename-table.html>. So a swap notes them first, and
//! creates them again.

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
    /// The name of the copy. As long as it exists, nothing has changed.
    copy: String,
    /// They take effect together.
    renames: Vec<String>,
    /// They may fail, because they may have run before.
    removals: Vec<String>,
    /// The statements for each foreign key, trigger or index. The last one creates it.
    additions: Vec<Vec<String>>,
}

/// How a swap has ended.
#[derive(Debug)]
pub enum SwapOutcome {
    /// The copy has the table's name. The errors are those of keys and triggers that it did not
    /// get.
    Done(Vec<Error>),
    /// Nothing has changed, for example because a reader holds the table.
    Refused(Error),
}

impl Swap {
    /// Reads what belongs to `table`. `copy` is in the same database.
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
            // The names of the replicated indexes begin with that of the table.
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

    /// Does what is left of the swap. Nobody may write the table meanwhile. This uses up the
    /// session's settings.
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
                    // TiDB may report an error of a DDL that goes on.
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
