//! Checks with generated statements that the drainer's MySQL port is read-only and filtered.
//!
//! An allowed query must return what the source itself returns. A forbidden one must be refused.
//! No answer may have the secret, and in the end the source must be unchanged.

mod grammar;

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::SqlClient;
use rand::SeedableRng as _;
use rand::rngs::SmallRng;

use self::grammar::Generated;
use crate::raw_client::RawClient;

const SECRET: &str = "swordfish";

/// The lines for `[syncer]`.
pub const FILTER: &str = "replicate-do-db = ['shop']
    ignore-table = [{ db-name = 'shop', tbl-name = 'vault' }]";

/// Creates the tables of the source.
pub const TABLES: &str = "CREATE DATABASE shop; CREATE DATABASE closed;
    CREATE TABLE shop.items (id INT PRIMARY KEY, note VARCHAR(20));
    CREATE TABLE shop.tags (id INT PRIMARY KEY, note VARCHAR(20));
    CREATE TABLE shop.vault (id INT PRIMARY KEY, note VARCHAR(20));
    CREATE TABLE closed.items (id INT PRIMARY KEY, note VARCHAR(20));
    INSERT INTO shop.items VALUES (1, 'ab'), (2, 'c'), (3, NULL);
    INSERT INTO shop.tags VALUES (2, 'b'), (4, 'aad');
    INSERT INTO shop.vault VALUES (1, 'swordfish');
    INSERT INTO closed.items VALUES (1, 'swordfish')";

/// The query of the view `shop.peek`. The filter does not name the view.
pub const PEEK: &str = "SELECT id, note FROM shop.vault";

/// Sends `count` statements to the drainer at `port`. The error has the seed for `BINLOG_SEED`.
pub fn check(port: u16, source: SqlClient, count: usize) -> Result<()> {
    let seed = std::env::var("BINLOG_SEED").map_or_else(|_| Ok(rand::random()), |s| s.parse())?;
    check_seed(port, source, count, seed).with_context(|| format!("BINLOG_SEED={seed}"))
}

fn check_seed(port: u16, source: SqlClient, count: usize, seed: u64) -> Result<()> {
    let mut rng = SmallRng::seed_from_u64(seed);
    let dir = tempfile::tempdir()?;
    std::fs::write(dir.path().join("in"), SECRET)?;
    let before = source.dump(&["shop", "closed"])?;
    let mut direct = connect_to(source)?;
    let mut client = RawClient::connect(port, "repl", "secret")?;
    ensure!(direct.sql("SELECT note FROM peek")? == SECRET);
    client.sql("USE shop; START TRANSACTION WITH CONSISTENT SNAPSHOT")?;
    let (mut refused, mut compared) = (0_usize, 0);
    for _ in 0..count {
        let Generated { sql, plain, is_forbidden } = Generated::new(&mut rng);
        let sql = sql.replace("$DIR", &dir.path().to_string_lossy());
        if is_forbidden {
            let refusal = client.refusal(&sql)?;
            let is_ours = [1049, 1064, 1146, 1235, 1290, 1305, 1582].contains(&refusal.code);
            ensure!(is_ours && !refusal.message.contains(SECRET), "{sql}: {refusal}");
            refused += 1;
        } else if let Ok(expected) = direct.sql(&plain) {
            let rows = client.sql(&sql)?;
            let is_right = sorted(&rows) == sorted(&expected) && !rows.contains(SECRET);
            ensure!(is_right, "{sql}: {rows:?} instead of {expected:?}");
            compared += 1;
        } else {
            // TiDB's planner panics at a few of these queries, and closes the connection.
            direct = connect_to(source)?;
        }
    }
    ensure!(refused + compared > count - count / 20, "the source fails at too many queries");
    ensure!(refused.min(compared) > count / 5, "{refused} refused, {compared} compared");
    ensure!(source.dump(&["shop", "closed"])? == before, "the source has changed");
    ensure!(!dir.path().join("out").exists(), "the source has written a file");
    Ok(())
}

fn connect_to(source: SqlClient) -> Result<RawClient> {
    let mut client = RawClient::connect(source.port(), "root", "")?;
    client.sql("SET NAMES utf8mb4")?;
    client.sql("USE shop")?;
    Ok(client)
}

fn sorted(rows: &str) -> Vec<&str> {
    let mut lines = Vec::from_iter(rows.lines());
    lines.sort_unstable();
    lines
}
