//! Changes that a real TiDB or MySQL refuses.

use anyhow::{Result, ensure};

use super::replica;
use crate::site::{Site, Target};

const TABLES: &str = "CREATE DATABASE shop; USE shop;
    CREATE TABLE t (id INT PRIMARY KEY); CREATE TABLE t_new (id INT PRIMARY KEY, v INT);
    CREATE TABLE gone LIKE t; CREATE TABLE extra LIKE t_new; CREATE TABLE dropped LIKE t;
    CREATE TABLE codes (v INT UNIQUE); CREATE TABLE log (v INT);
    INSERT INTO extra VALUES (1, 1); INSERT INTO dropped VALUES (1); DROP TABLE dropped";
const DAMAGE: &str =
    "USE shop; DROP TABLE gone; INSERT INTO extra VALUES (2, 1); INSERT INTO codes VALUES (1)";
const CHANGES: &str = "USE shop; RENAME TABLE t TO t_old, t_new TO t; INSERT INTO t VALUES (1, 1);
    BEGIN; INSERT INTO gone VALUES (1); INSERT INTO codes VALUES (1); INSERT INTO log VALUES (1);
    COMMIT; ALTER TABLE extra ADD UNIQUE KEY (v); FLASHBACK TABLE dropped";
const ROWS: &str =
    "USE shop; TABLE t; TABLE gone; TABLE extra; TABLE dropped; TABLE codes; TABLE log";

pub(crate) fn refused_tables(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    source.sql(TABLES)?;
    let mut replicas = Vec::new();
    for target in [Target::Mysql, Target::Tidb] {
        let server = site.client(target);
        let mut replica = replica(site, Some(server))?;
        replica.syncer += "ignore-table = [{ db-name = 'shop', tbl-name = '~^t_' }]";
        replica.start(&["-copy"])?;
        replica.wait_for_repairs(site.source.now()?)?;
        replica.kill9();
        server.sql(DAMAGE)?;
        replicas.push((server, replica));
    }
    source.sql(CHANGES)?;
    for (server, mut replica) in replicas {
        replica.start(&["-repair"])?;
        replica.wait_for_repairs(site.source.now()?)?;
        let log = replica.log();
        ensure!(server.sql(ROWS)? == source.sql(ROWS)?, "{log}");
        ensure!(
            log.contains("in doubt: shop.codes") && !log.contains("in doubt: shop.log"),
            "{log}"
        );
        ensure!(!log.contains("the downstream is unavailable"), "{log}");
    }
    Ok(())
}
