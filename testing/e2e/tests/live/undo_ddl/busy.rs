//! The application writes during the DDL, and during its undo.

use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Result;

use super::shop::{PATIENCE, Shop};
use crate::site::Site;

/// Rows move, ids are used again, and one row never rests. An old row has its old value of `c` in
/// `origin`, and a new one has NULL there.
pub(super) fn column(site: &mut Site) -> Result<()> {
    let rows: Vec<String> = (0..1000).map(|id| format!("({id}, {id}, {id}, 0)")).collect();
    let shop = Shop::open(site, "CREATE TABLE t (id INT PRIMARY KEY, c INT, origin INT, n INT)")?;
    shop.sql(&format!("INSERT INTO t VALUES {}", rows.join(",")))?;
    let client = site.source.client();
    let has_ended = AtomicBool::new(false);
    let write = || {
        for step in (0..).take_while(|_| !has_ended.load(Ordering::Relaxed)) {
            let id = 10 + step * 37 % 900;
            let free_the_id = match step % 2 {
                0 => "DELETE FROM t".to_owned(),
                _ => format!("UPDATE t SET id = {}", 1000 + step),
            };
            let written = client.sql(&format!(
                "USE shop; {free_the_id} WHERE id = {id}; INSERT INTO t (id) VALUES ({id}); UPDATE \
                 t SET n = n + 1 WHERE id = 990; DO SLEEP(0.05)"
            ));
            match written {
                // With binlogs, TiDB 6 refuses to remove a row while a column is not public.
                Err(error) if format!("{error:#}").contains("EncodeRow error") => {}
                written => drop(written?),
            }
        }
        anyhow::Ok(())
    };
    let undo = || {
        let ddl = shop.accident("ALTER TABLE t DROP COLUMN c")?;
        let mut first = shop.start_undo("pd", &ddl, &["-batch=5", "-rate=20"])?;
        let has_begun = || shop.expect("SELECT c FROM t WHERE id = 1", "1").is_ok();
        first.wait_for(PATIENCE, "a value", |_| has_begun())?;
        first.kill9();
        shop.sql("UPDATE t SET c = 5 WHERE id IN (1, 998, 999)")?;
        shop.sql("UPDATE t SET c = NULL WHERE id = 999")?;
        shop.undo(&ddl, " 0 are left")
    };
    std::thread::scope(|scope| {
        let writer = scope.spawn(write);
        let result = undo();
        has_ended.store(true, Ordering::Relaxed);
        writer.join().expect("the writer does not panic").and(result)
    })?;
    shop.expect("SELECT id, c FROM t WHERE NOT c <=> origin", "1 5,998 5,999 NULL")
}

/// In some steps of the job, TiDB writes rows without the columns.
pub(super) fn updates_in_each_step(site: &mut Site) -> Result<()> {
    let shop = Shop::open(
        site,
        "CREATE TABLE t (id INT PRIMARY KEY, c INT, d INT NOT NULL, n INT); INSERT t VALUES (1, 2, \
         3, 0)",
    )?;
    let client = site.source.client();
    for accident in ["ALTER TABLE t DROP c", "ALTER TABLE t DROP c, DROP d"] {
        let updates = "UPDATE shop.t SET n = n + 1; DO SLEEP(0.01);".repeat(200);
        let writer = std::thread::spawn(move || client.sql(&updates));
        let ddl = shop.accident(accident)?;
        writer.join().expect("the writer does not panic")?;
        shop.undo(&ddl, "\n1 rows came back, 0 are left")?;
        shop.expect("SELECT c, d FROM t", "2 3")?;
    }
    Ok(())
}
