//! What a DBA types by habit: relative times, short addresses, and the account of `mysql`.

use anyhow::Result;
use binlog_e2e::{Shell, StandIn, printed_command};
use binlog_testkit::{Authority, Mariadb};

const TOTAL: &str = "SELECT COUNT(*) FROM shop.orders";

/// Returns the source, and the `-from` that names it.
fn open_shop() -> Result<(StandIn, String)> {
    let tidb = StandIn::with_pump_flags(1, &[])?;
    tidb.sql(
        "CREATE DATABASE shop; USE shop; CREATE TABLE orders (id INT PRIMARY KEY);
         INSERT INTO orders SELECT seq FROM seq_1_to_100",
    )?;
    let from = tidb.pd_url().replace("http://", "-from pd://");
    Ok((tidb, from))
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_resumed_restore_keeps_its_first_moment() -> Result<()> {
    let (tidb, from) = open_shop()?;
    let shell = Shell::new()?;
    let server = Mariadb::start()?;
    let restore =
        format!("reparo restore {from} -before now -into anna@127.0.0.1:{}", server.port());
    server.sql(
        "CREATE USER anna@'127.0.0.1'; GRANT ALL ON tidb_binlog_reparo.* TO anna@'127.0.0.1';
         GRANT SELECT, CREATE ON shop.* TO anna@'127.0.0.1'",
    )?;
    let stopped = shell.run(&restore, 1)?;
    assert!(stopped.contains("command denied"), "{stopped}");
    tidb.sql("DELETE FROM shop.orders WHERE id > 10")?;
    server.sql("GRANT ALL ON *.* TO anna@'127.0.0.1'")?;
    let resumed = shell.run(&restore, 0)?;
    assert!(resumed.contains("count from its first run"), "{resumed}");
    assert_eq!(server.sql(TOTAL)?.trim(), "100");
    // A finished restore binds no later one.
    shell.run(&format!("{restore} -continue"), 0)?;
    assert_eq!(server.sql(TOTAL)?.trim(), "10");

    let dump = shell.run(&format!("binlog-tools dump-range {from} -stop now"), 0)?;
    assert!(dump.contains("orders"), "{dump}");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_resumed_undo_keeps_its_first_moment() -> Result<()> {
    let (tidb, from) = open_shop()?;
    let start = tidb.now();
    tidb.sql("DELETE FROM shop.orders WHERE id > 10")?;
    let shell = Shell::new()?;
    let server = Mariadb::start()?;
    let flags = format!("{from} -stop now -into {}", server.url());
    shell.run(&format!("reparo restore {flags}"), 0)?;
    server.sql(
        "USE shop; CREATE TRIGGER fails BEFORE INSERT ON orders FOR EACH ROW
         SET NEW.id = IF(NEW.id = 50, NULL, NEW.id)",
    )?;
    let undo = format!("reparo undo {flags} -start {start} -batch 10");
    let stopped = shell.run(&undo, 1)?;
    assert!(stopped.contains("of 90 changes are committed"), "{stopped}");

    let proper_work = "DELETE FROM shop.orders WHERE id = 1";
    tidb.sql(proper_work)?;
    server.sql(&format!("{proper_work}; DROP TRIGGER shop.fails"))?;
    shell.run(&undo, 0)?;
    assert_eq!(server.sql(TOTAL)?.trim(), "99");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_account_of_the_client_logs_in() -> Result<()> {
    let server = Mariadb::start()?;
    server.sql(
        "GRANT ALL ON *.* TO anna@'127.0.0.1' IDENTIFIED BY 'hunter#2'; CREATE DATABASE shop;
         CREATE TABLE shop.t (id INT PRIMARY KEY); CREATE DATABASE other;
         CREATE TABLE other.t LIKE shop.t",
    )?;
    let shell = Shell::new()?;
    let port = server.port();
    let actions = |user: &str| format!("reparo actions -into {user}127.0.0.1:{port}");
    let refused = shell.run(&actions("anna@"), 1)?;
    assert!(refused.contains("MYSQL_PWD"), "{refused}");
    // Root has no password, and would refuse this one.
    for user in ["anna@", "root@"] {
        shell.run(&format!("MYSQL_PWD='hunter#2' {}", actions(user)), 0)?;
    }

    let refusals = || -> Result<u32> {
        let row = server.sql("SHOW GLOBAL STATUS LIKE 'Access_denied_errors'")?;
        Ok(row.split_whitespace().last().unwrap().parse()?)
    };
    let before = refusals()?;
    let backup = format!("reparo backup -live anna@127.0.0.1:{port}/shop -out a");
    let files = shell.run(&format!("MYSQL_PWD='hunter#2' {backup} 2> log && ls a"), 0)?;
    assert!(files.contains("shop.t") && !files.contains("other"), "{files}");
    assert_eq!(refusals()?, before + 1);

    let file = format!("[client]\nhost=127.0.0.1\nport={port}\nuser=anna\npassword='hunter#2'");
    std::fs::write(shell.path(".my.cnf"), file)?;
    shell.run(&format!("HOME=$PWD {} -defaults-file=~/.my.cnf", actions("")), 0)?;
    shell.run("cat .my.cnf | reparo backup -defaults-file /dev/stdin -out b", 0)?;
    std::fs::write(shell.path("cut.cnf"), "!include gone.cnf\n[client]\npassword=hunter#2")?;
    let cut = shell.run(&format!("{} -defaults-file cut.cnf", actions("anna@")), 1)?;
    assert!(cut.contains("cut.cnf, line 3: the password ends at the #"), "{cut}");
    assert!(cut.contains("gone.cnf was not read") && !cut.contains("hunter"), "{cut}");

    let plain = shell.run(&format!("{}'?ssl-mode=REQUIRED'", actions("root@")), 1)?;
    assert!(plain.contains("does not support TLS"), "{plain}");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn tls_in_the_url_reaches_the_server_and_the_printed_commands() -> Result<()> {
    let [authority, stranger] = [Authority::new("ca")?, Authority::new("stranger")?];
    let files = authority.issue("both", "anna")?;
    let [ca, cert, key] = [("ca", authority.ca()), ("cert", files.cert), ("key", files.key)]
        .map(|(name, path)| format!("ssl-{name}={}", path.display()));
    let server =
        Mariadb::start_with(&[&format!("--{ca}"), &format!("--{cert}"), &format!("--{key}")])?;
    server.sql("GRANT ALL ON *.* TO anna@'127.0.0.1' IDENTIFIED BY 'hunter2' REQUIRE X509")?;
    let shell = Shell::new()?;
    std::fs::write(shell.path("my.cnf"), "[client]\nuser=anna\npassword=hunter2")?;
    let address =
        |options: &str| format!("'127.0.0.1:{}?{options}' -defaults-file my.cnf", server.port());
    let actions = |options: &str, code| {
        shell.run(&format!("reparo actions -into {}", address(options)), code)
    };

    let refused = actions(&ca, 1)?;
    assert!(refused.contains("If it needs a certificate"), "{refused}");
    let wrong_ca = format!("ssl-ca={}&{cert}&{key}", stranger.ca().display());
    for mode in ["", "&ssl-mode=VERIFY_CA", "&ssl-mode=VERIFY_IDENTITY"] {
        let refused = actions(&format!("{wrong_ca}{mode}"), 1)?;
        assert!(refused.contains("invalid peer certificate"), "{refused}");
    }
    actions(&format!("ssl-mode=REQUIRED&{cert}&{key}"), 0)?;

    let (tidb, from) = open_shop()?;
    let start = tidb.now();
    tidb.sql("DELETE FROM shop.orders")?;
    let secure = address(&format!("ssl-mode=VERIFY_IDENTITY&{ca}&{cert}&{key}"));
    let range = format!("{from} -stop {}", tidb.last_commit());
    shell.run(&format!("reparo restore {range} -into {secure}"), 0)?;
    let report = shell.run(&format!("reparo activity {range} -start {start} -live {secure}"), 0)?;
    assert!(!report.contains("hunter2"), "{report}");
    let undo = printed_command(&report, "reparo undo", "VERIFY_IDENTITY")?;
    let undo = undo.replace("COMMIT_TS", &tidb.last_commit().to_string());
    shell.run(&format!("mkdir elsewhere && cd elsewhere && {undo}"), 0)?;
    assert_eq!(server.sql(TOTAL)?.trim(), "100");
    Ok(())
}

#[test]
fn the_options_of_the_client_get_a_hint_beside_the_help() -> Result<()> {
    let shell = Shell::new()?;
    let hint = shell.run("reparo rescue -h tidb -P 4000 -u root > help", 0)?;
    assert!(hint.ends_with("reparo rescue -live mysql://root@tidb:4000\n"), "{hint}");
    assert_eq!(std::fs::read_to_string(shell.path("help"))?, shell.run("reparo rescue -h", 0)?);
    let hint = shell.run("reparo rescue -phunter2 -uroot -htidb", 2)?;
    assert!(hint.contains("root@tidb:4000") && !hint.contains("hunter2"), "{hint}");
    Ok(())
}
