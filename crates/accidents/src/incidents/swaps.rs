//! Finds the tables that were swapped for a copy which lacked their last changes.

use std::collections::HashMap;

use binlog_catalog::internals::QualifiedName;
use binlog_catalog::{Ddl, SchemaChange};
use binlog_types::{CommitTs, Range, RecordId};

use super::outline::Outline;

/// A table was written after its copy, and then the copy took its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StaleSwap {
    /// The name that the application uses.
    pub table: QualifiedName,
    /// The name of the copy before the swap.
    pub copy: QualifiedName,
    /// The RENAME that moved the table away.
    pub commit_ts: CommitTs,
}

#[derive(Debug, Default)]
pub(super) struct Swaps {
    last_writes: HashMap<QualifiedName, RecordId>,
    /// By the names that they have left.
    retired: HashMap<QualifiedName, Retired>,
    /// Of all swaps.
    pub(super) times: Vec<Range>,
    pub(super) stale: Vec<StaleSwap>,
}

#[derive(Debug)]
struct Retired {
    commit_ts: CommitTs,
    last_write: Option<RecordId>,
}

impl Swaps {
    pub(super) fn add_transaction(&mut self, outline: &Outline) {
        for effect in &outline.shape {
            self.last_writes.insert(effect.table.clone(), outline.record);
        }
    }

    pub(super) fn add_ddl(&mut self, ddl: &Ddl) {
        let mut renames = Vec::new();
        for change in &ddl.changes {
            match change {
                SchemaChange::RenameTable { before, after } => {
                    let name = QualifiedName::of(before);
                    let last_write = self.last_writes.remove(&name);
                    let retired = Retired { commit_ts: ddl.commit_ts, last_write };
                    self.retired.insert(name.clone(), retired);
                    renames.push((name, QualifiedName::of(after)));
                }
                SchemaChange::CreateTable(table) => {
                    self.last_writes.remove(&QualifiedName::of(table));
                    self.retired.remove(&QualifiedName::of(table));
                }
                _ => {}
            }
        }
        for (copy, table) in renames {
            let Some(old) = self.retired.remove(&table) else { continue };
            self.times
                .push(Range { after: old.commit_ts.ts().prev().into(), through: old.commit_ts });
            let copied = self.retired.remove(&copy).and_then(|copy| copy.last_write);
            let is_stale = old.last_write.zip(copied).is_some_and(|(written, copied)| {
                written != copied && written.commit_ts.raw() > copied.start_ts.raw()
            });
            if is_stale {
                self.stale.push(StaleSwap { table, copy, commit_ts: old.commit_ts });
            }
        }
    }
}
