//! Reads the earlier undos from the database. A search knows only those up to its `-stop`.

use anyhow::{Context as _, Result};
use binlog_accidents::incidents::{History, PastUndo, PastUndos};
use binlog_catalog::internals::RESCUE_PREFIX;
use binlog_database::Session;
use binlog_task::bookkeeping::own_tables::UNDO;

pub(crate) async fn read(session: &mut Session) -> Result<PastUndos> {
    let mut past = PastUndos::default();
    for row in UNDO.select(session, &PastUndo::COLUMNS.join(", "), "").await? {
        let damaged = || format!("{} has a damaged row", UNDO.quoted(session));
        past.add(PastUndo::of_row(row).with_context(damaged)?);
    }
    Ok(past)
}

/// Notes that the rescue `id` has made up for all reversals in `history`.
pub(crate) async fn close(session: &mut Session, id: &str, history: &History<'_>) -> Result<()> {
    let Some(reversal) = history.last_reversal() else { return Ok(()) };
    let sql = format!(
        "UPDATE {} SET conflicts_through_ts = {} WHERE id = '{RESCUE_PREFIX}{id}'",
        UNDO.quoted(session),
        reversal.planned_at
    );
    session.execute_with_retry(&sql).await?;
    Ok(())
}
