//! An administrator's connection to a server or to a SQLite file, and the exact comparison of the
//! tables that it reads.

use std::path::PathBuf;

use anyhow::{Context as _, Result};
use binlog_e2e::connect;
use binlog_testkit::{Comparison, DatabaseContents, Row, SqlClient, TableContents};
use sqlx::mysql::MySqlRow;
use sqlx::sqlite::{SqliteConnectOptions, SqliteRow};
use sqlx::{AssertSqlSafe, Connection as _, MySqlConnection, Row as _, SqliteConnection};
use tokio::runtime::{Builder, Runtime};

use super::model::NamedRow;
use crate::generator::table::{Name, quoted};
use crate::site::PATIENCE;

/// The generated column. A difference in it is none for `compare`.
const GENERATED: &str = "g";
/// Ends the name of the added column with the number of an ENUM or a SET.
const NUMBER: &str = " as a number";
/// Begins the name of that column in a table of saved rows, where it follows the text.
const SAVED_NUMBER: &str = "_binlog_number_";

pub(super) enum Address {
    Server(SqlClient),
    File(PathBuf),
}

enum Link {
    Server(MySqlConnection),
    File(SqliteConnection),
}

pub(super) struct Connection {
    link: Link,
    runtime: Runtime,
}

pub(super) struct Column {
    pub(super) name: String,
    kind: String,
}

impl Connection {
    pub(super) fn open(address: &Address) -> Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (link, settings) = match address {
            Address::Server(client) => (
                Link::Server(runtime.block_on(connect(*client))?),
                "SET sql_mode = '', time_zone = '+00:00', foreign_key_checks = 0",
            ),
            Address::File(path) => {
                let options = SqliteConnectOptions::new().filename(path);
                let options = options.create_if_missing(true).busy_timeout(PATIENCE);
                let file = runtime.block_on(SqliteConnection::connect_with(&options))?;
                (Link::File(file), "PRAGMA foreign_keys = OFF")
            }
        };
        let mut connection = Connection { link, runtime };
        connection.run(settings)?;
        Ok(connection)
    }

    pub(super) fn is_file(&self) -> bool {
        matches!(self.link, Link::File(_))
    }

    pub(super) fn quoted(&self, name: &Name) -> String {
        if self.is_file() { quoted(&name.to_string()) } else { name.sql() }
    }

    pub(super) fn run(&mut self, sql: &str) -> Result<()> {
        self.rows(sql).map(drop)
    }

    fn rows(&mut self, sql: &str) -> Result<Vec<Row>> {
        let query = sqlx::raw_sql(AssertSqlSafe(sql.to_owned()));
        let rows: sqlx::Result<Vec<Row>> = self.runtime.block_on(async {
            match &mut self.link {
                Link::Server(server) => {
                    query.fetch_all(server).await?.iter().map(of_server).collect()
                }
                Link::File(file) => query.fetch_all(file).await?.iter().map(of_file).collect(),
            }
        });
        rows.with_context(|| sql.chars().take(200).collect::<String>())
    }

    /// NULL becomes the empty text.
    pub(super) fn texts(&mut self, sql: &str) -> Result<Vec<Vec<String>>> {
        let text =
            |value: Option<Vec<u8>>| String::from_utf8_lossy(&value.unwrap_or_default()).into();
        Ok(self.rows(sql)?.into_iter().map(|row| row.into_iter().map(text).collect()).collect())
    }

    /// Empty if the table is missing.
    pub(super) fn columns(&mut self, name: &Name) -> Result<Vec<Column>> {
        let query = if self.is_file() {
            format!("SELECT name, '' FROM pragma_table_info('{name}')")
        } else {
            format!("SHOW COLUMNS FROM {}", name.sql())
        };
        let rows = match self.texts(&query) {
            Err(error) if is_missing(&error) => Vec::new(),
            result => result?,
        };
        let columns = rows.iter().map(|row| Column { name: row[0].clone(), kind: row[1].clone() });
        Ok(columns.filter(|column| column.name != GENERATED).collect())
    }

    /// `with_numbers`: also the numbers of ambiguous ENUM and SET texts. SQLite has none.
    fn read(&mut self, name: &Name, condition: &str, with_numbers: bool) -> Result<TableContents> {
        let mut names = Vec::<String>::new();
        let mut values = Vec::new();
        for Column { name, kind } in self.columns(name)? {
            let number = format!("{} + 0", quoted(&name));
            let has_empty_member = kind.starts_with("set") && kind.contains("''");
            if with_numbers && (kind.starts_with("enum") || has_empty_member) {
                names.push(format!("{name}{NUMBER}"));
                values.push(number.clone());
            }
            let is_number = ["bit", "year", "float"].iter().any(|start| kind.starts_with(start));
            values.push(if is_number { number } else { quoted(&name) });
            names.push(match names.last() {
                Some(text) if name.starts_with(SAVED_NUMBER) => format!("{text}{NUMBER}"),
                _ => name,
            });
        }
        if names.is_empty() {
            return Ok(TableContents::default());
        }
        let query =
            format!("SELECT {} FROM {} WHERE {condition}", values.join(", "), self.quoted(name));
        Ok(TableContents::new(names, self.rows(&query)?))
    }

    pub(super) fn named_rows(&mut self, name: &Name, condition: &str) -> Result<Vec<NamedRow>> {
        let TableContents { columns, rows } = self.read(name, condition, true)?;
        Ok(rows.into_iter().map(|row| columns.iter().cloned().zip(row).collect()).collect())
    }

    /// How `target` in `replica` differs from the table `name` here. `None`: they are equal.
    pub(super) fn difference(
        &mut self,
        name: &Name,
        replica: &mut Connection,
        target: &Name,
    ) -> Result<Option<String>> {
        let Name { database, table } = target;
        let mut comparison = Comparison::exact();
        for column in self.columns(name)? {
            comparison = match column.kind.as_str() {
                "float" | "double" => comparison.numeric(database, table, &column.name),
                // MariaDB calls JSON a LONGTEXT.
                "json" | "longtext" => comparison.json(database, table, &column.name),
                _ => comparison,
            };
        }
        let alone = |contents| DatabaseContents {
            tables: [((database.clone(), table.clone()), contents)].into(),
            ..DatabaseContents::default()
        };
        let with_numbers = !replica.is_file();
        let expected = alone(self.read(name, "TRUE", with_numbers)?);
        let found = alone(replica.read(target, "TRUE", with_numbers)?);
        Ok(comparison.difference(&expected, &found))
    }
}

/// Whether the server lacks the table or its database.
fn is_missing(error: &anyhow::Error) -> bool {
    let text = format!("{error:#}");
    text.contains("1146 (") || text.contains("1049 (")
}

fn of_server(row: &MySqlRow) -> sqlx::Result<Row> {
    (0..row.len()).map(|column| row.try_get_unchecked(column)).collect()
}

fn of_file(row: &SqliteRow) -> sqlx::Result<Row> {
    let value = |column| match row.try_get::<Option<f64>, _>(column) {
        // SQLite's own text has too few digits.
        Ok(real) => Ok(real.map(|real| real.to_string().into_bytes())),
        Err(_) => row.try_get_unchecked(column),
    };
    (0..row.len()).map(value).collect()
}
