//! Runs a page's request, and formats it as the equivalent shell command.

use std::path::Path;

use binlog_catalog::Event;
use binlog_error::Error;
use binlog_hints::shell::{Subcommand, shell_command};
use binlog_inspect::{Activity, ActivityLimits, Authorship, OwnUndos, SeenEvent};
use binlog_range::{RangeFeed, RangeSettings, Source};
use binlog_runner::Context;
use binlog_runner::summary::Summary;
use binlog_selection::request::settings::require_keys;
use binlog_selection::request::{Histogram, Request};
use binlog_types::{Range, RecordId};
use binlog_undo::UndoPlan;

use crate::console::Console;
use crate::scope::Scope;

#[derive(Debug)]
pub(crate) struct Command<'a> {
    console: &'a Console,
    request: Request,
}

impl<'a> Command<'a> {
    /// For a command that takes only the tables and the range of `scope`, such as `activity`.
    pub(crate) fn of_range(console: &'a Console, scope: &Scope) -> Self {
        Command { console, request: scope.range_request(console.now()) }
    }

    /// For `look` at the changes that `scope` selects.
    pub(crate) fn of_changes(console: &'a Console, scope: &Scope) -> anyhow::Result<Self> {
        Ok(Command { console, request: scope.look_request(console.now())? })
    }

    /// For the undo of the changes that `scope` selects.
    pub(crate) fn of_undo(console: &'a Console, scope: &Scope) -> anyhow::Result<Self> {
        Ok(Command { console, request: scope.undo_request(console.now())? })
    }

    /// For the undo of the DDL that `scope` selects.
    pub(crate) fn of_ddl_undo(
        console: &'a Console,
        scope: &Scope,
        backup: Option<&Path>,
    ) -> anyhow::Result<Self> {
        let mut request = scope.undo_request(console.now())?;
        request.undo.options.with_ddl = true;
        request.bounds.full_backup = backup.map(Path::to_owned).unwrap_or_default();
        request.check_undo()?;
        Ok(Command { console, request })
    }

    /// Returns the command that the user can paste.
    pub(crate) fn for_shell(&self, subcommand: &Subcommand) -> String {
        shell_command(subcommand, &self.request, &self.console.settings.common_flags)
    }

    /// Runs `reparo activity`.
    pub(crate) async fn activity(&self, histogram: Histogram) -> anyhow::Result<Activity> {
        let settings = binlog_inspect::activity_settings(histogram, self.range()?);
        let context = self.context();
        Ok(Box::pin(binlog_inspect::activity(&settings, ActivityLimits::default(), &context))
            .await?)
    }

    /// Runs `reparo look`, and calls `each` for the events until it returns false.
    pub(crate) async fn look(&self, each: impl FnMut(&Event) -> bool) -> anyhow::Result<Summary> {
        let settings = binlog_inspect::look_settings(&self.request, self.range()?)?;
        let context = self.context();
        Ok(binlog_inspect::find_changes(&settings, &context, each).await?)
    }

    /// Like [`Command::look`], and tells which events are reparo's undos. A filter on rows hides
    /// the marks by which they are known.
    pub(crate) async fn look_with_undos(
        &self,
        mut each: impl FnMut(&SeenEvent<'_>) -> bool,
    ) -> anyhow::Result<Summary> {
        let mut range = self.range()?;
        let mut undos = OwnUndos::new(range.tables.clone());
        if let Request { condition: None, changed: None, key: None, .. } = self.request {
            range.tables = range.tables.with_undo_marks();
        }
        let settings = binlog_inspect::look_settings(&self.request, range)?;
        let context = self.context();
        let classify = |event: &Event| undos.classify(event).is_none_or(|seen| each(&seen));
        Ok(binlog_inspect::find_changes(&settings, &context, classify).await?)
    }

    /// Looks a transaction up in the slow log of `-live`.
    pub(crate) async fn who_ran(&self, record: RecordId) -> Authorship {
        binlog_inspect::who_ran(record, &self.context()).await
    }

    /// Returns the values of `-table` for all that the pumps have captured since the start of the
    /// range. Empty: the source has all tables.
    pub(crate) async fn captured_tables(&self) -> anyhow::Result<Vec<String>> {
        let range = self.range()?;
        if !matches!(range.source, Source::Pumps { .. }) {
            return Ok(Vec::new());
        }
        let feed = RangeFeed::open(&range).await?;
        let through = feed.newest_commit_ts();
        Ok(feed.captured_selection(Range { after: range.bounds.after, through }).await?)
    }

    /// Plans `reparo undo`.
    pub(crate) async fn plan_undo(&self) -> anyhow::Result<UndoPlan> {
        let settings = binlog_undo::undo_settings(
            &self.request,
            self.range()?,
            self.console.settings.memory.clone(),
        );
        require_keys(&settings.range, "undo")?;
        let context = self.context();
        Ok(binlog_undo::plan_undo(&settings, self.request.undo.options, &context).await?)
    }

    pub(crate) fn range(&self) -> Result<RangeSettings, Error> {
        self.request.range_settings(&self.console.settings.source)
    }

    /// The context for a task. It is never cancelled: a query stops when its future is dropped.
    pub(crate) fn context(&self) -> Context {
        let mut context = Context::with_masks(self.console.masks.clone());
        context.changed.clone_from(&self.request.changed);
        context.live.clone_from(&self.console.settings.live);
        context.inherited.clone_from(&self.console.settings.inherited);
        context
    }
}
