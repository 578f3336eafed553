//! Waits for open transactions that may be deleting a parent while its children are being restored.
//!
//! The cascade of such a transaction has found no children, and a rescue does not lock parents, so
//! its commit would leave orphans after the verdict. TiDB lists the tables of each open
//! transaction: <https://docs.pingcap.com/tidb/v7.5/information-schema-tidb-trx>.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use binlog_catalog::names::QualifiedName;
use binlog_sql_client::Session;
use binlog_sql_client::definitions::storage_ids;
use binlog_types::CommitTs;
use tokio::time::{Instant, sleep};

const PATIENCE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(100);

/// Returns a finding for each writing transaction that began before `written_at` and is still open
/// after the wait.
pub(super) async fn wait_for_writers_of(
    session: &mut Session,
    parents: impl IntoIterator<Item = &QualifiedName>,
    written_at: CommitTs,
) -> Result<Vec<String>> {
    let mut names = BTreeMap::new();
    for name in parents {
        let ids = session.read(storage_ids(&name.database, &name.table)).await?;
        names.extend(ids.into_iter().map(|id| (id, name)));
    }
    let sql = format!(
        "SELECT session_id, related_table_ids FROM information_schema.cluster_tidb_trx \
         WHERE id < {written_at} AND mem_buffer_keys > 0"
    );
    let deadline = Instant::now() + PATIENCE;
    while !names.is_empty() {
        let open = findings(&session.fetch_texts(&sql).await?, &names);
        if open.is_empty() || Instant::now() >= deadline {
            return Ok(open);
        }
        sleep(PAUSE).await;
    }
    Ok(Vec::new())
}

fn findings(rows: &[Vec<Option<String>>], parents: &BTreeMap<i64, &QualifiedName>) -> Vec<String> {
    let finding = |row: &Vec<Option<String>>| {
        let [Some(session), Some(tables)] = &row[..] else { return None };
        let parent = tables.split(',').find_map(|id| parents.get(&id.trim().parse().ok()?))?;
        Some(format!(
            "session {session} has an open transaction on {parent} from before the rescue. If it \
             deletes a parent, its cascade misses the restored children. Run this again when it \
             has ended"
        ))
    };
    rows.iter().filter_map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_transaction_on_a_parent_is_a_finding() {
        let parent = QualifiedName::new("d", "p");
        let rows = [["7", "110,12"], ["8", "1,120"], ["9", ""]]
            .map(|row| Vec::from(row.map(|text| Some(text.to_owned()))));
        let found = findings(&rows, &[(12, &parent)].into());
        assert!(
            matches!(&*found, [one] if one.starts_with("session 7 has an open transaction on d.p"))
        );
    }
}
