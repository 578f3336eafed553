//! The databases of one scenario in the destination, and what its administrator does there.
//!
//! The column `w` says who writes a row. The source writes 1 and 2 at any time, and 3 and 4 only
//! once. 0 is the destination's. So the stream never overwrites a row of the destination's own.

use anyhow::{Context as _, Result};
use binlog_testkit::SqlClient;
use tempfile::TempDir;

use super::connection::{Address, Connection};
use super::model::{Fate, NamedRow, OwnObject};
use super::source::BAD_VALUE;
use super::steps::{Damage, Hold, Object, Occupant};
use crate::generator::table::{Name, quoted};
use crate::oracle::documented_grants;

/// From here on, values of the column `n` mark the rows that only the destination has.
const FIRST_MARK: u32 = 1000;

pub(super) struct Destination {
    pub(super) connection: Connection,
    address: Address,
    /// Also the name of the drainer's account.
    database: String,
    /// The target of the routes.
    pub(super) far_database: String,
    hidden_database: String,
    checkpoint_database: String,
    last_mark: u32,
    _folder: TempDir,
}

impl Destination {
    /// Without a server, it is a SQLite file.
    pub(super) fn create(server: Option<SqlClient>, database: &str) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let address =
            server.map_or(Address::File(folder.path().join("replica.db")), Address::Server);
        let mut destination = Destination {
            connection: Connection::open(&address)?,
            address,
            database: database.to_owned(),
            far_database: format!("{database}far"),
            hidden_database: format!("{database}hidden"),
            checkpoint_database: server
                .map_or("tidb_binlog".to_owned(), |_| format!("{database}state")),
            last_mark: FIRST_MARK,
            _folder: folder,
        };
        if server.is_some() {
            destination.create_account()?;
        }
        Ok(destination)
    }

    fn create_account(&mut self) -> Result<()> {
        let account = &self.database;
        self.connection.run(&format!("CREATE USER {account}"))?;
        for grant in documented_grants("writer")? {
            let grant = grant.replace("tidb_binlog", &self.checkpoint_database);
            for database in [&self.database, &self.far_database] {
                self.connection
                    .run(&format!("{} TO {account}", grant.replace("shop", database)))?;
            }
        }
        Ok(())
    }

    /// Lines for the drainer's section `[syncer]`.
    pub(super) fn config(&self) -> String {
        match &self.address {
            Address::File(path) => format!("db-type = 'sqlite'\nto.path = '{}'", path.display()),
            Address::Server(server) => format!(
                "to = {{ host = '127.0.0.1', port = {}, user = '{}', checkpoint.schema = '{}' }}",
                server.port(),
                self.database,
                self.checkpoint_database
            ),
        }
    }

    fn next_mark(&mut self) -> u32 {
        self.last_mark += 1;
        self.last_mark
    }

    pub(super) fn has_table(&mut self, name: &Name) -> Result<bool> {
        Ok(!self.connection.columns(name)?.is_empty())
    }

    pub(super) fn count(&mut self, name: &Name) -> Result<u64> {
        if !self.has_table(name)? {
            return Ok(0);
        }
        let query = format!("SELECT COUNT(*) FROM {}", self.connection.quoted(name));
        Ok(self.connection.texts(&query)?.concat().concat().parse()?)
    }

    fn create_table(&mut self, name: &Name, body: &str) -> Result<()> {
        if !self.connection.is_file() {
            let database = &name.database;
            self.connection
                .run(&format!("CREATE DATABASE IF NOT EXISTS {database} COLLATE utf8mb4_bin"))?;
        }
        self.connection.run(&format!("CREATE TABLE {} {body}", self.connection.quoted(name)))
    }

    /// Returns what it has created: not every server takes the source's definition `body`.
    pub(super) fn occupy(&mut self, name: &Name, wanted: Occupant, body: &str) -> Result<Occupant> {
        if wanted == Occupant::None || self.has_table(name)? {
            return Ok(Occupant::None);
        }
        if wanted == Occupant::SameColumns && self.create_table(name, body).is_ok() {
            return Ok(wanted);
        }
        self.create_table(name, "(k VARCHAR(12), w INT, n INT, u INT)")?;
        Ok(Occupant::OtherColumns)
    }

    /// Returns the new rows that only the destination has.
    pub(super) fn damage(&mut self, name: &Name, damage: Damage) -> Result<Vec<NamedRow>> {
        let table = self.connection.quoted(name);
        let mark = self.next_mark();
        let sql = match damage {
            // Their keys lie between the source's. A later unique key on `u` refuses them.
            Damage::ExtraRows => format!(
                "INSERT INTO {table} (k, w, n, u) \
                 VALUES ('0{}', 0, {mark}, 5), ('0{}', 0, {mark}, 5)",
                mark % 8 * 4,
                mark % 8 * 4 + 32
            ),
            Damage::ChangedRows => format!(
                "UPDATE {table} SET n = {mark} \
                 WHERE (w = 3 AND n < {FIRST_MARK}) OR (w = 4 AND n = 9)"
            ),
            Damage::ErasedValues => {
                let columns = self.connection.columns(name)?;
                let last = quoted(&columns.last().context("the table is missing")?.name);
                format!("UPDATE {table} SET {last} = NULL WHERE w = 2")
            }
            Damage::MissingRows => format!("DELETE FROM {table} WHERE w IN (1, 4) AND n < 400"),
            Damage::MissingColumn => format!("ALTER TABLE {table} DROP COLUMN v"),
            Damage::MissingTable => format!("DROP TABLE {table}"),
        };
        self.connection.run(&sql)?;
        let mut rows = self.connection.named_rows(name, &format!("n = {mark}"))?;
        // DDLs convert and drop this column.
        rows.iter_mut().for_each(|row| _ = row.remove("v"));
        Ok(rows)
    }

    /// Fails if this destination cannot have such an object.
    pub(super) fn add(&mut self, target: &Name, kind: Object) -> Result<OwnObject> {
        let object =
            OwnObject { kind, name: format!("own{}", self.next_mark()), fate: Fate::Stays };
        let name = &object.name;
        let table = self.connection.quoted(target);
        let event = format!("AFTER INSERT ON {table} FOR EACH ROW");
        let trigger = format!("TRIGGER {}.{name} {event} SET @seen = NEW.n", target.database);
        let sql = match kind {
            Object::Index => format!("CREATE INDEX {name} ON {table} (n)"),
            Object::Unique => format!("CREATE UNIQUE INDEX {name} ON {table} (u)"),
            Object::Check => {
                format!("ALTER TABLE {table} ADD CONSTRAINT {name} CHECK (u <> {BAD_VALUE})")
            }
            Object::Trigger if self.connection.is_file() => {
                format!("CREATE TRIGGER {name} {event} BEGIN SELECT NEW.n; END")
            }
            Object::Trigger => format!("CREATE DEFINER = {} {trigger}", self.database),
            Object::AdminTrigger => format!("CREATE {trigger}"),
            Object::Child | Object::HiddenChild => {
                let child = self.child(target, &object);
                let key = format!("FOREIGN KEY (k) REFERENCES {table} (k) ON DELETE CASCADE");
                self.create_table(&child, &format!("(k INT, CONSTRAINT {name} {key})"))?;
                // It refers to a row that a repair would write, if there is one.
                let parent =
                    format!("SELECT k FROM {table} WHERE w IN (0, 3) ORDER BY n DESC LIMIT 1");
                format!("INSERT INTO {} VALUES (({parent}))", self.connection.quoted(&child))
            }
        };
        self.connection.run(&sql)?;
        // TiDB may accept a CHECK, and ignore it.
        self.has_object(target, &object)?.then_some(object).context("the server has ignored it")
    }

    /// Removes an object if it can stand in the way of a copy. Returns whether it can.
    pub(super) fn remove_obstacle(&mut self, target: &Name, object: &OwnObject) -> Result<bool> {
        let name = &object.name;
        let sql = match object.kind {
            Object::Index | Object::Trigger | Object::Child => return Ok(false),
            Object::HiddenChild => {
                format!("DROP TABLE {}", self.connection.quoted(&self.child(target, object)))
            }
            _ if !self.has_object(target, object)? => return Ok(true),
            Object::Unique if self.connection.is_file() => format!("DROP INDEX {name}"),
            Object::Unique => format!("DROP INDEX {name} ON {}", target.sql()),
            Object::Check => format!("ALTER TABLE {} DROP CONSTRAINT {name}", target.sql()),
            Object::AdminTrigger => format!("DROP TRIGGER {}.{name}", target.database),
        };
        self.connection.run(&sql)?;
        Ok(true)
    }

    fn child(&self, parent: &Name, object: &OwnObject) -> Name {
        let database =
            if object.kind == Object::Child { &parent.database } else { &self.hidden_database };
        Name { database: database.clone(), table: format!("child_{}", object.name) }
    }

    /// The hold lasts as long as the returned connection.
    pub(super) fn hold(&self, name: &Name, hold: Hold) -> Result<Connection> {
        let mut connection = Connection::open(&self.address)?;
        let locks = if hold == Hold::RowLocks { "FOR UPDATE" } else { "" };
        connection.run(&format!("BEGIN; SELECT * FROM {} {locks}", connection.quoted(name)))?;
        Ok(connection)
    }

    /// The statements that define a table and its triggers, without any quotes.
    pub(super) fn definition(&mut self, name: &Name) -> Result<String> {
        if !self.has_table(name)? {
            return Ok(String::new());
        }
        let query = if self.connection.is_file() {
            format!("SELECT sql FROM sqlite_schema WHERE tbl_name = '{name}'")
        } else {
            format!(
                "SHOW CREATE TABLE {}; SELECT 'TRIGGER', trigger_name, action_statement FROM \
                 information_schema.triggers WHERE event_object_schema = '{}' AND \
                 event_object_table = '{}'",
                name.sql(),
                name.database,
                name.table
            )
        };
        Ok(self.connection.texts(&query)?.concat().join(" ").replace(['`', '"'], ""))
    }

    /// Whether the object has its name, and belongs to this table.
    pub(super) fn has_object(&mut self, table: &Name, object: &OwnObject) -> Result<bool> {
        let name = format!(" {} ", object.name);
        if !matches!(object.kind, Object::Child | Object::HiddenChild) {
            return Ok(self.definition(table)?.contains(&name));
        }
        let child = self.child(table, object);
        let definition = self.definition(&child)?;
        let reference = format!("{} (k) ON DELETE CASCADE", table.table.replace('`', ""));
        Ok(definition.contains(&name)
            && definition.contains(&reference)
            && self.count(&child)? == 1)
    }

    pub(super) fn marked_rows(&mut self, name: &Name) -> Result<Vec<NamedRow>> {
        self.connection.named_rows(name, &format!("n > {FIRST_MARK}"))
    }

    /// The tables in which the manual promises what a repair has replaced.
    pub(super) fn saved_tables(&mut self) -> Result<Vec<Name>> {
        let database = &self.checkpoint_database;
        let query = if self.connection.is_file() {
            format!(
                "SELECT REPLACE(name, '{database}.', '') FROM sqlite_schema WHERE type = 'table'"
            )
        } else {
            format!("SHOW TABLES FROM {database}")
        };
        let mut tables = self.connection.texts(&query)?.concat();
        tables.retain(|table| table.starts_with("saved") || table.starts_with("replaced"));
        Ok(tables.into_iter().map(|table| Name { database: database.clone(), table }).collect())
    }

    pub(super) fn remove(mut self) -> Result<()> {
        if self.connection.is_file() {
            return Ok(());
        }
        self.connection.run(&format!("DROP USER {}", self.database))?;
        [self.hidden_database, self.far_database, self.database, self.checkpoint_database]
            .iter()
            .try_for_each(|database| {
                self.connection.run(&format!("DROP DATABASE IF EXISTS {database}"))
            })
    }
}
