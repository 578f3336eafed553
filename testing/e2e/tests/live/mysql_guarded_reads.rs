//! The MySQL port is read-only and filtered, although the drainer is root in a real TiDB.

use anyhow::Result;
use binlog_e2e::guarded_reads::{FILTER, PEEK, TABLES, check};
use binlog_e2e::program;
use binlog_e2e::raw_client::RawClient;
use binlog_testkit::BinlogServer;

use crate::site::Site;

pub(crate) fn generated_statements(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let mut server = BinlogServer::new(&program("drainer"), &site.source.pd_url(), &source.url())?;
    server.drainer.syncer += FILTER;
    server.start(&[])?;
    source.sql(&format!("{TABLES}; CREATE VIEW shop.peek AS {PEEK}"))?;
    source.sql("CREATE TABLE shop.heap (a INT); INSERT INTO shop.heap VALUES (7)")?;
    let mut client = RawClient::connect(server.port, "repl", "secret")?;
    assert_eq!(client.sql("SELECT _tidb_rowid FROM shop.heap WHERE _tidb_rowid > 0")?, "1");
    assert_eq!(client.sql("SELECT LEFT(a, 18446744073709551615) FROM shop.heap")?, "7");
    assert_eq!(client.refusal("SELECT _tidb_rowid FROM shop.items")?.code, 1054);
    check(server.port, source, 3000)
}
