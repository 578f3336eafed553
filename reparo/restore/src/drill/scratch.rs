//! The scratch databases of a drill on a server.
//!
//! A drill persists the names of its databases before it creates them. If the drill is killed, the
//! next drill drops exactly the saved databases.

use binlog_catalog::names::SqlName as _;
use binlog_error::Error;
use binlog_snapshot::{LOAD_TABLES, SCHEMA};
use binlog_sql_client::names::backtick;
use binlog_sql_client::{Destination, MAX_IDLE_SECONDS, Session, definitions};

use crate::own_tables::{DRILL, DRILL_LOCK};
use crate::restore::table::RestoreTable;

#[derive(Debug)]
pub(super) struct Scratch {
    session: Session,
    destination: Destination,
}

impl Scratch {
    /// Reserves `names` for scratch databases. First drops the leftovers of an interrupted drill.
    ///
    /// # Errors
    /// [`Error::Config`] if one of the databases exists, or if the server holds the state of a real
    /// restore.
    pub(super) async fn reserve(
        destination: &Destination,
        names: &[String],
    ) -> Result<Self, Error> {
        let session = Session::open(destination).await.map_err(Error::own_table)?;
        let mut scratch = Scratch { session, destination: destination.clone() };
        if !scratch.session.lock(DRILL_LOCK, 0, MAX_IDLE_SECONDS).await.map_err(Error::own_table)? {
            return Err(Error::Config("another drill is running on this server".to_owned()));
        }
        if DRILL.exists(&mut scratch.session).await.map_err(Error::own_table)? {
            tracing::info!("dropping what an interrupted drill has left");
            scratch.drop_databases().await?;
        } else if RestoreTable::read_unlocked(destination).await?.is_some() {
            return Err(Error::Config(format!(
                "a drill would delete the progress of another restore on this server. Use another \
                 server, or drop the table {SCHEMA}.restore there if you no longer need to \
                 continue that restore"
            )));
        }
        let existing = scratch.session.read(definitions::databases()).await;
        let existing = existing.map_err(Error::own_table)?;
        let mut existing = existing.into_iter();
        if let Some(name) = existing.find(|found| names.iter().any(|name| name.is_same_name(found)))
        {
            return Err(Error::Config(format!(
                "the server already has a database {name}, and a drill drops its databases at the \
                 end. Choose another name with -rename"
            )));
        }
        DRILL.create(&mut scratch.session).await.map_err(Error::own_table)?;
        for name in names {
            let name = scratch.session.text_literal(name);
            DRILL.replace(&mut scratch.session, &name).await.map_err(Error::own_table)?;
        }
        Ok(scratch)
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
        for name in
            DRILL.select_column(&mut self.session, "name", "").await.map_err(Error::own_table)?
        {
            let sql = format!("DROP DATABASE IF EXISTS {}", backtick(&name));
            self.session.execute(&sql).await.map_err(Error::own_table)?;
        }
        restore_table.delete_all().await?;
        restore_table.close().await;
        for table in LOAD_TABLES.iter().chain([&DRILL]) {
            table.remove(&mut self.session).await.map_err(Error::own_table)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use binlog_sql_client::MySqlDestination;
    use binlog_testkit::Mariadb;

    use super::*;

    fn destination(port: u16) -> Destination {
        let host = "127.0.0.1".to_owned();
        let user = "root".to_owned();
        Destination::MySql(MySqlDestination { host, port, user, ..MySqlDestination::default() })
    }

    #[tokio::test]
    #[ignore = "needs a server: ./dev test --all"]
    async fn a_restore_after_a_killed_drill_keeps_its_databases() {
        let server = Mariadb::start().unwrap();
        let destination = destination(server.port());
        let names = ["shop_restored".to_owned()];
        let mut killed = Scratch::reserve(&destination, &names).await.unwrap();
        killed.session.execute("DO RELEASE_LOCK('tidb_binlog_reparo_drill')").await.unwrap();
        let mut restore = RestoreTable::open(&destination).await.unwrap();
        restore.forget_killed_drill().await.unwrap();
        server.sql("CREATE DATABASE shop_restored").unwrap();
        restore.close().await;
        let refusal = Scratch::reserve(&destination, &names).await.unwrap_err().to_string();
        assert!(refusal.contains("already has a database shop_restored"), "{refusal}");
    }

    #[tokio::test]
    #[ignore = "needs a server: ./dev test --all"]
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
