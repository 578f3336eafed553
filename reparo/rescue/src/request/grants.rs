//! The privileges that a rescue needs.

use anyhow::{Result, ensure};
use binlog_anomaly::incidents::HarmfulDdl;
use binlog_catalog::TableKind;
use binlog_catalog::undo_marks::REPARO_SCHEMA;
use binlog_row_history::Plan;
use binlog_sql_client::Grants;

use crate::cluster::Cluster;
use crate::ttl::has_job_history;

const ON_ROWS: [&str; 4] = ["SELECT", "INSERT", "UPDATE", "DELETE"];

pub(super) async fn check(
    cluster: &mut Cluster,
    plans: &[Plan],
    ddls: &[&HarmfulDdl],
) -> Result<()> {
    let mut grants = Grants::of(&mut cluster.session).await?;
    grants.require(&[&ON_ROWS[..], &["CREATE", "DROP"]].concat(), REPARO_SCHEMA, None);
    let harmed = || ddls.iter().flat_map(|harmful| &harmful.tables);
    for table in harmed() {
        grants.require(&for_ddl(table.table.kind), &table.schema, None);
        grants.require(&["SELECT"], "mysql", Some("tidb_ddl_job"));
    }
    for name in plans.iter().flat_map(|plan| &plan.tables) {
        if harmed().all(|table| *table.schema != *name.database) {
            grants.require(&ON_ROWS, &name.database, Some(&name.table));
        }
    }
    if ddls.iter().any(|harmful| harmful.sets_ttl) && has_job_history(cluster).await {
        grants.require(&["SELECT"], "mysql", Some("tidb_ttl_job_history"));
    }
    let missing = grants.missing();
    ensure!(
        missing.is_empty(),
        "the account is missing privileges, so nothing was changed. Run:\n{}",
        missing.join("\n")
    );
    Ok(())
}

/// See <https://docs.pingcap.com/tidb/stable/privilege-management/#privileges-required-for-tidb-operations>.
fn for_ddl(kind: TableKind) -> Vec<&'static str> {
    let of_views: &[&str] =
        if kind == TableKind::View { &["SHOW VIEW", "CREATE VIEW"] } else { &[] };
    [&ON_ROWS, &["CREATE", "DROP", "ALTER", "INDEX", "REFERENCES"][..], of_views].concat()
}
