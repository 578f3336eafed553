//! Tracks when a transaction begins and ends, and whether it keeps a snapshot, following InnoDB's
//! rules.

use std::sync::Arc;

use binlog_mysql_query::{SqlError, SqlResult};

use crate::moments::moment::Moment;

const MAX_SAVEPOINTS: usize = 1000;
const MAX_NAME_BYTES: usize = 256;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Isolation {
    /// Also SERIALIZABLE.
    #[default]
    RepeatableRead,
    /// Also READ UNCOMMITTED.
    ReadCommitted,
}

impl Isolation {
    pub(super) fn new(reads_committed: bool) -> Self {
        if reads_committed { Isolation::ReadCommitted } else { Isolation::RepeatableRead }
    }
}

struct Open {
    isolation: Isolation,
    snapshot: Option<Arc<Moment>>,
}

#[derive(Default)]
pub(super) struct Transaction {
    /// Whether autocommit is off.
    is_manual: bool,
    session_isolation: Isolation,
    /// What SET TRANSACTION has chosen for the next transaction only.
    next_isolation: Option<Isolation>,
    open: Option<Open>,
    /// In lower case, the oldest first. Nothing is written, so only their names matter.
    savepoints: Vec<String>,
}

impl Transaction {
    pub(super) fn configure(&mut self, autocommit: bool, isolation: Isolation) {
        self.is_manual = !autocommit;
        if std::mem::replace(&mut self.session_isolation, isolation) != isolation {
            self.next_isolation = None;
        }
    }

    pub(super) fn set_next(&mut self, isolation: Option<Isolation>) -> SqlResult<()> {
        if self.is_open() {
            return Err(SqlError::new(
                1568,
                "Transaction characteristics can't be changed while a transaction is in progress",
            ));
        }
        self.next_isolation = isolation.or(self.next_isolation);
        Ok(())
    }

    pub(super) fn autocommits(&self) -> bool {
        !self.is_manual
    }

    pub(super) fn is_open(&self) -> bool {
        self.open.is_some()
    }

    pub(super) fn snapshot(&self) -> Option<&Arc<Moment>> {
        self.open.as_ref()?.snapshot.as_ref()
    }

    fn isolation(&self) -> Isolation {
        let chosen = self.open.as_ref().map(|open| open.isolation).or(self.next_isolation);
        chosen.unwrap_or(self.session_isolation)
    }

    fn outlasts_statement(&self) -> bool {
        self.is_manual || self.is_open()
    }

    /// Whether the next read of rows begins a snapshot.
    pub(super) fn awaits_snapshot(&self) -> bool {
        self.outlasts_statement()
            && self.isolation() == Isolation::RepeatableRead
            && self.snapshot().is_none()
    }

    /// Notes that a statement reads rows at `moment`.
    pub(super) fn read_at(&mut self, moment: &Arc<Moment>) {
        if self.outlasts_statement() {
            let isolation = self.isolation();
            let snapshot = (isolation == Isolation::RepeatableRead).then(|| Arc::clone(moment));
            self.open = Some(Open { isolation, snapshot });
        }
        self.next_isolation = None;
    }

    pub(super) fn begin(&mut self) {
        self.open = None;
        self.chain();
    }

    /// Ends the transaction, and begins one with the same isolation.
    pub(super) fn chain(&mut self) {
        let isolation = self.isolation();
        self.end();
        self.open = Some(Open { isolation, snapshot: None });
    }

    pub(super) fn end(&mut self) {
        self.open = None;
        self.next_isolation = None;
        self.savepoints.clear();
    }

    pub(super) fn add_savepoint(&mut self, name: &str) -> SqlResult<()> {
        let name = name.to_lowercase();
        self.savepoints.retain(|other| *other != name);
        if self.savepoints.len() >= MAX_SAVEPOINTS || name.len() > MAX_NAME_BYTES {
            return Err(SqlError::unsupported("so many savepoints, or such long names for them"));
        }
        if self.outlasts_statement() {
            self.savepoints.push(name);
        }
        Ok(())
    }

    /// Removes a savepoint, and all later ones.
    pub(super) fn release_savepoint(&mut self, name: &str) -> SqlResult<()> {
        let lower = name.to_lowercase();
        let place = self.savepoints.iter().position(|other| *other == lower);
        let unknown = || SqlError::new(1305, format!("SAVEPOINT {name} does not exist"));
        self.savepoints.truncate(place.ok_or_else(unknown)?);
        Ok(())
    }

    /// The snapshot stays.
    pub(super) fn rollback_to(&mut self, name: &str) -> SqlResult<()> {
        self.release_savepoint(name)?;
        self.add_savepoint(name)
    }
}
