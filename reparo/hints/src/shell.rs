//! Formats a request as a command that the user can paste into a shell.

use std::fmt::Display;
use std::path::PathBuf;

use binlog_cli::shell_word;
use binlog_selection::request::undo_options::AppZone;
use binlog_selection::request::{Histogram, Request};
use binlog_types::CommitTs;

use crate::common_flags::{CommonFlags, FlagOrder, UNKNOWN_SERVER};

/// In a report, these flags come first, in this order.
const REPORT_ORDER: [&str; 13] = [
    "full-backup",
    "start",
    "stop",
    "before",
    "db",
    "table",
    "txn",
    "where",
    "changed",
    "of-undo",
    "with-ddl",
    "into",
    "batch",
];

/// A rescue takes these flags as an undo does.
const RESCUE_INHERITS: [&str; 8] = [
    "config",
    "defaults-file",
    "temp-dir",
    "unknown-ddl",
    "old-collations",
    "memory",
    "time-zone",
    "mask",
];

/// The reparo subcommand that executes a request.
#[derive(Clone, Debug)]
pub enum Subcommand {
    /// `reparo activity`, with `-by` and `-top` if a histogram is given.
    Activity(Option<Histogram>),
    /// `reparo look`.
    Look,
    /// `reparo restore`.
    Restore(Target),
    /// `reparo undo`.
    Undo(Target),
    /// `reparo undo`, with `COMMIT_TS` where the user must name a transaction.
    UndoTemplate(Target),
    /// `reparo window`, with these backups.
    Window(Vec<PathBuf>),
}

/// Where a restore or an undo writes.
#[derive(Clone, Debug)]
pub enum Target {
    /// The terminal.
    Stdout,
    /// Nowhere: `-dry-run`.
    DryRun,
    /// The database with this URL, which must have no password: `-into URL`.
    Database(String),
    /// A file that reparo creates: `-format sql -out FILE`.
    SqlFile(String),
    /// A file that the shell creates: `> FILE`.
    Redirect(String),
}

impl CommonFlags {
    /// Returns the command that lists the incidents later than `after`.
    pub fn rescue_command(&self, after: CommitTs) -> String {
        format!("{} -start {}", self.rescue_command_for_the_last_day(), after.ts().next())
    }

    /// Returns the command that lists the incidents of its default range.
    pub fn rescue_command_for_the_last_day(&self) -> String {
        let server = self.server.as_deref().unwrap_or(UNKNOWN_SERVER);
        let mut words = vec![format!("reparo rescue -live {} {}", shell_word(server), self.source)];
        let inherited =
            self.inherited_by("undo").filter(|flag| RESCUE_INHERITS.contains(&flag.name));
        words.extend(inherited.map(|flag| flag.text.clone()));
        words.join(" ")
    }

    /// Like [`CommonFlags::rescue_command`], but with the report's `-db` and `-table`.
    pub fn selective_rescue_command(&self, after: CommitTs) -> String {
        let mut flags = FlagList::default();
        flags.add_list("db", &self.selection.databases);
        flags.add_list("table", &self.selection.tables);
        [vec![self.rescue_command(after)], flags.into_words()].concat().join(" ")
    }

    /// Returns the database that the user has given, or a placeholder.
    pub fn database_target(&self) -> Target {
        Target::Database(self.server.as_deref().unwrap_or(UNKNOWN_SERVER).to_owned())
    }
}

/// Returns the command that runs `request`. All commands in reports and on pages come from here.
///
/// Only a configuration file can set the `replicate-*` filters, so they are passed through
/// `-config`.
pub fn shell_command(subcommand: &Subcommand, request: &Request, common: &CommonFlags) -> String {
    let mut flags = FlagList::default();
    flags.add_request(request);
    flags.add_subcommand(subcommand);
    if matches!(subcommand, Subcommand::Activity(_)) {
        flags.add_option("live", common.server.as_ref());
    }
    if let Some(backup) = common.full_backup.as_ref().filter(|_| flags.has("full-backup")) {
        flags.add_value("backup-time-zone", &backup.time_zone);
    }
    flags.add_list("mask", &common.masks);
    if common.order == FlagOrder::Report {
        flags.sort_for_report();
    }

    let mut words = vec![format!("reparo {}", subcommand.name())];
    if !common.source.is_empty() {
        words.push(common.source.clone());
    }
    for flag in common.inherited_by(subcommand.name()).filter(|flag| !flags.has(flag.name)) {
        words.push(match flag.name {
            // Reparo refuses both combinations, because they would write wrong values.
            "mask" if subcommand.writes_sql() => "-mask=".to_owned(),
            "allow-gaps" if request.undo.options.with_ddl => "-allow-gaps=false".to_owned(),
            _ => flag.text.clone(),
        });
    }
    words.extend(flags.into_words());
    words.join(" ")
}

impl Subcommand {
    fn writes_sql(&self) -> bool {
        match self {
            Subcommand::Undo(target) | Subcommand::UndoTemplate(target) => {
                !matches!(target, Target::DryRun | Target::Database(_))
            }
            Subcommand::Restore(target) => matches!(target, Target::SqlFile(_)),
            Subcommand::Activity(_) | Subcommand::Look | Subcommand::Window(_) => false,
        }
    }

