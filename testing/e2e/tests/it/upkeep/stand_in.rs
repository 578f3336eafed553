//! The stand-in itself: the other tests rely on its snapshots and its binlogs.

use anyhow::Result;
use binlog_e2e::StandIn;
use binlog_testkit::Mariadb;

/// Each step with the rows of `shop.t` after it. `None`: there is no such table.
const STEPS: [(&str, Option<&str>); 11] = [
    ("CREATE DATABASE shop; CREATE DATABASE attic", None),
    ("CREATE TABLE shop.t (id INT PRIMARY KEY, n INT UNIQUE)", Some("")),
    ("USE shop; INSERT INTO t VALUES (1, 1), (2, 2)", Some("1\t1\n2\t2\n")),
    ("UPDATE shop.t SET n = n + 1 ORDER BY n DESC", Some("1\t2\n2\t3\n")),
    ("BEGIN; DELETE FROM shop.t; ROLLBACK; DELETE FROM shop.t WHERE id = 1", Some("2\t3\n")),
    ("ALTER TABLE shop.t ADD e ENUM('a', 'b') DEFAULT 'b'", Some("2\t3\tb\n")),
    ("ALTER TABLE shop.t MODIFY n DECIMAL(5,1); UPDATE shop.t SET e = 'a'", Some("2\t3.0\ta\n")),
    ("RENAME TABLE shop.t TO shop.u, shop.u TO attic.t", None),
    ("CREATE TABLE shop.t (n INT); INSERT INTO shop.t VALUES (7), (7)", Some("7\n7\n")),
    ("TRUNCATE shop.t; INSERT INTO shop.t VALUES (8), (8)", Some("8\n8\n")),
    ("DELETE FROM shop.t LIMIT 1; DROP TABLE IF EXISTS shop.none", Some("8\n")),
];

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn each_snapshot_has_the_rows_of_its_moment_and_the_binlogs_lead_there() -> Result<()> {
    let source = StandIn::start()?;
    let mut moments = Vec::new();
    for (sql, rows) in STEPS {
        source.sql(sql)?;
        moments.push((source.last_commit(), rows));
    }
    for (moment, rows) in &moments {
        let found = source.sql_at(*moment, "SELECT * FROM shop.t ORDER BY 1");
        assert_eq!(found.as_deref().ok(), *rows, "{found:?}");
    }
    let server = Mariadb::start()?;
    let mut replica = source.replica(Some(*server))?;
    replica.start(&["-initial-commit-ts=0"])?;
    replica.wait_for_repairs(source.last_commit())?;
    assert_eq!(server.dump(&["shop", "attic"])?, source.client().dump(&["shop", "attic"])?);
    source.cluster().set_gc_safe_point(source.last_commit());
    assert!(source.sql_at(moments[2].0, "SELECT 1").is_err());
    Ok(())
}
