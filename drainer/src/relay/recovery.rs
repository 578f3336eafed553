//! Brings the downstream to a consistent state from the relay log, without the upstream.

use std::collections::HashSet;
use std::mem;
use std::path::Path;

use binlog_catalog::Event;
use binlog_formats::files::framing::list_files;
use binlog_formats::messages::Decoded;
use binlog_formats::relay::{Coverage, Reader};
use binlog_sink::{Checkpoint, Sink, SinkOptions, TableMapper};
use binlog_sql_client::{Destination, Session};
use binlog_types::{ClusterId, CommitTs, Doubt, DoubtCause, SchemaVersion};
use jiff::tz::TimeZone;

use super::blocking::{Blocking, run_blocking};
use super::error::RelayError;
use super::survey::Survey;
use crate::Error;
use crate::reader_state::ReaderStateFile;
use crate::settings::checked::Settings;

/// Applies the events after the checkpoint, and returns the commit_ts at which the downstream then
/// matches the upstream. Modifies no table if the log is incomplete. It is safe to rerun after a
/// crash.
pub(crate) async fn recover(
    settings: &Settings,
    destination: &Destination,
    dir: &Path,
) -> Result<CommitTs, Error> {
    let coverage = Coverage::load(dir).map_err(RelayError::from)?;
    if coverage.is_none() && list_files(dir).map_err(RelayError::from)?.is_empty() {
        return Err(RelayError::NoLog { dir: dir.to_owned() }.into());
    }
    let (cluster, compares_bytes) = match coverage {
        Some(coverage) => (coverage.cluster, coverage.compares_bytes),
        None => (cluster_of_checkpoint(settings, destination).await?, false),
    };
    // Do not quarantine tables, because they cannot be copied again without the upstream. After an
    // error, the operator can fix the table and rerun the recovery.
    let options = SinkOptions {
        quarantines_tables: false,
        // Only the end of the log is guaranteed to be past all rows that a killed parallel run
        // wrote.
        opened_at: if settings.keeps_transactions_whole() { CommitTs::MAX } else { CommitTs::ZERO },
        ..settings.sink_options(cluster, compares_bytes)
    };
    let sink = Sink::open(destination, options).await.map_err(Error::DestinationUnavailable)?;
    let checkpoint = sink.checkpoint().await.map_err(Error::DestinationUnavailable)?;
    let position = checkpoint.map(|checkpoint| checkpoint.commit_ts).or(settings.initial_commit_ts);
    let position = position.ok_or_else(|| {
        RelayError::NoCheckpoint(format!("cluster {cluster} has no checkpoint in the downstream"))
    })?;
    let dir = dir.to_owned();
    let (reader, end) = match run_blocking(move || open_reader(&dir, coverage, position)).await {
        // A drainer has stopped cleanly, so the log is not needed.
        Err(why) if checkpoint.is_some_and(|checkpoint| checkpoint.consistent) => {
            tracing::info!(%why, "the relay log is not used, because the checkpoint is consistent");
            return Ok(position);
        }
        opened => opened?,
    };
    if end == position
        && coverage
            .zip(checkpoint)
            .is_some_and(|(log, saved)| log.was_bypassed(saved.commit_ts, saved.consistent))
    {
        return Err(RelayError::Bypassed { checkpoint: position }.into());
    }
    let saved_skips =
        ReaderStateFile::open(&settings.data_dir, cluster, settings.accepted.clone())?.skips();
    let saved_skips = saved_skips.into_iter().map(|skip| skip.commit_ts());
    let mut recovery = Recovery {
        skipped: saved_skips.chain(settings.event_filter.ignored_commits.iter().copied()).collect(),
        sync_ddl: settings.event_filter.sync_ddl,
        destination,
        compares_bytes,
        sink,
        position,
        events: Vec::new(),
        mapper: None,
        has_run_ddl: false,
        keyless_tables: HashSet::new(),
    };
    tracing::info!(checkpoint = %position, through = %end, "applying the relay log");
    if checkpoint.is_some_and(|checkpoint| checkpoint.consistent && checkpoint.commit_ts < end) {
        recovery.save_checkpoint(position, false).await?;
    }
    recovery.apply_all(reader.into()).await?;
    if checkpoint.is_none_or(|checkpoint| !checkpoint.consistent || checkpoint.commit_ts < end) {
        recovery.save_checkpoint(end, true).await?;
    }
    let mut quarantined = recovery.sink.doubts().list();
    quarantined.retain(|doubt| doubt.cause == DoubtCause::SetAside);
    recovery.sink.close().await.map_err(|source| Error::ApplyFailed { after: end, source })?;
    if !quarantined.is_empty() {
        let tables = quarantined.iter().map(Doubt::name).collect();
        return Err(RelayError::TablesQuarantined { tables, through: end }.into());
    }
    Ok(end)
}

/// Checks the log. Returns a reader of the events after `checkpoint`, and their last commit_ts.
pub(super) fn open_reader(
    dir: &Path,
    coverage: Option<Coverage>,
    checkpoint: CommitTs,
) -> Result<(Reader, CommitTs), RelayError> {
    let Survey { start, end, coverage } = Survey::take(dir, coverage, checkpoint)?;
    if let Some(coverage) = coverage.filter(|coverage| end.commit_ts < coverage.needed_through) {
        return Err(RelayError::EndsEarly { end: end.commit_ts, needed: coverage.needed_through });
    }
    Ok((Reader::open(dir, start, end.commit_ts, TimeZone::system())?, end.commit_ts))
}

