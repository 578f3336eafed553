//! Prepares a restore into the cluster that the binlogs come from, after its dropped tables were restored from a backup.

use binlog_catalog::{Event, TableFilter};
use binlog_database::Session;
use binlog_range::CheckedRange;

use super::changed_tables::{ChangedTables, Selection};
use super::dropped::{Dropped, Name};
use super::source::is_source;
use crate::context::Context;
use crate::error::Error;
use crate::read_events::read_events;
use crate::restore::settings::RestoreSettings;
use crate::restore::state::RestorePreview;

/// The part of a restore that may go into the source cluster.
#[derive(Debug)]
pub(crate) struct InPlace {
    /// The settings of the restore, with only the tables that it may change.
    pub(crate) settings: RestoreSettings,
    /// What the summary says about the others.
    pub(crate) notes: Vec<String>,
}

impl InPlace {
    /// Reads the range, and limits it to the tables that were dropped after it and exist anew. Writes nothing.
    /// `None`: the destination is another server, the databases get new names, or the range has no such table.
    ///
    /// # Errors
    /// [`Error::SharedDdl`] and [`Error::NeedsFullBackup`] if these tables cannot be restored safely.
    pub(crate) async fn select(
        settings: &RestoreSettings,
        range: &mut CheckedRange,
        context: &Context,
    ) -> Result<Option<Self>, Error> {
        let Some(dropped) = dropped_in_source(settings, range).await? else { return Ok(None) };
        let resumed_after = match RestorePreview::open(settings).await? {
            Some(preview) => preview.resume_point(settings, range).await?.0,
            None => None,
        };
        // The whole range decides, also if a part of it is restored already.
        range.check_and_wait(range.requested_range.after, settings.range.allow_gaps).await?;
        let changed = changed_tables(range, context).await?;
        range.range = range.requested_range;
        range.gaps.clear();
        let Selection { restored, never_dropped, missing } = changed.select(&dropped);
        if restored.is_empty() {
            return Ok(None);
        }
        changed.check_ddls(&restored, &dropped)?;
        let mut notes = Vec::new();
        let starts_at_backup = settings.backup.is_some() || settings.range.bounds.cluster.is_some();
        if !starts_at_backup && !settings.continue_last && resumed_after.is_none() {
            changed.check_repeatable(&restored)?;
            notes.push(
                "note: without -full-backup, reparo has not checked that the backup lies between the start and the stop"
                    .to_owned(),
            );
        }
        let note = |why: &'static str| {
            move |(database, table): Name| format!("LEFT ALONE: {database}.{table}: {why}")
        };
        notes.extend(
            never_dropped
                .into_iter()
                .map(note("it was not made anew after the stop, so it has these changes")),
        );
        notes.extend(missing.into_iter().map(note("it was dropped, and does not exist anew")));
        let patterns: Vec<Name> =
            restored.iter().map(|(database, table)| (exactly(database), exactly(table))).collect();
        let tables =
            TableFilter::new(&[], &patterns, &[], &[]).map_err(|error| Error::Config(error.to_string()))?;
        range.select_tables(tables.clone());
        let mut settings = settings.clone();
        settings.range.tables = tables;
        Ok(Some(InPlace { settings, notes }))
    }
}

/// `None`: the destination is not the source, or nothing was dropped there after the range.
async fn dropped_in_source(
    settings: &RestoreSettings,
    range: &CheckedRange,
) -> Result<Option<Dropped>, Error> {
    let has_own_rules = settings.range.source.is_files() && !range.feed.is_relay_log();
    let destination = settings.database().filter(|_| settings.range.renames.is_empty() && !has_own_rules);
    let Some(destination @ binlog_database::Destination::MySql(_)) = destination else { return Ok(None) };
    let mut session = Session::open(destination).await.map_err(Error::sink(range.requested_range.after))?;
    let cluster = range.feed.cluster();
    // The original's relay log does not name its cluster. A TiDB that has dropped its tables is taken for the source.
    let may_be_source = match cluster.0 {
        0 => session.is_tidb(),
        _ => is_source(&mut session, cluster, &settings.range.cluster.tls).await == Some(true),
    };
    let mut dropped = None;
    if may_be_source {
        match Dropped::since(&mut session, range.requested_range.through).await {
            Ok(found) => dropped = Some(found).filter(|found| !found.is_empty()),
            Err(error) => tracing::warn!(%error, "cannot find out which tables the destination has dropped"),
        }
    }
    session.close().await;
    Ok(dropped)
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
