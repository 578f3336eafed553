//! Checks that a swap can preserve all objects attached to a table, and plans its steps.

use std::collections::BTreeSet;

use binlog_catalog::TableRef;
use binlog_sql_client::names::{double_quote, sqlite_table_name};
use binlog_sql_client::{DbKind, definitions, literal};
use binlog_types::TableId;

use super::blueprint::Blueprint;
use super::error::SwapError;
use super::foreign_keys::{self, ForeignKey, fits, fits_any_child, may_be_parent, missing_grant};
use super::names::TableName;
use super::old_table::OldTable;
use super::session::SwapSession;
use super::steps::Swap;
use super::triggers::Trigger;

/// Where a swap keeps the table that it replaces.
#[derive(Clone, Debug)]
pub struct Keep {
    /// The database.
    pub database: String,
    /// The table's name there.
    pub name: String,
    /// True: keep the table unless it is empty and has the copy's definition. False: keep it only
    /// if it has something that the copy is missing (see [`Blueprint::lost`]).
    pub for_its_rows: bool,
}

/// A table, its copy, and the metadata about them that is slow to obtain.
#[derive(Debug)]
pub struct SwapPlanner<'a> {
    session: &'a mut SwapSession,
    copy: &'a TableRef,
    table: &'a TableRef,
    name: TableName,
    blueprint: &'a Blueprint,
    children: Vec<TableName>,
    /// The triggers that are known to fit the copy, by their statements.
    rehearsed: BTreeSet<String>,
}

impl<'a> SwapPlanner<'a> {
    /// Checks that `copy` can replace `table`. Both must be in the same database, and the copy must
    /// have no concurrent writers.
    ///
    /// # Errors
    /// If the downstream fails, or a swap would lose something.
    pub async fn check(
        session: &'a mut SwapSession,
        copy: &'a TableRef,
        table: &'a TableRef,
        blueprint: &'a Blueprint,
    ) -> Result<Self, SwapError> {
        let mut planner = SwapPlanner {
            session,
            copy,
            table,
            name: TableName::of(table),
            blueprint,
            children: Vec::new(),
            rehearsed: BTreeSet::new(),
        };
        if planner.session.kind() != DbKind::Sqlite && planner.session.has(&planner.name).await? {
            planner.check_foreign_keys().await?;
            for trigger in Trigger::all_of(planner.session, &planner.name).await? {
                trigger.rehearse(planner.session, &TableName::of(copy)).await?;
                planner.rehearsed.insert(trigger.create);
            }
        }
        Ok(planner)
    }

    /// Drops the trigger that an interrupted [`SwapPlanner::check`] may have left on a copy. Call
    /// this before writing to that copy.
    ///
    /// # Errors
    /// If the downstream fails.
    pub async fn clear(session: &mut SwapSession, copy: &TableRef) -> Result<(), SwapError> {
        if matches!(session.kind(), DbKind::MySql | DbKind::MariaDb) {
            session.run(&format!("DROP TRIGGER IF EXISTS {}", TableName::of(copy))).await?;
        }
        Ok(())
    }

    async fn check_foreign_keys(&mut self) -> Result<(), SwapError> {
        // A key that appears between these reads is then known, and not taken for a hidden one.
        let references = self.references_in_tidb().await?;
        self.children = foreign_keys::children(self.session, &self.name).await?;
        let keys = self.foreign_keys().await?;
        if references.len() > self.count_references(&keys)
            && references == self.references_in_tidb().await?
        {
            return Err(SwapError::CannotKeep(format!(
                "a copy would lose the foreign key of a table that the drainer's account may not \
                 alter. Grant it ALTER on each of these: {}",
                references.join("; ")
            )));
        }
        for key in &keys {
            if let Some(grant) = missing_grant(self.session, "REFERENCES", &key.parent).await? {
                return Err(SwapError::CannotKeep(format!(
                    "a copy would lose the foreign key {}. Run in the downstream: {grant}",
                    key.name
                )));
            }
        }
        if self.blueprint.is_redefined { self.check_columns(&keys).await } else { Ok(()) }
    }

