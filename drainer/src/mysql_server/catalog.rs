//! The databases and tables of one moment, as clients see them: after the filter and the routes, in
//! MySQL's dialect.

use std::collections::BTreeMap;

use binlog_catalog::internals::Cursor;
use binlog_catalog::sql::backtick;
use binlog_catalog::{Column, Database, TableRef};
use binlog_sink::bulk::replicated_columns;
use binlog_sink::mysql_binlog::Definitions;
use binlog_snapshot::TablePair;

use super::relation::Relation;
use super::statement::{take_table, take_value};
use super::wire::CommandError;
use crate::context::Context;
use crate::selection::table_name::Name;
use crate::source::failure::Failure;
use crate::source::schema::Schema;

/// The columns of SHOW TABLE STATUS.
const TABLE_STATUS_HEADER: &str = "Name,Engine,Version,Row_format,Rows,Avg_row_length,Data_length,\
    Max_data_length,Index_length,Data_free,Auto_increment,Create_time,Update_time,Check_time,\
    Collation,Checksum,Create_options,Comment";
/// The columns of `information_schema.columns`.
const COLUMNS_HEADER: &str = "TABLE_SCHEMA,TABLE_NAME,ORDINAL_POSITION,DATA_TYPE,\
    CHARACTER_SET_NAME,COLUMN_NAME,COLUMN_TYPE,IS_NULLABLE,COLUMN_KEY,COLUMN_DEFAULT,EXTRA,\
    COLLATION_NAME,COLUMN_COMMENT,GENERATION_EXPRESSION";

#[derive(Debug)]
struct DatabaseInfo {
    name: String,
    charset: String,
    collation: String,
}

#[derive(Debug)]
pub(super) struct Catalog {
    definitions: Definitions,
    /// By the name in lower case.
    databases: BTreeMap<String, DatabaseInfo>,
    /// By the [`Name::key`] of the target.
    tables: BTreeMap<Name, TablePair>,
}

impl Catalog {
    pub(super) fn new(context: &Context, schema: &Schema) -> Result<Self, Failure> {
        let routes = &context.settings.routes;
        let definitions = Definitions::new(context.cluster.compares_bytes);
        let mut databases = BTreeMap::new();
        let default = Database {
            charset: "utf8mb4".to_owned(),
            collate: "utf8mb4_bin".to_owned(),
            ..Database::default()
        };
        let routed = schema
            .databases
            .iter()
            .map(|database| (routes.target(&Name::new(&database.name, "")).database, &**database));
        // `mysqldump --all-databases` dumps nothing unless it finds the database `mysql`.
        let extra = routes
            .databases_of_moved_tables()
            .chain(["mysql"])
            .map(|name| (name.to_owned(), &default));
        for (name, database) in extra.chain(routed) {
            let (charset, collation) =
                definitions.charset(if database.collate.is_empty() { &default } else { database });
            databases.insert(name.to_lowercase(), DatabaseInfo { name, charset, collation });
        }
        let tables = schema
            .objects
            .values()
            .filter(|object| object.table.kind == binlog_catalog::TableKind::Table);
        let tables =
            tables.map(|table| routes.pair(table).map(|pair| (Name::of(&pair.target).key(), pair)));
        Ok(Catalog { definitions, databases, tables: tables.collect::<Result<_, _>>()? })
    }

    pub(super) fn table(&self, name: &Name) -> Result<&TablePair, CommandError> {
        self.tables
            .get(&name.key())
            .ok_or_else(|| CommandError::Reply(1146, format!("Table '{name}' doesn't exist")))
    }

    fn database(&self, name: &str) -> Result<&DatabaseInfo, CommandError> {
        self.databases
            .get(&name.to_lowercase())
            .ok_or_else(|| CommandError::Reply(1049, format!("Unknown database '{name}'")))
    }

    fn targets(&self) -> impl Iterator<Item = &TableRef> {
        self.tables.values().map(|pair| &pair.target)
    }

    /// Returns a row for each column of a table: name, type, nullable, key, default, extra,
    /// collation, comment.
    fn columns(&self, TableRef { table, .. }: &TableRef) -> Vec<Vec<Option<String>>> {
        let key = table.key_columns().unwrap_or_default();
        let written = replicated_columns(table, binlog_database::DbKind::MySql);
        let describe = |column: &Column| {
            let (ty, collation) = self.definitions.column(table, column);
            let ty = if column.ty.elems.is_empty() {
                ty.to_lowercase()
            } else {
                ty.replacen(&column.ty.name().to_uppercase(), column.ty.name(), 1)
            };
            let extra = if written.contains(&column.offset) {
                ""
            } else if column.generated_stored {
                "STORED GENERATED"
            } else {
                "VIRTUAL GENERATED"
            };
            let nullable = if column.ty.is_not_null() { "NO" } else { "YES" };
            let key_kind = if key.contains(&column.offset) { "PRI" } else { "" };
            let default =
                column.default.as_ref().map(|text| String::from_utf8_lossy(text).into_owned());
            vec![
                Some(column.name.clone()),
                Some(ty),
                Some(nullable.to_owned()),
                Some(key_kind.to_owned()),
                default,
                Some(extra.to_owned()),
                collation,
                Some(column.comment.clone()),
            ]
        };
        table.columns.iter().filter(|column| column.is_visible()).map(describe).collect()
    }

