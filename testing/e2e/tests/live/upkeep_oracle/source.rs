//! The database of one scenario in the source.

use anyhow::{Context as _, Result};
use binlog_e2e::StandIn;
use binlog_testkit::TidbCluster;

use super::connection::{Address, Connection};
use super::http::get_json;
use super::steps::{Change, DATABASE};
use crate::generator::table::Name;
use crate::oracle::documented_grants;

/// A table that never has a problem, so it must keep moving.
pub(super) const PULSE: &str = "pulse";
/// The filter leaves out the tables whose names begin with this.
pub(super) const OUTSIDE: &str = "outside";
/// The destination's own constraints refuse this value in the column `u`.
pub(super) const BAD_VALUE: u32 = 7;
const GROWTH: u32 = 2500;

/// All scenarios share it.
#[derive(Clone, Copy)]
pub(super) enum Cluster<'a> {
    Real(&'a TidbCluster),
    StandIn(&'a StandIn),
}

pub(super) struct Source<'a> {
    pub(super) connection: Connection,
    pub(super) database: String,
    pub(super) url: String,
    pub(super) pd_url: String,
    cluster: Cluster<'a>,
}

impl<'a> Source<'a> {
    pub(super) fn create(cluster: Cluster<'a>, database: &str) -> Result<Self> {
        let (client, url, pd_url) = match cluster {
            Cluster::Real(real) => {
                let url = format!("mysql://{database}@127.0.0.1:{}", real.client().port());
                (real.client(), url, real.pd_url())
            }
            Cluster::StandIn(stand_in) => (stand_in.client(), stand_in.url(), stand_in.pd_url()),
        };
        let connection = Connection::open(&Address::Server(client))?;
        let mut source = Source { connection, database: database.to_owned(), url, pd_url, cluster };
        source.run(&format!(
            "CREATE DATABASE {database} COLLATE utf8mb4_bin;
             CREATE TABLE {database}.{PULSE} (k INT PRIMARY KEY, n INT);
             INSERT INTO {database}.{PULSE} VALUES (1, 0)"
        ))?;
        if let Cluster::Real(_) = cluster {
            source.run(&format!("CREATE USER {database}"))?;
            for grant in documented_grants("reader")? {
                source.run(&format!("{} TO {database}", grant.replace("shop", database)))?;
            }
        }
        Ok(source)
    }

    pub(super) fn name(&self, table: &str) -> Name {
        Name { database: self.database.clone(), table: table.to_owned() }
    }

    fn run(&mut self, sql: &str) -> Result<()> {
        match self.cluster {
            Cluster::Real(_) => self.connection.run(sql),
            Cluster::StandIn(stand_in) => {
                stand_in.sql(&format!("SET sql_mode = ''; {sql}")).map(drop)
            }
        }
    }

    /// Writes to [`PULSE`]. Returns a moment between all earlier changes and this one.
    pub(super) fn beat(&mut self) -> Result<u64> {
        let now = match self.cluster {
            Cluster::Real(_) => {
                let rows = self.connection.texts("BEGIN; SELECT @@tidb_current_ts; ROLLBACK")?;
                rows.concat().concat().parse()?
            }
            Cluster::StandIn(stand_in) => stand_in.now().raw(),
        };
        self.run(&format!("UPDATE {}.{PULSE} SET n = n + 1", self.database))?;
        Ok(now)
    }

    pub(super) fn change(&mut self, table: &str, change: Change<'_>) -> Result<()> {
        let table = self.name(table).sql();
        let database = &self.database;
        let sql = match change {
            Change::Create(body) => {
                format!("DROP TABLE IF EXISTS {table}; CREATE TABLE {table} {body}")
            }
            Change::Write(sql) => sql.replace(DATABASE, database),
            Change::Grow => {
                let rows: Vec<_> =
                    (0..GROWTH).map(|n| format!("({}, 4, {})", 4000 + n, n % 500)).collect();
                format!("INSERT IGNORE INTO {table} (k, w, n) VALUES {}", rows.join(", "))
            }
            Change::Violate => format!("UPDATE {table} SET u = {BAD_VALUE} WHERE w < 3"),
            Change::Alter(clause) => format!("ALTER TABLE {table} {clause}"),
            Change::Truncate => format!("TRUNCATE TABLE {table}"),
            Change::Rename => format!(
                "RENAME TABLE {table} TO {database}.renamed;
                 UPDATE {database}.renamed SET n = n + 1 WHERE w = 1;
                 RENAME TABLE {database}.renamed TO {table}"
            ),
            Change::Replace(body) => {
                let new = format!("{database}.{OUTSIDE}_new");
                let old = format!("{database}.{OUTSIDE}_old");
                format!(
                    "CREATE TABLE {new} {body};
                     INSERT IGNORE INTO {new} (k, w, n) SELECT k, w, n FROM {table};
                     RENAME TABLE {table} TO {old}, {new} TO {table};
                     DROP TABLE {old}"
                )
            }
        };
        self.run(&sql)
    }

    /// What follows the table's name in its CREATE TABLE.
    pub(super) fn body(&mut self, table: &str) -> Result<String> {
        let rows =
            self.connection.texts(&format!("SHOW CREATE TABLE {}", self.name(table).sql()))?;
        let (_, body) = rows[0][1].split_once(" (\n").context("a table without columns")?;
        Ok(format!("({body}"))
    }

    /// Whether a service with this text in its name holds TiKV's GC.
    pub(super) fn is_held_by(&self, node_id: &str) -> Result<bool> {
        Ok(match self.cluster {
            Cluster::Real(real) => {
                let answer = get_json(&real.pd_address(), "/pd/api/v1/gc/safepoint")?;
                let holds = answer.get("service_gc_safe_points").context("PD lists no holds")?;
                holds.to_string().contains(node_id)
            }
            Cluster::StandIn(stand_in) => {
                stand_in.service_safe_points().keys().any(|service| service.contains(node_id))
            }
        })
    }

    pub(super) fn remove(mut self) -> Result<()> {
        if let Cluster::Real(_) = self.cluster {
            self.run(&format!("DROP USER {}", self.database))?;
        }
        self.run(&format!("DROP DATABASE {}", self.database))
    }
}
