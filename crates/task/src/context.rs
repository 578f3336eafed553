//! What a task gets from the program that runs it.
//!
//! An option belongs here only if commands of different crates need it. Any other option is an
//! argument of its task, because a new field in a settings struct would break the released API.

use binlog_database::MySqlDestination;
use binlog_formats::backup::DumpForm;
use tokio_util::sync::CancellationToken;

use crate::advice::inherited_flags::InheritedFlags;
use crate::backup_to_load::BackupToLoad;
use crate::output::masks::Masks;
use crate::selection::changed_columns::ChangedColumns;
use crate::selection::text_search::TextSearch;

/// The stop signal of one task, and the options that several commands share.
#[derive(Debug, Default)]
pub struct Context {
    /// The escapes, NULL text and row limit of a full backup, from the `-backup-*` flags.
    /// Restores, drills, rescues and undos of DDLs load backups.
    pub dump_form: DumpForm,
    /// Whether [`Format::Csv`](crate::output::text::Format::Csv) writes the spreadsheet-safe
    /// variant, `csv-excel`.
    pub is_csv_for_spreadsheets: bool,
    /// The columns whose values the task must not show.
    pub masks: Masks,
    /// `-changed`: select only the updates of exactly these columns.
    pub changed: Option<ChangedColumns>,
    /// `-find`: select only the changes that contain a text.
    pub find: Option<TextSearch>,
    /// `-old-collations`: the source compares texts by their bytes.
    pub old_collations: bool,
    /// `-live`: the running TiDB. It knows who ran a statement, and suggested commands name it.
    pub live: Option<MySqlDestination>,
    /// `-full-backup`: where an undo of a DDL finds the rows that TiKV no longer has. Reports
    /// name it when they suggest such an undo.
    pub full_backup: Option<BackupToLoad>,
    /// What the commands in the task's report take over from the running program.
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

    /// Runs `task`, which uses this context. When `shutdown` ends, the task stops at the next safe
    /// place.
    ///
    /// This polls `shutdown` only once the task can react. Before that, the task has changed
    /// nothing, so a signal may end the process in the usual way.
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

    /// Lets the task stop at the next safe place.
    pub fn stop(&self) {
        self.stop.cancel();
    }

    /// Resolves when the task should stop.
    pub async fn stopped(&self) {
        self.ready_to_stop.cancel();
        self.stop.cancelled().await;
    }
}
