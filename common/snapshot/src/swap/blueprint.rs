//! Gives an empty copy the indexes, constraints and options of the downstream table that it will
//! replace.

use std::collections::BTreeSet;

use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::tokens;
use binlog_catalog::{Column, Index, Table, TableRef};
use binlog_sql_client::names::{backtick, sqlite_table_name};
use binlog_sql_client::shown_table::{Kind, Part, ShownTable};
use binlog_sql_client::{DbKind, definitions};
use serde::{Deserialize, Serialize};

use super::checks::{Check, free_names};
use super::error::{ADVICE, SwapError};
use super::names::TableName;
use super::session::SwapSession;
use super::tidb_options;
use crate::definition::next_auto_increment;

/// The upstream definitions of a table.
#[derive(Debug)]
pub struct SourceDefinitions {
    /// The output of SHOW CREATE TABLE.
    pub present: String,
    /// The same output from before the downstream missed a DDL. Anything that the table had then
    /// was not added by the user, and is dropped if it no longer exists upstream.
    pub earlier: Vec<String>,
    /// Whether a sink created the downstream table without the upstream CREATE TABLE statement.
    pub is_placeholder: bool,
}

impl SourceDefinitions {
    fn earlier_tables(&self) -> Vec<ShownTable> {
        self.earlier.iter().filter_map(|text| ShownTable::parse(text)).collect()
    }

    fn had(&self, kind: Kind, name: &str) -> bool {
        self.earlier_tables().iter().any(|table| table.find(kind, name).is_some())
    }
}

/// How a copy relates to the table that it will replace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blueprint {
    /// User additions to the table that the copy does not preserve, such as `column note`.
    pub lost: Vec<String>,
    /// Whether the copy has the source's columns in place of the table's.
    pub(super) is_redefined: bool,
    /// The table's [`ShownTable::outline`] at the creation of the copy. `None`: unknown.
    pub(super) outline: Option<BTreeSet<String>>,
    pub(super) checks: Vec<Check>,
}

/// A table of a server, as text and as types.
struct Definition {
    name: TableName,
    shown: ShownTable,
    table: Table,
}

impl Definition {
    /// A missing table has no parts.
    async fn read(session: &mut SwapSession, table: &TableRef) -> Result<Self, SwapError> {
        let name = TableName::of(table);
        let shown = session.show(&name).await?.unwrap_or_default();
        Ok(Definition { table: session.describe(&name).await?, name, shown })
    }

    fn has(&self, part: &Part) -> bool {
        self.shown.find(part.kind, &part.name).is_some()
    }

    /// Whether this table stores and computes the same values in `column` as `other` does.
    fn has_column(&self, other: &Definition, column: &Column) -> bool {
        let making = |of: &Definition, column: &Column| {
            let part = of.shown.find(Kind::Column, &column.name)?;
            let expression = (!column.generated_expr.is_empty()).then(|| part.text.folded());
            Some((expression, part.has_word("auto_random")))
        };
        let found = self.table.column(&column.name);
        found.is_some_and(|own| own.ty == column.ty && making(self, own) == making(other, column))
    }

    /// Whether this table has exactly the columns of `wanted`, and at least its indexes. The order
    /// and the letter case do not count.
    fn can_stand_for(&self, wanted: &Definition) -> bool {
        let key = |index: &Index| {
            let parts = index.columns.iter().map(|part| (part.name.folded(), part.prefix));
            (index.unique, parts.collect::<Vec<_>>())
        };
        let keys: Vec<_> = self.table.indexes.iter().map(key).collect();
        self.table.columns.len() == wanted.table.columns.len()
            && wanted.table.columns.iter().all(|column| self.has_column(wanted, column))
            && wanted.table.indexes.iter().all(|index| keys.contains(&key(index)))
    }
}

impl Blueprint {
    /// Adapts `copy`, which is empty and has the upstream definition, to `table`.
    ///
    /// # Errors
    /// If the downstream fails, or part of the table's definition is incompatible with the upstream
    /// columns.
    pub async fn adapt(
        session: &mut SwapSession,
        copy: &TableRef,
        table: &TableRef,
        source: &SourceDefinitions,
    ) -> Result<Self, SwapError> {
        if session.kind() == DbKind::Sqlite {
            return Blueprint::in_sqlite(session, copy, table, source).await;
        }
        let replica = Definition::read(session, table).await?;
        if replica.shown.has_option("versioning") {
            return Err(SwapError::CannotKeep(
                "a copy would lose the history of its rows. Save that, and run ALTER TABLE with \
                 DROP SYSTEM VERSIONING in the downstream"
                    .to_owned(),
            ));
        }
        let copy = Definition::read(session, copy).await?;
        let tailor = Tailor { session, replica: &replica, copy: &copy, source };
        tailor.run().await
    }

