//! The commands as functions of the stable API. When `shutdown` resolves, a function stops at the
//! next safe point, and returns an error that reports the interruption.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use binlog_catalog::Event;
use binlog_error::Error;
use binlog_inspect::{
    Activity, ActivityLimits, ActivitySettings, DiffReport, DiffSettings, LookSettings, LookSummary,
};
use binlog_net_changes::MemoryLimits;
use binlog_render::masks::Masks;
use binlog_restore::{
    BackupReport, BackupSettings, DrillReport, DrillSettings, Plan, ProveReport, ProveSettings,
    RestoreSettings, TableCopyReport, TableCopySettings,
};
use binlog_runner::Context;
use binlog_runner::summary::Summary;
use binlog_selection::request::undo_options::UndoOptions;
use binlog_state_tables::action_log::ActionLog;
use binlog_types::{ClockHandle, CommitTs, hide_values};
use binlog_undo::{UndoPlan, UndoReport, UndoScope, UndoSettings};

/// Whether `-format` is `csv-excel`. [`LogSettings::install`](crate::LogSettings::install) sets it.
/// This is a global, because a new variant of `Format` would break the stable API.
pub(crate) static IS_CSV_FOR_SPREADSHEETS: AtomicBool = AtomicBool::new(false);

/// The masks of `-mask`. They are a global, because the stable functions have no parameter for
/// them.
static INSTALLED_MASKS: OnceLock<Masks> = OnceLock::new();

/// Sets the masks for the whole process. Later calls do not replace them.
pub(crate) fn install_masks(masks: Masks) {
    if !masks.is_empty() {
        hide_values();
    }
    let _ = INSTALLED_MASKS.set(masks);
}

fn installed_masks() -> Masks {
    INSTALLED_MASKS.get().cloned().unwrap_or_default()
}

/// Creates a task's context from the process-wide settings.
pub(crate) fn context() -> Context {
    let mut context = Context::with_masks(installed_masks());
    context.is_csv_for_spreadsheets = IS_CSV_FOR_SPREADSHEETS.load(Ordering::Relaxed);
    context
}

fn refuse_ddl(options: UndoOptions) -> Result<(), Error> {
    if options.with_ddl {
        let text = "the library does not undo a DDL: run `reparo undo -with-ddl`";
        return Err(Error::Config(text.to_owned()));
    }
    Ok(())
}

/// Restores a range into a database, or writes it as text.
pub async fn restore(
    settings: &RestoreSettings,
    shutdown: impl Future<Output = ()>,
) -> Result<Summary, Error> {
    let context = context();
    context
        .run_until(shutdown, binlog_restore::restore(settings, &context, &mut ActionLog::new(None)))
        .await
}

/// Loads the full backup named in the settings, unless the downstream already has it, and then runs
/// a [`restore`].
pub async fn restore_with_backup(
    settings: &RestoreSettings,
    shutdown: impl Future<Output = ()>,
) -> Result<Summary, Error> {
    let context = context();
    context
        .run_until(
            shutdown,
            binlog_restore::restore_with_backup(settings, &context, &mut ActionLog::new(None)),
        )
        .await
}

/// A dry run: reports what a [`restore`] would do.
///
/// # Examples
/// ```
/// # use binlog_range::{Bounds, ClusterAccess, RangeSettings, Source};
/// use binlog_reparo::{DestinationSettings, Format, RestoreSettings, plan};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let files = tempfile::tempdir()?;
/// # binlog_testkit::fixtures::unpack_drainer_files("seed", files.path())?;
/// # let dir = files.path().to_owned();
/// # let source = Source::Files { dir, decoding: Default::default() };
/// # let range = RangeSettings::new(source, ClusterAccess::default(), Bounds::default());
/// let destination = DestinationSettings::Text { format: Format::Json, path: Default::default() };
/// let plan = plan(&RestoreSettings::new(range, destination), std::future::pending()).await?;
/// assert!(plan.refusals.is_empty());
/// for (table, changes) in &plan.tables {
///     println!("{table}: {} row changes", changes.rows.total());
/// }
/// # Ok(())
/// # }
/// ```
pub async fn plan(
    settings: &RestoreSettings,
    shutdown: impl Future<Output = ()>,
) -> Result<Plan, Error> {
    let context = context();
    context.run_until(shutdown, binlog_restore::plan(settings, &context)).await
}

/// A dry run: reports what a [`restore_with_backup`] would do.
pub async fn plan_with_backup(
    settings: &RestoreSettings,
    shutdown: impl Future<Output = ()>,
) -> Result<Plan, Error> {
    let context = context();
    context.run_until(shutdown, binlog_restore::plan_with_backup(settings, &context)).await
}

/// Undoes changes in a database, or writes a script that undoes them.
///
/// # Examples
/// ```no_run
/// use binlog_reparo::{Command, Task, undo};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let now = binlog_types::Ts::MAX;
/// let flags = "-from pd://10.0.0.1:2379 -txn 470640823588618256 -into mysql://root@10.0.0.5:4000";
/// let (task, _) = Task::load(Command::Undo, flags.split(' ').map(Into::into), |_| None, now)
///     .map_err(|error| format!("{error:?}"))?;
/// if let Task::Undo(settings) = task {
///     let report = undo(&settings, std::future::pending()).await?;
///     println!("{} conflicts", report.conflict_count);
/// }
/// # Ok(())
/// # }
/// ```
pub async fn undo(
    settings: &UndoSettings,
    shutdown: impl Future<Output = ()>,
) -> Result<UndoReport, Error> {
    undo_with(settings, UndoOptions::default(), shutdown).await
}