    /// Checks that the foreign keys fit the copy's columns and indexes.
    async fn check_columns(&mut self, keys: &[ForeignKey]) -> Result<(), SwapError> {
        let old = self.session.describe(&self.name).await?;
        let new = self.session.describe(&TableName::of(self.copy)).await?;
        let misfit = keys.iter().find(|key| {
            !key.columns_in(&self.name).iter().all(|columns| fits(columns, &old, &new))
        });
        let key = if let Some(key) = misfit {
            format!("the foreign key {} of {}", key.name, key.child)
        } else if !fits_any_child(&old, &new) && self.has_hidden_child(keys).await? {
            "the foreign key of a table that the drainer's account may not alter".to_owned()
        } else {
            return Ok(());
        };
        Err(SwapError::CannotKeep(format!(
            "a copy would lose {key}, because the upstream has other columns or indexes. Drop that \
             key in the downstream"
        )))
    }

    /// Whether a key refers to the table that is not among the `known` ones.
    async fn has_hidden_child(&mut self, known: &[ForeignKey]) -> Result<bool, SwapError> {
        if self.session.kind() == DbKind::TiDb {
            // There, each hidden child has been refused already.
            return Ok(false);
        }
        if known.is_empty() {
            return may_be_parent(self.session, &self.name).await;
        }
        if foreign_keys::count_in_innodb(self.session, &self.name).await? == known.len() {
            return Ok(false);
        }
        // The swap of a parent or a child may be moving a key.
        self.children = foreign_keys::children(self.session, &self.name).await?;
        if self.foreign_keys().await? != known {
            return Err(SwapError::Busy("a change of the table's keys".to_owned()));
        }
        Ok(true)
    }

    /// Reads the table's foreign keys, and the keys of its children that refer to it.
    async fn foreign_keys(&mut self) -> Result<Vec<ForeignKey>, SwapError> {
        let shown = self.session.show(&self.name).await?.unwrap_or_default();
        if self.blueprint.outline.as_ref().is_some_and(|outline| *outline != shown.outline()) {
            return Err(SwapError::Redefined);
        }
        let mut keys = ForeignKey::all_in(&self.name, &shown);
        for child in &self.children {
            let shown = self.session.show(child).await?.unwrap_or_default();
            let all = ForeignKey::all_in(child, &shown).into_iter();
            keys.extend(all.filter(|key| key.parent.matches(&self.name)));
        }
        Ok(keys)
    }

    async fn references_in_tidb(&mut self) -> Result<Vec<String>, SwapError> {
        if self.session.kind() != DbKind::TiDb {
            return Ok(Vec::new());
        }
        foreign_keys::references_in_tidb(self.session, &self.name).await
    }

    fn count_references(&self, keys: &[ForeignKey]) -> usize {
        keys.iter().filter(|key| key.parent.matches(&self.name)).count()
    }

    /// Checks for anything that would block the swap once its rename has started. Read-only.
    ///
    /// # Errors
    /// [`SwapError::Busy`] if a reader would block it.
    pub async fn expect_no_reader(&mut self) -> Result<(), SwapError> {
        match self.session.kind() {
            // MySQL's RENAME locks the children itself. SQLite's readers block nobody.
            DbKind::MySql | DbKind::Sqlite => Ok(()),
            DbKind::MariaDb => self.lock_children().await,
            DbKind::TiDb => self.wait_for_tidb().await,
        }
    }

    async fn lock_children(&mut self) -> Result<(), SwapError> {
        for child in &self.children {
            // This gets the lock, and then fails because the name is taken.
            let result = self.session.run(&format!("RENAME TABLE {child} TO {child}")).await;
            if let Err(busy @ SwapError::Busy(_)) = result {
                return Err(busy);
            }
        }
        Ok(())
    }

    async fn wait_for_tidb(&mut self) -> Result<(), SwapError> {
        for table in [&self.name].into_iter().chain(&self.children) {
            let Some(TableId(id)) = self.session.read(definitions::table_id, table).await? else {
                continue;
            };
            // This shows the transactions of other accounts only with the PROCESS privilege, and
            // fails in a TiDB without metadata locks. The rename copes with both.
            let old_readers = format!(
                "SELECT 1 FROM information_schema.cluster_tidb_trx WHERE FIND_IN_SET('{id}', \
                 related_table_ids) AND TIDB_PARSE_TSO(id) < NOW(3) - INTERVAL 0.5 SECOND"
            );
            let found = self.session.sql.fetch_in_transaction(&old_readers).await;
            if found.is_ok_and(|rows| !rows.is_empty()) {
                return Err(SwapError::reader());
            }
        }
        // A DDL that changes nothing waits here, before the pause, if TiDB's queue is blocked.
        let copy = TableName::of(self.copy);
        let comment = literal::text(&self.session.read(definitions::table_comment, &copy).await?);
        self.session.run(&format!("ALTER TABLE {copy} COMMENT = {comment}")).await
    }

