//! Plans the statements for a DDL from the definitions of the databases and tables that it changed.
//!
//! The definitions are more reliable than the DDL's SQL text: a DROP of two tables, for example,
//! arrives as two DDLs with the same text. However, they omit some TiDB-specific features, such as
//! partitions, so a TiDB downstream usually receives the original text.

use std::sync::Arc;

use binlog_catalog::column_pairs::unpaired_column;
use binlog_catalog::ddl::{split_batch, with_exact_strings};
use binlog_catalog::meta::job_type;
use binlog_catalog::{Column, Ddl, SchemaChange, TableKind, TableRef};
use binlog_sql_client::DbKind;
use binlog_sql_client::names::{backtick, sqlite_table_name};

use super::dialect::Dialect;
use super::doubts::is_rename;
use super::recycle_bin::{self, BinContents};
use super::rename::{self, Rename};
use super::statement::{DdlStatement, PlannedSql};
use super::{alter, create, defined_columns, partition, sqlite, unsupported_features};
use crate::sql::names::{Syntax, TableName};
use crate::warn_once::WarnOnce;
use crate::{Error, ErrorLocation, saved_tables};

/// Returns the statements for a DDL. `may_have_run`: an earlier run may have applied all or some of
/// them.
pub(crate) fn plan(
    dialect: &Dialect,
    ddl: &Ddl,
    bin: &BinContents,
    may_have_run: bool,
    warnings: &mut WarnOnce,
) -> Result<Vec<DdlStatement>, Error> {
    let ddl = Ddl { query: with_exact_strings(&ddl.query, &ddl.changes), ..ddl.clone() };
    let mut statements = Vec::new();
    for part in split_batch(&ddl).unwrap_or_else(|| vec![ddl]) {
        statements.extend(plan_one(dialect, &part, bin, may_have_run, warnings)?);
    }
    Ok(statements)
}

fn plan_one(
    dialect: &Dialect,
    ddl: &Ddl,
    bin: &BinContents,
    may_have_run: bool,
    warnings: &mut WarnOnce,
) -> Result<Vec<DdlStatement>, Error> {
    let mut planner = Planner { dialect, ddl, bin, may_have_run, warnings, statements: Vec::new() };
    // An early index drop does not come from the source, so it has no original text.
    if dialect.kind == DbKind::TiDb
        && !ddl.early_index_drop
        && !(ddl.job_type == job_type::CREATE_TABLE && ddl.query.is_empty())
        && needs_original_text(&ddl.changes)
        && !adds_computed_default(ddl)
        && !(dialect.expects_repairs && is_rename(ddl))
    {
        planner.plan_original_text();
        let mut statements = std::mem::take(&mut planner.statements);
        if dialect.expects_repairs
            && recovers(&ddl.changes)
            && let Some(flashback) = statements.last_mut()
        {
            // If the destination cannot recover the tables, they begin empty and suspect.
            planner.plan_empty_tables()?;
            flashback.fallback = planner.statements;
        }
        return Ok(statements);
    }
    let mut renames: Vec<(&TableRef, &TableRef)> = Vec::new();
    for change in &ddl.changes {
        if let SchemaChange::RenameTable { before, after } = change {
            renames.push((before, after));
            continue;
        }
        planner.rename_tables(std::mem::take(&mut renames));
        planner.plan_change(change)?;
    }
    planner.rename_tables(renames);
    planner.recover_views_and_sequences()?;
    Ok(planner.statements)
}

/// Whether TiDB must get the original text, because the definitions do not capture everything that
/// the DDL changes.
fn needs_original_text(changes: &[SchemaChange]) -> bool {
    recovers(changes) || !changes.is_empty() && changes.iter().all(may_lack_details)
}

/// Whether these are the changes of a RECOVER or FLASHBACK.
fn recovers(changes: &[SchemaChange]) -> bool {
    changes.iter().any(|change| matches!(change, SchemaChange::RecoverTable(_)))
}

/// Whether the DDL gives existing rows the current time, or the result of an expression. Only the
/// definition tells which value that was in the source: see `generateOriginDefaultValue` in
/// <https://github.com/pingcap/tidb/blob/v8.5.0/pkg/ddl/column.go>.
fn adds_computed_default(ddl: &Ddl) -> bool {
    ddl.changes.iter().any(|change| {
        let SchemaChange::AlterTable { before, .. } = change else { return false };
        let is_new = |column: &Column| before.table.column(&column.name).is_none();
        let is_computed = |column: &Column| {
            column.default_is_expr
                || column.default.as_deref().is_some_and(|text| column.time_default(text).is_some())
        };
        matches!(
            ddl.job_type,
            job_type::ADD_COLUMN | job_type::ADD_COLUMNS | job_type::MULTI_SCHEMA_CHANGE
        ) && defined_columns(change).into_iter().any(|column| is_new(column) && is_computed(column))
    })
}