    fn name(&self) -> &'static str {
        match self {
            Subcommand::Activity(_) => "activity",
            Subcommand::Look => "look",
            Subcommand::Restore(_) => "restore",
            Subcommand::Undo(_) | Subcommand::UndoTemplate(_) => "undo",
            Subcommand::Window(_) => "window",
        }
    }
}

struct Flag {
    name: &'static str,
    /// `None`: the flag is a switch.
    value: Option<String>,
}

/// Collects the flags of a command. It leaves out empty values, and switches that are off.
#[derive(Default)]
struct FlagList {
    flags: Vec<Flag>,
    /// The file that gets stdout.
    redirect: Option<String>,
}

impl FlagList {
    fn into_words(self) -> Vec<String> {
        let mut words = Vec::new();
        for Flag { name, value } in self.flags {
            words.push(format!("-{name}"));
            words.extend(value.as_deref().map(shell_word));
        }
        if let Some(file) = self.redirect {
            words.push(format!("> {}", shell_word(&file)));
        }
        words
    }

    fn has(&self, name: &str) -> bool {
        self.flags.iter().any(|flag| flag.name == name)
    }

    fn add_request(&mut self, request: &Request) {
        // This names every field, so that the compiler reports a new one that has no flag yet.
        let Request { tables, bounds, allow_gaps, transactions, condition, changed, key, undo } =
            request;
        self.add_list("db", &tables.databases);
        self.add_list("table", &tables.tables);
        self.add_list("rename", &tables.renames);
        self.add_option("key", key.as_deref());
        self.add_option("where", condition.as_ref().map(|condition| condition.text()));
        self.add_option("changed", changed.as_ref());
        self.add_list("txn", transactions);

        self.add_value("full-backup", bounds.full_backup.display());
        self.add_tso("after-tso", bounds.after_tso);
        self.add_bound("start", &bounds.start_datetime, bounds.start_tso);
        self.add_bound("stop", &bounds.stop_datetime, bounds.stop_tso);
        self.add_value("before", &bounds.before);

        self.add_option("seen-tso", undo.conflicts_through);
        self.add_switch("overwrite", undo.overwrite_conflicts);
        self.add_switch("allow-gaps", *allow_gaps);
        self.add_switch("by-column", undo.options.by_column);
        self.add_switch("with-dependents", undo.options.with_dependents);
        self.add_switch("with-ddl", undo.options.with_ddl);
        self.add_switch("leave-conflicts", undo.skip_conflicts);
        self.add_option("app-zone", undo.options.app_zone.map(AppZone::name));
        self.add_option("of-undo", undo.undo_id.as_deref());
        self.add_option("batch", undo.batch_rows);
        self.add_option("rate", undo.options.rows_per_second);
    }

    fn add_subcommand(&mut self, subcommand: &Subcommand) {
        match subcommand {
            Subcommand::Activity(None) | Subcommand::Look => {}
            Subcommand::Activity(Some(histogram)) => {
                self.add_value("by", format!("{}s", histogram.interval.as_secs()));
                self.add_value("top", histogram.top);
            }
            Subcommand::Restore(target) | Subcommand::Undo(target) => self.add_target(target),
            Subcommand::UndoTemplate(target) => {
                self.add_value("txn", "COMMIT_TS");
                self.add_target(target);
            }
            Subcommand::Window(backups) => {
                for path in backups {
                    self.add_value("full-backup", path.display());
                }
            }
        }
    }

    fn add_target(&mut self, target: &Target) {
        match target {
            Target::Stdout => {}
            Target::DryRun => self.add_switch("dry-run", true),
            Target::Database(url) => self.add_value("into", url),
            Target::SqlFile(file) => {
                self.add_value("format", "sql");
                self.add_value("out", file);
            }
            Target::Redirect(file) => self.redirect = Some(file.clone()),
        }
    }

    fn add_switch(&mut self, name: &'static str, is_on: bool) {
        if is_on {
            self.flags.push(Flag { name, value: None });
        }
    }

    fn add_value(&mut self, name: &'static str, value: impl Display) {
        let value = value.to_string();
        if !value.is_empty() {
            self.flags.push(Flag { name, value: Some(value) });
        }
    }

    fn add_option(&mut self, name: &'static str, value: Option<impl Display>) {
        if let Some(value) = value {
            self.add_value(name, value);
        }
    }

    fn add_list(&mut self, name: &'static str, values: &[impl Display]) {
        let values: Vec<String> = values.iter().map(ToString::to_string).collect();
        self.add_value(name, values.join(","));
    }

    fn add_tso(&mut self, name: &'static str, tso: i64) {
        if tso != 0 {
            self.add_value(name, tso);
        }
    }

    /// Adds the start or the stop of the range. A time takes precedence over a TSO.
    fn add_bound(&mut self, name: &'static str, time: &str, tso: i64) {
        if time.is_empty() {
            self.add_tso(name, tso);
        } else {
            self.add_value(name, time);
        }
    }

    fn sort_for_report(&mut self) {
        self.flags.sort_by_key(|flag| {
            let place = REPORT_ORDER.iter().position(|name| *name == flag.name);
            place.unwrap_or(REPORT_ORDER.len())
        });
    }
}
