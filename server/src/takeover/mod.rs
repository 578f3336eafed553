//! Checks whether this pump may start under a node ID that another pump used before: either a Go
//! pump, or one of our pumps with a different store.
//!
//! Drainers may still need binlogs that only the other pump has. This pump therefore starts only if
//! the other pump went offline, which it does only after every drainer has consumed its binlogs, or
//! if the other pump's files in the data directory show that every drainer has consumed them.
//!
//! Restores also need the other pump's binlogs, which are missing from this store, so this pump
//! records a gap for the period in which the other pump ran.
//!
//! The registry shows which pump used the ID last: our entries contain the store's UUID, whereas a
//! Go pump's entries have no owner. `value_log` reads a Go pump's files.

#[cfg(test)]
mod fuzz;
mod value_log;

use std::path::Path;

use binlog_cli::text::counted;
use binlog_cluster::{NodeKind, NodeState, NodeStatus, Registry};
use binlog_storage::Store;
use binlog_types::{CommitTs, REGISTRATION_TS_KEY, Range, Ts};

use self::value_log::{ReadPositions, ValueLogFile};
use crate::error::Error;

/// A metadata key that is set once this store's uuid has been written to the registry entry. Our
/// earlier versions did not write the uuid.
const WRITES_OWNER_META: &str = "owns-registry-entry";

/// Takes over this pump's node ID from the last pump that used it.
#[derive(Debug)]
pub(crate) struct Takeover<'a> {
    pub(crate) data_dir: &'a Path,
    pub(crate) store: &'a Store,
    pub(crate) registry: &'a Registry,
    /// This pump's entry in the registry, as the last process wrote it.
    pub(crate) entry: Option<&'a NodeStatus>,
    /// The value of `accept-loss`. It must equal `through` in [`Error::UnreadBinlogs`].
    pub(crate) accepted_loss: Option<CommitTs>,
    pub(crate) now: Ts,
}

/// Describes the binlogs of the other pump.
#[derive(Debug, PartialEq)]
struct OtherPumpBinlogs {
    /// The highest commit_ts that its transactions can have.
    through: CommitTs,
    /// An operator-facing description of the binlogs that drainers may still need. `None` if they
    /// have consumed everything.
    unread: Option<String>,
}

impl Takeover<'_> {
    /// Refuses the start if drainers need binlogs of another pump. Otherwise records the gap in
    /// this store.
    ///
    /// # Errors
    /// [`Error::UnreadBinlogs`], or an error of the registry, the files or the store.
    pub(crate) async fn run(self) -> Result<(), Error> {
        if self.last_pump_had_this_store()? { Ok(()) } else { self.take_over().await }
    }

    /// Whether the last pump with this name used the same store.
    fn last_pump_had_this_store(&self) -> Result<bool, Error> {
        let has_meta = |name| {
            self.store
                .get_meta(name)
                .map(|value| value.is_some())
                .map_err(Error::store("find out which pump used this name last"))
        };
        let was_registered = has_meta(REGISTRATION_TS_KEY)?;
        Ok(match self.entry.map(NodeStatus::owner) {
            Some(Some(owner)) => owner == self.store.uuid().to_string(),
            Some(None) => was_registered && !has_meta(WRITES_OWNER_META)?,
            // A pump with another store would have left an entry.
            None => was_registered,
        })
    }

    async fn take_over(&self) -> Result<(), Error> {
        let files = ValueLogFile::list(self.data_dir)?;
        if self.entry.is_none() && files.is_empty() {
            return Ok(());
        }
        let state = self.entry.map(|entry| entry.state);
        let drainers = match state {
            Some(NodeState::Offline) => self.registry.list_readable(NodeKind::Drainer).await,
            // An entry that cannot be read may belong to a drainer that has not read everything.
            _ => self.registry.list_all(NodeKind::Drainer).await,
        };
        let drainers = drainers
            .map_err(Error::cluster("cannot read the drainers' checkpoints from the registry"))?;
        let entry = self.entry.cloned();
        let binlogs =
            run_blocking(move || binlogs_of_other_pump(&files, entry.as_ref(), &drainers))
                .await??;
        let through = match binlogs.unread {
            None => binlogs.through,
            Some(unread) if self.accepted_loss == Some(binlogs.through) => {
                tracing::error!(
                    unread,
                    "starting without the binlogs of the earlier pump with this name, because \
                     accept-loss allows it; they become a gap"
                );
                self.now.into()
            }
            Some(unread) => {
                let node = self.store.node_id();
                let through = binlogs.through;
                return Err(Error::UnreadBinlogs { node, unread, through });
            }
        };
        let gap = Range { after: self.store.watermark(), through };
        if !gap.is_empty() {
            tracing::warn!(%gap, "an earlier pump with this name had binlogs that this one does \
                                  not have; they become a gap, which restores from this pump \
                                  report");
            let store = self.store.clone();
            run_blocking(move || store.record_gap_of_other_pump(gap)).await?.map_err(
                Error::store("record the gap that an earlier pump with this name leaves"),
            )?;
        }
        Ok(())
    }
}