    /// Replaces the temporary names of the copy's constraints in `message` with their names in the
    /// table.
    pub fn with_lasting_names(&self, message: &str) -> String {
        let rename = |text: String, check: &Check| text.replace(&check.temporary_name, &check.name);
        self.checks.iter().fold(message.to_owned(), rename)
    }

    /// SQLite cannot add a constraint to a table. Its indexes follow in the swap.
    async fn in_sqlite(
        session: &mut SwapSession,
        copy: &TableRef,
        table: &TableRef,
        source: &SourceDefinitions,
    ) -> Result<Self, SwapError> {
        let name = session.sql.text_literal(&sqlite_table_name(&table.schema, &table.table.name));
        let columns = session.rows(&format!("SELECT name FROM pragma_table_xinfo({name})")).await?;
        let mut lost = lost_columns(columns.concat(), &table.table, source);
        let own_text = sqlite_definition(session, table).await?;
        let copy_text = sqlite_definition(session, copy).await?;
        for word in ["CHECK", "REFERENCES", "UNIQUE"] {
            let count = |text: &str| tokens(text).filter(|token| token.is_word(word)).count();
            if count(&own_text) > count(&copy_text) {
                lost.push(format!("{word} constraint"));
            }
        }
        Ok(Blueprint { lost, ..Blueprint::default() })
    }
}

async fn sqlite_definition(
    session: &mut SwapSession,
    table: &TableRef,
) -> Result<String, SwapError> {
    let name = session.sql.text_literal(&sqlite_table_name(&table.schema, &table.table.name));
    let rows = session.rows(&format!("SELECT sql FROM sqlite_master WHERE name = {name}")).await?;
    Ok(rows.concat().concat())
}

fn lost_columns(names: Vec<String>, copy: &Table, source: &SourceDefinitions) -> Vec<String> {
    let is_own = |name: &String| copy.column(name).is_none() && !source.had(Kind::Column, name);
    names.into_iter().filter(is_own).map(|name| format!("column {name}")).collect()
}

/// Adapts a copy in a server.
struct Tailor<'a> {
    session: &'a mut SwapSession,
    replica: &'a Definition,
    /// The copy before any change.
    copy: &'a Definition,
    source: &'a SourceDefinitions,
}

impl<'a> Tailor<'a> {
    async fn run(mut self) -> Result<Blueprint, SwapError> {
        let Tailor { replica, copy, source, .. } = self;
        let exists = !replica.shown.parts.is_empty();
        let is_redefined = exists && self.needs_source_definition();
        if is_redefined {
            tracing::info!(
                table = %replica.name,
                old_definition = replica.shown.text,
                "the copy gets the definition of the upstream"
            );
            self.add_own_parts().await?;
        } else if exists && self.may_have_own_parts() {
            self.session.run(&format!("DROP TABLE {}", copy.name)).await?;
            self.session.run(&format!("CREATE TABLE {} LIKE {}", copy.name, replica.name)).await?;
        }
        let counter = next_auto_increment(&source.present);
        if let Some(next) = counter.max(next_auto_increment(&replica.shown.text)) {
            self.alter(&format!("AUTO_INCREMENT = {next}"), "its counter").await?;
        }
        let columns = replica.table.columns.iter().map(|column| column.name.clone()).collect();
        let mut lost = lost_columns(columns, &copy.table, source);
        // Neither CREATE TABLE LIKE nor ALTER TABLE gives this option to a copy.
        if replica.shown.has_option("directory") {
            lost.push("DATA DIRECTORY".to_owned());
        }
        Ok(Blueprint {
            lost,
            is_redefined,
            outline: Some(replica.shown.outline()),
            checks: self.add_checks().await?,
        })
    }

    /// TiDB's definition does not show a TiFlash replica, which CREATE TABLE LIKE keeps.
    fn may_have_own_parts(&self) -> bool {
        let own = &self.replica.shown;
        let new = &self.copy.shown;
        self.session.kind() == DbKind::TiDb || own.parts != new.parts || own.options != new.options
    }

    fn needs_source_definition(&self) -> bool {
        let Tailor { replica, copy, source, .. } = self;
        // TiDB gets the text of later DDLs, which may name the source's partitions and options.
        let misleads_tidb = source.is_placeholder
            || copy.shown.partitions().is_some_and(|all| Some(all) != replica.shown.partitions());
        let is_stale = |part: &&Part| !copy.has(part) && source.had(part.kind, &part.name);
        !replica.can_stand_for(copy)
            || replica.shown.all(Kind::Index).iter().any(is_stale)
            || (self.session.kind() == DbKind::TiDb && misleads_tidb)
    }

