//! The scratch databases of a drill on a server.
//!
//! A drill saves the names of its databases before it creates them. If the drill is killed, the next drill drops
//! exactly the saved databases.

use binlog_sink::{Destination, Session};

use crate::error::Error;
use crate::restore::table::{DRILL_LOCK, DRILL_TABLE, LOAD_TABLES, RestoreTable, SCHEMA};

/// The session's idle timeout in seconds (one year). The session is idle for the whole restore.
const WAIT_TIMEOUT: u32 = 31_536_000;

#[derive(Debug)]
pub(super) struct Scratch {
    session: Session,
    destination: Destination,
}

fn drill_error(source: binlog_sink::Error) -> Error {
    Error::RestoreTable { source }
}

impl Scratch {
    /// Reserves `names` for scratch databases. First drops the leftovers of an interrupted drill.
    ///
    /// # Errors
    /// [`Error::Config`] if one of the databases exists, or if the server holds the state of a real restore.
    pub(super) async fn reserve(destination: &Destination, names: &[String]) -> Result<Self, Error> {
        let session = Session::open(destination).await.map_err(drill_error)?;
        let mut scratch = Scratch { session, destination: destination.clone() };
        scratch.lock().await?;
        let table = scratch.session.quoted_table_name(SCHEMA, DRILL_TABLE);
        if scratch.session.has_table(SCHEMA, DRILL_TABLE).await.map_err(drill_error)? {
            tracing::info!("dropping what an interrupted drill has left");
            scratch.drop_databases().await?;
        } else if RestoreTable::read_unlocked(destination).await?.is_some() {
            return Err(Error::Config(format!(
                "a drill would delete the progress of another restore on this server. Use another server, or drop the database {SCHEMA} there if you no \
                 longer need to continue that restore"
            )));
        }
        let existing =
            scratch.session.fetch_texts("SELECT schema_name FROM information_schema.schemata").await;
        let existing = existing.map_err(drill_error)?;
        let mut existing = existing.into_iter().flatten().flatten();
        if let Some(name) = existing.find(|found| names.iter().any(|name| name.eq_ignore_ascii_case(found))) {
            return Err(Error::Config(format!(
                "the server already has a database {name}, and a drill drops its databases at the end. Choose another name with -rename"
            )));
        }
        scratch.execute(&format!("CREATE DATABASE IF NOT EXISTS `{SCHEMA}` CHARACTER SET utf8mb4")).await?;
        // Some servers refuse tables without a primary key.
        let columns = "(name VARCHAR(64) PRIMARY KEY) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin";
        scratch.execute(&format!("CREATE TABLE {table} {columns}")).await?;
        for name in names {
            let name = scratch.session.text_literal(name);
            scratch.execute(&format!("REPLACE INTO {table} VALUES ({name})")).await?;
        }
        Ok(scratch)
    }

    async fn lock(&mut self) -> Result<(), Error> {
        if let Err(error) = self.session.execute(&format!("SET SESSION wait_timeout = {WAIT_TIMEOUT}")).await
        {
            tracing::debug!(%error, "the server does not accept another wait_timeout");
        }
        let locked = self.session.fetch_number(&format!("SELECT GET_LOCK('{DRILL_LOCK}', 0)")).await;
        match locked.map_err(drill_error)? {
            0 => Err(Error::Config("another drill is running on this server".to_owned())),
            _ => Ok(()),
        }
    }

    /// Drops the scratch databases, and deletes the saved restore progress.
    pub(super) async fn remove(mut self) -> Result<(), Error> {
        self.drop_databases().await?;
        self.session.close().await;
        Ok(())
    }

    async fn drop_databases(&mut self) -> Result<(), Error> {
        // Lock first: a restore may be writing into one of these databases.
        let mut restore_table = RestoreTable::open(&self.destination).await?;
        let table = self.session.quoted_table_name(SCHEMA, DRILL_TABLE);
        let names =
            self.session.fetch_texts(&format!("SELECT name FROM {table}")).await.map_err(drill_error)?;
        for name in names.into_iter().flatten().flatten() {
            self.execute(&format!("DROP DATABASE IF EXISTS `{}`", name.replace('`', "``"))).await?;
        }
        restore_table.delete_all().await?;
        restore_table.close().await;
        for name in LOAD_TABLES {
            let load_table = self.session.quoted_table_name(SCHEMA, name);
            self.execute(&format!("DROP TABLE IF EXISTS {load_table}")).await?;
        }
        self.execute(&format!("DROP TABLE {table}")).await
    }

    async fn execute(&mut self, sql: &str) -> Result<(), Error> {
        self.session.execute(sql).await.map(drop).map_err(drill_error)
    }
}

#[cfg(test)]
mod tests {
    use binlog_sink::MySqlDestination;
    use binlog_testkit::Mariadb;

    use super::*;

    fn destination(port: u16) -> Destination {
        let (host, user) = ("127.0.0.1".to_owned(), "root".to_owned());
        Destination::MySql(MySqlDestination { host, port, user, ..MySqlDestination::default() })
    }

    #[tokio::test]
    async fn a_restore_after_a_killed_drill_keeps_its_databases() {
        let server = Mariadb::start().unwrap();
        let (destination, names) = (destination(server.port()), ["shop_restored".to_owned()]);
        let mut killed = Scratch::reserve(&destination, &names).await.unwrap();
        killed.execute("DO RELEASE_LOCK('tidb_binlog_reparo_drill')").await.unwrap();
        let mut restore = RestoreTable::open(&destination).await.unwrap();
        restore.forget_killed_drill().await.unwrap();
        server.sql("CREATE DATABASE shop_restored").unwrap();
        restore.close().await;
        let refusal = Scratch::reserve(&destination, &names).await.unwrap_err().to_string();
        assert!(refusal.contains("already has a database shop_restored"), "{refusal}");
    }

    #[tokio::test]
    async fn databases_with_odd_names_are_dropped() {
        let server = Mariadb::start().unwrap();
        server.sql("SET GLOBAL innodb_force_primary_key = ON").unwrap();
        let destination = destination(server.port());
        let scratch = Scratch::reserve(&destination, &[r"odd\b'`".to_owned()]).await.unwrap();
        server.sql(r"CREATE DATABASE `odd\b'```").unwrap();
        scratch.remove().await.unwrap();
        assert!(!server.sql("SHOW DATABASES").unwrap().contains("odd"));
    }
}
