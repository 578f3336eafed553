//! Prepares a restore into the cluster that the binlogs come from, after its dropped tables were restored from a backup.

use binlog_catalog::{Event, TableFilter};
use binlog_database::{Destination, Session};
use binlog_range::CheckedRange;

use super::changed_tables::{ChangedTables, Reason, Selection};
use super::dropped::{Dropped, Name};
use super::saved_selection::SavedSelection;
use super::source::is_source;
use crate::context::Context;
use crate::error::Error;
use crate::read_events::read_events;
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
    /// Limits the range to the tables that were dropped after it, and exist anew from a backup. Writes nothing.
    /// `None`: the destination is another server, or the databases get new names.
    ///
    /// # Errors
    /// [`Error::SourceCluster`] if there is no such table. [`Error::SharedDdl`] and [`Error::NeedsFullBackup`] if they
    /// cannot be restored safely.
    pub(crate) async fn select(
        settings: &RestoreSettings,
        range: &mut CheckedRange,
        context: &Context,
    ) -> Result<Option<Self>, Error> {
        let Some(source) = Source::find(settings, range).await? else { return Ok(None) };
        // A run that was interrupted has changed the tables by which it had decided.
        let selection = match interrupted_selection(settings, range).await? {
            Some(selection) => Some(selection),
            None => source.select(settings, range, context).await?,
        };
        let Some(selection) = selection else { return Ok(None) };
        let patterns: Vec<Name> =
            selection.tables.iter().map(|(database, table)| (exactly(database), exactly(table))).collect();
        let tables =
            TableFilter::new(&[], &patterns, &[], &[]).map_err(|error| Error::Config(error.to_string()))?;
        range.select_tables(tables.clone());
        let mut settings = settings.clone();
        settings.range.tables = tables;
        Ok(Some(InPlace { settings, selection }))
    }
}

async fn interrupted_selection(
    settings: &RestoreSettings,
    range: &CheckedRange,
) -> Result<Option<SavedSelection>, Error> {
    let (Some(preview), Some(destination)) = (RestorePreview::open(settings).await?, settings.database())
    else {
        return Ok(None);
    };
    match preview.resume_point(settings, range).await?.0 {
        Some(_) => SavedSelection::read(destination).await,
        None => Ok(None),
    }
}

/// The tables of the restore that `-continue` continues. It has created or renamed some, so BR has not made them all.
async fn continued_tables(settings: &RestoreSettings) -> Result<Vec<Name>, Error> {
    let Some(destination) = settings.database().filter(|_| settings.continue_last) else {
        return Ok(Vec::new());
    };
    let mut tables = SavedSelection::read(destination).await?.map(|saved| saved.tables).unwrap_or_default();
    tables.retain(|(database, table)| settings.range.tables.allows(database, table));
    Ok(tables)
}

/// A destination that is the source cluster, or may be it.
struct Source {
    is_certain: bool,
    dropped: Dropped,
}

impl Source {
    async fn find(settings: &RestoreSettings, range: &CheckedRange) -> Result<Option<Self>, Error> {
        let is_relay_log = range.feed.is_relay_log();
        let has_own_rules =
            !settings.range.renames.is_empty() || settings.range.source.is_files() && !is_relay_log;
        let Some(destination @ Destination::MySql(_)) = settings.database().filter(|_| !has_own_rules) else {
            return Ok(None);
        };
        let mut session =
            Session::open(destination).await.map_err(Error::sink(range.requested_range.after))?;
        let is_source = is_source(&mut session, range.feed.cluster(), &settings.range.cluster.tls).await;
        let mut source = None;
        if is_source.unwrap_or(is_relay_log) {
            let dropped = Dropped::since(&mut session, range.requested_range.through).await;
            let dropped = dropped.map_err(|error| {
                tracing::warn!(%error, "cannot find out which tables the destination has dropped");
                refusal()
            })?;
            source = Some(Source { is_certain: is_source.is_some(), dropped });
        }
        session.close().await;
        Ok(source)
    }

    /// Reads the range. `None`: the destination turns out to be another cluster.
    async fn select(
        mut self,
        settings: &RestoreSettings,
        range: &mut CheckedRange,
        context: &Context,
    ) -> Result<Option<SavedSelection>, Error> {
        if self.is_certain && self.dropped.is_empty() {
            return Err(refusal());
        }
        range.check_and_wait(range.requested_range.after, settings.range.allow_gaps).await?;
        let changed = changed_tables(range, context).await?;
        // The restore checks the range again.
        range.range = range.requested_range;
        range.gaps.clear();
        if !self.is_certain && !changed.has_lived_in(&self.dropped) {
            return Ok(None);
        }
        let earlier = continued_tables(settings).await?;
        self.dropped.made_by_br.extend(earlier.iter().cloned());
        let Selection { mut restored, left_alone } = changed.select(&self.dropped, &settings.range.tables);
        // The next `-continue` needs them, even if this range does not change them.
        restored.extend(earlier.into_iter().filter(|name| !left_alone.contains_key(name)));
        let note = |((database, table), reason): (&Name, &Reason)| {
            format!("LEFT ALONE: {database}.{table}: {}", reason.text())
        };
        let mut notes: Vec<String> = left_alone.iter().map(note).collect();
        if restored.is_empty() {
            notes.iter().take(MAX_LOGGED_NOTES).for_each(|note| tracing::warn!("{note}"));
            return Err(refusal());
        }
        changed.check_drops(&restored, &self.dropped)?;
        changed.check_ddls(&restored, &self.dropped)?;
        let starts_at_backup = settings.backup.is_some() || settings.range.bounds.cluster.is_some();
        if !starts_at_backup && !settings.continue_last {
            changed.check_repeatable(&restored)?;
            notes.push(
                "note: without -full-backup, reparo has not checked that the backup lies between the start and the stop"
                    .to_owned(),
            );
        }
        Ok(Some(SavedSelection::new(restored.into_iter().collect(), notes)))
    }
}

fn refusal() -> Error {
    Error::SourceCluster { databases: "its databases".to_owned() }
}

async fn changed_tables(range: &CheckedRange, context: &Context) -> Result<ChangedTables, Error> {
    let mut changed = ChangedTables::default();
    if !range.range.is_empty() {
        let each = |event: &Event| {
            changed.add_event(event);
            Ok(true)
        };
        read_events(range.range, &mut range.open_reader().await?, "finding the tables", context, each)
            .await?;
    }
    Ok(changed)
}

/// The pattern of a [`TableFilter`] that matches only this name. A leading `~` would begin a regular expression.
fn exactly(name: &str) -> String {
    if !name.starts_with('~') {
        return name.to_owned();
    }
    let characters: Vec<String> = name.chars().map(|c| format!("\\x{{{:x}}}", u32::from(c))).collect();
    format!("~^{}$", characters.concat())
}
