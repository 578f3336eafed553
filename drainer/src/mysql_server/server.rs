//! The state that all sessions share, including their hold on TiKV's GC.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use binlog_cli::tls::Handshake;
use binlog_types::CommitTs;
use tokio::sync::Mutex;

use crate::context::Context;
use crate::settings::mysql_binlog::BinlogSettings;
use crate::source::Source;
use crate::source::failure::Failure;

const RELEASE_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) struct Server {
    pub(super) context: Arc<Context>,
    pub(super) settings: BinlogSettings,
    pub(super) dir: PathBuf,
    pub(super) tls: Handshake,
    pub(super) source: Option<Source>,
    /// The commit_ts of each session's snapshot, with the guard that `hold_gc` has returned. TiKV's
    /// GC is held at the oldest one.
    pub(super) holds: Mutex<BTreeMap<CommitTs, Weak<()>>>,
}

impl Server {
    pub(super) fn source(&self) -> Result<&Source, Failure> {
        self.source.as_ref().ok_or_else(|| {
            Failure::Permanent("to show tables, the drainer needs -source".to_owned())
        })
    }

    /// Holds TiKV's GC at a moment, until the result is dropped.
    pub(super) async fn hold_gc(&self, at: CommitTs) -> Result<Arc<()>, Failure> {
        let mut holds = self.holds.lock().await;
        let hold = holds.get(&at).and_then(Weak::upgrade).unwrap_or_default();
        holds.insert(at, Arc::downgrade(&hold));
        let oldest = holds.keys().next().copied().unwrap_or(at);
        let held_at = self.source()?.hold_gc(oldest).await?;
        if held_at > at {
            return Err(Failure::snapshot_collected());
        }
        Ok(hold)
    }

    /// Periodically moves the hold on TiKV's GC to the oldest snapshot in use, or releases it if
    /// there is none. Runs forever, unless there is no `-source`.
    pub(super) async fn release_holds(self: Arc<Self>) {
        let Some(source) = &self.source else { return };
        // Always update the hold in the first round, because a killed run may have left one.
        let mut is_first_round = true;
        loop {
            let mut holds = self.holds.lock().await;
            let before = holds.len();
            holds.retain(|_, hold| hold.strong_count() > 0);
            if is_first_round || holds.len() != before {
                match holds.keys().next() {
                    // If this fails, the earlier hold stays.
                    Some(oldest) => drop(source.hold_gc(*oldest).await),
                    None => source.release_gc().await,
                }
            }
            is_first_round = false;
            drop(holds);
            tokio::time::sleep(RELEASE_INTERVAL).await;
        }
    }
}
