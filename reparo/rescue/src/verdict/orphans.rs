//! Queries the database for orphaned child rows. A rescue writes with foreign key checks disabled,
//! and the application may delete a parent concurrently.

use binlog_anomaly::incidents::{Effect, Incident, Verb};
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_cli::text::counted;
use binlog_sql_client::Session;
use binlog_sql_client::definitions::ForeignKey;
use binlog_sql_client::names::mysql_table;
use binlog_undo_ddl::orphan_sql;

/// The child rows of one foreign key that are, or may be, orphaned.
pub(crate) struct Orphans {
    pub(crate) key: ForeignKey,
    pub(crate) text: String,
}

/// Scans each child table in full, so this also finds pre-existing orphans.
pub(crate) async fn find(session: &mut Session, keys: &[ForeignKey]) -> Vec<Orphans> {
    let mut found = Vec::new();
    for key in keys.iter().cloned() {
        let ForeignKey { child, parent, .. } = &key;
        let orphans = format!(
            "FROM {} c WHERE {}",
            mysql_table(&child.database, &child.table),
            orphan_sql(&key)
        );
        let text = match session.fetch_number(&format!("SELECT COUNT(*) {orphans}")).await {
            Ok(0) => continue,
            Ok(rows) => {
                format!(
                    "{} of {child} {} no parent in {parent}: SELECT * {orphans}\n  Restore the \
                     parents, or delete the orphans: DELETE c {orphans}",
                    counted(rows, "row"),
                    if rows == 1 { "has" } else { "have" }
                )
            }
            Err(error) => {
                format!("rows of {child} may have no parent in {parent}: {}", error.cause())
            }
        };
        found.push(Orphans { key, text });
    }
    found
}

/// Whether the rescue restored children of this foreign key, or removed parents.
pub(crate) fn may_break(incident: &Incident, key: &ForeignKey) -> bool {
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
