//! The MySQL port is read-only and filtered, although the drainer is root in a real TiDB.

use anyhow::Result;
use binlog_e2e::guarded_reads::{FILTER, PEEK, TABLES, check};
use binlog_e2e::program;
use binlog_testkit::BinlogServer;

use crate::site::Site;

pub(crate) fn generated_statements(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let mut server = BinlogServer::new(&program("drainer"), &site.source.pd_url(), &source.url())?;
    server.drainer.syncer += FILTER;
    server.start(&[])?;
    source.sql(&format!("{TABLES}; CREATE VIEW shop.peek AS {PEEK}"))?;
    check(server.port, source, 3000)
}
