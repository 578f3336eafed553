//! Options that are kept out of the library's settings, because new fields there would break the
//! stable API.

use binlog_error::Error;
use binlog_formats::backup::DumpForm;
use binlog_inspect::ActivityLimits;
use binlog_runner::Context;
use binlog_runner::backup_to_load::BackupToLoad;
use binlog_runner::inherited_flags::InheritedFlags;
use binlog_selection::changed_columns::ChangedColumns;
use binlog_selection::request::undo_options::UndoOptions;
use binlog_selection::text_search::TextSearch;
use binlog_sql_client::MySqlDestination;
use binlog_state_tables::time_base::TimeBase;

use super::invocation::parse_size;
use super::output::Env;
use super::undo;
use super::values::invalid;
use crate::command::Command;
use crate::flags::{AUTO, Flags};

/// Caps the histogram bars for text output, which shows only a few thousand. Machine-readable
/// output keeps the requested intervals.
const MAX_BARS_OF_TEXT: usize = 500_000;

/// What the program needs besides a [`Task`](crate::Task). [`Context`] explains most fields.
#[derive(Clone, Debug, Default)]
pub(crate) struct RunOptions {
    /// Suspect tables, which may be inconsistent with the upstream, do not fail the restore.
    pub(crate) allow_doubts: bool,
    pub(crate) dump_form: DumpForm,
    pub(crate) undo: UndoOptions,
    pub(crate) activity: ActivityLimits,
    pub(crate) changed: Option<ChangedColumns>,
    pub(crate) find: Option<TextSearch>,
    pub(crate) old_collations: bool,
    pub(crate) live: Option<MySqlDestination>,
    pub(crate) full_backup: Option<BackupToLoad>,
    pub(crate) inherited: InheritedFlags,
    pub(crate) time_base: Option<TimeBase>,
}

impl RunOptions {
    pub(super) fn new(command: Command, flags: &Flags, env: Env) -> Result<Self, Error> {
        let mut options = RunOptions {
            allow_doubts: flags.allow_doubts,
            dump_form: dump_form(flags)?,
            changed: ChangedColumns::parse(&flags.changed)?,
            find: TextSearch::parse(&flags.find)?,
            old_collations: flags.old_collations,
            full_backup: flags.backup_to_load(false),
            ..RunOptions::default()
        };
        match command {
            Command::Undo => options.undo = undo::options(flags)?,
            Command::Activity => {
                options.live = flags.live_server(env)?;
                let is_text = matches!(flags.format.as_str(), "" | "text");
                if is_text && flags.csv.as_os_str().is_empty() {
                    options.activity.max_bars = MAX_BARS_OF_TEXT;
                }
            }
            _ => {}
        }
        Ok(options)
    }

    /// Returns the context of the task.
    pub(crate) fn context(&self) -> Context {
        let mut context = crate::library::context();
        context.dump_form = self.dump_form.clone();
        context.changed.clone_from(&self.changed);
        context.find.clone_from(&self.find);
        context.old_collations = self.old_collations;
        context.live.clone_from(&self.live);
        context.full_backup.clone_from(&self.full_backup);
        context.inherited = self.inherited.clone();
        context
    }
}

fn dump_form(flags: &Flags) -> Result<DumpForm, Error> {
    let has_escapes = match flags.backup_escapes.to_ascii_lowercase().as_str() {
        AUTO => None,
        "true" => Some(true),
        "false" => Some(false),
        other => return invalid(format!("-backup-escapes {other}: use true, false or auto")),
    };
    let null = (flags.backup_null != AUTO).then(|| flags.backup_null.clone().into_bytes());
    let max_row_bytes = parse_size("backup-max-row", &flags.backup_max_row)?;
    Ok(DumpForm { has_escapes, null, max_row_bytes })
}
