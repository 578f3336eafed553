//! Prepares an in-place restore into the upstream cluster, after its dropped tables have been
//! restored from a backup.

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Event, TableFilter};
use binlog_error::Error;
use binlog_range::CheckedRange;
use binlog_runner::Context;
use binlog_runner::read_events::read_events;
use binlog_runner::source_cluster::is_source;
use binlog_sql_client::{Destination, Session};
use binlog_types::CommitTs;

use super::changed_tables::{ChangedTables, Reason, Selection};
use super::dropped::Dropped;
use super::saved_selection::SavedSelection;
use super::table_positions::{Position, TablePositions};
use crate::restore::settings::RestoreSettings;
use crate::restore::state::RestorePreview;

const MAX_LOGGED_NOTES: usize = 20;

/// The part of a restore that may go into the source cluster.
#[derive(Debug)]
pub(crate) struct InPlace {
    /// The settings of the restore, with only the tables that it may change.
    pub(crate) settings: RestoreSettings,
    pub(crate) selection: SavedSelection,
}

impl InPlace {
    /// Limits the range to the tables that were dropped after it, and then recreated from a backup.
    /// Writes nothing. Returns `None` if the destination is another server, or the databases get
    /// new names.
    ///
    /// # Errors
    /// [`Error::SourceCluster`] if there is no such table. [`Error::InPlace`] if the tables cannot
    /// be restored safely.
    pub(crate) async fn select(
        settings: &RestoreSettings,
        range: &mut CheckedRange,
        context: &Context,
    ) -> Result<Option<Self>, Error> {
        let Some(source) = SourceCluster::find(settings, range).await? else { return Ok(None) };
        // Reuse the selection of an interrupted run. That run has changed the destination's tables,
        // so selecting again could give another result.
        let selection = match interrupted_selection(settings, range).await? {
            Some(selection) => Some(selection),
            None => source.select(settings, range, context).await?,
        };
        let Some(selection) = selection else { return Ok(None) };
        let patterns: Vec<_> = selection
            .tables
            .iter()
            .map(|name| (exact_pattern(&name.database), exact_pattern(&name.table)))
            .collect();
        let tables = TableFilter::new(&[], &patterns, &[], &[])
            .map_err(|error| Error::Config(error.to_string()))?;
        range.select_tables(tables.clone());
        let mut settings = settings.clone();
        settings.range.tables = tables;
        Ok(Some(InPlace { settings, selection }))
    }

    /// Refuses a new restore that would repeat or leave out changes. Call this when the destination
    /// is locked, because another restore may have ended since [`InPlace::select`].
    pub(crate) async fn check_start(&self, after: CommitTs) -> Result<(), Error> {
        if self.settings.restart {
            return Ok(());
        }
        let Some(destination) = self.settings.database() else { return Ok(()) };
        Ok(TablePositions::read(destination).await?.check_start(&self.selection.tables, after)?)
    }

    /// Records how far the selected tables are restored.
    pub(crate) async fn save_position(&self, position: Position) -> Result<(), Error> {
        let Some(destination) = self.settings.database() else { return Ok(()) };
        TablePositions::save(destination, &self.selection.tables, position)
            .await
            .map_err(Error::own_table)
    }
}

/// Returns the saved selection, if this command resumes an interrupted restore.
async fn interrupted_selection(
    settings: &RestoreSettings,
    range: &CheckedRange,
) -> Result<Option<SavedSelection>, Error> {
    let Some(preview) = RestorePreview::open(settings).await? else { return Ok(None) };
    let Some(destination) = settings.database() else { return Ok(None) };
    match preview.resume_point(settings, range).await?.resumed_after {
        Some(_) => SavedSelection::read(destination).await,
        None => Ok(None),
    }
}

/// A destination that is the source cluster, or might be.
struct SourceCluster {
    destination: Destination,
    /// Whether the cluster ids match. False if one of them is unknown.
    is_certain: bool,
    dropped: Dropped,
}

