//! Copies a single table online: fills a shadow table (the *copy*) while replication continues, and
//! then swaps it in. See docs/design/copying.md.
//!
//! `filling` creates and fills the copy. `swapping` lets it catch up, and pauses replication for
//! the `renaming`. They share a `job`, and `attempts` decides when to give up.

mod attempts;
mod filling;
mod job;
mod renaming;
mod swapping;

use std::sync::Arc;

use binlog_catalog::names::QualifiedName;
use binlog_snapshot::{Blueprint, TablePair};
use binlog_types::CommitTs;
use binlog_upstream::{Failure, GcHold};
use tokio::time::sleep;

use self::attempts::Attempts;
use self::job::{Job, while_ok};
use super::access::Access;
use super::journal::{Journal, Stage, TableCopy};

pub(super) use self::renaming::finish_swaps;

/// Copies the table `name`, with retries.
pub(super) async fn run(
    access: &Arc<Access>,
    journal: &Journal,
    name: &QualifiedName,
) -> Result<(), Failure> {
    let mut copier = Copier { access, journal, name, attempts: Attempts::new(), versions: None };
    let mut result = copier.run().await;
    if let (Err(Failure::Permanent(why)), Some(copy)) = (&mut result, journal.copy_of(name))
        && !copy.is_swapped()
    {
        *why = copy.blueprint.with_lasting_names(why);
    }
    if result.is_err() {
        journal.discard(name).await?;
    }
    let problems = result?;
    if !problems.is_empty() {
        let problems = problems.join("; ");
        return Err(Failure::Permanent(format!(
            "it has the new rows, but is missing a key or a trigger: {problems}"
        )));
    }
    access.context.tables.with(name, |state| {
        // Keep a request that has arrived after the swap.
        if state.copied_as_of >= Some(state.copy_requested_at) {
            state.copy = None;
            state.problem = None;
        }
    });
    Ok(())
}

struct Copier<'a> {
    access: &'a Access,
    journal: &'a Journal,
    name: &'a QualifiedName,
    attempts: Attempts,
    /// Keeps the snapshot until the copy is filled, also between the attempts.
    versions: Option<GcHold>,
}

impl<'a> Copier<'a> {
    /// Returns what the swap could not keep.
    async fn run(&mut self) -> Result<Vec<String>, Failure> {
        loop {
            let failure = match self.attempt().await {
                Ok(problems) => return Ok(problems),
                Err(failure) => failure,
            };
            let Some(delay) = self.attempts.delay_after(&failure) else { return Err(failure) };
            if matches!(failure, Failure::Outdated(_)) {
                self.journal.discard(self.name).await?;
            }
            tracing::warn!(table = %self.name, %failure, "trying the copy again");
            let activity = format!("trying the copy again: {failure}");
            self.access.context.tables.with(self.name, |state| state.activity = Some(activity));
            self.while_requested(sleep(delay)).await?;
        }
    }

    async fn while_requested<T>(&self, work: impl Future<Output = T>) -> Result<T, Failure> {
        while_ok(|| self.access.allowed_copy_request(self.name).map(drop), work).await
    }

    async fn attempt(&mut self) -> Result<Vec<String>, Failure> {
        let Copier { access, journal, name, .. } = *self;
        // An import just before the request has left no binlog, so an older snapshot will not do.
        let times =
            access.context.tables.with(name, |state| (state.copy_requested_at, state.changed_at));
        let (requested_at, changed_at) = times.unwrap_or_default();
        let earlier = journal.copy_of(name).filter(|copy| copy.snapshot >= requested_at);
        if earlier.as_ref().is_some_and(TableCopy::is_swapped) {
            return journal.end(name).await;
        }
        // The destination may need hours for a DDL of the table, which voids any earlier snapshot.
        let earliest = requested_at.max(changed_at).max(access.started_at);
        self.while_requested(access.wait_until_applied(earliest)).await??;
        // Until the journal has the copy, this keeps the binlogs after its snapshot.
        let kept_binlogs =
            access.context.kept_binlogs.take(access.context.replication.applied_through());
        let mut job = match self.resume(earlier).await? {
            Some(job) => job,
            None => self.begin().await?,
        };
        if job.copy.stage != Stage::CatchingUp {
            filling::run(&mut job, &mut self.attempts).await?;
        }
        drop(kept_binlogs);
        self.versions = None;
        Box::pin(swapping::run(&job, &mut self.attempts)).await
    }

    async fn resume(&mut self, earlier: Option<TableCopy>) -> Result<Option<Job<'a>>, Failure> {
        let Copier { access, journal, name, .. } = *self;
        let Some(mut copy) = earlier.filter(TableCopy::can_resume) else { return Ok(None) };
        if copy.target != access.context.settings.routes.target(&copy.table)
            || !self.exists(&copy).await?
        {
            return Ok(None);
        }
        copy.request = access.allowed_copy_request(name)?;
        let table = if copy.needs_versions() {
            if self.keep_versions(copy.snapshot).await? > copy.snapshot {
                return Err(Failure::snapshot_collected());
            }
            self.table_at(copy.snapshot).await?
        } else {
            tracing::info!(table = %name, "a loaded table copy continues to catch up");
            // GC may have passed the snapshot. If a DDL has followed it, the catch-up fails.
            self.table_at(access.context.replication.applied_through()).await?
        };
        Ok(Some(Job::new(access, journal, copy, table)))
    }

    async fn exists(&self, copy: &TableCopy) -> Result<bool, Failure> {
        let QualifiedName { database, table } = copy.temporary_name();
        let mut session = self.access.session().await?;
        let exists = session.has_table(&database, &table).await?;
        session.close().await;
        Ok(exists)
    }

    /// Begins at the replication's position, so that the copy waits for no further heartbeat.
    async fn begin(&mut self) -> Result<Job<'a>, Failure> {
        let Copier { access, journal, name, .. } = *self;
        journal.discard(name).await?;
        // If GC has passed that position, the snapshot is a later one.
        let snapshot = self.keep_versions(access.context.replication.applied_through()).await?;
        self.while_requested(access.wait_until_applied(snapshot)).await??;
        let table = self.table_at(snapshot).await?;
        let copy = TableCopy {
            id: access.now().await?,
            snapshot,
            table: QualifiedName::of(&table.source),
            target: QualifiedName::of(&table.target),
            request: access.allowed_copy_request(name)?,
            stage: Stage::Creating,
            blueprint: Blueprint::default(),
            fill_doubts: None,
        };
        Ok(Job::new(access, journal, copy, table))
    }

    /// Returns the earliest moment from `wanted` on that can still be read.
    async fn keep_versions(&mut self, wanted: CommitTs) -> Result<CommitTs, Failure> {
        let hold = self.access.keep_versions(wanted).await?;
        Ok(self.versions.insert(hold).at().max(wanted))
    }

    async fn table_at(&self, position: CommitTs) -> Result<TablePair, Failure> {
        let schema = self.access.schema_at(position).await?;
        Ok(self.access.context.settings.routes.pair(schema.table(self.name)?)?)
    }
}
