//! Several connections send random statements, while the source counts up. A model of
//! docs/reference/mysql-sql.md says which count each of them must see: in the table, in the
//! position and in the binlog.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::wait_until;
use rand::prelude::*;

use super::moments::{COUNT_UP, COUNTER, READ, count_in_binlog, count_in_position};
use super::setup::Port;

const CONNECTIONS: usize = 3;
const STEPS: usize = 600;

const POSITION: &str = "SHOW MASTER STATUS";
const SNAPSHOT: &str = "START TRANSACTION WITH CONSISTENT SNAPSHOT";
const GLOBAL_LOCK: &str = "FLUSH TABLES WITH READ LOCK";
const TABLE_LOCK: &str = "LOCK TABLES d.counter READ";
const COMMITTED: &str = "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED";
const REPEATABLE: &str = "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ";
/// With their weights.
const STATEMENTS: [(&str, u32); 15] = [
    (COUNT_UP, 7),
    (READ, 12),
    (POSITION, 7),
    ("SHOW COLUMNS FROM d.counter", 1),
    ("BEGIN", 2),
    (SNAPSHOT, 2),
    ("COMMIT", 6),
    ("ROLLBACK", 2),
    ("SET autocommit = 0", 2),
    ("SET autocommit = 1", 2),
    (COMMITTED, 1),
    (REPEATABLE, 3),
    (GLOBAL_LOCK, 1),
    (TABLE_LOCK, 1),
    ("UNLOCK TABLES", 9),
];

#[derive(Default)]
struct Connection {
    is_manual: bool,
    reads_committed: bool,
    /// Whether the open transaction reads committed.
    transaction: Option<bool>,
    snapshot: Option<u64>,
    told: Option<u64>,
    global_lock: Option<u64>,
    table_lock: Option<u64>,
}

impl Connection {
    fn end_transaction(&mut self) {
        (self.transaction, self.snapshot, self.told) = (None, None, None);
    }

    fn keeps_its_moment(&self) -> bool {
        self.transaction.or(self.is_manual.then_some(self.reads_committed)) == Some(false)
    }

    fn read(&mut self, visible: u64) -> u64 {
        let told = self.told.take();
        if self.is_manual {
            self.transaction.get_or_insert(self.reads_committed);
        }
        if !self.keeps_its_moment() {
            return visible;
        }
        *self.snapshot.get_or_insert(told.unwrap_or(visible))
    }

    /// Returns the count that the statement shows. `visible` is what a new connection would see.
    fn run(&mut self, sql: &str, visible: u64) -> Option<u64> {
        match sql {
            READ => return Some(self.read(visible)),
            POSITION => {
                if self.snapshot.is_none() {
                    self.told = self.keeps_its_moment().then_some(visible);
                }
                return self.snapshot.or(Some(visible));
            }
            "BEGIN" | SNAPSHOT => {
                self.end_transaction();
                self.transaction = Some(self.reads_committed);
                if sql == SNAPSHOT {
                    self.read(visible);
                }
            }
            "COMMIT" if self.is_manual => (self.transaction, self.snapshot) = (None, None),
            "COMMIT" | "ROLLBACK" => self.end_transaction(),
            "SET autocommit = 0" => self.is_manual = true,
            "SET autocommit = 1" if self.is_manual => {
                self.is_manual = false;
                self.end_transaction();
            }
            COMMITTED | REPEATABLE => self.reads_committed = sql == COMMITTED,
            GLOBAL_LOCK => {
                self.end_transaction();
                self.global_lock = Some(visible);
            }
            TABLE_LOCK => {
                self.end_transaction();
                self.table_lock = Some(visible);
            }
            "UNLOCK TABLES" => {
                self.global_lock = None;
                if self.table_lock.take().is_some() {
                    self.end_transaction();
                }
            }
            _ => {}
        }
        None
    }
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn each_statement_sees_the_moment_of_the_model() -> Result<()> {
    let mut random = StdRng::seed_from_u64(crate::chaos::seed());
    // Small files, so that positions are also searched across them.
    let port = Port::start(COUNTER, &["-mysql-file-size=4KiB"])?;
    let mut clients = (0..CONNECTIONS).map(|_| port.connect()).collect::<Result<Vec<_>>>()?;
    let mut models = <[Connection; CONNECTIONS]>::default();
    let mut count = 0;
    let mut history = String::new();
    for _ in 0..STEPS {
        let who = random.random_range(0..CONNECTIONS);
        let (sql, _) = *STATEMENTS.choose_weighted(&mut random, |(_, weight)| *weight)?;
        history += &format!("{who}: {sql}\n");
        match sql {
            COUNT_UP => {
                port.source.sql(sql)?;
                count += 1;
                continue;
            }
            GLOBAL_LOCK if models[who].table_lock.is_some() => {
                ensure!(clients[who].refusal(sql)?.code == 1192, history);
                continue;
            }
            "BEGIN" | SNAPSHOT | TABLE_LOCK => models[who].table_lock = None,
            _ => {}
        }
        let locked = models.iter().find_map(|model| model.global_lock.or(model.table_lock));
        if let Some(locked) = locked.filter(|_| sql == "UNLOCK TABLES") {
            ensure!(count_in_binlog(&port)? == locked, "{history}the binlog has left the lock");
        }
        let answer = clients[who].sql(sql).with_context(|| history.clone())?;
        if let Some(expected) = models[who].run(sql, locked.unwrap_or(count)) {
            let found = if sql == READ { answer.parse()? } else { count_in_position(&answer)? };
            ensure!(found == expected, "{history}shows {found}, not {expected}");
        }
    }
    drop(clients);
    let is_free = || !port.source.holds_gc() && count_in_binlog(&port).is_ok_and(|n| n == count);
    ensure!(wait_until(Duration::from_secs(60), is_free), "closed connections still hold on");
    Ok(())
}