impl SourceCluster {
    /// Returns the destination with its DDL history, if this may be a restore in place.
    async fn find(settings: &RestoreSettings, range: &CheckedRange) -> Result<Option<Self>, Error> {
        let is_relay_log = range.feed.is_relay_log();
        let is_binlog_files = settings.range.source.is_files() && !is_relay_log;
        // `LiveDataCheck` checks a restore with renames, and one from binlog files.
        if !settings.range.renames.is_empty() || is_binlog_files {
            return Ok(None);
        }
        let Some(destination @ Destination::MySql(_)) = settings.database() else {
            return Ok(None);
        };
        let mut session =
            Session::open(destination).await.map_err(Error::sink(range.requested_range.after))?;
        let is_source =
            is_source(&mut session, range.feed.cluster(), &settings.range.cluster.tls).await;
        let mut source = None;
        if is_source.unwrap_or(is_relay_log) {
            let dropped = Dropped::since(&mut session, range.requested_range.through).await;
            let dropped = dropped.map_err(|error| {
                tracing::warn!(%error, "cannot find out which tables the downstream has dropped");
                source_cluster_error()
            })?;
            source = Some(SourceCluster {
                destination: destination.clone(),
                is_certain: is_source.is_some(),
                dropped,
            });
        }
        session.close().await;
        Ok(source)
    }

    /// Reads the range, and selects the tables to restore. Returns `None` if the destination turns
    /// out to be another cluster.
    async fn select(
        mut self,
        settings: &RestoreSettings,
        range: &mut CheckedRange,
        context: &Context,
    ) -> Result<Option<SavedSelection>, Error> {
        if self.is_certain && self.dropped.is_empty() {
            return Err(source_cluster_error());
        }
        range.check_and_wait(range.requested_range.after, settings.range.allow_gaps).await?;
        let changed = changed_tables(range, context).await?;
        // Reset what `check_and_wait` has set, because the restore checks the range again.
        range.range = range.requested_range;
        range.gaps.clear();
        if !self.is_certain && !changed.existed_at_stop(&self.dropped) {
            return Ok(None);
        }
        let after = range.requested_range.after;
        let mut earlier = TablePositions::read(&self.destination).await?;
        earlier.0.retain(|name, _| settings.range.tables.allows(&name.database, &name.table));
        // Treat the tables of earlier restores as coming from the backup. BR's DDL jobs do not list
        // the tables that those restores created or renamed.
        self.dropped.made_by_br.extend(earlier.0.keys().cloned());
        let Selection { mut restored, left_alone } =
            changed.select(&self.dropped, &settings.range.tables);
        if !settings.restart {
            earlier.check_start(&restored, after)?;
        }
        // Also select the tables that are restored exactly up to the start of this range. Their
        // saved positions must advance, even if the range does not change them.
        earlier.0.retain(|name, position| {
            *position == Position::Through(after) && !left_alone.contains_key(name)
        });
        let continues = !earlier.0.is_empty();
        restored.extend(earlier.0.into_keys());
        let note = |(name, reason): (&QualifiedName, &Reason)| {
            format!("LEFT ALONE: {name}: {}", reason.text())
        };
        let mut notes: Vec<String> = left_alone.iter().map(note).collect();
        if restored.is_empty() {
            notes.iter().take(MAX_LOGGED_NOTES).for_each(|note| tracing::warn!("{note}"));
            return Err(source_cluster_error());
        }
        changed.check_drops(&restored, &self.dropped)?;
        changed.check_ddls(&restored, &self.dropped)?;
        let starts_at_backup = settings.backup.is_some() || settings.range.bounds.cluster.is_some();
        if !starts_at_backup && !continues {
            changed.check_repeatable(&restored)?;
            notes.push(
                "note: without -full-backup, reparo has not checked that the backup lies between \
                 the start and the stop"
                    .to_owned(),
            );
        }
        Ok(Some(SavedSelection::new(restored.into_iter().collect(), notes)))
    }
}

fn source_cluster_error() -> Error {
    Error::SourceCluster { databases: "its databases".to_owned() }
}

async fn changed_tables(range: &CheckedRange, context: &Context) -> Result<ChangedTables, Error> {
    let mut changed = ChangedTables::default();
    if !range.range.is_empty() {
        let each = |event: &Event| {
            changed.add_event(event);
            Ok(true)
        };
        read_events(
            range.range,
            &mut range.open_reader().await?,
            "finding the tables",
            context,
            each,
        )
        .await?;
    }
    Ok(changed)
}

/// The pattern of a [`TableFilter`] that matches only this name. A leading `~` would begin a
/// regular expression.
fn exact_pattern(name: &str) -> String {
    if !name.starts_with('~') {
        return name.to_owned();
    }
    let characters: Vec<String> =
        name.chars().map(|c| format!("\\x{{{:x}}}", u32::from(c))).collect();
    format!("~^{}$", characters.concat())
}
