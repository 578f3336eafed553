//! The pending requests of each table, and the results of its copies and consistency checks. Tables
//! are identified by their upstream names.
//!
//! `state` describes one table, `states` holds them all, and `file` persists them in the data
//! directory. Losing that file does not harm the replica, because the suspect flags that protect
//! tables are stored downstream. However, the requests are lost, and all tables count as never
//! checked.

mod file;
mod state;
mod states;
#[cfg(test)]
mod tests;

use std::path::Path;

use binlog_catalog::Ddl;
use binlog_catalog::names::QualifiedName;
use binlog_status_page::TableReport;
use binlog_upstream::Failure;
use parking_lot::{Mutex, MutexGuard};

use self::file::StateFile;

pub(crate) use self::file::parse_versioned;
pub use self::state::Detail;
pub(crate) use self::state::{Advice, CompareRequest, CopyRequest, RepairedRows, TableState};
pub(crate) use self::states::States;

/// The states of all tables, and their file.
#[derive(Debug)]
pub struct TableStates {
    /// Locked before `states`.
    file: Mutex<StateFile>,
    states: Mutex<States>,
}

impl TableStates {
    /// Starts with no states. Unless `load` is called, the first save overwrites the states of an
    /// earlier run.
    pub fn new(data_dir: &Path) -> Self {
        let file = StateFile::new(data_dir.join("tables.json"));
        TableStates { file: Mutex::new(file), states: Mutex::default() }
    }

    pub(crate) fn load(&self) -> Result<(), Failure> {
        let mut states = States::default();
        for record in self.file.lock().read()? {
            states.replay(record);
        }
        *self.lock() = states;
        Ok(())
    }

    /// Makes the changes of the states durable.
    pub(crate) fn save(&self) -> Result<(), Failure> {
        let mut file = self.file.lock();
        let appends = file.can_append();
        let mut states = self.lock();
        if states.is_saved() {
            return Ok(());
        }
        if !appends {
            states.mark_all_unsaved();
        }
        let record = states.take_unsaved();
        drop(states);
        let written = if appends { file.append(&record) } else { file.replace(&record) };
        written.inspect_err(|_| self.lock().note_failed_save())
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, States> {
        self.states.lock()
    }

    /// Calls `visit` with the state of a table. Returns `None` if there is no state, for example
    /// because a DDL has dropped or renamed the table.
    pub(crate) fn with<T>(
        &self,
        name: &QualifiedName,
        visit: impl FnOnce(&mut TableState) -> T,
    ) -> Option<T> {
        self.lock().get_mut(name).map(visit)
    }

    /// Updates the states for a DDL. Call this before the sink receives the DDL.
    pub fn follow(&self, ddl: &Ddl) -> Result<(), Failure> {
        let needs_save = self.lock().follow(ddl);
        if needs_save { self.save() } else { Ok(()) }
    }

    /// Returns a report for each table.
    pub fn reports(&self, detail: Detail) -> Vec<TableReport> {
        self.lock().all().map(|state| state.report(detail)).collect()
    }
}
