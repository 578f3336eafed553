//! Options that control an undo. They apply to row undos, DDL undos and rescues, and appear as
//! flags in suggested commands.

use std::num::NonZeroU32;

/// Additional options for an undo. By default, an undo reverts whole rows, and only the selected
/// changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct UndoOptions {
    /// Revert only the columns that an update changed, and keep later changes to other columns.
    pub by_column: bool,
    /// Also undo dependents: later transactions that modified the same values.
    pub with_dependents: bool,
    /// Undo the DDL of the single selected transaction. Only the `reparo` program supports this;
    /// the library functions reject it.
    pub with_ddl: bool,
    /// The rate limit for an undo with `-batch`.
    pub rows_per_second: Option<NonZeroU32>,
    /// The time zone for rows whose generated columns or indexes depend on it, if it cannot be
    /// inferred from their stored values. If `None`, the undo leaves these rows unchanged.
    pub app_zone: Option<AppZone>,
}

/// The time zone of the application's sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AppZone {
    /// The server's default time zone for new sessions.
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
