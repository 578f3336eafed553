//! Finds the foreign keys from and to a table, and moves them to its copy.

use std::collections::BTreeSet;

use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{Token, backtick, tokens};
use binlog_catalog::{Index, Table, flag};
use binlog_sql_client::shown_table::{Kind, Part, ShownTable};
use binlog_sql_client::{DbKind, Error, Grants, definitions};
use serde::{Deserialize, Serialize};

use super::error::SwapError;
use super::names::TableName;
use super::session::SwapSession;

const NO_SUCH_COLUMN: u32 = 1091;
const NEEDS_PRIVILEGE: u32 = 1227;
/// MySQL has no partitions in the engine MEMORY. A partitioned table cannot have children there.
const HAS_PARTITIONS: u32 = 1178;
const ENGINE_LACKS_PARTITIONS: u32 = 1572;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ForeignKey {
    pub(super) child: TableName,
    pub(super) parent: TableName,
    pub(super) name: String,
    /// `FOREIGN KEY (…) REFERENCES …`
    clause: String,
}

/// Returns the names between the token `after` and the next symbol `until`.
fn names_between(text: &str, after: impl Fn(&Token<'_>) -> bool, until: char) -> Vec<String> {
    let rest = tokens(text).skip_while(|token| !after(token)).skip(1);
    rest.take_while(|token| !token.is_symbol(until)).filter_map(|token| token.name()).collect()
}

impl ForeignKey {
    fn parse(child: &TableName, part: &Part) -> Self {
        let mut names = names_between(&part.text, |word| word.is_word("references"), '(');
        let name = names.pop().unwrap_or_default();
        ForeignKey {
            child: child.clone(),
            parent: TableName::new(names.first().unwrap_or(&child.database), &name),
            name: part.name.clone(),
            clause: part.clause().to_owned(),
        }
    }

    /// Returns the keys that `child` defines.
    pub(super) fn all_in(child: &TableName, shown: &ShownTable) -> Vec<Self> {
        shown.all(Kind::ForeignKey).iter().map(|part| ForeignKey::parse(child, part)).collect()
    }

    /// Returns the columns that the key needs in `table`: one list for each of its ends there.
    pub(super) fn columns_in(&self, table: &TableName) -> Vec<Vec<String>> {
        let brackets = tokens(&self.clause).filter(|token| token.is_symbol('('));
        let ends = [&self.child, &self.parent].into_iter().zip(brackets);
        ends.filter(|(end, _)| end.matches(table))
            .map(|(_, bracket)| names_between(&self.clause, |token| *token == bracket, ')'))
            .collect()
    }

    /// Gives the child this key, in place of one that has followed the parent to the name `old`.
    pub(super) async fn restore(
        &self,
        session: &mut SwapSession,
        old: &TableName,
    ) -> Result<(), SwapError> {
        let ForeignKey { child, clause, .. } = self;
        let name = backtick(&self.name);
        let shown = session.show(child).await?.unwrap_or_default();
        if let Some(found) = shown.find(Kind::ForeignKey, &self.name) {
            if !ForeignKey::parse(child, found).parent.matches(old) {
                return Ok(());
            }
            session.run(&format!("ALTER TABLE {child} DROP FOREIGN KEY {name}")).await?;
        }
        if session.kind() != DbKind::TiDb {
            self.keep_index(session, &shown).await?;
        }
        let setup = [format!("USE {}", backtick(&child.database))];
        session
            .run_after(&setup, &format!("ALTER TABLE {child} ADD CONSTRAINT {name} {clause}"))
            .await
    }

    /// A new key replaces an index that the server has made for an earlier one, under another name.
    /// After a rename, even to the same name, the index counts as the user's and stays.
    async fn keep_index(
        &self,
        session: &mut SwapSession,
        child: &ShownTable,
    ) -> Result<(), SwapError> {
        let columns = |text: &str| names_between(text, |token| token.is_symbol('('), ')');
        for index in child.all(Kind::Index) {
            if index.text.starts_with("KEY ") && columns(&index.text) == columns(&self.clause) {
                let name = backtick(&index.name);
                let sql = format!("ALTER TABLE {} RENAME INDEX {name} TO {name}", self.child);
                // The key works without this, and old servers cannot rename an index.
                if let Err(error) = session.run(&sql).await
                    && error.is_retryable()
                {
                    return Err(error);
                }
            }
        }
        Ok(())
    }
}

/// Returns the other tables that refer to `table`, as far as the account may see and alter them.
/// This is slow in a server with many tables.
pub(super) async fn children(
    session: &mut SwapSession,
    table: &TableName,
) -> Result<Vec<TableName>, Error> {
    let keys = session.read(definitions::foreign_keys_to, table).await?;
    let names: BTreeSet<_> = keys.into_iter().map(|key| key.child).collect();
    let mut children = Vec::new();
    for name in names {
        let child = TableName::new(&name.database, &name.table);
        if !child.matches(table) && missing_grant(session, "ALTER", &child).await?.is_none() {
            children.push(child);
        }
    }
    Ok(children)
}

/// Returns the GRANT statement, if the account lacks `privilege` for `table`.
pub(super) async fn missing_grant(
    session: &mut SwapSession,
    privilege: &'static str,
    table: &TableName,
) -> Result<Option<String>, Error> {
    let mut grants = Grants::of(&mut session.sql).await?;
    grants.require(&[privilege], &table.database, Some(&table.name));
    Ok(grants.missing().pop())
}

/// Describes each key that refers to `table` in TiDB, also the keys of tables that the account
/// cannot see. The plan of a DELETE has one step for each.
pub(super) async fn references_in_tidb(
    session: &mut SwapSession,
    table: &TableName,
) -> Result<Vec<String>, SwapError> {
    session.run("SET foreign_key_checks = 1").await?;
    let plan = session.rows(&format!("EXPLAIN DELETE FROM {table}")).await?;
    let describe = |step: &Vec<String>| match step.as_slice() {
        [id, .., child, key] if id.contains("Foreign_Key_") => Some(format!("{child}, {key}")),
        _ => None,
    };
    Ok(plan.iter().filter_map(describe).collect())
}

/// Counts the keys from and to `table` in MySQL or MariaDB, also the keys of tables that the
/// account cannot see. Refuses the copy if the server asks for the PROCESS privilege.
pub(super) async fn count_in_innodb(
    session: &mut SwapSession,
    table: &TableName,
) -> Result<usize, SwapError> {
    let query = definitions::innodb_foreign_key_count(session.kind(), &table.database, &table.name);
    match session.sql.read(query).await.map_err(SwapError::from) {
        Err(error) if error.code() == Some(NEEDS_PRIVILEGE) => Err(SwapError::CannotKeep(
            "a copy would lose the foreign key of any table that the drainer's account may not \
             see, because the upstream has other columns or indexes. Grant it PROCESS ON *.* in the \
             downstream, so that it can look for such keys"
                .to_owned(),
        )),
        count => count,
    }
}

/// Whether `table` may be the parent of any table, visible or not. In MySQL and MariaDB, its own
/// foreign keys count, too.
pub(super) async fn may_be_parent(
    session: &mut SwapSession,
    table: &TableName,
) -> Result<bool, SwapError> {
    match session.kind() {
        DbKind::Sqlite => return Ok(false),
        DbKind::TiDb => return Ok(!references_in_tidb(session, table).await?.is_empty()),
        DbKind::MySql | DbKind::MariaDb => {}
    }
    let Some(engine) = other_engine(session).await? else { return Ok(true) };
    // This statement always fails, because no column's name can end with a blank. But before that,
    // the server refuses another engine for a table that takes part in a foreign key.
    match session.run(&format!("ALTER TABLE {table} ENGINE = {engine}, DROP COLUMN `none `")).await
    {
        Err(error) if error.is_retryable() => Err(error),
        result => {
            let code = result.err().and_then(|error| error.code());
            Ok(!matches!(code, Some(NO_SUCH_COLUMN | HAS_PARTITIONS | ENGINE_LACKS_PARTITIONS)))
        }
    }
}

/// An engine without foreign keys that the server allows. It refuses or replaces a disabled engine
/// before it looks at the keys.
async fn other_engine(session: &mut SwapSession) -> Result<Option<&'static str>, SwapError> {
    let setting = session.rows("SHOW VARIABLES LIKE 'disabled_storage_engines'").await?;
    let disabled = setting.concat().concat().to_ascii_uppercase();
    Ok(["MEMORY", "CSV", "MRG_MYISAM"].into_iter().find(|engine| !disabled.contains(engine)))
}

/// Whether a foreign key over `columns` of the table `old` also fits the table `new`.
pub(super) fn fits(columns: &[String], old: &Table, new: &Table) -> bool {
    let type_in = |table: &Table, name: &str| {
        let ty = &table.column(name)?.ty;
        Some((ty.tp, ty.flag & flag::UNSIGNED, ty.collate.clone()))
    };
    let covers = |index: &&Index| {
        let mut pairs = index.columns.iter().zip(columns);
        index.columns.len() >= columns.len()
            && pairs.all(|(part, name)| part.name.is_same_name(name))
    };
    // A unique index ranks above another index, and that above none.
    let best_index =
        |table: &Table| table.indexes.iter().filter(covers).map(|index| index.unique).max();
    columns.iter().all(|name| type_in(old, name) == type_in(new, name))
        && best_index(new) >= best_index(old)
}

/// Whether every foreign key that can refer to the table `old` also fits the table `new`.
pub(super) fn fits_any_child(old: &Table, new: &Table) -> bool {
    old.indexes.iter().all(|index| {
        let columns: Vec<String> = index.columns.iter().map(|part| part.name.clone()).collect();
        fits(&columns, old, new)
    })
}
