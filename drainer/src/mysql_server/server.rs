//! The state that all sessions share, including their hold on TiKV's GC.

use std::path::PathBuf;
use std::sync::Arc;

use binlog_cli::tls::Handshake;
use binlog_types::CommitTs;

use crate::context::Context;
use crate::settings::mysql_binlog::BinlogSettings;
use crate::source::Source;
use crate::source::failure::Failure;
use crate::source::gc::GcHold;

pub(crate) struct Server {
    pub(super) context: Arc<Context>,
    pub(super) settings: BinlogSettings,
    pub(super) dir: PathBuf,
    pub(super) tls: Handshake,
    pub(super) source: Option<Source>,
}

impl Server {
    pub(super) fn source(&self) -> Result<&Source, Failure> {
        self.source.as_ref().ok_or_else(|| {
            Failure::Permanent("to show tables, the drainer needs -source".to_owned())
        })
    }

    /// Holds TiKV's GC at a moment, until the result is dropped.
    pub(super) async fn hold_gc(&self, at: CommitTs) -> Result<GcHold, Failure> {
        let hold = self.source()?.keep_versions(at).await?;
        if hold.at() > at {
            return Err(Failure::snapshot_collected());
        }
        Ok(hold)
    }

    /// Lets TiKV's GC advance as snapshots end. Runs forever, unless there is no `-source`.
    pub(super) async fn release_holds(self: Arc<Self>) {
        if let Some(source) = &self.source {
            source.gc.release_unused().await;
        }
    }
}
