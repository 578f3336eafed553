//! A MySQL replica with four workers lets a transaction pass another only if they do not conflict.

use std::time::Duration;

use anyhow::{Result, ensure};
use binlog_e2e::raw_client::RawClient;
use binlog_testkit::{ServerKind, wait_until};

use super::setup::Port;

const TABLES: &str = "CREATE DATABASE d; USE d;
    CREATE TABLE gate (id INT PRIMARY KEY);
    CREATE TABLE keyless (n INT);
    CREATE TABLE users (id INT PRIMARY KEY, name VARCHAR(9) COLLATE utf8mb4_general_ci,
      code VARCHAR(9), UNIQUE KEY name (name), UNIQUE KEY code (code(2)));
    INSERT INTO gate VALUES (0), (1), (2), (3), (4), (5);
    INSERT INTO users VALUES (1, 'ann', NULL), (2, NULL, 'bb1'), (3, 'zoé', NULL)";

/// The second statement of each pair fails if it runs before the first.
const CONFLICTS: [[&str; 2]; 6] = [
    ["INSERT INTO users (id) VALUES (4)", "DELETE FROM users WHERE id = 4"],
    ["DELETE FROM users WHERE id = 1", "INSERT INTO users VALUES (5, 'ANN ', NULL)"],
    ["UPDATE users SET code = 'x' WHERE id = 2", "INSERT INTO users VALUES (6, NULL, 'bb2')"],
    ["DELETE FROM users WHERE id = 3", "INSERT INTO users VALUES (7, 'zoe', NULL)"],
    ["INSERT INTO keyless VALUES (1), (2)", "UPDATE keyless SET n = 3"],
    ["DELETE FROM keyless LIMIT 1", "ALTER TABLE keyless ADD UNIQUE KEY n (n)"],
];

/// The last gate that an independent transaction has passed, and whether another one waits.
const STATE: &str = "SELECT MAX(id) - 100 FROM d.gate;
    SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE 'Waiting for dependent%'";

/// A lock in the replica holds up the first transaction of each pair. An independent one must then
/// commit, and the second of the pair must wait.
#[test]
#[ignore = "needs a server: ./dev test --all"]
fn only_independent_transactions_pass_a_slow_one() -> Result<()> {
    let Port { server, source } = &Port::start(TABLES, &[])?;
    let replica = ServerKind::Mysql80.start(&[
        "--gtid-mode=ON",
        "--enforce-gtid-consistency",
        "--server-id=2",
        "--replica-parallel-workers=4",
        "--replica-preserve-commit-order=0",
    ])?;
    server.lead(&replica)?;
    server.wait_for(&replica, source.last_commit())?;
    let mut locks = Vec::new();
    for (gate, [first, second]) in CONFLICTS.iter().enumerate() {
        let mut lock = RawClient::connect(replica.port(), "root", "")?;
        lock.sql("BEGIN")?;
        lock.sql(&format!("SELECT * FROM d.gate WHERE id = {gate} FOR UPDATE"))?;
        locks.push(lock);
        source.sql(&format!(
            "USE d; BEGIN; DELETE FROM gate WHERE id = {gate}; {first}; COMMIT;
             INSERT INTO gate VALUES (100 + {gate});
             {second}"
        ))?;
    }
    for (gate, mut lock) in locks.into_iter().enumerate() {
        let waits = || replica.sql(STATE).is_ok_and(|state| state == format!("{gate}\n1\n"));
        ensure!(
            wait_until(Duration::from_secs(60), waits),
            "{:?}: {}",
            CONFLICTS[gate],
            replica.sql(&format!("{STATE}; SHOW REPLICA STATUS"))?
        );
        lock.sql("COMMIT")?;
    }
    server.wait_for(&replica, source.last_commit())?;
    let rows = "SELECT * FROM d.users ORDER BY id; SELECT * FROM d.keyless; SELECT * FROM d.gate";
    assert_eq!(replica.sql(rows)?, source.client().sql(rows)?);
    Ok(())
}
