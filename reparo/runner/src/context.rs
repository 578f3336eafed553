//! The context that a program passes to the tasks it runs.
//!
//! An option belongs here only if commands of different crates need it. Any other option is an
//! argument of its task, because a new field in a settings struct would break the released API.

use binlog_formats::backup::DumpForm;
use binlog_render::masks::Masks;
use binlog_selection::changed_columns::ChangedColumns;
use binlog_selection::text_search::TextSearch;
use binlog_sql_client::MySqlDestination;
use tokio_util::sync::CancellationToken;

use crate::backup_to_load::BackupToLoad;
use crate::inherited_flags::InheritedFlags;

/// The cancellation signal of one task, and the options that several commands share.
#[derive(Debug, Default)]
pub struct Context {
    /// The escapes, NULL text and row limit of a full backup, from the `-backup-*` flags.
    /// Restores, drills, rescues and undos of DDLs load backups.
    pub dump_form: DumpForm,
    /// Whether [`Format::Csv`](crate::text_output::Format::Csv) writes the spreadsheet-safe
    /// variant, `csv-excel`.
    pub is_csv_for_spreadsheets: bool,
    /// The columns whose values the task must not show.
    pub masks: Masks,
    /// `-changed`: select only the updates of exactly these columns.
    pub changed: Option<ChangedColumns>,
    /// `-find`: select only the changes that contain a search string.
    pub find: Option<TextSearch>,
    /// `-old-collations`: the upstream compares strings byte by byte.
    pub old_collations: bool,
    /// `-live`: the running TiDB, which is used to look up who ran a statement and is included in
    /// suggested commands.
    pub live: Option<MySqlDestination>,
    /// `-full-backup`: where a DDL undo finds the rows that TiKV no longer has. Reports include it
    /// when they suggest such an undo.
    pub full_backup: Option<BackupToLoad>,
    /// The flags that commands suggested in the task's report inherit from the running program.
    pub inherited: InheritedFlags,
    stop: CancellationToken,
    /// Fires when the task first waits for `stop`. From then on, the task can stop cleanly.
    ready_to_stop: CancellationToken,
}

impl Context {
    /// The default context, but with `masks`.
    pub fn with_masks(masks: Masks) -> Self {
        Context { masks, ..Context::default() }
    }

    /// Runs `task`, which uses this context. When `shutdown` resolves, the task stops at its next
    /// safe point.
    ///
    /// `shutdown` is not polled until the task can react to it. Before then the task has modified
    /// nothing, so a signal may terminate the process as usual.
    pub fn run_until<T>(
        &self,
        shutdown: impl Future<Output = ()>,
        task: impl Future<Output = T>,
    ) -> impl Future<Output = T> {
        let shutdown = async {
            self.ready_to_stop.cancelled().await;
            shutdown.await;
        };
        // Box the task's large future, so that it does not inflate the future of each caller.
        binlog_cli::stop_on(shutdown, &self.stop, Box::pin(task))
    }

    /// Asks the task to stop at its next safe point.
    pub fn stop(&self) {
        self.stop.cancel();
    }

    /// Resolves when the task should stop.
    pub async fn stopped(&self) {
        self.ready_to_stop.cancel();
        self.stop.cancelled().await;
    }
}
