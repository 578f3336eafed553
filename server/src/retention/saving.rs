//! Runs the [`Saver`], which copies the data that DDLs remove from TiKV, in the background and
//! reports its status. Its failures never stop the pump.

use std::cell::Cell;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use binlog_catalog::TableFilter;
use binlog_cluster::PdClient;
use binlog_saved_copies::{CopyStore, DIRECTORY, Error, Host, Saver, State};
use binlog_storage::Store;
use binlog_types::{CommitTs, JobId};

use super::hold;
use crate::background_thread::{Priority, Stop};
use crate::context::{Context, SharedContext};

const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(10);
const NAME: &str = "saver";
/// A copy is abandoned this many bytes before low disk space would make the pump reject writes.
const DISK_MARGIN: u64 = 1 << 30;

fn directory(context: &Context) -> PathBuf {
    context.settings.data_dir.join(DIRECTORY)
}

/// Even if saving is disabled, existing copies stay readable until they expire.
fn is_needed(context: &Context) -> bool {
    !context.is_embedded && (context.settings.saving.room > 0 || directory(context).is_dir())
}

/// Call this before serving requests, so that no reader concludes that the pump has no copies.
pub(crate) async fn open(context: &SharedContext) {
    if is_needed(context) {
        let own = context.clone();
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || opened_copies(&own)).await {
            report_problem(context, &error);
        }
    }
}

fn opened_copies(context: &Context) -> Result<Arc<CopyStore>, Error> {
    if let Some(copies) = context.saving.lock().copies.clone() {
        return Ok(copies);
    }
    let copies = Arc::new(CopyStore::open(&directory(context))?);
    context.saving.lock().copies = Some(Arc::clone(&copies));
    Ok(copies)
}

fn close(context: &Context) {
    // Readers must not wait for the lock while RocksDB closes.
    let copies = context.saving.lock().copies.take();
    drop(copies);
}

/// Runs until the pump stops.
pub(crate) async fn run(context: SharedContext) {
    if !is_needed(&context) {
        return;
    }
    let own = context.clone();
    // A dedicated runtime makes the connections to TiKV run at low priority too.
    let has_run = Cell::new(false);
    let work = move |stop: &Stop| {
        if has_run.replace(true) {
            report_problem(&own, &std::io::Error::other("the saver has panicked"));
            close(&own);
        }
        match tokio::runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                runtime.block_on(stop.token.run_until_cancelled(save_and_retry(&own)));
            }
            Err(error) => report_problem(&own, &error),
        }
        own.saving.lock().problem.get_or_insert_with(|| "it is stopping".to_owned());
        close(&own);
    };
    // Unlike the index, a copy has a deadline.
    let thread = context.metrics.tasks.add(NAME, Priority::Low, context.registration_ts().into());
    if let Err(error) = thread.run(&context.stop, work).await {
        report_problem(&context, &error);
    }
}

async fn save_and_retry(context: &SharedContext) {
    loop {
        let Err(error) = save(context).await;
        report_problem(context, &error);
        tokio::time::sleep(PAUSE_AFTER_ERROR).await;
        // After a failed write, RocksDB rejects all further writes until it is reopened.
        if matches!(error, Error::Store(_)) {
            close(context);
        }
    }
}

async fn save(context: &SharedContext) -> Result<Infallible, Error> {
    let Context { settings, metrics, .. } = &**context;
    let copies = opened_copies(context)?;
    let pd = PdClient::connect(&settings.pd_urls, &settings.security).await?;
    let mut saver = Saver::new(Pump(context), settings.saving, Arc::clone(&copies), pd)?;
    let last_seconds = |state| (copies.last_ending(state).physical() / 1000) as i64;
    loop {
        saver.step().await?;
        context.saving.lock().problem = None;
        metrics.tasks.set_position(NAME, saver.done_through());
        metrics.saved_bytes.set(copies.bytes() as i64);
        metrics.last_unsaved.set(last_seconds(State::GivenUp));
        metrics.last_eviction.set(last_seconds(State::Evicted));
    }
}

fn report_problem(context: &Context, error: &dyn std::error::Error) {
    tracing::error!(%error, "cannot save what DDLs remove; the binlogs are not affected");
    context.saving.lock().problem = Some(error.to_string());
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    context.metrics.last_unsaved.set(now.as_secs() as i64);
}

struct Pump<'a>(&'a SharedContext);

impl Host for Pump<'_> {
    fn store(&self) -> &Store {
        &self.0.store
    }

    fn name(&self) -> &str {
        self.0.node.id().as_str()
    }

    fn selection(&self, at: CommitTs) -> TableFilter {
        self.0.captured_tables.list_after(at.ts().prev().into()).tables.filter().unwrap_or_default()
    }

    fn request_job(&self, job: JobId) {
        self.0.schema.request_job(job);
    }

    fn is_short_of_disk(&self) -> bool {
        let settings = &self.0.settings;
        let space = settings.space_probe.measure(&directory(self.0));
        space.is_ok_and(|space| {
            space.available < settings.min_free_bytes.saturating_add(DISK_MARGIN)
        })
    }

    async fn is_held(&self) -> Result<bool, binlog_cluster::Error> {
        Ok(hold::refresh(self.0).await?.is_some())
    }
}
