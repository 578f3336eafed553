//! Recovers only with printed commands, for an account whose password is in a configuration file.

use anyhow::{Result, ensure};
use binlog_e2e::{Shell, printed_command};

use crate::site::{Mode, Site};

const ORDERS: &str = "SELECT * FROM shop.orders ORDER BY id";

/// Undoes a DROP COLUMN and a DELETE, and takes the second undo back. Then rescues another DELETE,
/// as a user of the `mysql` client types it.
pub(crate) fn there_and_back(site: &mut Site) -> Result<()> {
    let tidb = site.source.client();
    tidb.sql(
        "CREATE USER IF NOT EXISTS anna IDENTIFIED BY 'hunter2'; GRANT ALL ON *.* TO anna;
         CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY, note TEXT);
         INSERT INTO shop.orders VALUES (1, 'a'), (2, 'b')",
    )?;
    let orders = tidb.sql(ORDERS)?;
    let shell = Shell::new()?;
    std::fs::write(shell.path("reparo.toml"), "[dest-db]\npassword = 'hunter2'")?;
    let scheme = if site.mode == Mode::Capture { "tikv" } else { "pd" };
    let activity = format!(
        "reparo activity -config reparo.toml -from {scheme}://{} -table shop.orders -live \
         mysql://anna@127.0.0.1:{}",
        site.source.pd_address(),
        tidb.port()
    );
    let make_and_undo = |mistake: &str| -> Result<String> {
        let start = site.source.now()?;
        tidb.sql(mistake)?;
        let stop = site.source.now()?;
        let report = shell.run(&format!("{activity} -start {start} -stop {stop}"), 0)?;
        ensure!(!report.contains("hunter2"), "{report}");
        let undone =
            shell.run(printed_command(&report, "reparo undo", "-table shop.orders")?, 0)?;
        ensure!(tidb.sql(ORDERS)? == orders, "{mistake}: {undone}");
        Ok(undone)
    };
    make_and_undo("ALTER TABLE shop.orders DROP COLUMN note")?;
    let undone = make_and_undo("DELETE FROM shop.orders")?;
    let taken_back = shell.run(printed_command(&undone, "reparo undo", "-of-undo")?, 0)?;
    ensure!(tidb.sql(ORDERS)?.is_empty(), "{taken_back}");

    tidb.sql("INSERT INTO shop.orders VALUES (3, 'lost by habit')")?;
    let start = site.source.now()?;
    tidb.sql("DELETE FROM shop.orders")?;
    std::fs::write(shell.path("my.cnf"), "[client]\nuser=anna\npassword=hunter2")?;
    let port = tidb.port();
    let list = shell.run(
        &format!(
            "reparo rescue -live 127.0.0.1:{port}/shop -defaults-file my.cnf \
             -start {start} -stop now"
        ),
        0,
    )?;
    let rescue = printed_command(&list, "reparo rescue", "-incident")?.replace(" -dry-run", "");
    let verdict = shell.run(&format!("{rescue} -except others -yes"), 0)?;
    ensure!(tidb.sql(ORDERS)?.contains("lost by habit"), "{verdict}");
    tidb.sql("DROP USER anna").map(drop)
}
