//! Decides whether `reparo` without a subcommand may restore without an end position, as versions
//! that had no subcommands allowed.

use binlog_catalog::TableFilter;
use binlog_error::Error;
use binlog_range::RangeFeed;
use binlog_sql_client::{Destination, Session};
use binlog_types::CommitTs;

use super::settings::RestoreSettings;
use super::state::has_same_selection;
use super::table::RestoreTable;
use crate::restore::live::read_tables;

/// Allows a restore without an end position if it cannot damage any rows: the downstream is new, or
/// its last restore had the same cluster and tables. Otherwise, returns the settings unchanged, and
/// [`RestoreSettings::check_stop`] rejects them later.
pub async fn allow_if_harmless(settings: &RestoreSettings) -> Result<RestoreSettings, Error> {
    if settings.check_stop().is_ok() {
        return Ok(settings.clone());
    }
    let Some(destination) = settings.database() else { return Ok(settings.clone()) };
    let is_harmless = is_new(destination).await?
        || match RestoreTable::read_unlocked(destination).await? {
            Some(last) => {
                has_same_selection(&last, settings, &RangeFeed::open(&settings.range).await?)
            }
            None => false,
        };
    if is_harmless {
        tracing::warn!(
            "this restore has no stop, so it also repeats a mistake that is in the binlogs. Add \
             -before with the time of the mistake, or -before latest"
        );
    }
    Ok(RestoreSettings { has_stop: is_harmless, ..settings.clone() })
}

/// Whether the destination has no user tables. Does not create a SQLite file.
async fn is_new(destination: &Destination) -> Result<bool, Error> {
    if matches!(destination, Destination::Sqlite(path) if !path.exists()) {
        return Ok(true);
    }
    let filter = TableFilter::user_tables(&[], &[], &[], &[])
        .map_err(|error| Error::Config(error.to_string()))?;
    let mut session = Session::open(destination).await.map_err(Error::sink(CommitTs::ZERO))?;
    // In a SQLite file, `read_tables` would miss tables that are not named `db.table`.
    let is_empty = if session.is_sqlite() {
        session.fetch_number(COUNT_SQLITE_TABLES).await.map(|count| count == 0)
    } else {
        read_tables(&mut session, &filter).await.map(|tables| tables.is_empty())
    };
    session.close().await;
    is_empty.map_err(Error::sink(CommitTs::ZERO))
}

const COUNT_SQLITE_TABLES: &str = "SELECT COUNT(*) FROM sqlite_master WHERE type = 'table' AND \
    name NOT GLOB 'tidb_binlog_reparo.*'";
