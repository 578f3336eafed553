//! Checks a table by checksums, with one long-running statement on each side.

use std::time::Duration;

use binlog_snapshot::SumComparison;
use binlog_sql_client::Session;
use binlog_upstream::Failure;
use tokio::time::sleep;

use super::compared_table::ComparedTable;
use super::snapshots::takes_locks;
use super::verdict::{Interruption, Verdict};
use crate::access::Access;

const CHECK_INTERVAL: Duration = Duration::from_millis(400);
/// Counts the drainer's connections that wait for a lock on a table or on the whole server. An
/// account needs no privilege to see its own connections.
const BLOCKED_CONNECTIONS: &str = "SELECT COUNT(*) FROM information_schema.processlist \
    WHERE LOCATE(CONCAT(user, '@'), USER()) = 1 \
    AND (state LIKE 'Waiting for % lock' OR state = 'Waiting for table flush')";

pub(super) async fn compare(
    compared_table: &ComparedTable<'_>,
    comparison: SumComparison,
) -> Result<Verdict, Interruption> {
    let mut lane = compared_table.lane().await?;
    let position = lane.position();
    let pace = compared_table.access.pace();
    let may_block = takes_locks(&lane.sides.replica);
    let mut watcher = None;
    let findings = tokio::select! {
        findings = comparison.run(&mut lane.sides, &pace, &compared_table.rows) => findings?,
        blocked = wait_until_blocked(compared_table.access, &mut watcher), if may_block => {
            blocked?;
            return Err(Interruption::GaveWay("the drainer waits for a lock in the downstream"));
        }
    };
    lane.give_back().await?;
    // Servers log a connection that is only dropped.
    if let Some(session) = watcher {
        session.close().await;
    }
    Ok(Verdict { notes: findings.notes(), ..Verdict::on_whole(position, findings.differences()) })
}

/// Returns when the drainer may be waiting for the comparison. A DDL or FLUSH TABLES WITH READ LOCK
/// waits for the long statement, and all writes wait behind them. Opens `watcher`, unless the
/// table is so small that the comparison ends first.
async fn wait_until_blocked(access: &Access, watcher: &mut Option<Session>) -> Result<(), Failure> {
    sleep(CHECK_INTERVAL).await;
    let session = watcher.insert(access.session().await?);
    let mut was_blocked = false;
    loop {
        let is_blocked = session.fetch_number(BLOCKED_CONNECTIONS).await? > 0;
        if was_blocked && is_blocked {
            return Ok(());
        }
        was_blocked = is_blocked;
        sleep(CHECK_INTERVAL).await;
    }
}
