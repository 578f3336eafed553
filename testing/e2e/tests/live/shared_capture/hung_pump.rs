//! A pump that hangs must not stop the readers of tables that another pump has.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::program;
use binlog_testkit::Replica;
use rustix::process::Signal;

use super::pumps::Pumps;
use crate::site::Site;

pub(crate) fn holds_up_no_copy(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let pd_url = site.source.pd_url();
    let mut others = Pumps::start(pd_url.clone(), &["db = ['crm']"])?;
    source.sql("CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY, n INT)")?;
    let start = site.source.now()?;
    source.sql("INSERT INTO shop.t VALUES (1, 0)")?;
    let mut replica = Replica::new(&program("drainer"), &pd_url, &source.url(), None)?;
    replica.start(&["-copy"])?;

    others.nodes[0].process.signal(Signal::STOP)?;
    std::thread::scope(|threads| {
        let copying = threads.spawn(|| replica.ctl("copy-table -table shop.t", 0));
        // The copy must have changes to catch up with.
        while !copying.is_finished() {
            source.sql("UPDATE shop.t SET n = n + 1; DO SLEEP(0.1)")?;
        }
        copying.join().ok().context("the copy has panicked")?
    })?;
    replica.ctl("compare", 0)?;
    let look = Command::new(program("reparo"))
        .args(["look", "-db=shop", &format!("-start={start}")])
        .arg(format!("-from=pd://{}", site.source.pd_address()))
        .output()?;
    let talk = String::from_utf8_lossy(&look.stderr);
    ensure!(look.status.success() && !look.stdout.is_empty(), "{talk}");
    ensure!(talk.contains("waiting for a pump that does not answer"), "{talk}");

    others.nodes[0].process.signal(Signal::CONT)?;
    others.take_offline()
}
