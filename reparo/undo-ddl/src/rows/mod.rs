//! Undoes a DROP or TRUNCATE of tables or partitions.
//!
//! `objects` and `partitions` recreate what is missing, and `counters` prevents new rows from
//! reusing old IDs. `insert` then moves the rows, and `foreign_keys` checks the related tables.

mod counters;
mod foreign_keys;
mod insert;
mod new_ids;
mod objects;
mod partitions;

use binlog_anomaly::damage::Damage;
use binlog_error::Error;
use binlog_sql_client::names::backtick;

use super::journal::Stage;
use super::run::{Run, TableUndo};

pub use self::counters::generated_id_column;
pub(super) use self::counters::{advance_sequences, report_next_ids};
pub(super) use self::foreign_keys::check_foreign_keys;
pub use self::foreign_keys::orphan_sql;

pub(super) use self::objects::{create_database, create_databases, sort_for_creation};

/// Returns the reason why no row can be restored, if there is one.
pub(super) async fn obstacle(
    run: &mut Run<'_>,
    table: &TableUndo,
) -> Result<Option<String>, Error> {
    if let Some(why) = dropped_column_obstacle(run, table).await? {
        return Ok(Some(why));
    }
    let lineage = &table.lineage;
    let exists = run.server.has_table(&lineage.table.schema, &lineage.table.table.name).await?;
    let is_ours =
        lineage.is_adopted || table.entry.stage == Stage::Returning && !lineage.is_name_taken;
    let why = match &table.damage {
        Damage::Dropped if lineage.is_recovered => {
            "RECOVER or FLASHBACK has brought it back meanwhile, so you can drop the side table"
        }
        Damage::Dropped if exists && !is_ours => {
            "its name is taken again. Do not rename that table: foreign keys would move with \
             it. If it was created under this name, `reparo rescue` fills it"
        }
        Damage::Dropped if exists || table.entry.returned_rows == 0 => return Ok(None),
        _ if !exists => "the database does not have this table",
        Damage::Truncated if lineage.has_recovered_copy && lineage.key.is_empty() => {
            "FLASHBACK has recovered its rows. Without a key, reparo cannot tell whether you have \
             copied them back"
        }
        Damage::Truncated => return Ok(None),
        _ => return partitions::obstacle(run, table).await,
    };
    Ok(Some(why.to_owned()))
}

/// Reports a column that a later DDL dropped, if the old rows would lose values because of it.
async fn dropped_column_obstacle(
    run: &mut Run<'_>,
    table: &TableUndo,
) -> Result<Option<String>, Error> {
    let side = &table.entry.side;
    for column in table.lineage.dropped_later() {
        let name = backtick(&column.name);
        let has_values = if !column.is_writable() {
            false
        } else if table.entry.stage < Stage::Copied {
            true
        } else {
            side.has_values(&mut run.server, &column.name).await?
        };
        if has_values && table.lineage.is_adopted {
            return Ok(Some(format!(
                "the new table is missing the column {name}. Add it with ALTER TABLE, and run this \
                 command again"
            )));
        }
        if has_values {
            return Ok(Some(format!(
                "a later DDL has dropped the column {name}. Undo that one first, or give up the \
                 old values with ALTER TABLE {} DROP COLUMN {name}. Then run this command again",
                side.quoted()
            )));
        }
    }
    Ok(None)
}

/// Makes the live table ready for the old rows.
pub(super) async fn create(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    match &table.damage {
        Damage::Dropped if table.lineage.is_adopted => counters::raise(run, table).await,
        Damage::Dropped => objects::create(run, table).await,
        Damage::Truncated => counters::raise(run, table).await,
        Damage::DroppedPartitions(_) => partitions::create(run, table).await,
        Damage::TruncatedPartitions(_) | Damage::Columns(_) => Ok(()),
    }
}

/// Moves the old rows into the live table.
pub(super) async fn put_back(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    insert::put_back(run, table).await?;
    if table.entry.unsettled_rows() > 0 && table.entry.side.exists(&mut run.server).await? {
        new_ids::put_back(run, table).await?;
    }
    Ok(())
}
