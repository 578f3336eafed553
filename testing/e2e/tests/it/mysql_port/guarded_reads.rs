//! The MySQL port is read-only and filtered, although the drainer is root in the source.

use anyhow::Result;
use binlog_e2e::guarded_reads::{FILTER, PEEK, TABLES, check};

use super::setup::Port;

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn generated_statements_read_only_what_is_selected() -> Result<()> {
    let port = Port::with_settings(FILTER, TABLES, &[])?;
    port.source.create_view("shop", "peek", PEEK)?;
    check(port.server.port, port.source.client(), 300)
}
