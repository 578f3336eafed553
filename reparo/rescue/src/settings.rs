//! The settings of `reparo rescue`.
//!
//! A *group* is a set of transactions within one period that modify the same tables and columns in
//! the same way. The user's *answers* say which groups are part of the mistake.

use std::collections::BTreeSet;

use binlog_condition::Condition;
use binlog_net_changes::MemoryLimits;
use binlog_range::RangeSettings;
use binlog_selection::request::undo_options::UndoOptions;
use binlog_sql_client::Destination;
use binlog_types::CommitTs;

/// The default of [`RescueSettings::batch_rows`].
pub const DEFAULT_BATCH_ROWS: usize = 2000;

/// In `-except`, this word answers all open questions: only listed members are mistakes.
pub(crate) const OTHER_GROUPS: &str = "others";

/// The transaction that a value of `-except` names. A group ID has only eight characters, which
/// distinguishes it from a commit_ts.
pub(crate) fn excepted_transaction(word: &str) -> Option<CommitTs> {
    word.parse().ok().filter(|_| word.len() > 8).map(CommitTs::new)
}

/// The user's answers about the groups of a plan.
#[derive(Clone, Debug, Default)]
pub struct GroupAnswers {
    /// The ids of the groups that are mistakes.
    pub also: BTreeSet<String>,
    /// The ids of the groups to keep, and the commit_ts of single transactions to keep.
    pub except: BTreeSet<String>,
    /// The end of the binlog range from which the groups were computed.
    pub as_of: Option<CommitTs>,
}

impl GroupAnswers {
    /// Adds an answer.
    pub fn add(&mut self, group: &str, is_mistake: bool) {
        (if is_mistake { &mut self.also } else { &mut self.except }).insert(group.to_owned());
    }

    pub(crate) fn keeps_others(&self) -> bool {
        self.except.contains(OTHER_GROUPS)
    }

    /// Appends the flags to a command.
    pub fn command(&self, start: &str) -> String {
        let mut command = start.to_owned();
        command.extend(self.as_of.map(|end| format!(" -as-of {end}")));
        for (flag, ids) in [("-also", &self.also), ("-except", &self.except)] {
            let ids = Vec::from_iter(ids.iter().map(String::as_str)).join(",");
            command.extend((!ids.is_empty()).then(|| format!(" {flag} {ids}")));
        }
        command
    }
}

/// Where to search, and the user's answers.
#[derive(Clone, Debug)]
pub struct RescueSettings {
    /// The TiDB, or the SQLite replica of an embedded cluster.
    pub live: Destination,
    /// The range to search, and the selected tables.
    pub range: RangeSettings,
    /// Whether the user has named the source of `range`.
    pub has_source: bool,
    /// Restore only the matching rows of the selected tables, and their children.
    pub condition: Option<Condition>,
    /// Whether the user has selected tables or a period, in which case the list includes all
    /// transactions.
    pub has_selection: bool,
    /// How many ordinary groups a list or a plan shows. `None` selects a small default.
    pub shown_groups: Option<usize>,
    /// Whether to show every group and every step.
    pub is_verbose: bool,
    /// `-dismiss`: closes the incident even though the final verdict has findings (`NOT UNDONE`
    /// lines). The value is the digest that the verdict prints, and covers only those findings.
    pub dismissed: Option<String>,
    /// `-also`, `-except` and `-as-of`.
    pub answers: GroupAnswers,
    /// The columns to treat as counters, as `DB.TABLE.COLUMN`.
    pub counters: Vec<String>,
    /// The columns whose newer values are correct, as `DB.TABLE.COLUMN`.
    pub keep_newer: Vec<String>,
    /// The tables whose old rows may get new ids, as `DB.TABLE`.
    pub new_ids: Vec<String>,
    /// The number of rows per transaction.
    pub batch_rows: usize,
    /// The rate and the time zone for writing rows.
    pub undo: UndoOptions,
    /// The memory limits for buffered rows.
    pub memory: MemoryLimits,
    /// The user's command line, without the flags that choose and confirm an incident.
    pub command: String,
    /// `command` without the flags that select rows, and without answers.
    pub bare_command: String,
}

impl RescueSettings {
    /// Removes the backticks that quote a name with a comma, either as a whole or part by part.
    pub(crate) fn unquote_answers(&mut self) {
        for name in self.counters.iter_mut().chain(&mut self.keep_newer).chain(&mut self.new_ids) {
            *name = binlog_cli::split_name(name, '.').join(".");
        }
    }
}
