//! Gives a copy the CHECK constraints of its table, in MySQL and TiDB.
//!
//! In these systems a constraint name must be unique within its database, so the copy's constraints
//! have temporary names until the old table has released the original ones.

use binlog_catalog::sql::backtick;
use binlog_sql_client::shown_table::{Kind, Part};
use binlog_sql_client::{DbKind, definitions};
use serde::{Deserialize, Serialize};

use super::error::SwapError;
use super::names::TableName;
use super::session::SwapSession;
use crate::definition::own_check_name;

/// MySQL rewrites a table to add a CHECK constraint, and blocks its writers meanwhile. Up to these
/// sizes, that takes a fraction of a second.
const MAX_REWRITTEN_ROWS: u64 = 10_000;
const MAX_REWRITTEN_BYTES: u64 = 16 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Check {
    pub(super) name: String,
    pub(super) temporary_name: String,
    /// `CHECK (…)`
    clause: String,
}

impl Check {
    /// Adds a constraint of `table` to the empty table `copy`.
    pub(super) async fn add(
        session: &mut SwapSession,
        part: &Part,
        table: &TableName,
        copy: &TableName,
    ) -> Result<Self, SwapError> {
        let temporary_name = match part.name.strip_prefix(&format!("{}_chk_", table.name)) {
            // MySQL renames such a constraint along with its table.
            Some(number) if number.parse::<u32>().is_ok() => format!("{}_chk_{number}", copy.name),
            _ => own_check_name(&part.name, &copy.name),
        };
        let clause = part.clause().to_owned();
        let name = backtick(&temporary_name);
        session.run(&format!("ALTER TABLE {copy} ADD CONSTRAINT {name} {clause}")).await?;
        Ok(Check { name: part.name.clone(), temporary_name, clause })
    }

    /// Gives the constraint its name back. If that would stall the replication, returns a note with
    /// the statement instead.
    pub(super) async fn restore_name(
        &self,
        session: &mut SwapSession,
        table: &TableName,
    ) -> Result<Option<String>, SwapError> {
        let shown = session.show(table).await?.unwrap_or_default();
        if shown.find(Kind::Check, &self.temporary_name).is_none() {
            return Ok(None);
        }
        let add = format!("ADD CONSTRAINT {} {}", backtick(&self.name), self.clause);
        let drop = format!("DROP CHECK {}", backtick(&self.temporary_name));
        if session.kind() == DbKind::MySql && is_large(session, table).await? {
            return Ok(Some(format!(
                "the constraint {} is now called {}, because MySQL locks and rewrites the table to \
                 rename it. To do so, run: ALTER TABLE {table} {add}, {drop}",
                self.name, self.temporary_name
            )));
        }
        if shown.find(Kind::Check, &self.name).is_none() {
            session.run(&format!("ALTER TABLE {table} {add}")).await?;
        }
        session.run(&format!("ALTER TABLE {table} {drop}")).await?;
        Ok(None)
    }
}

async fn is_large(session: &mut SwapSession, table: &TableName) -> Result<bool, SwapError> {
    let bytes = session.read(definitions::table_statistics, table).await?.data_bytes;
    let further_row = format!("SELECT 1 FROM {table} LIMIT {MAX_REWRITTEN_ROWS}, 1");
    Ok(bytes > MAX_REWRITTEN_BYTES || !session.rows(&further_row).await?.is_empty())
}

/// Drops the constraints of a table whose names are unique in the database.
pub(super) async fn free_names(
    session: &mut SwapSession,
    table: &TableName,
) -> Result<(), SwapError> {
    for part in session.show(table).await?.unwrap_or_default().parts {
        let kind = match part.kind {
            Kind::ForeignKey => "FOREIGN KEY",
            Kind::Check if session.kind() != DbKind::MariaDb => "CHECK",
            _ => continue,
        };
        session.run(&format!("ALTER TABLE {table} DROP {kind} {}", backtick(&part.name))).await?;
    }
    Ok(())
}