    /// Plans the steps for the table's current state. This takes only a few short queries.
    ///
    /// # Errors
    /// If the downstream fails, or the table has changed since the check.
    pub async fn plan(mut self, keep: &Keep) -> Result<Swap, SwapError> {
        let TableName { database, name: copy } = TableName::of(self.copy);
        let mut old = OldTable {
            name: TableName::new(&database, &format!("{copy}_old")),
            successor: self.name.clone(),
            keep_as: None,
            foreign_keys: Vec::new(),
            checks: self.blueprint.checks.clone(),
        };
        let mut swap = Swap { database, copy, ..Swap::default() };
        let exists = self.session.has(&self.name).await?;
        if exists && self.is_worth_keeping(keep).await? {
            old.keep_as = Some(TableName::new(&keep.database, &keep.name));
        }
        if self.session.kind() == DbKind::Sqlite {
            if exists {
                self.plan_in_sqlite(&mut swap, &old).await?;
            }
            swap.renames.extend(binlog_sink::bulk::sqlite_rename(self.copy, self.table));
        } else if exists {
            self.plan_in_server(&mut swap, &mut old).await?;
        } else {
            swap.renames.push(format!(
                "RENAME TABLE {} TO {}",
                TableName::of(self.copy),
                self.name
            ));
        }
        swap.old_table = (exists || !old.checks.is_empty()).then(|| Box::new(old));
        Ok(swap)
    }

    async fn is_worth_keeping(&mut self, keep: &Keep) -> Result<bool, SwapError> {
        if !keep.for_its_rows {
            return Ok(!self.blueprint.lost.is_empty());
        }
        let has_rows = self.session.sql.has_rows(&self.name.database, &self.name.name);
        Ok(self.blueprint.is_redefined || has_rows.await?)
    }

    async fn plan_in_server(
        &mut self,
        swap: &mut Swap,
        old: &mut OldTable,
    ) -> Result<(), SwapError> {
        let changed = || SwapError::Busy("a change of the table's keys or triggers".to_owned());
        old.foreign_keys = self.foreign_keys().await?;
        if self.references_in_tidb().await?.len() > self.count_references(&old.foreign_keys) {
            return Err(changed());
        }
        for Trigger { name, mut setup, create } in Trigger::all_of(self.session, &self.name).await?
        {
            if !self.rehearsed.contains(&create) {
                return Err(changed());
            }
            swap.removals.push(format!("DROP TRIGGER IF EXISTS {name}"));
            setup.push(create);
            swap.additions.push(setup);
        }
        let table = &self.name;
        let copy = TableName::of(self.copy);
        swap.renames.push(format!("RENAME TABLE {table} TO {}, {copy} TO {table}", old.name));
        Ok(())
    }

    async fn plan_in_sqlite(&mut self, swap: &mut Swap, old: &OldTable) -> Result<(), SwapError> {
        let table = sqlite_table_name(&self.name.database, &self.name.name);
        let sql = format!(
            "SELECT type, name, sql FROM sqlite_master WHERE tbl_name = {} COLLATE NOCASE \
             AND type IN ('index', 'trigger') AND sql IS NOT NULL",
            self.session.sql.text_literal(&table)
        );
        for row in self.session.rows(&sql).await? {
            let [kind, name, create] = row.as_slice() else { continue };
            swap.renames.push(format!("DROP {kind} {}", double_quote(name)));
            // The copy has the replicated indexes, whose names begin with the table's name.
            if kind == "trigger" || !name.starts_with(&format!("{table}.")) {
                swap.additions.push(vec![create.clone()]);
            }
        }
        let old = self.session.quoted(&old.name);
        swap.renames.push(format!("ALTER TABLE {} RENAME TO {old}", double_quote(&table)));
        Ok(())
    }
}
