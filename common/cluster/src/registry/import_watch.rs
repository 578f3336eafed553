//! Watches the traces that running physical imports leave in PD's etcd.
//!
//! - Lightning, BR and `IMPORT INTO` from files register a task, which names no table:
//!   <https://github.com/pingcap/tidb/blob/v8.5.3/br/pkg/utils/register.go>.
//! - `IMPORT INTO`, including `FROM SELECT`, pauses PD's schedulers for the keys that it ingests.
//!   PD stores that as a region label rule, whose first key identifies the table: see
//!   `ImportEngine` in
//!   <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/lightning/backend/local/local.go#L1315>, and
//!   <https://github.com/pingcap/tidb/blob/v8.5.3/br/pkg/pdutil/pd.go#L674>.
//!
//! The etcd keys of a small import exist for less than a second, so polling alone would miss it.

use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::codec::{Reader, decode_bytes_key};
use binlog_types::ClusterId;
use etcd_client::{Client, GetOptions, KeyValue, WatchOptions};
use serde_json::Value;
use tokio::time::Instant;

use super::etcd::Etcd;
use super::{Backend, ImportTask, Registry};
use crate::Error;

const TASKS: &str = "/tidb/brie/import/";
/// How long a new watch may take to replay earlier changes. Etcd serves such watches every 100 ms:
/// `syncWatchersLoop` in <https://github.com/etcd-io/etcd/blob/v3.5.15/server/mvcc/watchable_store.go>.
const REPLAY_TIME: Duration = Duration::from_millis(400);

/// Reports each import at least once, however short it is.
#[derive(Debug)]
pub struct ImportWatch {
    etcd: Arc<Etcd>,
    tasks: Keys,
    rules: Keys,
}

/// A range of keys in etcd.
#[derive(Debug)]
struct Keys {
    start: String,
    end: String,
    /// The changes up to this revision are reported. 0 before the first listing.
    reported: i64,
    /// The revision of the last listing.
    listed: i64,
    /// When etcd confirmed the current watch.
    watched_since: Option<Instant>,
}

impl Registry {
    /// Starts watching for imports into `cluster`. Returns `None` for an embedded cluster, which
    /// has no imports.
    pub fn watch_imports(&self, cluster: ClusterId) -> Option<ImportWatch> {
        let Backend::Etcd(etcd) = &self.backend else { return None };
        let keys = |start, end| Keys { start, end, reported: 0, listed: 0, watched_since: None };
        // These rules have UUIDs. The range leaves out the many rules of table attributes.
        let rules = format!("/pd/{cluster}/region_label/");
        Some(ImportWatch {
            etcd: Arc::clone(etcd),
            tasks: keys(TASKS.to_owned(), format!("{TASKS}~")),
            rules: keys(format!("{rules}0"), format!("{rules}g")),
        })
    }
}

impl ImportWatch {
    /// Waits until an import begins or ends, or until the timeout `patience` expires. Returns the
    /// imports that began or ended.
    ///
    /// # Errors
    /// When etcd cannot be reached. The next call reports what happened in the meantime.
    pub async fn changed(&mut self, patience: Duration) -> Result<Vec<ImportTask>, Error> {
        (self.tasks.watched_since, self.rules.watched_since) = (None, None);
        tokio::select! {
            changed = self.tasks.changed(&self.etcd) => return changed,
            changed = self.rules.changed(&self.etcd) => return changed,
            () = tokio::time::sleep(patience) => {}
        }
        // Keep the start of the next watch recent, because etcd compacts old revisions.
        for keys in [&mut self.tasks, &mut self.rules] {
            if keys.watched_since.is_some_and(|since| since.elapsed() >= REPLAY_TIME) {
                keys.reported = keys.reported.max(keys.listed);
            }
        }
        Ok(Vec::new())
    }

    /// The imports that are currently running.
    ///
    /// # Errors
    /// When etcd cannot be reached.
    pub async fn running(&mut self) -> Result<Vec<ImportTask>, Error> {
        let mut running = self.tasks.list(&self.etcd).await?;
        running.extend(self.rules.list(&self.etcd).await?);
        Ok(running)
    }
}

impl Keys {
    async fn list(&mut self, etcd: &Etcd) -> Result<Vec<ImportTask>, Error> {
        let (start, end) = (self.start.as_str(), self.end.as_str());
        let list = |mut client: Client| async move {
            client.get(start, Some(GetOptions::new().with_range(end))).await
        };
        let response = etcd.call("list", list).await?;
        self.listed = response.header().map_or(0, |header| header.revision());
        // The revision goes back if etcd has lost its data.
        if self.reported == 0 || self.reported > self.listed {
            self.reported = self.listed;
        }
        Ok(response.kvs().iter().filter_map(task_of).collect())
    }

    /// Waits for the next changes. Cancel safe.
    async fn changed(&mut self, etcd: &Etcd) -> Result<Vec<ImportTask>, Error> {
        let (start, end) = (self.start.as_str(), self.end.as_str());
        let revision = if self.reported == 0 { 0 } else { self.reported + 1 };
        let watch = |mut client: Client| async move {
            let options = WatchOptions::new().with_range(end).with_prev_key();
            client.watch(start, Some(options.with_start_revision(revision))).await
        };
        loop {
            let mut stream = etcd.call("watch", watch).await?;
            while let Ok(Some(response)) = stream.message().await {
                self.watched_since.get_or_insert_with(Instant::now);
                if response.compact_revision() > 0 {
                    self.reported = response.compact_revision() - 1;
                    return Ok(Vec::new());
                }
                let events = response.events();
                let Some(last) = events.last().and_then(|event| event.kv()) else { continue };
                self.reported = last.mod_revision();
                let pairs = events.iter().flat_map(|event| [event.kv(), event.prev_kv()]);
                return Ok(pairs.flatten().filter_map(task_of).collect());
            }
            self.watched_since = None;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

fn task_of(pair: &KeyValue) -> Option<ImportTask> {
    let key = pair.key_str().ok()?;
    match key.strip_prefix(TASKS) {
        Some(name) => ImportTask::registered(name),
        None => Some(ImportTask::ingestion(ingested_id(pair.value())?, key.rsplit('/').next()?)),
    }
}

/// The id of the table or partition whose rows a rule protects. `None` for other rules, such as
/// those of ADD INDEX, which ingests only index keys.
fn ingested_id(rule: &[u8]) -> Option<i64> {
    let rule: Value = serde_json::from_slice(rule).ok()?;
    let label = &rule["labels"][0];
    if label["key"] != "schedule" || label["value"] != "deny" || label["ttl"].is_null() {
        return None;
    }
    let hex = rule["data"][0]["start_key"].as_str()?;
    let byte = |at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok();
    let encoded: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect::<Option<_>>()?;
    let key = decode_bytes_key(&mut Reader::new(encoded.into())).ok()?;
    let (id, rest) = key.strip_prefix(b"t")?.split_first_chunk()?;
    rest.starts_with(b"_r").then_some((u64::from_be_bytes(*id) ^ 1 << 63) as i64)
}