/// Records that this store's pump writes the uuid into the registry from now on.
pub(crate) async fn record_owner(store: &Store) -> Result<(), Error> {
    let store_error =
        || Error::store("record that this store owns the pump's entry in the registry");
    if store.get_meta(WRITES_OWNER_META).map_err(store_error())?.is_none() {
        let store = store.clone();
        run_blocking(move || store.put_meta(WRITES_OWNER_META, b"1"))
            .await?
            .map_err(store_error())?;
    }
    Ok(())
}

async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    let result = tokio::task::spawn_blocking(work).await;
    result.map_err(|e| Error::system("take over from another pump")(std::io::Error::other(e)))
}

/// Finds out which binlogs the other pump had, from its entry in the registry and from its files,
/// if they are in this data directory.
fn binlogs_of_other_pump(
    files: &[ValueLogFile],
    entry: Option<&NodeStatus>,
    drainers: &[NodeStatus],
) -> Result<OtherPumpBinlogs, Error> {
    let state = entry.map(|entry| entry.state);
    let max_commit_ts = entry.map_or(0, |entry| entry.max_commit_ts);
    let is_offline = state == Some(NodeState::Offline);
    let active_drainers = || drainers.iter().filter(|node| node.state != NodeState::Offline);
    let slowest = active_drainers().min_by_key(|node| node.max_commit_ts);
    // If the pump is offline and there is no drainer, none of its binlogs are needed.
    let default_position = if is_offline { i64::MAX } else { 0 };
    let read_by_all = slowest.map_or(default_position, |node| node.max_commit_ts);
    let log = value_log::read(files, ReadPositions { read_by_all, resolved_at: max_commit_ts })?;
    let to_commit_ts = |raw: i64| CommitTs::new(u64::try_from(raw).unwrap_or(0));
    if log.newest < max_commit_ts {
        // The files of the last pump are not in this data directory.
        return Ok(if is_offline {
            // `max_commit_ts` may come from a fake binlog. The pump was drained, so the checkpoint
            // of the fastest drainer is also an upper bound for its transactions.
            let fastest = active_drainers().map(|node| node.max_commit_ts).max();
            OtherPumpBinlogs {
                through: to_commit_ts(
                    fastest.map_or(max_commit_ts, |fastest| fastest.min(max_commit_ts)),
                ),
                unread: None,
            }
        } else {
            let state = state.map_or("", NodeState::as_str);
            let unread = format!(
                "the registry shows it as {state}, with binlogs up to commit_ts {max_commit_ts} \
                 that are not in this data directory"
            );
            OtherPumpBinlogs { through: to_commit_ts(max_commit_ts), unread: Some(unread) }
        });
    }
    let reader = match slowest {
        Some(node) => {
            format!("drainer {} ({}) has read up to {read_by_all}", node.node_id, node.state)
        }
        None => "no drainer is registered that could have read them".to_owned(),
    };
    let unread = if is_offline {
        None
    } else if log.unread > 0 {
        let count = counted(log.unread, "transaction");
        let first = log.first_unread;
        Some(format!("{count} from commit_ts {first} on; {reader}"))
    } else {
        let count = counted(log.unresolved.len(), "transaction");
        log.unresolved.first().map(|start_ts| {
            format!("{count} without a known outcome, the first with start_ts {start_ts}")
        })
    };
    let through =
        if unread.is_some() { log.newest.max(max_commit_ts) } else { log.last_transaction };
    Ok(OtherPumpBinlogs { through: to_commit_ts(through), unread })
}

#[cfg(test)]
mod tests {
    use binlog_proto::binlog::BinlogType::{Commit, Prewrite, Rollback};
    use binlog_types::NodeId;

    use super::value_log::tests::{record, torn, write};
    use super::*;

    fn node(name: &str, state: NodeState, max_commit_ts: i64) -> NodeStatus {
        NodeStatus { max_commit_ts, ..NodeStatus::new(NodeId::new(name).unwrap(), "h:1", state) }
    }

