//! Drops the foreign keys of tables that were restored under another name into the upstream
//! cluster.
//!
//! Users later rename such a copy back into its original database. If its foreign keys referenced
//! the other copies, they would then reject new rows. If they referenced the live tables instead,
//! the copy would block changes of those tables, or the changes would cascade into it.

use binlog_catalog::sql::backtick;
use binlog_catalog::undo_marks::SCRATCH_PREFIX;
use binlog_range::RangeSettings;
use binlog_runner::source_cluster::is_source;
use binlog_sink::Error;
use binlog_sql_client::definitions::{self, ForeignKeyActions};
use binlog_sql_client::{Destination, Session};
use binlog_types::ClusterId;

/// Drops the foreign keys of the copies. Returns a note for each key, with the statement that
/// recreates the key after the table is renamed back.
pub(super) async fn drop_from_copies(
    destination: &Destination,
    range: &RangeSettings,
    cluster: ClusterId,
) -> Result<Vec<String>, Error> {
    if range.renames.is_empty() {
        return Ok(Vec::new());
    }
    let mut session = Session::open(destination).await?;
    let mut keys = match is_source(&mut session, cluster, &range.cluster.tls).await {
        Some(true) => session.read(definitions::foreign_key_actions()).await?,
        _ => Vec::new(),
    };

    // The undo of a DDL reads the definitions in its scratch databases, and then drops them.
    let stays = |name: &str| range.renames.is_new_name(name) && !name.starts_with(SCRATCH_PREFIX);
    keys.retain(|actions| stays(&actions.key.child.database));
    let quoted_old_name =
        |database: &str| backtick(range.renames.old_name(database).unwrap_or(database));
    let mut notes = Vec::new();
    for ForeignKeyActions { key, on_delete, on_update } in keys {
        let database = &key.child.database;
        let table = backtick(&key.child.table);
        let name = backtick(&key.name);
        let columns: Vec<String> =
            key.columns.iter().map(|column| backtick(&column.child)).collect();
        let parent_columns: Vec<String> =
            key.columns.iter().map(|column| backtick(&column.parent)).collect();
        let note = format!(
            "the copy has no foreign key {name}. After you have renamed the table back: ALTER \
             TABLE {}.{table} ADD CONSTRAINT {name} FOREIGN KEY ({}) REFERENCES {}.{} ({}) ON \
             DELETE {on_delete} ON UPDATE {on_update};",
            quoted_old_name(database),
            columns.join(", "),
            quoted_old_name(&key.parent.database),
            backtick(&key.parent.table),
            parent_columns.join(", ")
        );
        // Log the definition before dropping the key, so that a crash cannot lose it.
        tracing::info!("{note}");
        session
            .execute(&format!("ALTER TABLE {}.{table} DROP FOREIGN KEY {name}", backtick(database)))
            .await?;
        notes.push(note);
    }
    session.close().await;
    Ok(notes)
}
