//! The request of a page: runs it, and writes it as a command for a shell.

use binlog_catalog::Event;
use binlog_range::RangeSettings;
use binlog_recovery::{
    Activity, Context, Error, Histogram, Request, Subcommand, Summary, UndoPlan, require_keys,
    shell_command,
};

use crate::console::Console;
use crate::scope::Scope;

#[derive(Debug)]
pub(crate) struct Command<'a> {
    console: &'a Console,
    request: Request,
}

impl<'a> Command<'a> {
    /// Builds the request for the changes that `scope` selects.
    pub(crate) fn new(console: &'a Console, scope: &Scope) -> anyhow::Result<Self> {
        Ok(Command { console, request: scope.request(console.now())? })
    }

    /// Like [`Command::new`], for a command that uses neither `-txn` nor `-where`. Invalid values
    /// of these two flags are ignored.
    pub(crate) fn of_range(console: &'a Console, scope: &Scope) -> Self {
        Command { console, request: scope.lenient_request(console.now()) }
    }

    /// Returns the command that the user can paste.
    pub(crate) fn for_shell(&self, subcommand: &Subcommand) -> String {
        shell_command(subcommand, &self.request, &self.console.settings.common_flags)
    }

    /// Runs `reparo activity`.
    pub(crate) async fn activity(&self, histogram: Histogram) -> anyhow::Result<Activity> {
        let settings = histogram.settings(self.range()?);
        let context = self.context();
        Ok(Box::pin(binlog_recovery::activity(&settings, &context)).await?)
    }

    /// Runs `reparo look`, and calls `each` for the events until it returns false.
    pub(crate) async fn look(&self, each: impl FnMut(&Event) -> bool) -> anyhow::Result<Summary> {
        let settings = self.request.look_settings(self.range()?)?;
        let context = self.context();
        Ok(Box::pin(binlog_recovery::find_changes(&settings, &context, each)).await?)
    }

    /// Plans `reparo undo`.
    pub(crate) async fn plan_undo(&self) -> anyhow::Result<UndoPlan> {
        let settings =
            self.request.undo_settings(self.range()?, self.console.settings.memory.clone());
        require_keys(&settings.range, "undo")?;
        let context = self.context();
        Ok(Box::pin(binlog_recovery::plan_undo(&settings, &context)).await?)
    }

    fn range(&self) -> Result<RangeSettings, Error> {
        self.request.range_settings(&self.console.settings.source)
    }

    /// The context for a task. It is never cancelled: a query stops when its future is dropped.
    fn context(&self) -> Context {
        let mut context = Context::with_masks(self.console.masks.clone());
        context.undo = self.request.undo.options;
        context
    }
}
