//! Reads and writes `pumps.json` in the drainer's data directory. The file holds each pump's last
//! known registry entry and store, the gaps (missing binlogs) that the operator has accepted, the
//! transactions to skip, and the recently renamed tables.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use binlog_cluster::NodeStatus;
use binlog_fs::replace_file;
use binlog_pump_client::{LastSeenStore, ReaderState};
use binlog_types::{ClusterId, CommitTs, Doubt, Gap, NodeId, Range, SourceGap, StoreUuid};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::table_moves::{TableMove, TableMoves};

/// The gaps and stores that the operator accepts with `accept-gap` and `accept-store`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AcceptSettings {
    pub(crate) gaps: Vec<(NodeId, Range)>,
    pub(crate) stores: Vec<(NodeId, String)>,
}

impl AcceptSettings {
    /// Parses `accept-gap` (`PUMP:AFTER-THROUGH`) and `accept-store` (`PUMP:UUID`). A pump's name
    /// may contain colons, too.
    pub(crate) fn parse(gaps: &[String], stores: &[String]) -> Result<Self, Error> {
        let parse_gap = |text: &str| -> Option<(NodeId, Range)> {
            let (pump, range) = text.trim().rsplit_once(':')?;
            let (after, through) = range.split_once('-')?;
            let ts = |text: &str| text.parse().ok().map(CommitTs::new);
            let range = Range { after: ts(after)?, through: ts(through)? };
            if range.is_empty() {
                return None;
            }
            Some((NodeId::new(pump).ok()?, range))
        };
        let parse_store = |text: &str| -> Option<(NodeId, String)> {
            let (pump, uuid) = text.trim().rsplit_once(':')?;
            if uuid.len() != 32 || !uuid.chars().all(|c| c.is_ascii_hexdigit()) {
                return None;
            }
            Some((NodeId::new(pump).ok()?, uuid.to_ascii_lowercase()))
        };
        let gaps = gaps.iter().map(|text| {
            parse_gap(text).ok_or_else(|| {
                Error::Config(format!(
                    "invalid accept-gap {text:?}: copy PUMP:AFTER-THROUGH from the error message"
                ))
            })
        });
        let stores = stores.iter().map(|text| {
            parse_store(text).ok_or_else(|| {
                Error::Config(format!(
                    "invalid accept-store {text:?}: copy PUMP:UUID from the error message"
                ))
            })
        });
        Ok(AcceptSettings {
            gaps: gaps.collect::<Result<_, _>>()?,
            stores: stores.collect::<Result<_, _>>()?,
        })
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct FileContent {
    /// The id of the cluster whose pumps and transactions are in the file. 0 in files of earlier
    /// versions.
    #[serde(default)]
    cluster: u64,
    #[serde(default)]
    stores: BTreeMap<String, StoreRecord>,
    /// The accepted gaps that the drainer has reached. Once a gap is recorded here, it can be
    /// removed from `accept-gap`.
    #[serde(default)]
    accepted: Vec<SourceGap>,
    #[serde(default)]
    skips: Vec<SkippedCommit>,
    /// The registry's entries of the pumps that are not offline.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    entries: Vec<NodeStatus>,
    /// See [`ReaderStateFile::trims_after`]. Missing in files of earlier versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    trims_after: Option<u64>,
    /// The filters of the last run. Missing in files of earlier versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    selection: Option<String>,
    /// The commit_ts of a transaction that was partly applied when the filters changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reselected_in: Option<CommitTs>,
    /// For each pump whose new store was accepted: the last watermark of the old store, and the
    /// first one of the new store. Missing in files of earlier versions.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    lost_stores: BTreeMap<String, Range>,
    /// Missing in files of earlier versions.
    #[serde(default, skip_serializing_if = "TableMoves::is_empty")]
    table_moves: TableMoves,
}

impl FileContent {
    /// Returns empty content if there is no file.
    fn read(path: &Path) -> Result<Self, Error> {
        let unreadable = |why: String| {
            Error::Config(format!(
                "{} is unreadable ({why}); correct it, or move it away. Without it, the drainer \
                 does not notice if a pump has lost its store, and forgets accepted gaps, \
                 skipped transactions and recent renames",
                path.display()
            ))
        };
        let content: FileContent = match fs::read(path) {
            Ok(bytes) => {
                binlog_fs::checksum::verify(&bytes).map_err(|e| unreadable(e.to_string()))?;
                serde_json::from_slice(&bytes).map_err(|e| unreadable(e.to_string()))?
            }
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => FileContent::default(),
            Err(error) => return Err(Error::file("read", path)(error)),
        };
        // Refuse an unreadable uuid. If we ignored it, the drainer would accept any store of this
        // pump as new.
        if let Some((pump, store)) =
            content.stores.iter().find(|(_, store)| parse_uuid(&store.uuid).is_none())
        {
            return Err(unreadable(format!("invalid uuid {:?} of pump {pump}", store.uuid)));
        }
        Ok(content)
    }
}

/// A transaction or DDL that an operator has told the drainer to skip.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SkippedCommit {
    commit_ts: u64,
    /// When the operator requested the skip, in milliseconds since the Unix epoch.
    asked_at: u64,
}

impl SkippedCommit {
    pub(crate) fn commit_ts(self) -> CommitTs {
        CommitTs::new(self.commit_ts)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct StoreRecord {
    uuid: String,
    incarnation: u64,
    watermark: u64,
}

#[derive(Debug)]
pub(crate) struct ReaderStateFile {
    path: PathBuf,
    settings: AcceptSettings,
    content: Mutex<FileContent>,
    /// The pumps whose new store this run has accepted, each with the last known watermark of its
    /// old store.
    accepted_stores: Mutex<Vec<(NodeId, CommitTs)>>,
    has_run_before: bool,
    /// Serializes writes to the file. It is separate from the lock on `content`, so that readers do
    /// not wait for I/O.
    write_lock: Mutex<()>,
}

impl ReaderStateFile {
    /// Opens the file. A file of another cluster is renamed to `pumps-CLUSTER.json`. When the
    /// drainer returns to that cluster, it uses that file again.
    pub(crate) fn open(
        data_dir: &Path,
        cluster: ClusterId,
        settings: AcceptSettings,
    ) -> Result<Self, Error> {
        let path = data_dir.join("pumps.json");
        let archive_path = |cluster: u64| data_dir.join(format!("pumps-{cluster}.json"));
        let old_cluster = FileContent::read(&path)?.cluster;
        if old_cluster != 0 && old_cluster != cluster.0 {
            let old_path = archive_path(old_cluster);
            tracing::warn!(
                old_cluster, now = cluster.0, kept = %old_path.display(),
                "the data directory was used for another cluster; that cluster's pumps.json is \
                 kept under another name"
            );
            fs::rename(&path, &old_path).map_err(Error::file("rename", &path))?;
        }
        let archived_path = archive_path(cluster.0);
        if archived_path.exists() && !path.exists() {
            fs::rename(&archived_path, &path).map_err(Error::file("rename", &archived_path))?;
        }
        let content = FileContent { cluster: cluster.0, ..FileContent::read(&path)? };
        Ok(ReaderStateFile {
            path,
            settings,
            has_run_before: !content.stores.is_empty(),
            content: Mutex::new(content),
            accepted_stores: Mutex::default(),
            write_lock: Mutex::new(()),
        })
    }

    /// The commit_ts after which unselected tables are removed from a large transaction before its
    /// rows are numbered. See [`binlog_pump_client::StreamOptions::trims_after`].
    pub(crate) fn trims_after(&self) -> CommitTs {
        self.content.lock().trims_after.map_or(CommitTs::MAX, CommitTs::new)
    }

    /// Whether the last run used different filters.
    pub(crate) fn had_other_selection(&self, selection: &str) -> bool {
        self.content.lock().selection.as_ref().is_some_and(|earlier| earlier != selection)
    }

    /// Saves this run's filters. Returns whether the row progress of the `partly_applied`
    /// transaction was counted under different filters.
    pub(crate) fn note_selection(
        &self,
        selection: &str,
        partly_applied: Option<CommitTs>,
    ) -> Result<bool, Error> {
        let earlier = self.content.lock().selection.clone();
        if earlier.as_deref() != Some(selection) {
            self.update(|content| {
                content.selection = Some(selection.to_owned());
                content.reselected_in = earlier.and(partly_applied);
            })?;
        }
        Ok(partly_applied.is_some() && self.content.lock().reselected_in == partly_applied)
    }

    /// Sets [`ReaderStateFile::trims_after`], once per data directory. An earlier release may have
    /// partially applied any transaction up to `now`, and counted its row progress over all tables.
    pub(crate) fn start_trimming(&self, now: CommitTs) -> Result<(), Error> {
        let mut content = self.content.lock();
        if content.stores.is_empty() {
            // Nothing is read before a store is saved, and that write persists this value too.
            content.trims_after.get_or_insert(0);
        }
        if content.trims_after.is_some() {
            return Ok(());
        }
        drop(content);
        self.update(|content| content.trims_after = Some(now.raw()))
    }

    /// Saves `moves`. Call this before a checkpoint can cover them.
    pub(crate) fn add_table_moves(&self, moves: Vec<TableMove>) -> Result<(), Error> {
        if moves.is_empty() {
            return Ok(());
        }
        self.update(|content| content.table_moves.add(moves))
    }

    /// See [`TableMoves::may_affect`].
    pub(crate) fn may_have_moved(&self, doubt: &Doubt, position: CommitTs) -> bool {
        self.content.lock().table_moves.may_affect(doubt, position)
    }

    /// The accepted gaps that the drainer has reached, the newest last.
    pub(crate) fn accepted_gaps(&self) -> Vec<SourceGap> {
        self.content.lock().accepted.clone()
    }

    /// The pumps whose new store this run has accepted, each with the last known watermark of its
    /// old store.
    pub(crate) fn accepted_stores(&self) -> Vec<(NodeId, CommitTs)> {
        self.accepted_stores.lock().clone()
    }

    /// The pumps that have lost a store, each with the range in which binlogs may be missing. Omits
    /// the losses of earlier runs that end at or below `position`.
    pub(crate) fn lost_stores(&self, position: CommitTs) -> Vec<(String, Range)> {
        let accepted = self.accepted_stores();
        let mut lost = self.content.lock().lost_stores.clone();
        lost.retain(|pump, range| {
            range.through > position || accepted.iter().any(|(known, _)| known.as_str() == pump)
        });
        lost.into_iter().collect()
    }

    /// Whether an earlier run has read from a pump.
    pub(crate) fn has_run_before(&self) -> bool {
        self.has_run_before
    }

    /// The transactions and DDLs to skip, in the order in which operators added them.
    pub(crate) fn skips(&self) -> Vec<SkippedCommit> {
        self.content.lock().skips.clone()
    }

    /// Adds `commit_ts` to the transactions and DDLs to skip.
    ///
    /// # Errors
    /// When the file cannot be written. The message is operator-facing.
    pub(crate) fn add_skip(&self, commit_ts: CommitTs, now_millis: u64) -> Result<(), String> {
        let commit_ts = commit_ts.raw();
        if self.skips().iter().any(|skip| skip.commit_ts == commit_ts) {
            return Ok(());
        }
        self.change(|content| content.skips.push(SkippedCommit { commit_ts, asked_at: now_millis }))
    }

    /// The registry's entries that were saved last.
    pub(crate) fn pump_entries(&self) -> Vec<NodeStatus> {
        self.content.lock().entries.clone()
    }

    /// Saves the registry's entries, unless only their timestamps have changed.
    pub(crate) fn save_pump_entries(&self, entries: &[NodeStatus]) {
        let saved = self.pump_entries();
        let old = saved.iter().map(NodeStatus::without_timestamps);
        let new = entries.iter().map(NodeStatus::without_timestamps);
        if old.ne(new)
            && let Err(error) = self.change(|content| content.entries = entries.to_vec())
        {
            tracing::warn!(error, "cannot save the list of pumps; trying again");
        }
    }

    /// Forgets the store of an offline pump. A later pump with the same name may have a different
    /// store.
    pub(crate) fn forget_store(&self, pump: &NodeId) {
        let is_known = self.content.lock().stores.contains_key(pump.as_str());
        if is_known
            && let Err(error) = self.change(|content| {
                content.stores.remove(pump.as_str());
            })
        {
            tracing::warn!(%pump, error, "cannot delete the record of an offline pump's store; if \
                a pump of this name returns with another store, it needs accept-store");
        }
    }

    /// Like [`Self::change`], for a change without which the drainer must stop.
    fn update(&self, change: impl FnOnce(&mut FileContent)) -> Result<(), Error> {
        self.change(change)
            .map_err(|why| Error::file("update", &self.path)(std::io::Error::other(why)))
    }

    /// Writes the file first, then changes the content in memory.
    fn change(&self, change: impl FnOnce(&mut FileContent)) -> Result<(), String> {
        let _guard = self.write_lock.lock();
        let mut new_content = self.content.lock().clone();
        change(&mut new_content);
        let text = serde_json::to_string_pretty(&new_content).map_err(|e| e.to_string())?;
        replace_file(&self.path, binlog_fs::checksum::add_to_json(&text).as_bytes())
            .map_err(|e| format!("cannot write {}: {e}", self.path.display()))?;
        *self.content.lock() = new_content;
        Ok(())
    }
}

impl ReaderState for ReaderStateFile {
    fn last_seen_store(&self, pump: &NodeId) -> Option<LastSeenStore> {
        let content = self.content.lock();
        let store = content.stores.get(pump.as_str())?;
        let watermark = CommitTs::new(store.watermark);
        Some(LastSeenStore {
            uuid: StoreUuid(parse_uuid(&store.uuid)?),
            incarnation: store.incarnation,
            watermark,
        })
    }

    fn save_store(&self, pump: &NodeId, last_seen: LastSeenStore) -> Result<(), String> {
        let store = StoreRecord {
            uuid: last_seen.uuid.to_string(),
            incarnation: last_seen.incarnation,
            watermark: last_seen.watermark.raw(),
        };
        let accepted = self.accepted_stores().into_iter().find(|(known, _)| known == pump);
        self.change(|content| {
            // Only the first save after the acceptance still finds the old store's watermark.
            if let Some((_, after)) = accepted
                && content.stores.get(pump.as_str()).is_some_and(|old| old.watermark == after.raw())
            {
                let through = last_seen.watermark.max(after);
                content.lost_stores.insert(pump.as_str().to_owned(), Range { after, through });
            }
            content.stores.insert(pump.as_str().to_owned(), store);
        })
    }

    fn accepts_store(&self, pump: &NodeId, uuid: StoreUuid) -> bool {
        let uuid = uuid.to_string();
        let is_accepted =
            self.settings.stores.iter().any(|(known, accepted)| known == pump && *accepted == uuid);
        if is_accepted {
            let last_watermark =
                self.last_seen_store(pump).map(|store| store.watermark).unwrap_or_default();
            let mut accepted_stores = self.accepted_stores.lock();
            accepted_stores.retain(|(known, _)| known != pump);
            accepted_stores.push((pump.clone(), last_watermark));
        }
        is_accepted
    }

    fn accept_gap(&self, pump: &NodeId, gap: &Gap) -> Result<bool, String> {
        let covers =
            |holder: &str, range: Range| holder == pump.as_str() && range.covers(gap.range);
        let is_recorded = |known: &SourceGap| covers(&known.holder, known.gap.range);
        if self.content.lock().accepted.iter().any(is_recorded) {
            return Ok(true);
        }
        let is_accepted =
            self.settings.gaps.iter().any(|(pump, range)| covers(pump.as_str(), *range));
        if is_accepted {
            let accepted = SourceGap { holder: pump.to_string(), gap: gap.clone() };
            self.change(|content| content.accepted.push(accepted))?;
        }
        Ok(is_accepted)
    }
}

fn parse_uuid(text: &str) -> Option<[u8; 16]> {
    let mut bytes = [0; 16];
    for (index, byte) in bytes.iter_mut().enumerate() {
        *byte = u8::from_str_radix(text.get(2 * index..2 * index + 2)?, 16).ok()?;
    }
    (text.len() == 32).then_some(bytes)
}

#[cfg(test)]
mod tests;
