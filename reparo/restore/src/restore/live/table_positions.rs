//! Persists the commit_ts up to which each table in the upstream cluster has been restored, so that
//! every change is applied exactly once.
//!
//! This position cannot be inferred from the rows, because duplicates are legitimate in a keyless
//! table. Positions are keyed by table ID. A table that is reloaded from the backup gets a new ID,
//! and therefore starts without a position.

use std::collections::{BTreeMap, HashMap};

use binlog_catalog::names::QualifiedName;
use binlog_error::Error;
use binlog_error::in_place::InPlaceError;
use binlog_sql_client::{Destination, Session};
use binlog_types::{CommitTs, TableId};

use super::dropped::present_tables;
use crate::own_tables::TABLE_POSITIONS;

const ROWS_PER_STATEMENT: usize = 1000;

/// How far a table is restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Position {
    /// A restore has begun to write, and has not ended.
    Unfinished,
    /// All changes at or below this commit_ts are restored.
    Through(CommitTs),
}

/// The existing tables into which reparo has restored.
#[derive(Debug)]
pub(super) struct TablePositions(pub(super) BTreeMap<QualifiedName, Position>);

impl TablePositions {
    pub(super) async fn read(destination: &Destination) -> Result<Self, Error> {
        let mut session = Session::open(destination).await.map_err(Error::own_table)?;
        let tables = present_tables(&mut session).await.map_err(Error::own_table)?;
        let positions = Self::of(&mut session, tables).await;
        session.close().await;
        positions
    }

    /// Reads the saved positions of `tables`. Omits tables that have none.
    pub(super) async fn of(
        session: &mut Session,
        tables: BTreeMap<QualifiedName, TableId>,
    ) -> Result<Self, Error> {
        let columns = "CAST(table_id AS CHAR), CAST(through_ts AS CHAR)";
        let mut by_id = HashMap::new();
        for row in TABLE_POSITIONS.select(session, columns, "").await.map_err(Error::own_table)? {
            let [Some(id), through] = row.as_slice() else { continue };
            let through = through.as_ref().and_then(|text| text.parse().ok()).map(CommitTs::new);
            by_id.insert(id.clone(), through.map_or(Position::Unfinished, Position::Through));
        }
        let with_position =
            |(name, id): (QualifiedName, TableId)| Some((name, *by_id.get(&id.to_string())?));
        Ok(TablePositions(tables.into_iter().filter_map(with_position).collect()))
    }

    /// Refuses a range that does not start where an earlier restore of one of its `tables` has
    /// ended.
    pub(super) fn check_start<'a>(
        &self,
        tables: impl IntoIterator<Item = &'a QualifiedName>,
        after: CommitTs,
    ) -> Result<(), InPlaceError> {
        for name in tables {
            let table = name.to_string();
            match self.0.get(name) {
                Some(Position::Unfinished) => {
                    return Err(InPlaceError::PartlyRestoredTable { table });
                }
                Some(&Position::Through(through)) if through != after => {
                    return Err(InPlaceError::RestoredTable { table, through });
                }
                Some(Position::Through(_)) | None => {}
            }
        }
        Ok(())
    }

    /// Saves the position of each of `tables` that exists.
    pub(super) async fn save(
        destination: &Destination,
        tables: &[QualifiedName],
        position: Position,
    ) -> Result<(), binlog_sql_client::Error> {
        let through = match position {
            Position::Unfinished => "NULL".to_owned(),
            Position::Through(through) => through.to_string(),
        };
        let mut session = Session::open(destination).await?;
        TABLE_POSITIONS.create(&mut session).await?;
        let present = present_tables(&mut session).await?;
        let ids = tables.iter().filter_map(|name| present.get(name));
        let rows: Vec<String> = ids.map(|id| format!("({id}, {through})")).collect();
        for rows in rows.chunks(ROWS_PER_STATEMENT) {
            let sql = format!(
                "REPLACE INTO {} VALUES {}",
                TABLE_POSITIONS.quoted(&session),
                rows.join(", ")
            );
            session.execute_with_retry(&sql).await?;
        }
        session.close().await;
        Ok(())
    }
}