    /// The result for a Go pump that left these records in two files.
    fn served_by_original(
        records: &[Vec<u8>],
        entry: &NodeStatus,
        drainers: &[NodeStatus],
    ) -> (u64, String) {
        let dir = tempfile::tempdir().unwrap();
        write(dir.path(), records);
        let binlogs =
            binlogs_of_other_pump(&ValueLogFile::list(dir.path()).unwrap(), Some(entry), drainers)
                .unwrap();
        (binlogs.through.raw(), binlogs.unread.unwrap_or_default())
    }

    #[test]
    fn binlogs_that_every_drainer_has_read_do_not_count_as_unread() {
        let log = [
            record(Prewrite, 5, 0),
            record(Prewrite, 6, 0),
            record(Commit, 5, 10),
            record(Rollback, 6, 0),
            record(Rollback, 20, 20),
        ];
        let paused = node("pump", NodeState::Paused, 20);
        let drainer =
            |ts| vec![node("d", NodeState::Paused, ts), node("old", NodeState::Offline, 1)];
        let all_read = (10, String::new());
        assert_eq!(served_by_original(&log, &paused, &drainer(20)), all_read);
        assert_eq!(served_by_original(&log, &paused, &drainer(10)), all_read);
        let (until, late) = served_by_original(&log, &paused, &drainer(9));
        assert_eq!(until, 20);
        assert!(
            late.contains(
                "1 transaction from commit_ts 10 on; drainer d (paused) has read up to 9"
            ),
            "{late}"
        );
        let (_, nobody) = served_by_original(&log, &paused, &[]);
        assert!(nobody.contains("no drainer is registered"), "{nobody}");
        // Offline means that everything was read. If an operator set the state by hand, the unread
        // binlogs are in the gap.
        let offline = node("pump", NodeState::Offline, 20);
        assert_eq!(served_by_original(&log, &offline, &[]).1, "");
        assert_eq!(served_by_original(&log, &offline, &drainer(9)), all_read);
    }

    #[test]
    fn a_prewrite_without_outcome_counts_as_unread() {
        // The first one was rolled back without a binlog, before the commit that the original
        // showed last. The second one may still commit.
        let log = [
            record(Prewrite, 3, 0),
            record(Prewrite, 5, 0),
            record(Commit, 5, 10),
            record(Prewrite, 12, 0),
        ];
        let drainers = [node("d", NodeState::Online, 10)];
        let (_, open) = served_by_original(&log, &node("pump", NodeState::Paused, 10), &drainers);
        assert!(
            open.contains("1 transaction without a known outcome, the first with start_ts 12"),
            "{open}"
        );
        assert_eq!(
            served_by_original(&log[..3], &node("pump", NodeState::Paused, 10), &drainers),
            (10, String::new())
        );
        // The original showed only a fake binlog that came before all of them.
        let early = [&[record(Rollback, 2, 2)], &log[..3]].concat();
        assert_ne!(
            served_by_original(&early, &node("pump", NodeState::Paused, 2), &drainers).1,
            ""
        );
    }

    /// The Go implementation continues after a record that a crash cut off, so the records behind
    /// it have to be found, too.
    #[test]
    fn records_after_a_torn_one_are_read() {
        let mut log = vec![torn()];
        for n in 1..100 {
            log.extend([record(Prewrite, 4 * n, 0), record(Commit, 4 * n, 4 * n + 2)]);
        }
        let own = node("pump", NodeState::Paused, 10);
        let drainer = |ts| [node("d", NodeState::Online, ts)];
        assert_eq!(served_by_original(&log, &own, &drainer(398)), (398, String::new()));
        let (_, late) = served_by_original(&log, &own, &drainer(0));
        assert!(late.contains("99 transactions from commit_ts 6 on"), "{late}");
    }

    #[test]
    fn binlogs_that_are_elsewhere_count_as_unread_until_their_pump_is_offline() {
        let drainers =
            |ts| [node("fast", NodeState::Online, ts), node("slow", NodeState::Online, ts - 5)];
        // The directory is empty, or contains only files of an earlier pump.
        for log in [vec![], vec![record(Prewrite, 5, 0), record(Commit, 5, 10)]] {
            let (until, unread) =
                served_by_original(&log, &node("pump", NodeState::Online, 50), &drainers(90));
            assert_eq!(until, 50);
            assert!(
                unread.contains("shows it as online, with binlogs up to commit_ts 50"),
                "{unread}"
            );
            let offline = node("pump", NodeState::Offline, 50);
            assert_eq!(served_by_original(&log, &offline, &drainers(90)), (50, String::new()));
            // Above 48 there were only fake binlogs.
            assert_eq!(served_by_original(&log, &offline, &drainers(48)), (48, String::new()));
            assert_eq!(served_by_original(&log, &offline, &[]), (50, String::new()));
        }
    }
}