/// Reads the cluster ID from the checkpoint table, which must have a single row. A Go drainer's log
/// does not identify its cluster.
async fn cluster_of_checkpoint(
    settings: &Settings,
    destination: &Destination,
) -> Result<ClusterId, Error> {
    let unavailable = |error: binlog_sql_client::Error| Error::DestinationUnavailable(error.into());
    let server = settings.checkpoint_destination.clone().map(Destination::MySql);
    let mut session =
        Session::open(server.as_ref().unwrap_or(destination)).await.map_err(unavailable)?;
    let table = session.quoted_table_name(&settings.checkpoint_schema, &settings.checkpoint_table);
    let rows = session.fetch_texts(&format!("SELECT CAST(clusterID AS CHAR) FROM {table}")).await;
    session.close().await;
    let ids = rows.map_err(unavailable)?.into_iter().flatten().flatten();
    match ids.filter_map(|id| id.parse().ok()).collect::<Vec<u64>>()[..] {
        [id] => Ok(ClusterId(id)),
        ref ids => {
            let why = format!(
                "{table} must have the checkpoint of exactly one cluster, but has those of {ids:?}"
            );
            Err(RelayError::NoCheckpoint(why).into())
        }
    }
}

struct Recovery<'a> {
    /// The commit_ts values that an operator has asked to skip, possibly after they were logged.
    skipped: HashSet<CommitTs>,
    sync_ddl: bool,
    destination: &'a Destination,
    compares_bytes: bool,
    sink: Sink,
    /// The saved checkpoint.
    position: CommitTs,
    /// The events that wait for the sink.
    events: Vec<Event>,
    /// Maps a Go drainer's events to the downstream tables. Opened on first use.
    mapper: Option<TableMapper>,
    has_run_ddl: bool,
    /// The keyless tables for which a warning has been logged.
    keyless_tables: HashSet<String>,
}

impl Recovery<'_> {
    async fn apply_all(&mut self, mut reader: Blocking<Reader>) -> Result<(), Error> {
        loop {
            let events = reader.run(|reader| Ok(reader.next_events()?)).await?;
            if events.is_empty() {
                break;
            }
            for decoded in events {
                match decoded {
                    // Never skip an early index drop: it only borrows the next event's commit_ts.
                    Decoded::Exact(Event::Ddl(ddl)) if ddl.early_index_drop => {
                        self.events.push(Event::Ddl(ddl))
                    }
                    Decoded::Exact(event) | Decoded::Partial(event)
                        if self.skipped.contains(&event.commit_ts()) =>
                    {
                        tracing::warn!(
                            commit_ts = %event.commit_ts(),
                            "skipped as the operator ordered"
                        );
                    }
                    Decoded::Exact(event) => self.events.push(event),
                    Decoded::Partial(event) => self.add_partial(event).await?,
                }
            }
            // The next events may continue the last transaction.
            self.apply_through(CommitTs::ZERO).await?;
        }
        self.apply_events().await?;
        if let Some(mapper) = self.mapper.take() {
            mapper.close().await;
        }
        Ok(())
    }

    /// Adds an event logged by a Go drainer. Its rows are mapped to the downstream table
    /// definitions, and its DDL is executed as text.
    async fn add_partial(&mut self, event: Event) -> Result<(), Error> {
        let mut mapper = match self.mapper.take() {
            Some(mapper) => mapper,
            None => {
                self.apply_events().await?;
                TableMapper::open(self.destination, self.compares_bytes)
                    .await
                    .map_err(RelayError::from)?
            }
        };
        match event {
            Event::Transaction(txn) => {
                let txn = mapper.map_transaction(txn).await.map_err(RelayError::from)?;
                for change in
                    txn.changes.iter().filter(|change| change.table.table.key_columns().is_none())
                {
                    let table = format!("{}.{}", change.table.schema, change.table.table.name);
                    if self.keyless_tables.insert(table.clone()) {
                        tracing::warn!(
                            table,
                            "the Go implementation wrote this relay log, and did not note which changes \
                             it had applied: this keyless table may get rows twice"
                        );
                    }
                }
                self.events.push(Event::Transaction(txn));
            }
            // A Go drainer also logs DDLs that it does not apply.
            Event::Ddl(_) if !self.sync_ddl => {}
            Event::Ddl(ddl) => {
                self.apply_events().await?;
                let commit_ts = ddl.commit_ts;
                // Only the first DDL after the checkpoint may have run before.
                let unsure = !self.has_run_ddl;
                self.has_run_ddl = true;
                mapper.apply_ddl(&mut self.sink, ddl, unsure).await.map_err(RelayError::from)?;
                self.position = commit_ts;
            }
        }
        self.mapper = Some(mapper);
        Ok(())
    }

    async fn apply_events(&mut self) -> Result<(), Error> {
        self.apply_through(CommitTs::MAX).await
    }

    async fn apply_through(&mut self, complete_through: CommitTs) -> Result<(), Error> {
        let failed = |source| Error::ApplyFailed { after: self.position, source };
        let events = mem::take(&mut self.events);
        let ticket = self.sink.submit_through(events, complete_through).await.map_err(failed)?;
        while self.sink.wait_for_progress().await.map_err(failed)? < ticket {}
        Ok(())
    }

    async fn save_checkpoint(
        &mut self,
        commit_ts: CommitTs,
        consistent: bool,
    ) -> Result<(), Error> {
        // The log omits filtered DDLs, so the schema version is unknown. With 0, the next start
        // looks it up by commit_ts.
        let checkpoint = Checkpoint { commit_ts, schema_version: SchemaVersion(0), consistent };
        let saved = self.sink.save_checkpoint(checkpoint).await;
        saved.map_err(|source| Error::ApplyFailed { after: self.position, source })?;
        self.position = commit_ts;
        Ok(())
    }
}