    /// Answers a SHOW about databases or tables. Leaves a final LIKE or WHERE clause in `words`.
    /// `database` is the session's current one.
    pub(super) fn show(
        &self,
        words: &mut Cursor<'_>,
        database: &str,
    ) -> Result<Relation, CommandError> {
        let take_database = |words: &mut Cursor<'_>, default: &str| {
            let name = if words.take_any(&["from", "in"]) { take_value(words) } else { None };
            name.unwrap_or(default.to_owned())
        };
        let take_known_table = |words: &mut Cursor<'_>| {
            let name = take_table(words, database).unwrap_or_default();
            self.table(&Name::new(&take_database(words, &name.database), &name.table))
                .map(|pair| &pair.target)
        };
        let names_in = |database: String| {
            self.targets()
                .filter(move |table| table.schema.eq_ignore_ascii_case(&database))
                .map(|table| table.table.name.as_str())
        };
        let is_full = words.take("full");
        Ok(if words.take_any(&["databases", "schemas"]) {
            Relation::new("Database", self.databases.values().map(|info| [&info.name]))
        } else if words.take("tables") {
            let DatabaseInfo { name, .. } = self.database(&take_database(words, database))?;
            let columns = format!(
                "Tables_in_{}{}",
                name.replace(',', "_"),
                if is_full { ",Table_type" } else { "" }
            );
            Relation::new(&columns, names_in(name.clone()).map(|table| [table, "BASE TABLE"]))
        } else if words.take("table status") {
            // The row count is unknown. Report a large one, because Debezium reads a small table
            // into memory at once.
            Relation::new(
                TABLE_STATUS_HEADER,
                names_in(take_database(words, database))
                    .map(|table| [table, "InnoDB", "10", "Dynamic", "1000000"]),
            )
        } else if words.take_any(&["create database", "create schema"]) {
            words.take("if not exists");
            let DatabaseInfo { name, charset, collation } =
                self.database(&take_value(words).unwrap_or_default())?;
            let sql = format!(
                "CREATE DATABASE IF NOT EXISTS {} DEFAULT CHARACTER SET {charset} COLLATE \
                 {collation}",
                backtick(name)
            );
            Relation::new("Database,Create Database", [[name, &sql]])
        } else if words.take("create table") {
            let table = take_known_table(words)?;
            Relation::new(
                "Table,Create Table",
                [[table.table.name.clone(), self.definitions.table(table)]],
            )
        } else if words.take_any(&["columns from", "columns in", "fields from", "fields in"]) {
            let columns = format!(
                "Field,Type,Null,Key,Default,Extra{}",
                if is_full { ",Collation,Comment" } else { "" }
            );
            Relation::with_nulls(&columns, self.columns(take_known_table(words)?))
        } else {
            return Err(CommandError::unsupported("this SHOW"));
        })
    }

    /// A table of `information_schema`, by its name in lower case.
    pub(super) fn information_schema_table(&self, name: &str) -> Result<Relation, CommandError> {
        Ok(match name {
            "schemata" => Relation::new(
                "SCHEMA_NAME,DEFAULT_CHARACTER_SET_NAME,DEFAULT_COLLATION_NAME",
                self.databases.values().map(|info| [&info.name, &info.charset, &info.collation]),
            ),
            "tables" => Relation::new(
                "TABLE_SCHEMA,TABLE_NAME,TABLE_TYPE,ENGINE,TABLE_ROWS",
                self.targets().map(|table| {
                    [&table.schema, table.table.name.as_str(), "BASE TABLE", "InnoDB"]
                }),
            ),
            "columns" => {
                let first_word = |text: &Option<String>| {
                    Some(text.as_ref()?.split(['(', ' ', '_']).next()?.to_owned())
                };
                let rows = self.targets().flat_map(|table| {
                    (1..).zip(self.columns(table)).map(move |(number, row): (u32, _)| {
                        let place = [
                            table.schema.to_string(),
                            table.table.name.clone(),
                            number.to_string(),
                        ]
                        .map(Some);
                        // These are the first words of the column's type and of its collation.
                        let data_type = first_word(&row[1]);
                        let charset = first_word(&row[6]);
                        [&place[..], &[data_type, charset], &row].concat()
                    })
                });
                Relation::with_nulls(COLUMNS_HEADER, rows.collect())
            }
            _ => {
                return Err(CommandError::Reply(
                    1109,
                    format!("Unknown table '{name}' in information_schema"),
                ));
            }
        })
    }
}
