//! The mistakes of the shop's staff.

use std::process::Command;

use anyhow::{Result, ensure};
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{SqlClient, wait_until};
use rand::RngExt as _;
use rand::rngs::SmallRng;

use crate::site::PATIENCE;

/// `$N` is a number of rows. `$LOOP` repeats the statement before it, with pauses.
/// `$DUMP` is the output of mysqldump for the words after it, from the shop's start.
/// `$FILE` has the statements of a real tool, in `testdata/accidents`.
pub(super) const KINDS: [(&str, &str); 32] = [
    ("prices", "UPDATE products SET price = 0 LIMIT $N"),
    ("stock", "UPDATE products SET stock = 0"),
    ("bonus", "UPDATE customers SET balance = balance + 100"),
    ("bonus in batches", "BATCH ON token LIMIT $N UPDATE customers SET balance = balance + 100"),
    ("json", "UPDATE customers SET prefs = '{}'"),
    ("cascade", "DELETE FROM customers LIMIT $N"),
    ("loop", "DELETE FROM orders LIMIT $N $LOOP 6"),
    ("batch", "BATCH ON id LIMIT $N DELETE FROM orders WHERE id % 3 > 0"),
    ("single rows", "DELETE FROM reviews ORDER BY id LIMIT 1 $LOOP 70"),
    ("keyless loop", "DELETE FROM log LIMIT $N $LOOP 3"),
    ("truncate without a key", "TRUNCATE log"),
    ("truncate with a counter", "TRUNCATE reviews"),
    ("drop of a parent", "SET foreign_key_checks = 0; DROP TABLE orders"),
    ("drop of many tables", "DROP TABLE items, orders, reviews, log"),
    (
        "drop and create",
        "DROP TABLE reviews; CREATE TABLE reviews (id INT PRIMARY KEY AUTO_INCREMENT, token \
         INT); ALTER TABLE reviews ADD stars INT",
    ),
    ("dump", "$DUMP products reviews log"),
    ("drop of a column", "ALTER TABLE orders DROP COLUMN note"),
    (
        "column made again",
        "ALTER TABLE customers DROP COLUMN city; ALTER TABLE customers ADD city VARCHAR(20)",
    ),
    ("decimal to int", "ALTER TABLE products MODIFY price INT"),
    ("datetime to date", "ALTER TABLE products MODIFY added DATE"),
    ("indexes", "DROP INDEX by_mail ON customers; DROP INDEX by_stock ON products"),
    (
        "relation",
        "ALTER TABLE items DROP FOREIGN KEY of_order; ALTER TABLE items DROP COLUMN order_id",
    ),
    ("ttl", "ALTER TABLE products TTL = added + INTERVAL 1 DAY"),
    ("django alter field", "$FILE django-alter-field"),
    ("django delete model", "$FILE django-delete-model"),
    ("django flush", "$FILE django-flush"),
    ("django migrate zero", "$FILE django-migrate-zero"),
    ("django remove field", "$FILE django-remove-field"),
    ("laravel migrate fresh", "$FILE laravel-migrate-fresh"),
    ("prisma migrate reset", "$FILE prisma-migrate-reset"),
    ("rails schema load", "$FILE rails-schema-load"),
    ("typeorm synchronize", "$FILE typeorm-synchronize"),
];

pub(super) fn script(template: &str, client: &SqlClient, rng: &mut SmallRng) -> Result<String> {
    if let Some(name) = template.strip_prefix("$FILE ") {
        return Ok(std::fs::read_to_string(testdata_dir().join(format!("accidents/{name}.sql")))?);
    }
    let text = template.replace("$N", &rng.random_range(50..250).to_string());
    if let Some((statement, rounds)) = text.split_once("$LOOP ") {
        let rounds: usize = rounds.parse()?;
        let pause = rng.random_range(0.0..2.0) / rounds as f64;
        return Ok(format!("{statement}; DO SLEEP({pause:.3});").repeat(rounds));
    }
    let Some(tables) = text.strip_prefix("$DUMP ") else { return Ok(text) };
    let mut command = Command::new("mysqldump");
    command.args([
        "--no-defaults",
        "-h127.0.0.1",
        &format!("-P{}", client.port()),
        "-uroot",
        "--net-buffer-length=8192",
        "shop",
    ]);
    let output = command.args(tables.split(' ')).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

/// Lets TiDB run the TTL of a table now, and waits for the job.
pub(super) fn run_ttl_job(client: &SqlClient, table: &str) -> Result<()> {
    let port = client.sql("SELECT status_port FROM information_schema.tidb_servers_info")?;
    let url = format!("http://127.0.0.1:{}/test/ttl/trigger/shop/{table}", port.trim());
    let output = Command::new("curl").args(["-fsS", "--noproxy", "*", "-XPOST", &url]).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let running = "SELECT 1 FROM mysql.tidb_ttl_job_history WHERE status = 'running'";
    ensure!(
        wait_until(PATIENCE, || client.sql(running).is_ok_and(|jobs| jobs.is_empty())),
        "the TTL's job does not end"
    );
    Ok(())
}
