//! How to take changes back. Undos of rows, undos of DDLs and rescues follow these options, and
//! suggested commands have them as flags.

use std::num::NonZeroU32;

/// Additional options for an undo. By default, an undo takes back whole rows, and only the selected
/// changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct UndoOptions {
    /// Take back only the columns that an update has changed, and keep later changes of the others.
    pub by_column: bool,
    /// Also take back the later transactions that changed the same values.
    pub with_dependents: bool,
    /// Take back the DDL of the one selected transaction. Only the program `reparo` does this: the
    /// functions of the library refuse it.
    pub with_ddl: bool,
    /// The rate limit for an undo with `-batch`.
    pub rows_per_second: Option<NonZeroU32>,
    /// The zone for rows whose generated columns or indexes depend on it, if their stored values do
    /// not show it. `None`: the undo does not change these rows.
    pub app_zone: Option<AppZone>,
}

/// The time zone of the application's sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AppZone {
    /// The zone that new sessions get.
    Server,
    /// UTC.
    Utc,
}

impl AppZone {
    /// The value of `-app-zone`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Server => "server",
            Self::Utc => "utc",
        }
    }
}
