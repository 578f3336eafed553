//! Makes a DDL undo write restored rows in the application's time zone instead of UTC, where a
//! generated column or an index depends on it.

use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_selection::request::undo_options::AppZone;
use binlog_sink::zoned_columns;
use binlog_undo::WriteZone;

use super::run::{Run, TableUndo};

/// Returns 1 if the session's time zone matches UTC in both January and July.
const IS_LIKE_UTC: &str = "SELECT FROM_UNIXTIME(1767225600) = '2026-01-01 00:00:00' AND \
                           FROM_UNIXTIME(1782864000) = '2026-07-01 00:00:00'";

fn depends_on_zone(table: &TableUndo) -> bool {
    zoned_columns(&table.lineage.table.table).next().is_some()
}

/// Fails if the time zone matters and the user has not specified it.
pub(super) async fn check_known(run: &mut Run<'_>, tables: &[TableUndo]) -> Result<(), Error> {
    if run.options.app_zone.is_some() {
        return Ok(());
    }
    let Some(table) = tables.iter().find(|table| depends_on_zone(table)) else { return Ok(()) };
    run.server.execute(WriteZone::Server.statement()).await?;
    let is_like_utc = run.server.number(IS_LIKE_UTC).await? == 1;
    run.server.execute(WriteZone::Utc.statement()).await?;
    if is_like_utc { Ok(()) } else { Err(DdlUndoError::UnknownZone { table: table.name() }.into()) }
}

/// Runs a statement that changes the live table. The session is in UTC again afterwards.
pub(super) async fn write(run: &mut Run<'_>, table: &TableUndo, sql: &str) -> Result<u64, Error> {
    if run.options.app_zone != Some(AppZone::Server) || !depends_on_zone(table) {
        return run.server.execute(sql).await;
    }
    run.server.execute(WriteZone::Server.statement()).await?;
    let written = run.server.execute(sql).await;
    run.server.execute(WriteZone::Utc.statement()).await?;
    written
}
