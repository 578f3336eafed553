//! Finds the DDLs that add or remove rows which a destination cannot know.

use binlog_catalog::{Ddl, SchemaChange, doubt_about};
use binlog_database::DbKind;
use binlog_types::{Doubt, DoubtCause};

use super::partition::{delete_dropped_rows, exchange_rows};

/// The doubts that a DDL leaves. They do not depend on the destination's state, so a run after a crash finds them again.
pub(crate) fn unknown_rows(ddl: &Ddl, destination: DbKind) -> Vec<Doubt> {
    const PARTITION: (DoubtCause, &str) =
        (DoubtCause::Definition, "the binlogs do not say which rows a partition had");
    const RECOVERED: (DoubtCause, &str) =
        (DoubtCause::MissingRows, "it was recovered, and no binlog has its rows");
    let is_sqlite = destination == DbKind::Sqlite;
    let mut doubts = Vec::new();
    for change in &ddl.changes {
        let (cause, reason) = match change {
            SchemaChange::RecoverTable(_) => RECOVERED,
            _ if destination == DbKind::TiDb => continue,
            SchemaChange::DropPartitions { before, after }
                if delete_dropped_rows(before, after, is_sqlite).is_none() =>
            {
                PARTITION
            }
            SchemaChange::ExchangePartition { partitioned, plain }
                if exchange_rows(partitioned, plain, &ddl.query, is_sqlite).is_none() =>
            {
                PARTITION
            }
            _ => continue,
        };
        doubts.extend(
            change.tables().into_iter().map(|table| doubt_about(table, ddl.commit_ts, cause, reason)),
        );
    }
    doubts
}