/// Whether the table definitions may lack details of this kind of change.
fn may_lack_details(change: &SchemaChange) -> bool {
    match change {
        SchemaChange::CreateTable(_)
        | SchemaChange::AlterTable { .. }
        | SchemaChange::RecoverTable(_)
        | SchemaChange::DropPartitions { .. }
        | SchemaChange::ExchangePartition { .. } => true,
        SchemaChange::CreateDatabase(_)
        | SchemaChange::AlterDatabase { .. }
        | SchemaChange::DropDatabase { .. }
        | SchemaChange::RenameTable { .. }
        | SchemaChange::DropTable(_)
        | SchemaChange::TruncateTable { .. } => false,
    }
}

pub(super) struct Planner<'a> {
    pub(super) dialect: &'a Dialect,
    pub(super) ddl: &'a Ddl,
    bin: &'a BinContents,
    may_have_run: bool,
    pub(super) warnings: &'a mut WarnOnce,
    pub(super) statements: Vec<DdlStatement>,
}

impl Planner<'_> {
    fn location_of(&self, schema: &Arc<str>, table: &str) -> ErrorLocation {
        ErrorLocation {
            schema: schema.clone(),
            table: table.to_owned(),
            commit_ts: self.ddl.commit_ts,
        }
    }

    pub(super) fn new_statement(
        &self,
        schema: &Arc<str>,
        table: &str,
        sql: String,
    ) -> DdlStatement {
        DdlStatement {
            sql,
            location: self.location_of(schema, table),
            default_schema: None,
            skip_if_refused: false,
            creates_view: false,
            required_table: None,
            time_zone: None,
            sql_modes: Vec::new(),
            fallback: Vec::new(),
            sqlite_copy: None,
            primary_key: None,
        }
    }

    fn push(&mut self, schema: &Arc<str>, table: &str, sql: String) {
        let statement = self.new_statement(schema, table, sql);
        self.statements.push(statement);
    }

    fn push_all<S: Into<PlannedSql>>(&mut self, table: &TableRef, statements: Vec<S>) {
        for statement in statements {
            let PlannedSql { sql, primary_key, needs_time_zone, sqlite_copy, .. } =
                statement.into();
            let time_zone = if needs_time_zone { self.ddl.zone.clone() } else { None };
            let statement = self.new_statement(&table.schema, &table.table.name, sql);
            self.statements.push(DdlStatement { time_zone, sqlite_copy, primary_key, ..statement });
        }
    }

    fn syntax(&self) -> Syntax {
        Syntax::of(self.dialect.kind)
    }

    fn is_sqlite(&self) -> bool {
        self.dialect.kind == DbKind::Sqlite
    }

    /// Plans a FLASHBACK without its rows.
    fn plan_empty_tables(&mut self) -> Result<(), Error> {
        for change in &self.ddl.changes {
            match change {
                SchemaChange::RecoverTable(table) if table.table.kind == TableKind::Table => {
                    self.create_table(table)
                }
                change => self.plan_change(change)?,
            }
        }
        self.recover_views_and_sequences()
    }

    fn plan_change(&mut self, change: &SchemaChange) -> Result<(), Error> {
        match change {
            SchemaChange::CreateDatabase(database) => {
                if !self.is_sqlite() {
                    let name = &database.name;
                    let options = self.charset_options(&database.charset, &database.collate, name);
                    let sql = format!("CREATE DATABASE IF NOT EXISTS {}{options}", backtick(name));
                    self.push(&Arc::from(name.as_str()), "", sql);
                }
            }
            SchemaChange::AlterDatabase { before, after } => {
                let same = before
                    .as_ref()
                    .is_some_and(|b| (&b.charset, &b.collate) == (&after.charset, &after.collate));
                if !self.is_sqlite() && !same {
                    let options = self.charset_options(&after.charset, &after.collate, &after.name);
                    if !options.is_empty() {
                        let sql = format!("ALTER DATABASE {}{options}", backtick(&after.name));
                        self.push(&Arc::from(after.name.as_str()), "", sql);
                    }
                }
            }
            SchemaChange::DropDatabase { database, tables } => {
                let schema = Arc::from(database.name.as_str());
                if self.is_sqlite() {
                    for table in tables {
                        self.drop_table(table);
                    }
                } else {
                    for table in tables.iter().filter(|t| self.bin.keeps(t)) {
                        self.move_into_bin(table);
                    }
                    self.push(
                        &schema,
                        "",
                        format!("DROP DATABASE IF EXISTS {}", backtick(&database.name)),
                    );
                }
            }
            SchemaChange::CreateTable(table) => self.create_table(table),
            SchemaChange::AlterTable { before, after } => return self.alter_table(before, after),
            SchemaChange::RenameTable { before, after } => {
                self.rename_tables(vec![(before, after)])
            }
            SchemaChange::DropTable(table) if is_rename(self.ddl) => self.move_outdated(table),
            SchemaChange::DropTable(table) => self.drop_table(table),
            SchemaChange::TruncateTable { before, after } if self.bin.keeps(before) => {
                self.move_into_bin(before);
                self.create_table(after);
            }
            SchemaChange::TruncateTable { before, .. } => {
                let verb = if self.is_sqlite() { "DELETE FROM" } else { "TRUNCATE TABLE" };
                let sql = format!("{verb} {}", TableName::of(before).quoted(self.syntax()));
                self.push(&before.schema, &before.table.name, sql);
            }
            SchemaChange::RecoverTable(table) if table.table.kind != TableKind::Table => {}
            SchemaChange::RecoverTable(table) => match self.bin.recovery_rename(table) {
                Some(rename) => self.rename_table(&rename),
                None if self.dialect.expects_repairs => self.create_table(table),
                // An earlier run has already recovered the table, so it is no longer in the recycle
                // bin.
                None if self.may_have_run && self.bin.is_on() && !self.is_sqlite() => {
                    self.push(&table.schema, &table.table.name, "DO 0".to_owned());
                }
                None => {
                    return self.unsupported(
                        table,
                        "recovering a dropped or truncated table whose rows are neither in the \
                         binlogs nor in the recycle bin",
                        "Copy the table from the upstream, then skip this DDL (binlogctl skip, or \
                         ignore-txn-commit-ts). Set recycle-bin to keep dropped tables for a while",
                    );
                }
            },
            SchemaChange::DropPartitions { before, after } => {
                let Some(statements) = partition::delete_dropped_rows(before, after, self.dialect)
                else {
                    return self.unsupported(
                        before,
                        "dropping or truncating this partition, because the binlogs do not say \
                         which rows it has",
                        "Delete the partition's rows in the downstream, then skip this DDL",
                    );
                };
                self.push_all(before, statements);
            }
            SchemaChange::ExchangePartition { partitioned, plain } => {
                let query = &self.ddl.query;
                let Some(statements) =
                    partition::exchange_rows(partitioned, plain, query, self.dialect)
                else {
                    return self.unsupported(
                        partitioned,
                        "exchanging this partition with a table, because the binlogs do not say \
                         which rows it has",
                        "Exchange the rows in the downstream, then skip this DDL",
                    );
                };
                self.push_all(plain, statements);
            }
        }
        Ok(())
    }

    /// Returns the error for an unsupported DDL. With `expects_repairs`, returns `Ok`, because
    /// [`super::doubts::unknown_rows`] has flagged the table as suspect.
    pub(super) fn unsupported(
        &self,
        table: &TableRef,
        feature: &'static str,
        advice: &'static str,
    ) -> Result<(), Error> {
        if self.dialect.expects_repairs {
            return Ok(());
        }
        Err(Error::Unsupported {
            location: self.location_of(&table.schema, &table.table.name),
            feature,
            destination: self.dialect.name(),
            advice,
            query: binlog_sql_client::shorten_sql(&self.ddl.query),
        })
    }

    pub(super) fn create_table(&mut self, table: &TableRef) {
        unsupported_features::report(self.dialect, None, table, self.warnings);
        match table.table.kind {
            TableKind::Table if self.is_sqlite() => {
                let statements = sqlite::create_table(table, self.warnings);
                self.push_all(table, statements);
            }
            TableKind::Table => {
                let sql = create::create_table(self.dialect, table, self.warnings);
                self.push(&table.schema, &table.table.name, sql);
            }
            TableKind::View | TableKind::Sequence => self.use_original_text(table),
        }
    }

    fn alter_table(&mut self, before: &TableRef, after: &TableRef) -> Result<(), Error> {
        if after.table.kind != TableKind::Table {
            // For TiDB, a name in another letter case is the same view.
            if before.table.name != after.table.name {
                self.drop_table(before);
            }
            self.use_original_text(after);
            return Ok(());
        }
        if unpaired_column(&before.table, &after.table, self.ddl).is_some() {
            return Err(Error::Unsupported {
                location: self.location_of(&after.schema, &after.table.name),
                feature: "this change of columns, because it is not clear which new column has the \
                          values of which old one",
                destination: self.dialect.name(),
                advice: "Run the DDL in the downstream, then skip it (binlogctl skip)",
                query: binlog_sql_client::shorten_sql(&self.ddl.query),
            });
        }
        unsupported_features::report(self.dialect, Some(&before.table), after, self.warnings);
        let statements = if self.is_sqlite() {
            let location = self.location_of(&after.schema, &after.table.name);
            sqlite::alter_table(before, after, self.ddl, self.warnings)
                .map_err(|source| Error::ValueDoesNotFit { location, source: Box::new(source) })?
        } else {
            alter::alter_table(self.dialect, before, after, self.ddl, self.warnings)
        };
        self.push_all(after, statements);
        Ok(())
    }

    /// Moves a table into the recycle bin.
    fn move_into_bin(&mut self, table: &TableRef) {
        if !self.is_sqlite() {
            let sql =
                format!("CREATE DATABASE IF NOT EXISTS {}", backtick(recycle_bin::BIN_SCHEMA));
            self.push(&Arc::from(recycle_bin::BIN_SCHEMA), "", sql);
        }
        let rename = recycle_bin::rename_into_bin(table, self.ddl.commit_ts);
        let first = self.statements.len();
        self.rename_table(&rename);
        // The destination may not have the table, because a filter excludes it, or because the
        // table was dropped before the destination was filled. In SQLite, the later statements
        // rename indexes of the renamed table.
        for (number, statement) in self.statements.iter_mut().skip(first).enumerate() {
            let name = if number == 0 { &rename.from } else { &rename.to };
            statement.required_table = Some(sqlite_table_name(&name.schema, &name.table));
        }
    }

    /// Frees the name of an outdated table. If that fails, the next DDL flags the new table.
    fn move_outdated(&mut self, table: &TableRef) {
        let TableRef { schema, table: definition } = table;
        let sql =
            saved_tables::move_statement(&TableName::of(table), &self.ddl.schema, self.syntax());
        self.statements.push(DdlStatement {
            required_table: Some(sqlite_table_name(schema, &definition.name)),
            skip_if_refused: true,
            ..self.new_statement(schema, &definition.name, sql)
        });
    }

    fn drop_table(&mut self, table: &TableRef) {
        if self.bin.keeps(table) {
            return self.move_into_bin(table);
        }
        let verb = match (table.table.kind, self.is_sqlite()) {
            (TableKind::Table, _) => "DROP TABLE IF EXISTS",
            (TableKind::View, false) => "DROP VIEW IF EXISTS",
            (TableKind::Sequence, _) if self.dialect.kind.has_sequences() => {
                "DROP SEQUENCE IF EXISTS"
            }
            (TableKind::View, true) | (TableKind::Sequence, _) => return,
        };
        let sql = format!("{verb} {}", TableName::of(table).quoted(self.syntax()));
        self.push(&table.schema, &table.table.name, sql);
    }

    fn rename_tables(&mut self, renames: Vec<(&TableRef, &TableRef)>) {
        for rename in rename::order_renames(&renames) {
            let kind = rename.table.kind;
            let destination = self.dialect.kind;
            if (kind == TableKind::Sequence && !destination.has_sequences())
                || (kind == TableKind::View && self.is_sqlite())
            {
                continue;
            }
            self.rename_table(&rename);
        }
    }

    fn rename_table(&mut self, rename: &Rename) {
        let from = rename.from.quoted(Syntax::MySql);
        let to = rename.to.quoted(Syntax::MySql);
        let statements = match self.syntax() {
            Syntax::Sqlite => sqlite::rename_table(rename),
            Syntax::MySql => vec![format!("RENAME TABLE {from} TO {to}")],
        };
        for sql in statements {
            self.push(&rename.to.schema, &rename.to.table, sql);
        }
    }

    fn charset_options(&mut self, charset: &str, collate: &str, database: &str) -> String {
        let label = format!("database `{database}`");
        create::charset_options(self.dialect, charset, collate, &label, self.warnings)
    }
}