/// Like [`undo`], with additional options.
pub async fn undo_with(
    settings: &UndoSettings,
    options: UndoOptions,
    shutdown: impl Future<Output = ()>,
) -> Result<UndoReport, Error> {
    refuse_ddl(options)?;
    let context = context();
    context
        .run_until(
            shutdown,
            binlog_undo::undo(settings, options, &context, &mut ActionLog::new(None)),
        )
        .await
}

/// Reads the changes to undo, without modifying anything.
pub async fn plan_undo(
    settings: &UndoSettings,
    shutdown: impl Future<Output = ()>,
) -> Result<UndoPlan, Error> {
    plan_undo_with(settings, UndoOptions::default(), shutdown).await
}

/// Like [`plan_undo`], with additional options.
pub async fn plan_undo_with(
    settings: &UndoSettings,
    options: UndoOptions,
    shutdown: impl Future<Output = ()>,
) -> Result<UndoPlan, Error> {
    refuse_ddl(options)?;
    let context = context();
    context.run_until(shutdown, binlog_undo::plan_undo(settings, options, &context)).await
}

/// Builds an [`UndoPlan`] from the events of the range and all later events.
#[derive(Debug)]
pub struct UndoBuilder(binlog_undo::UndoBuilder);

impl UndoBuilder {
    /// Starts without any events.
    pub fn new(scope: UndoScope, limits: MemoryLimits) -> Self {
        UndoBuilder(binlog_undo::UndoBuilder::new(scope, limits))
    }

    /// Adds an event. Events must be added in stream order.
    ///
    /// # Errors
    /// If temporary files cannot be written, or the condition names a column that a table does not
    /// have.
    pub fn add_event(&mut self, event: &Event) -> Result<(), Error> {
        self.0.add_event(event)
    }

    /// Plans the undo. All events up to `through` must have been added. The masks set by
    /// [`LogSettings::install`](crate::LogSettings::install) apply wherever the plan identifies
    /// rows.
    ///
    /// # Errors
    /// If temporary files cannot be read.
    pub fn finish(self, through: CommitTs) -> Result<UndoPlan, Error> {
        self.0.finish(through, &installed_masks())
    }
}

/// Copies tables of a running database as of a point in time.
pub async fn copy_tables(
    settings: &TableCopySettings,
    shutdown: impl Future<Output = ()>,
) -> Result<TableCopyReport, Error> {
    let context = context();
    context
        .run_until(
            shutdown,
            binlog_restore::copy_tables(settings, &context, &mut ActionLog::new(None)),
        )
        .await
        .map(|copy| copy.report)
}

/// Writes the changes of rows in commit order.
pub async fn look(
    settings: &LookSettings,
    shutdown: impl Future<Output = ()>,
) -> Result<LookSummary, Error> {
    let context = context();
    context.run_until(shutdown, binlog_inspect::look(settings, &context)).await
}

/// Counts changes by table and time interval.
pub async fn activity(
    settings: &ActivitySettings,
    shutdown: impl Future<Output = ()>,
) -> Result<Activity, Error> {
    let context = context();
    context
        .run_until(
            shutdown,
            binlog_inspect::activity(settings, ActivityLimits::default(), &context),
        )
        .await
}

/// Writes how rows differ between the start and the end of a range.
pub async fn diff(
    settings: &DiffSettings,
    shutdown: impl Future<Output = ()>,
) -> Result<DiffReport, Error> {
    let context = context();
    context.run_until(shutdown, binlog_inspect::diff(settings, &context)).await
}

/// Compares a database with the binlogs. A difference is not an error: the report lists it.
pub async fn prove(
    settings: &ProveSettings,
    shutdown: impl Future<Output = ()>,
) -> Result<ProveReport, Error> {
    let context = context();
    context.run_until(shutdown, binlog_restore::prove(settings, &context)).await
}

/// Rehearses a restore into a scratch database.
pub async fn drill(
    settings: &DrillSettings,
    shutdown: impl Future<Output = ()>,
) -> Result<DrillReport, Error> {
    let context = context();
    context
        .run_until(shutdown, binlog_restore::drill(settings, &context, &mut ActionLog::new(None)))
        .await
}

/// Like [`look`], but passes the changes to `each` until it returns false.
pub async fn find_changes(
    settings: &LookSettings,
    shutdown: impl Future<Output = ()>,
    each: impl FnMut(&Event) -> bool,
) -> Result<Summary, Error> {
    let context = context();
    context.run_until(shutdown, binlog_inspect::find_changes(settings, &context, each)).await
}

/// Backs up a running database to files.
pub async fn backup(
    settings: &BackupSettings,
    clock: &ClockHandle,
    shutdown: impl Future<Output = ()>,
) -> Result<BackupReport, Error> {
    let context = context();
    context.run_until(shutdown, binlog_restore::backup(settings, clock, &context)).await
}
