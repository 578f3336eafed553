//! The flags that a suggested command inherits from the running program, such as `-from`.

use std::path::Path;

use binlog_catalog::sql::backtick;
use binlog_cli::{pd_addresses, shell_word, tls_files, without_password};
use binlog_range::{RangeSettings, RunningPumps, Source};
use binlog_runner::Context;
use binlog_runner::backup_to_load::BackupToLoad;
use binlog_runner::inherited_flags::InheritedFlag;
use binlog_selection::request::tables::TableRequest;
use binlog_sql_client::MySqlDestination;

use crate::flashback::split_name;

/// The placeholder for the database URL in a suggested command, if the user has given none.
pub const UNKNOWN_SERVER: &str = "mysql://USER@HOST:PORT";

/// The placeholder for a configuration file that a suggested command needs, but cannot use
/// unmodified.
pub const UNKNOWN_FILE: &str = "FILE";

/// The flags shared by all commands that one report, or one console, suggests.
#[derive(Clone, Debug, Default)]
pub struct CommonFlags {
    /// The flags that say where and how to read binlogs, quoted for a shell.
    pub source: String,
    /// Whether the source is a drainer's binlog files.
    pub is_files: bool,
    /// Whether the source is TiKV. TiKV keeps too little history to rebuild a table.
    pub is_tikv: bool,
    /// The values of `-mask`.
    pub masks: Vec<String>,
    /// The report's `-db` and `-table`.
    pub selection: TableRequest,
    /// Whether the configuration file has a table filter of its own.
    pub file_selects_tables: bool,
    /// The URL of the database that an undo should modify, if the user has given one.
    pub server: Option<String>,
    /// The report's `-full-backup`.
    pub full_backup: Option<BackupToLoad>,
    /// The flags that come from the running program, such as `-config`.
    pub inherited: Vec<InheritedFlag>,
    /// Which flags come first.
    pub order: FlagOrder,
}

/// The order of the flags in a suggested command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FlagOrder {
    /// The range comes first.
    #[default]
    Report,
    /// The tables and rows come first, as in the URL of a console page.
    Console,
}

impl CommonFlags {
    /// Returns the flags for the commands in a report about `range`.
    pub fn of_report(range: &RangeSettings, context: &Context) -> Self {
        let source = source_arguments(range);
        let mut inherited = context.inherited.flags.clone();
        inherited.retain(|flag| !source.contains(&format!("-{}", flag.name)));
        let live = context.live.as_ref().map(MySqlDestination::url);
        let server = context.inherited.server.clone().or(live);
        CommonFlags {
            source: shell_words(&source),
            is_files: range.source.is_files(),
            is_tikv: matches!(range.source, Source::Tikv),
            selection: TableRequest::of_names(&range.required_names),
            file_selects_tables: context.inherited.file_selects_tables,
            server,
            full_backup: context.full_backup.clone(),
            inherited,
            ..CommonFlags::default()
        }
    }

    /// Returns the flags for the commands on the console's pages.
    pub fn of_console(range: &RangeSettings, context: &Context, masks: &[String]) -> Self {
        CommonFlags {
            masks: masks.to_vec(),
            order: FlagOrder::Console,
            ..Self::of_report(range, context)
        }
    }

    /// Returns the source and the inherited flags of a restore, quoted for a shell.
    pub fn restore_flags(&self) -> String {
        let mut words = vec![self.source.as_str()];
        words.extend(self.inherited_by("restore").map(|flag| flag.text.as_str()));
        words.join(" ")
    }

    pub(super) fn inherited_by(&self, command: &str) -> impl Iterator<Item = &InheritedFlag> {
        self.inherited.iter().filter(move |flag| flag.command == command)
    }

    /// Selects the `captured` tables, unless the user has selected some. A pump that captures only
    /// some tables rejects an undo of all tables.
    pub fn within_captured(mut self, captured: Vec<String>) -> Self {
        if !self.has_selection() {
            self.selection.tables = captured;
        }
        self
    }

