//! Names the tables that hold the data replaced by repairs, and drops them after `-repair-keep`.
//!
//! They are in the checkpoint database. Each name contains a timestamp, so no separate list is
//! needed.

use std::time::Duration;

use binlog_catalog::names::QualifiedName;
use binlog_sink::saved_tables::{TABLE_PREFIX, name};
use binlog_types::{CommitTs, Ts, is_plausible_ts};
use binlog_upstream::Failure;

use super::access::Access;

/// Rows that repairs have updated or deleted, in version 1 of the format.
const ROWS_PREFIX: &str = "saved1";
const MAX_FILLING_TIME: Duration = Duration::from_secs(3600);

/// The name for a table that a copy replaces. `at` must be a fresh TSO.
pub(super) fn table_name(target: &QualifiedName, at: CommitTs) -> String {
    name(TABLE_PREFIX, &target.table, at)
}

/// The name for a table of saved rows. `at` must be a fresh TSO.
pub(super) fn rows_name(target: &QualifiedName, at: CommitTs) -> String {
    name(ROWS_PREFIX, &target.table, at)
}

/// How long after its creation a table of saved rows takes new rows.
pub(super) fn filling_time(keep: Duration) -> Duration {
    keep.min(MAX_FILLING_TIME)
}

/// Returns false for all names but the names of saved tables.
fn has_expired(name: &str, now: CommitTs, keep: Duration) -> bool {
    let parts: Vec<&str> = name.splitn(3, '_').collect();
    let [prefix, created_at, _] = parts[..] else { return false };
    let lifetime = match prefix {
        ROWS_PREFIX => keep.saturating_add(filling_time(keep)),
        TABLE_PREFIX => keep,
        _ => return false,
    };
    let Ok(created_at) = created_at.parse().map(Ts::new) else { return false };
    let age = Duration::from_millis(now.ts().physical().saturating_sub(created_at.physical()));
    is_plausible_ts(created_at) && age > lifetime
}

/// Drops the saved tables whose time is over. One that cannot be dropped waits for the next call.
pub(super) async fn expire(access: &Access) -> Result<(), Failure> {
    let schema = &access.context.settings.sink.checkpoint_schema;
    let now = access.now().await?;
    let mut session = access.session().await?;
    if !session.is_sqlite() {
        // A backup's global read lock would queue behind a waiting DROP, and all writes behind it.
        session.execute("SET SESSION lock_wait_timeout = 1").await?;
    }
    let mut names = session.table_names(schema).await?;
    names.retain(|name| has_expired(name, now, access.settings.repair_keep));
    for name in names {
        let table = session.quoted_table_name(schema, &name);
        match session.execute(&format!("DROP TABLE IF EXISTS {table}")).await {
            Ok(_) => tracing::info!(%table, "a saved table has expired, and is dropped"),
            Err(error) => tracing::warn!(%table, %error, "cannot drop an expired table yet"),
        }
    }
    session.close().await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);
    const CREATED_AT: CommitTs = CommitTs::new(440_000_000_000_000_000);

    fn hours_until_expiry(name: &str) -> Option<u64> {
        let after = |hours: u64| Ts::compose(CREATED_AT.ts().physical() + hours * 3_600_001, 0);
        (0..100).find(|hours| has_expired(name, after(*hours).into(), 24 * HOUR))
    }

    #[test]
    fn a_table_expires_after_its_last_row() {
        let target = QualifiedName::new("shop", &"a `".repeat(21));
        assert!(table_name(&target, CommitTs::new(u64::MAX)).len() <= 64);
        assert_eq!(hours_until_expiry(&table_name(&target, CREATED_AT)), Some(24));
        assert_eq!(hours_until_expiry(&rows_name(&target, CREATED_AT)), Some(25));
    }

    #[test]
    fn other_tables_never_expire() {
        for name in ["checkpoint", "replaced_2024_orders", "saved2_440000000000000000_orders"] {
            assert_eq!(hours_until_expiry(name), None, "{name}");
        }
    }
}
