//! Finds the DDLs after which a destination may have other rows than the source.
//!
//! These doubts do not depend on the destination's state, so a run after a crash finds them again.

use binlog_catalog::{Ddl, SchemaChange, TableRef, doubt_about};
use binlog_database::DbKind;
use binlog_database::names::mysql_table;
use binlog_types::{Doubt, DoubtCause};

use super::partition::{delete_dropped_rows, exchange_rows, exchanged_condition, is_unchecked};
use crate::sql::names::Syntax;

/// The doubts about the rows that a DDL adds or removes, and that a destination cannot know.
pub(crate) fn unknown_rows(ddl: &Ddl, destination: DbKind) -> Vec<Doubt> {
    const PARTITION: (DoubtCause, &str) =
        (DoubtCause::Definition, "the binlogs do not say which rows a partition had");
    const RECOVERED: (DoubtCause, &str) =
        (DoubtCause::MissingRows, "it was recovered, and no binlog has its rows");
    let syntax = Syntax::of(destination);
    let mut doubts = Vec::new();
    for change in &ddl.changes {
        let (cause, reason) = match change {
            SchemaChange::RecoverTable(_) => RECOVERED,
            _ if destination == DbKind::TiDb => continue,
            SchemaChange::DropPartitions { before, after }
                if delete_dropped_rows(before, after, syntax).is_none() =>
            {
                PARTITION
            }
            SchemaChange::ExchangePartition { partitioned, plain }
                if exchange_rows(partitioned, plain, &ddl.query, syntax).is_none() =>
            {
                PARTITION
            }
            _ => continue,
        };
        doubts.extend(
            change
                .tables()
                .into_iter()
                .map(|table| doubt_about(table, ddl.commit_ts, cause, reason)),
        );
    }
    doubts
}

/// An EXCHANGE PARTITION … WITHOUT VALIDATION, which may put rows into a partition where their
/// values do not belong.
#[derive(Clone, Debug)]
pub(crate) struct UncheckedExchange {
    pub(crate) partitioned: TableRef,
    /// A query that returns a row if the exchange would misplace rows. Run it before the exchange.
    /// `None` if the destination cannot evaluate the partition's condition.
    pub(crate) query: Option<String>,
}

impl UncheckedExchange {
    pub(crate) fn of(ddl: &Ddl, destination: DbKind) -> Option<Self> {
        let [SchemaChange::ExchangePartition { partitioned, plain }] = ddl.changes.as_slice()
        else {
            return None;
        };
        if !is_unchecked(&ddl.query) {
            return None;
        }
        let condition = match Syntax::of(destination) {
            Syntax::MySql => exchanged_condition(partitioned, &ddl.query, Syntax::MySql),
            Syntax::Sqlite => None,
        };
        let plain = mysql_table(&plain.schema, &plain.table.name);
        let query = condition.map(|condition| {
            format!("SELECT 1 FROM {plain} WHERE {condition} IS NOT TRUE LIMIT 1")
        });
        Some(UncheckedExchange { partitioned: partitioned.clone(), query })
    }
}