    /// Returns the flags that also select the tables with these full names.
    pub fn with_tables(&self, tables: &[String]) -> Self {
        let mut common = self.clone();
        if self.has_selection() {
            common.select(tables);
        }
        common
    }

    /// Like [`CommonFlags::with_tables`], but `tables` replace the values of `-table`.
    pub fn narrowed_to(&self, tables: &[String]) -> Self {
        let mut common = self.clone();
        if self.has_selection() && !tables.is_empty() {
            common.selection.tables.clear();
            common.select(tables);
        }
        common
    }

    /// Returns the flags for a command that must select only its own `-table`. The filters in the
    /// configuration file would widen that selection, so `-config` is dropped. If a database is
    /// given, it may need the rest of the file, so a placeholder is added instead.
    pub fn without_file_filters(&self) -> Self {
        let mut common = self.clone();
        if self.file_selects_tables {
            common.inherited.retain(|flag| flag.name != "config");
            if self.server.is_some() {
                common.source += &format!(" -config {UNKNOWN_FILE}");
            }
        }
        common
    }

    /// Whether any table filter is set. Without one, a command reads all tables, so adding `-table`
    /// would narrow the selection instead of extending it.
    pub fn has_selection(&self) -> bool {
        let TableRequest { databases, tables, .. } = &self.selection;
        self.file_selects_tables || !databases.is_empty() || !tables.is_empty()
    }

    fn select(&mut self, full_names: &[String]) {
        let TableRequest { databases, tables, .. } = &mut self.selection;
        for name in full_names {
            let (database, _) = split_name(name);
            let argument = table_argument(name);
            if !databases.contains(&database) && !tables.contains(&argument) {
                tables.push(argument);
            }
        }
    }
}

/// Returns the value of `-table` that selects only the table with this full name.
pub fn table_argument(full_name: &str) -> String {
    let literal = |name: &str| {
        let is_plain = name.chars().all(|c| c.is_alphanumeric() || "_-$".contains(c));
        if is_plain { name.to_owned() } else { backtick(name) }
    };
    let (database, table) = split_name(full_name);
    format!("{}.{}", literal(&database), literal(table))
}

fn shell_words(words: &[String]) -> String {
    words.iter().map(|word| shell_word(word)).collect::<Vec<_>>().join(" ")
}

/// Returns reparo's arguments for the source of `range`, without any password.
pub fn source_arguments(range: &RangeSettings) -> Vec<String> {
    let path_text = |path: &Path| without_password(&path.to_string_lossy());
    let cluster = &range.cluster;
    let pd = pd_addresses(&cluster.pd_urls);
    let mut flags: Vec<(&str, String)> = Vec::new();
    match &range.source {
        Source::Tikv => flags.push(("from", format!("tikv://{pd}"))),
        Source::Files { dir, .. } => flags.push(("from", path_text(dir))),
        Source::Pumps { running: RunningPumps::Addresses(hosts), stores } => {
            // `-from` cannot name single pumps, and cannot be combined with the flags that do.
            flags.push(("from-pump", hosts.join(",")));
            flags.push(("pd-urls", pd));
            flags.push(("cluster-dir", path_text(&cluster.cluster_dir)));
            flags.extend(stores.iter().map(|dir| ("from-store", path_text(dir))));
        }
        Source::Pumps { running, stores } => {
            if *running == RunningPumps::Registered {
                if pd.is_empty() {
                    flags.push(("from", path_text(&cluster.cluster_dir)));
                } else {
                    flags.push(("from", format!("pd://{pd}")));
                }
            }
            flags.extend(stores.iter().map(|dir| ("from", path_text(dir))));
        }
    }
    flags.extend(tls_files(&cluster.tls).map(|(name, file)| (name, file.clone())));
    let given = flags.into_iter().filter(|(_, value)| !value.is_empty());
    given.flat_map(|(name, value)| [format!("-{name}"), value]).collect()
}
