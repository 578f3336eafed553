//! Remembers across restarts which store each pump had, and which gaps (missing binlogs) the
//! operator has accepted.

use std::collections::BTreeMap;
use std::fmt;

use binlog_types::{CommitTs, Gap, GapReason, NodeId, StoreUuid};

use crate::Error;

/// The store of a pump, as a client last saw it. If the pump later has a different store, the
/// client returns an error, because binlogs may be missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastSeenStore {
    /// The uuid that the store got when it was created.
    pub uuid: StoreUuid,
    /// A number that increases each time the store is opened.
    pub incarnation: u64,
    /// The last watermark that the client has seen in this incarnation: the store was complete up
    /// to there.
    pub watermark: CommitTs,
}

/// The state that a reader persists across restarts. Calls are infrequent: a few per connection and
/// per gap.
pub trait ReaderState: fmt::Debug + Send + Sync {
    /// The store that the pump had when it was last read.
    fn last_seen_store(&self, pump: &NodeId) -> Option<LastSeenStore>;

    /// Saves which store the pump has now. The stream calls this before it reads from the store.
    ///
    /// # Errors
    /// The reason why the store's identity cannot be saved.
    fn save_store(&self, pump: &NodeId, store: LastSeenStore) -> Result<(), String>;

    /// Whether the operator accepts this store as the pump's store from now on.
    fn accepts_store(&self, pump: &NodeId, uuid: StoreUuid) -> bool;

    /// Whether the operator accepts the pump's gap. If so, the call saves that decision.
    ///
    /// # Errors
    /// The reason why the decision cannot be saved.
    fn accept_gap(&self, pump: &NodeId, gap: &Gap) -> Result<bool, String>;

    /// Whether the stream logs a warning when it passes an accepted gap.
    fn warns_of_gaps(&self) -> bool {
        true
    }
}

/// Checks that the operator accepts a gap. Otherwise returns the error that tells how to accept it.
pub(crate) fn check_accepted(
    state: &dyn ReaderState,
    pump: &NodeId,
    gap: &Gap,
) -> Result<(), Error> {
    let pump = pump.clone();
    match state.accept_gap(&pump, gap) {
        Ok(true) => {
            if state.warns_of_gaps() {
                tracing::warn!(%gap, "continuing without missing binlogs, because this gap was \
                    accepted: the downstream may be missing their changes");
            }
            Ok(())
        }
        Ok(false) if gap.reason == GapReason::Purged => {
            Err(Error::Purged { pump, after: gap.range.after, safe_point: gap.range.through })
        }
        Ok(false) => Err(Error::Gap { pump, gap: gap.clone() }),
        Err(why) => Err(Error::StateNotSaved { pump, why }),
    }
}

/// For programs that read a range once: accepts the gaps that the program knows beforehand, and no
/// others. Remembers nothing.
#[derive(Clone, Debug, Default)]
pub struct KnownGaps(pub BTreeMap<NodeId, Vec<Gap>>);

impl ReaderState for KnownGaps {
    fn last_seen_store(&self, _: &NodeId) -> Option<LastSeenStore> {
        None
    }

    fn save_store(&self, _: &NodeId, _: LastSeenStore) -> Result<(), String> {
        Ok(())
    }

    fn accepts_store(&self, _: &NodeId, _: StoreUuid) -> bool {
        false
    }

    fn accept_gap(&self, pump: &NodeId, gap: &Gap) -> Result<bool, String> {
        Ok(self.0.get(pump).into_iter().flatten().any(|known| known.range.covers(gap.range)))
    }

    /// Only the program knows whether a gap matters, so it tells its user itself.
    fn warns_of_gaps(&self) -> bool {
        false
    }
}
