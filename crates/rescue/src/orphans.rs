//! Finds children without parents. The application may have deleted a parent while its children
//! were gone, and an undo enforces no foreign key.

use anyhow::Result;
use binlog_accidents::incidents::{Effect, Incident, Verb};
use binlog_catalog::internals::{QualifiedName, SqlName as _};
use binlog_database::definitions::{self, ForeignKey};
use binlog_database::names::mysql_table;
use binlog_undo_ddl::is_orphan;

use crate::cluster::Cluster;
use crate::verdict::Verdict;

pub(crate) async fn check(
    cluster: &mut Cluster,
    incident: &Incident,
    verdict: &mut Verdict,
) -> Result<()> {
    let keys = cluster.session.read(definitions::all_foreign_keys()).await?;
    for key in keys.iter().filter(|key| may_break(incident, key)) {
        let ForeignKey { child, parent, .. } = key;
        let orphans = format!(
            "FROM {} c WHERE {}",
            mysql_table(&child.database, &child.table),
            is_orphan(key)
        );
        match cluster.session.fetch_number(&format!("SELECT COUNT(*) {orphans}")).await {
            Ok(0) => {}
            Ok(rows) => verdict.differences.push(format!(
                "{rows} rows of {child} have no parent in {parent}: SELECT * {orphans}"
            )),
            Err(error) => verdict
                .differences
                .push(format!("rows of {child} may have no parent in {parent}: {}", error.cause())),
        }
    }
    Ok(())
}

/// Whether the rescue has brought children of this key back, or has removed parents.
fn may_break(incident: &Incident, key: &ForeignKey) -> bool {
    let is_child = |table: &QualifiedName| table.folded() == key.child.folded();
    let is_parent = |table: &QualifiedName| table.folded() == key.parent.folded();
    let breaks = |Effect { verb, table, columns }: &Effect| {
        let changes = |name: &String| columns.iter().any(|column| column.is_same_name(name));
        match verb {
            Verb::Delete => is_child(table),
            Verb::Insert => is_parent(table),
            Verb::Update => key.columns.iter().any(|one| {
                is_child(table) && changes(&one.child) || is_parent(table) && changes(&one.parent)
            }),
        }
    };
    let mut losses = incident.ddls.iter().filter(|harmful| harmful.loses_data);
    incident.run.rows.keys().any(breaks)
        || losses.any(|harmful| {
            harmful.load.rows.keys().any(breaks)
                || harmful.tables.iter().any(|table| is_child(&QualifiedName::of(table)))
        })
}