    /// Returns the table's indexes or constraints, unless they use columns that the copy lacks.
    fn surviving(&self, kind: Kind) -> Vec<&'a Part> {
        let mut gone = self.replica.shown.all(Kind::Column);
        gone.retain(|column| !self.copy.has(column));
        let mut parts = self.replica.shown.all(kind);
        parts.retain(|part| !gone.iter().any(|column| part.uses(&column.name)));
        parts
    }

    async fn alter(&mut self, clause: &str, what: &str) -> Result<(), SwapError> {
        let result = self.session.run(&format!("ALTER TABLE {} {clause}", self.copy.name)).await;
        result.map_err(|error| error.would_lose(what, ADVICE))
    }

    async fn add_own_parts(&mut self) -> Result<(), SwapError> {
        let Tailor { replica, copy, source, .. } = *self;
        if self.session.kind() == DbKind::TiDb {
            self.take_options_in_tidb().await?;
        }
        for index in self.surviving(Kind::Index) {
            if !copy.has(index) && !source.had(Kind::Index, &index.name) {
                self.alter(&format!("ADD {}", index.text), &format!("the index {}", index.name))
                    .await?;
            }
        }
        if self.session.kind() == DbKind::MariaDb {
            self.add_checks_in_mariadb().await?;
        }
        if self.session.kind() == DbKind::TiDb {
            self.add_tiflash_replicas().await?;
        } else if replica.shown.options != copy.shown.options {
            self.alter(&replica.shown.options, "the table's options").await?;
        }
        Ok(())
    }

    /// Creates the copy again, because TiDB cannot alter all options, such as `AUTO_ID_CACHE=1`.
    async fn take_options_in_tidb(&mut self) -> Result<(), SwapError> {
        let Tailor { replica, copy, source, .. } = *self;
        let create = tidb_options::create_statement(
            &copy.shown,
            &replica.shown,
            &source.earlier_tables(),
            source.is_placeholder,
        );
        let Some(create) = create else { return Ok(()) };
        self.session.run(&format!("DROP TABLE {}", copy.name)).await?;
        let setup = [format!("USE {}", backtick(&copy.name.database))];
        let result = self.session.run_after(&setup, &create).await;
        result.map_err(|error| error.would_lose("the table's options", ADVICE))
    }

    async fn add_tiflash_replicas(&mut self) -> Result<(), SwapError> {
        let replicas = self.session.read(definitions::tiflash_replicas, &self.replica.name).await?;
        let Some(count) = replicas else { return Ok(()) };
        self.alter(&format!("SET TIFLASH REPLICA {count}"), "its TiFlash replicas").await
    }

    /// MariaDB allows two tables the same name for a constraint. It also has constraints inside the
    /// definitions of columns, where `json_valid` stands for the type JSON.
    async fn add_checks_in_mariadb(&mut self) -> Result<(), SwapError> {
        let Tailor { replica, copy, .. } = *self;
        for check in self.surviving(Kind::Check) {
            self.alter(&format!("ADD {}", check.text), &format!("the constraint {}", check.name))
                .await?;
        }
        for column in replica.shown.all(Kind::Column) {
            let check = tokens(&column.text).find(|word| word.is_word("check"));
            if let Some(clause) = check.and_then(|check| column.text.get(check.start..))
                && let Some(new) = copy.shown.find(Kind::Column, &column.name)
                && !column.has_word("json_valid")
            {
                let what = format!("the constraint of the column {}", column.name);
                self.alter(&format!("MODIFY {} {clause}", new.text), &what).await?;
            }
        }
        Ok(())
    }

    async fn add_checks(&mut self) -> Result<Vec<Check>, SwapError> {
        let Tailor { replica, copy, source, .. } = *self;
        let present = ShownTable::parse(&source.present).unwrap_or_default();
        let mut parts = self.surviving(Kind::Check);
        match self.session.kind() {
            DbKind::MySql => {}
            // Only TiDB gets the source's constraints.
            DbKind::TiDb => {
                parts.retain(|part| present.find(Kind::Check, &part.name).is_none());
                parts.retain(|part| !source.had(Kind::Check, &part.name));
                parts.extend(present.all(Kind::Check));
            }
            DbKind::MariaDb | DbKind::Sqlite => return Ok(Vec::new()),
        }
        free_names(self.session, &copy.name).await?;
        let mut checks = Vec::new();
        for part in parts {
            let check = Check::add(self.session, part, &replica.name, &copy.name).await;
            let what = format!("the constraint {}", part.name);
            checks.push(check.map_err(|error| error.would_lose(&what, ADVICE))?);
        }
        Ok(checks)
    }
}
