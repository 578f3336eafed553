//! Records physical imports into the source cluster, whose target tables are not known.
//!
//! Since 7.1, Lightning in physical mode, `IMPORT INTO` and newer restores of BR have a key in PD's
//! etcd while they run: see <https://github.com/pingcap/tidb/blob/v7.5.0/br/pkg/utils/register.go>.
//! Pumps note these keys in the registry, so that readers learn of them later, too.

use std::collections::BTreeMap;

use binlog_types::{CommitTs, Doubt, DoubtCause, Range};
use serde::{Deserialize, Serialize};

use super::{Backend, Registry};
use crate::Error;

const ENTRY: &str = "imports";
const TASK_PREFIX: &str = "/tidb/brie/import/";
const LIGHTNING: &str = "lightning/";
const IMPORT_INTO: &str = "import-into/";
/// BR, and the SQL statement RESTORE.
const RESTORE: &str = "restore/";
/// Beyond this number, the oldest imports are merged into one entry.
const MAX_IMPORTS: usize = 200;

/// The interval in which pumps saw an import running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Import {
    first_seen: CommitTs,
    last_seen: CommitTs,
}

impl Import {
    /// When a pump last saw it running.
    pub fn last_seen(&self) -> CommitTs {
        self.last_seen
    }

    /// Returns the doubt for a reader of `range`. Returns `None` if the import ran outside the
    /// range.
    pub fn doubt_in(&self, range: Range) -> Option<Doubt> {
        let reason = "Lightning or IMPORT INTO has put rows as files into tables that it does not \
                      name, or a restore has";
        (range.after < self.last_seen && self.first_seen <= range.through)
            .then(|| Doubt::about_all(self.first_seen, DoubtCause::Import, reason))
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Imports {
    /// The version of the format. A later version only adds fields.
    version: u32,
    tasks: BTreeMap<String, Import>,
    /// When a pump last saw an import whose target table the capture reports in a notice. Such an
    /// import is not in `tasks`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    named_last_seen: Option<CommitTs>,
}

impl Imports {
    /// Records the running imports, given as their keys under [`TASK_PREFIX`].
    fn with_keys(mut self, keys: &[String], now: CommitTs, captures: bool) -> Self {
        let has_known_table = |key: &String| captures && key.starts_with(IMPORT_INTO);
        if keys.iter().any(has_known_table) {
            self.named_last_seen = self.named_last_seen.max(Some(now));
        }
        let without_table: Vec<String> =
            keys.iter().filter(|key| !has_known_table(key)).cloned().collect();
        self.with_running(&without_table, now)
    }

    fn last_seen(&self) -> Option<CommitTs> {
        self.tasks.values().map(|import| import.last_seen).chain(self.named_last_seen).max()
    }

    /// Marks the `running` imports as seen at `now`, and keeps at most [`MAX_IMPORTS`] entries.
    fn with_running(self, running: &[String], now: CommitTs) -> Self {
        let mut tasks = self.tasks;
        for name in running {
            let import =
                tasks.entry(name.clone()).or_insert(Import { first_seen: now, last_seen: now });
            import.last_seen = import.last_seen.max(now);
        }
        let mut tasks: Vec<_> = tasks.into_iter().collect();
        tasks.sort_by_key(|(_, import)| import.last_seen);
        let excess = tasks.len().saturating_sub(MAX_IMPORTS);
        let earliest = tasks.drain(..excess).map(|(_, import)| import.first_seen).min();
        if let (Some(earliest), Some((_, oldest))) = (earliest, tasks.first_mut()) {
            oldest.first_seen = oldest.first_seen.min(earliest);
        }
        Imports {
            version: 1,
            tasks: tasks.into_iter().collect(),
            named_last_seen: self.named_last_seen,
        }
    }
}

impl Registry {
    /// Notes the imports that run now. If the pump `captures`, an `IMPORT INTO` puts only its own
    /// table in doubt.
    ///
    /// # Errors
    /// When the registry cannot be reached.
    pub async fn note_imports(&self, now: CommitTs, captures: bool) -> Result<(), Error> {
        let Backend::Etcd(etcd) = &self.backend else { return Ok(()) };
        let mut running = etcd.names_under(TASK_PREFIX).await?;
        running.retain(|name| {
            [LIGHTNING, IMPORT_INTO, RESTORE].iter().any(|kind| name.starts_with(kind))
        });
        if !running.is_empty() {
            let add = move |earlier: Option<Imports>| {
                earlier.unwrap_or_default().with_keys(&running, now, captures)
            };
            self.update_entry(ENTRY, add).await?;
        }
        Ok(())
    }

    /// The imports that pumps have noted, by their names.
    ///
    /// # Errors
    /// When the registry cannot be reached, or the entry is unreadable.
    pub async fn imports(&self) -> Result<BTreeMap<String, Import>, Error> {
        Ok(self.read_entry::<Imports>(ENTRY).await?.unwrap_or_default().tasks)
    }

    /// Returns when a pump last saw a running import of any kind, or `None` if no pump ever has.
    ///
    /// # Errors
    /// As [`Registry::imports`].
    pub async fn import_last_seen(&self) -> Result<Option<CommitTs>, Error> {
        Ok(self.read_entry::<Imports>(ENTRY).await?.unwrap_or_default().last_seen())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_doubted(imports: &Imports, after: u64, through: u64) -> bool {
        let range = Range { after: CommitTs::new(after), through: CommitTs::new(through) };
        imports.tasks.values().any(|import| import.doubt_in(range).is_some())
    }

    #[test]
    fn the_frozen_imports_are_read_and_written() {
        let frozen = include_str!("../../../../testdata/formats/imports-1.json").trim_end();
        let running = ["lightning/a".to_owned()];
        let written = Imports::default()
            .with_running(&running, CommitTs::new(10))
            .with_running(&running, CommitTs::new(20));
        assert_eq!(serde_json::to_string(&written).unwrap(), frozen);
        let read: Imports = serde_json::from_str(frozen).unwrap();
        let ranges = [(0, 9), (0, 10), (19, 30), (20, 30)];
        assert_eq!(
            ranges.map(|(after, through)| is_doubted(&read, after, through)),
            [false, true, true, false]
        );
    }

    #[test]
    fn a_captured_import_into_counts_as_running_but_doubts_no_other_table() {
        let keys = ["import-into/1".to_owned()];
        let imports = Imports::default().with_keys(&keys, CommitTs::new(10), true);
        let frozen = include_str!("../../../../testdata/formats/imports-1-named.json").trim_end();
        assert_eq!(serde_json::to_string(&imports).unwrap(), frozen);
        let read: Imports = serde_json::from_str(frozen).unwrap();
        assert_eq!(read.last_seen(), Some(CommitTs::new(10)));
        assert!(!is_doubted(&read, 0, 20));
        assert!(is_doubted(&Imports::default().with_keys(&keys, CommitTs::new(10), false), 0, 20));
    }

    #[test]
    fn a_full_list_forgets_no_time() {
        let add =
            |imports: Imports, at: u64| imports.with_running(&[at.to_string()], CommitTs::new(at));
        let imports = (1..=2 * MAX_IMPORTS as u64).fold(Imports::default(), add);
        assert_eq!((imports.tasks.len(), is_doubted(&imports, 0, 1)), (MAX_IMPORTS, true));
    }
}
