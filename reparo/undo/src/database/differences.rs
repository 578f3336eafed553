//! Queries the database for rows that differ from the state that an undo expects before its write,
//! or wants after it. A *group* is a batch of row changes in one table that share a statement.

use binlog_error::Error;
use binlog_error::undo::UndoError;
use binlog_sql_client::Session;

use crate::sql::guarded_group::{GuardedGroup, RowState};
use crate::sql::write_zone::WriteZone;

/// Keeps a request below the server's packet size limit.
const MAX_PACKET_BYTES: usize = 512 << 10;

pub(super) fn failed(source: impl Into<binlog_sink::Error>) -> Error {
    UndoError::StatementFailed { source: source.into() }.into()
}

/// How to read rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadMode {
    /// Outside a transaction, with a retry if the connection is lost.
    Retrying,
    /// A snapshot read in the open transaction, which also sees its own writes.
    Snapshot,
    /// A locking read (`FOR UPDATE`) in the open transaction, which sees the latest committed rows.
    Locking,
}

pub(super) async fn fetch(
    session: &mut Session,
    sql: &str,
    reading: ReadMode,
) -> Result<Vec<Vec<Option<String>>>, Error> {
    let rows = match reading {
        ReadMode::Retrying => session.fetch_texts(sql).await,
        ReadMode::Snapshot => session.fetch_in_transaction(sql).await,
        ReadMode::Locking => session.fetch_in_transaction(&format!("{sql} FOR UPDATE")).await,
    };
    rows.map_err(failed)
}

/// Returns the numbers in the result of a query.
pub(super) async fn fetch_numbers(
    session: &mut Session,
    sql: &str,
    reading: ReadMode,
) -> Result<Vec<u64>, Error> {
    let texts = fetch(session, sql, reading).await?.into_iter().flatten().flatten();
    Ok(texts.filter_map(|text| text.parse().ok()).collect())
}

pub(super) async fn count(
    session: &mut Session,
    sql: &str,
    reading: ReadMode,
) -> Result<u64, Error> {
    Ok(fetch_numbers(session, sql, reading).await?.first().copied().unwrap_or(0))
}

/// Returns the indexes of the changes whose rows are not in `state`. For a keyless table, returns
/// all indexes.
pub(super) async fn rows_not_in(
    session: &mut Session,
    group: &GuardedGroup,
    state: RowState,
    reading: ReadMode,
) -> Result<Vec<usize>, Error> {
    let all = 0..group.changes().len();
    let Some(sql) = group.state_query(state) else { return Ok(all.collect()) };
    let bits = fetch_numbers(session, sql, reading).await?.first().copied().unwrap_or(u64::MAX);
    Ok(all.filter(|index| bits >> index & 1 == 1).collect())
}

/// Splits the groups into runs that can share a round trip. `text` returns a group's longest
/// statement.
pub(super) fn packets(
    mut groups: &[GuardedGroup],
    text: fn(&GuardedGroup) -> &str,
) -> Vec<&[GuardedGroup]> {
    let mut packets = Vec::new();
    while !groups.is_empty() {
        let mut bytes = 0;
        let plain = groups.iter().take_while(|group| group.has_key() && !group.needs_zone());
        let fitting = plain.take_while(|group| {
            bytes += text(group).len();
            bytes <= MAX_PACKET_BYTES
        });
        let (packet, rest) = groups.split_at(fitting.count().max(1));
        packets.push(packet);
        groups = rest;
    }
    packets
}

/// For each group in one of the [`packets`], checks whether all of its rows are in `state`.
pub(super) async fn are_in(
    session: &mut Session,
    groups: &[GuardedGroup],
    state: RowState,
    reading: ReadMode,
) -> Result<Vec<bool>, Error> {
    let queries: Vec<&str> = groups.iter().filter_map(|group| group.state_query(state)).collect();
    let mut bits = Vec::new();
    if !queries.is_empty() {
        bits = fetch_numbers(session, &queries.join(";"), reading).await?;
    }
    if bits.len() != groups.len() {
        return Ok(vec![false; groups.len()]);
    }
    Ok(bits.into_iter().map(|bits| bits == 0).collect())
}

/// Determines the time zone in which to write each change, or `None` if no zone is known to be
/// correct.
pub(super) async fn zones(
    session: &mut Session,
    group: &GuardedGroup,
) -> Result<Vec<Option<WriteZone>>, Error> {
    if !group.needs_zone() {
        return Ok(vec![Some(WriteZone::Utc); group.changes().len()]);
    }
    for statement in group.zone_choice() {
        if let Err(error) = session.execute(&statement).await {
            // If this also fails, the connection is lost, and a new one starts in UTC.
            let _ = session.execute(WriteZone::Utc.statement()).await;
            return Err(failed(error));
        }
    }
    let mut zones = vec![None; group.changes().len()];
    for zone in WriteZone::ALL {
        let bits =
            count(session, &format!("SELECT {}", zone.variable()), ReadMode::Snapshot).await?;
        for index in (0..zones.len()).filter(|index| bits >> index & 1 == 1) {
            zones[index] = Some(zone);
        }
    }
    Ok(zones)
}
