//! A drainer's MySQL port in front of the stand-in for TiDB.

use anyhow::Result;
use binlog_e2e::raw_client::RawClient;
use binlog_e2e::{StandIn, program};
use binlog_testkit::BinlogServer;

pub(super) struct Port {
    pub(super) server: BinlogServer,
    pub(super) source: StandIn,
}

impl Port {
    /// Starts the drainer, and then runs `sql` in the source. The binlog has these statements.
    pub(super) fn start(sql: &str, flags: &[&str]) -> Result<Self> {
        Self::with_settings("", sql, flags)
    }

    /// As [`Port::start`], with more lines for `[syncer]` in the drainer's file.
    pub(super) fn with_settings(syncer: &str, sql: &str, flags: &[&str]) -> Result<Self> {
        let source = StandIn::start()?;
        let mut server = BinlogServer::new(&program("drainer"), &source.pd_url(), &source.url())?;
        server.drainer.syncer.push_str(syncer);
        server.start(flags)?;
        source.sql(sql)?;
        let last_commit = source.last_commit().raw();
        server.drainer.wait_for_status(|status| status["LastTS"].as_u64() >= Some(last_commit))?;
        Ok(Port { server, source })
    }

    pub(super) fn connect(&self) -> Result<RawClient> {
        RawClient::connect(self.server.port, "repl", "secret")
    }
}
