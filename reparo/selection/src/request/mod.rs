//! A user's request, whether it comes from reparo's flags or from a console page.
//!
//! `settings` combines a request and a binlog source into the settings of a task, and `tables`
//! builds its table filter. `binlog_hints` formats the same request as a shell command.

pub mod settings;
pub mod tables;
pub mod undo_options;

use std::time::Duration;

use binlog_condition::Condition;
use binlog_error::Error;
use binlog_range::BoundsSettings;
use binlog_types::{CommitTs, TransactionId};

use self::tables::TableRequest;
use self::undo_options::{AppZone, UndoOptions};
use crate::changed_columns::ChangedColumns;

/// The changes that a user selects. The default selects all. A task ignores the fields that do not
/// apply to it.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// The tables to read.
    pub tables: TableRequest,
    /// The start and the end of the range. Its `txn` is ignored in favor of `transactions`.
    pub bounds: BoundsSettings,
    /// Continue even if some binlogs of the range are missing.
    pub allow_gaps: bool,
    /// Only these transactions, in any order. If empty, all are selected.
    pub transactions: Vec<TransactionId>,
    /// Only the rows for which this is true.
    pub condition: Option<Condition>,
    /// Only the updates of exactly these columns. The caller copies it to `Context::changed`.
    pub changed: Option<ChangedColumns>,
    /// Only the row with this key, as `5,x` or `id=5,name=x`.
    pub key: Option<String>,
    /// How to undo the changes.
    pub undo: UndoRequest,
}

impl Request {
    /// Checks that the options of an undo do not contradict each other.
    ///
    /// # Errors
    /// [`Error::Config`], which names the flags.
    pub fn check_undo(&self) -> Result<(), Error> {
        if self.undo.options.with_dependents && self.undo.overwrite_conflicts {
            let text = "-with-dependents undoes later transactions in full, -overwrite only in the \
                        selected rows: give one of them";
            return Err(Error::Config(text.to_owned()));
        }
        if self.undo.options.with_ddl { self.check_ddl_undo() } else { Ok(()) }
    }

    fn check_ddl_undo(&self) -> Result<(), Error> {
        if self.transactions.len() != 1 {
            let text = "-with-ddl undoes one DDL: name it with -txn COMMIT_TS, which `reparo \
                        activity` shows. Undo several DDLs one by one, the newest first";
            return Err(Error::Config(text.to_owned()));
        }
        let undo = &self.undo;
        let refused = [
            ("-where", self.condition.is_some()),
            ("-changed", self.changed.is_some()),
            ("-of-undo", undo.undo_id.is_some()),
            ("-by-column", undo.options.by_column),
            ("-with-dependents", undo.options.with_dependents),
            ("-overwrite", undo.overwrite_conflicts),
            ("-allow-gaps", self.allow_gaps),
            ("-seen-tso", undo.conflicts_through.is_some()),
        ];
        match refused.into_iter().find(|(_, is_given)| *is_given) {
            Some((flag, _)) => Err(Error::Config(format!(
                "-with-ddl brings back all that the DDL has removed, and keeps all that was \
                 written since, so it does not work with {flag}"
            ))),
            None => Ok(()),
        }
    }
}

/// How an undo treats later changes, and how it commits.
#[derive(Clone, Debug, Default)]
pub struct UndoRequest {
    /// The options that the caller passes to the undo in addition to its `UndoSettings`.
    pub options: UndoOptions,
    /// Also undo rows that changed again later.
    pub overwrite_conflicts: bool,
    /// Skip rows that changed again later, and undo the others.
    pub skip_conflicts: bool,
    /// Look for later changes up to this commit_ts. If `None`, look up to the newest binlog.
    pub conflicts_through: Option<CommitTs>,
    /// Commit after this many rows. If `None`, the undo is a single transaction.
    pub batch_rows: Option<usize>,
    /// Undo only the changes that the undo with this id has made.
    pub undo_id: Option<String>,
}

/// The histogram options of `reparo activity`.
#[derive(Clone, Copy, Debug)]
pub struct Histogram {
    /// The time that one bar covers, in whole seconds.
    pub interval: Duration,
    /// How many tables and transactions are shown.
    pub top: usize,
}

/// Parses the value of `-txn`. An empty string and `0` give an empty list, which selects all.
///
/// # Errors
/// [`Error::Config`] if an item names no transaction.
pub fn parse_transactions(text: &str) -> Result<Vec<TransactionId>, Error> {
    if matches!(text.trim(), "" | "0") {
        return Ok(Vec::new());
    }
    let ids: Result<Vec<TransactionId>, String> =
        text.split(',').map(|word| word.trim().parse()).collect();
    ids.map_err(|why| Error::Config(format!("-txn: {why}")))
}

/// Parses the value of `-where`. An empty string means no condition.
///
/// # Errors
/// [`Error::Condition`] if the text is not a supported expression.
pub fn parse_condition(text: &str) -> Result<Option<Condition>, Error> {
    if text.is_empty() {
        return Ok(None);
    }
    Ok(Some(Condition::parse(text)?))
}

/// Parses the value of `-seen-tso`. 0 means no limit.
///
/// # Errors
/// [`Error::Config`] if it is negative.
pub fn parse_seen_tso(number: i64) -> Result<Option<CommitTs>, Error> {
    match u64::try_from(number) {
        Ok(0) => Ok(None),
        Ok(tso) => Ok(Some(CommitTs::new(tso))),
        Err(_) => Err(Error::Config("-seen-tso must not be negative".to_owned())),
    }
}

/// Parses the value of `-app-zone`. Returns `None` if it is empty.
///
/// # Errors
/// [`Error::Config`] for an unknown name.
pub fn parse_app_zone(text: &str) -> Result<Option<AppZone>, Error> {
    match text.to_ascii_lowercase().as_str() {
        "" => Ok(None),
        "server" => Ok(Some(AppZone::Server)),
        "utc" => Ok(Some(AppZone::Utc)),
        _ => Err(Error::Config(format!("-app-zone {text}: write server or utc"))),
    }
}
