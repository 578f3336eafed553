//! What a task needs besides its settings. The settings are released, and cannot gain fields.

use binlog_formats::backup::DumpForm;
use tokio_util::sync::CancellationToken;

use crate::output::masks::Masks;
use crate::selection::undo_options::UndoOptions;

/// The surroundings of one task.
#[derive(Debug, Default)]
pub struct Context {
    /// How a full backup writes its values, as far as the user has said so.
    pub dump_form: DumpForm,
    /// [`Format::Csv`](crate::Format::Csv) stands for the CSV that is safe in a spreadsheet.
    pub is_csv_for_spreadsheets: bool,
    /// How an undo works.
    pub undo: UndoOptions,
    /// The columns whose values the task must not show.
    pub masks: Masks,
    stop: CancellationToken,
    /// Cancelled when the task first looks at `stop`.
    is_watching: CancellationToken,
}

impl Context {
    /// The default context, but with `masks`.
    pub fn with_masks(masks: Masks) -> Self {
        Context { masks, ..Context::default() }
    }

    /// Runs `task`, which uses this context. When `shutdown` ends, the task stops at the next safe
    /// place.
    ///
    /// This polls `shutdown` only once the task can react. Before that, it has changed nothing, so
    /// a signal may end the process in the usual way.
    pub fn run_until<T>(
        &self,
        shutdown: impl Future<Output = ()>,
        task: impl Future<Output = T>,
    ) -> impl Future<Output = T> {
        let shutdown = async {
            self.is_watching.cancelled().await;
            shutdown.await;
        };
        // The tasks are large. In a box, they do not make each caller large.
        binlog_cli::stop_on(shutdown, &self.stop, Box::pin(task))
    }

    #[cfg(test)]
    pub(crate) fn stopped_at_once() -> Self {
        let context = Context::default();
        context.stop.cancel();
        context
    }

    /// Ends when the task should stop.
    pub(crate) async fn stopped(&self) {
        self.is_watching.cancel();
        self.stop.cancelled().await;
    }
}
