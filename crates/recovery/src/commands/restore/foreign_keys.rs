//! Drops the foreign keys of tables that were restored under another name into the source cluster.
//!
//! Users later rename such a copy back into its original database. If its foreign keys referenced
//! the other copies, they would then reject new rows. If they referenced the live tables instead,
//! the copy would block changes of those tables, or the changes would cascade into it.

use binlog_catalog::internals::SCRATCH_PREFIX;
use binlog_catalog::sql::backtick;
use binlog_database::{Destination, Session};
use binlog_range::RangeSettings;
use binlog_sink::Error;
use binlog_types::ClusterId;

use crate::commands::restore::live::is_source;

const FOREIGN_KEYS_SQL: &str = "SELECT k.table_schema, k.table_name, k.constraint_name, \
    k.referenced_table_schema, k.referenced_table_name, r.delete_rule, r.update_rule, \
    k.column_name, k.referenced_column_name FROM information_schema.key_column_usage k JOIN \
    information_schema.referential_constraints r ON (r.constraint_schema, r.table_name, \
    r.constraint_name) = (k.table_schema, k.table_name, k.constraint_name) WHERE \
    k.referenced_table_name IS NOT NULL ORDER BY 1, 2, 3, k.ordinal_position";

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
    let rows = match is_source(&mut session, cluster, &range.cluster.tls).await {
        Some(true) => session.fetch_texts(FOREIGN_KEYS_SQL).await?,
        _ => Vec::new(),
    };
    let rows = rows.into_iter().filter_map(|row| {
        <[String; 9]>::try_from(row.into_iter().flatten().collect::<Vec<_>>()).ok()
    });
    // The undo of a DDL reads the definitions in its scratch databases, and then drops them.
    let stays = |name: &str| range.renames.is_new_name(name) && !name.starts_with(SCRATCH_PREFIX);
    let rows: Vec<[String; 9]> = rows.filter(|[database, ..]| stays(database)).collect();
    let quoted_old_name =
        |database: &str| backtick(range.renames.old_name(database).unwrap_or(database));
    let mut notes = Vec::new();
    // A foreign key has one row per column. The first three values identify the key.
    for parts in rows.chunk_by(|a, b| a[..3] == b[..3]) {
        let Some([database, table, name, parent_database, parent, on_delete, on_update, ..]) =
            parts.first()
        else {
            continue;
        };
        let columns =
            |at: usize| parts.iter().map(|part| backtick(&part[at])).collect::<Vec<_>>().join(", ");
        let table = backtick(table);
        let name = backtick(name);
        let note = format!(
            "the copy has no foreign key {name}. After you have renamed the table back: ALTER \
             TABLE {}.{table} ADD CONSTRAINT {name} FOREIGN KEY ({}) REFERENCES {}.{} ({}) ON \
             DELETE {on_delete} ON UPDATE {on_update};",
            quoted_old_name(database),
            columns(7),
            quoted_old_name(parent_database),
            backtick(parent),
            columns(8)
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
