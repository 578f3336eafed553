//! Finds the tables that were swapped for a copy that was missing their latest changes.
//!
//! An online schema change copies a table, and then renames the copy into its place. Writes to the
//! old table after the last write to the copy may be lost in that swap.

use std::collections::HashMap;

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Ddl, SchemaChange, TableRef};
use binlog_types::{CommitTs, Range, RecordId};

use super::outline::Outline;

/// A table was written after it had been copied, and then the copy took its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StaleSwap {
    /// The name that the application uses.
    pub table: QualifiedName,
    /// The name of the copy before the swap.
    pub copy: QualifiedName,
    /// The RENAME or the DROP of the old table.
    pub commit_ts: CommitTs,
}

#[derive(Debug, Default)]
pub(super) struct Swaps {
    last_writes: HashMap<QualifiedName, RecordId>,
    /// The last write of each renamed table under an earlier name.
    earlier_writes: HashMap<QualifiedName, RecordId>,
    /// Keyed by the name that the table vacated.
    retired: HashMap<QualifiedName, Retired>,
    /// For each swap, stale or not, a range with only the commit_ts at which the old table vacated
    /// its name. The transactions around it must be read in full, not just counted.
    pub(super) times: Vec<Range>,
    pub(super) stale: Vec<StaleSwap>,
}

#[derive(Debug)]
struct Retired {
    commit_ts: CommitTs,
    last_write: Option<RecordId>,
}

struct Rename {
    from: QualifiedName,
    to: QualifiedName,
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
                    let last_write = self.retire(before, ddl);
                    renames.push(Rename {
                        from: QualifiedName::of(before),
                        to: QualifiedName::of(after),
                        last_write,
                    });
                }
                SchemaChange::DropTable(table) => _ = self.retire(table, ddl),
                SchemaChange::CreateTable(table) => {
                    self.last_writes.remove(&QualifiedName::of(table));
                    self.retired.remove(&QualifiedName::of(table));
                }
                _ => {}
            }
        }
        renames.into_iter().for_each(|rename| self.take_name(rename));
    }

    /// Records that a RENAME or a DROP vacates the table's name. Returns the table's last write.
    fn retire(&mut self, table: &TableRef, ddl: &Ddl) -> Option<RecordId> {
        let name = QualifiedName::of(table);
        let last_write = self.last_writes.remove(&name);
        let earlier_write = self.earlier_writes.remove(&name);
        self.retired.insert(name, Retired { commit_ts: ddl.commit_ts, last_write });
        last_write.or(earlier_write)
    }

    /// Gives the renamed table its new name. If another table has vacated that name, this is a
    /// swap.
    fn take_name(&mut self, Rename { from, to, last_write }: Rename) {
        self.earlier_writes.extend(last_write.map(|record| (to.clone(), record)));
        let Some(old) = self.retired.remove(&to) else { return };
        self.times.push(Range { after: old.commit_ts.ts().prev().into(), through: old.commit_ts });
        let Some(written) = old.last_write else { return };
        // The old table may take the name of its copy in turn.
        self.retired.remove(&from);
        let is_stale = last_write.is_some_and(|copied| {
            written != copied && written.commit_ts.raw() > copied.start_ts.raw()
        });
        if is_stale {
            self.stale.push(StaleSwap { table: to, copy: from, commit_ts: old.commit_ts });
        }
    }
}
