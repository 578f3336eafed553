//! Runs statements that write rows, and resolves conflicts with rows that already exist downstream.

use std::sync::Arc;

use binlog_catalog::sql::tokens;
use binlog_sql_client::error_class::server_code;
use binlog_types::{CommitTs, DoubtCause};

use crate::mysql::session::sink_connection::Connection;
use crate::mysql::work::guard::{Guard, Obstacle, literals};
use crate::{Error, ErrorLocation};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) max_statement_bytes: usize,
    /// The server refuses longer statements (`max_allowed_packet`).
    pub(crate) max_packet_bytes: usize,
    /// Another drainer may have applied changes up to here. Zero: none.
    pub(crate) unsure_through: CommitTs,
}

/// A statement for several rows. It may run twice.
#[derive(Debug)]
pub(crate) struct RowStatement {
    pub(crate) sql: Arc<String>,
    pub(crate) location: ErrorLocation,
    pub(crate) on_duplicate: OnDuplicate,
    /// The minimum number of rows that a DELETE must find if the destination equals the source.
    pub(crate) deleted_rows: u64,
}

/// What to do if an INSERT conflicts with an existing row. That row was either written before a
/// crash, or is an outdated image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OnDuplicate {
    /// Return the error.
    Error,
    /// Repeat the statement as REPLACE.
    Replace,
    /// Repeat the INSERT with this clause at its end. It keeps the values of columns that only the
    /// destination has.
    Update(Arc<str>),
}

/// A statement that changes one row. It may run twice.
#[derive(Debug)]
pub(crate) struct SingleRowStatement {
    pub(crate) sql: Arc<String>,
    pub(crate) location: ErrorLocation,
    /// The fallback statement if `sql` matched no row.
    pub(crate) if_no_row_changed: Option<Arc<String>>,
    /// Runs if `sql` fails with a duplicate key, before `sql` is retried. The conflicting rows are
    /// newer images written before a crash. Deleting them is safe, because the sink will apply
    /// their changes again.
    pub(crate) delete_conflicting_rows: Option<Arc<String>>,
    /// Whether to log that the change displaces other rows. See [`crate::ChangeFilter`].
    pub(crate) logs_displaced_rows: bool,
    /// Present if the destination has unique indexes of its own.
    pub(crate) guard: Option<Guard>,
}

/// The error of a statement that writes rows.
pub(crate) enum RowError {
    /// The statement failed. A retry may help.
    Sql { location: ErrorLocation, sql: String, source: sqlx::Error },
    /// A retry does not help.
    Permanent(Error),
}

impl RowError {
    /// Returns a closure that wraps the cause in [`RowError::Sql`].
    pub(crate) fn sql(location: &ErrorLocation, sql: &str) -> impl FnOnce(sqlx::Error) -> Self {
        move |source| RowError::Sql { location: location.clone(), sql: sql.to_owned(), source }
    }

    pub(crate) fn into_error(self) -> Error {
        match self {
            RowError::Sql { location, sql, source } => Error::statement(&location, &sql, source),
            RowError::Permanent(error) => error,
        }
    }
}

/// Whether a row conflicts with an existing one in a unique key.
pub(crate) fn is_duplicate(error: &sqlx::Error) -> bool {
    server_code(error) == Some(1062)
}

/// Returns the statement to run instead, if `sql` has failed because a TiDB has no partition for a
/// row of a suspect table. Such a row was written while its partition was dropped, so the source
/// does not have it either.
pub(crate) fn without_unplaced_rows<T>(
    connection: &Connection,
    location: &ErrorLocation,
    sql: &str,
    result: &sqlx::Result<T>,
) -> Option<Arc<String>> {
    const NO_PARTITION_FOR_VALUE: u32 = 1526;
    let has_no_partition = server_code(result.as_ref().err()?) == Some(NO_PARTITION_FOR_VALUE);
    if !has_no_partition || !connection.doubts.may_lack_rows(&location.schema, &location.table) {
        return None;
    }
    let reason = "the downstream has no partition for a row".to_owned();
    connection.doubts.add_at(location, DoubtCause::MissingRows, reason);
    with_ignore(sql)
}

/// Returns the statement to run instead of `sql`, whose row collides in a unique index of a keyless
/// table. `None`: no suspect flag explains the collision.
pub(crate) fn without_colliding_rows(
    connection: &Connection,
    location: &ErrorLocation,
    sql: &str,
) -> Option<Arc<String>> {
    with_ignore(sql).filter(|_| connection.doubts.accept_collision(location))
}

/// Lets an INSERT, REPLACE or UPDATE skip the rows that the server refuses. `None`: `sql` is a
/// DELETE.
fn with_ignore(sql: &str) -> Option<Arc<String>> {
    let verb = tokens(sql).next().filter(|verb| !verb.is_word("delete"))?;
    let comment = sql.get(..verb.start)?;
    let rest = sql.get(verb.end()..)?;
    let inserts = verb.is_word("insert") || verb.is_word("replace");
    Some(Arc::new(format!("{comment}{} IGNORE{rest}", if inserts { "INSERT" } else { "UPDATE" })))
}

impl RowStatement {
    pub(crate) async fn run(&self, connection: &mut Connection) -> Result<(), Error> {
        let mut sql = Arc::clone(&self.sql);
        let mut result = connection.execute_rows(&sql).await;
        if result.as_ref().is_err_and(is_duplicate)
            && let Some(overwriting) = self.overwriting_sql()
        {
            sql = overwriting;
            result = connection.execute_rows(&sql).await;
        }
        if let Some(sql) = without_unplaced_rows(connection, &self.location, &sql, &result) {
            result = connection.execute_rows(&sql).await;
        }
        connection.doubt_changed_value(&self.location).await;
        if result.as_ref().is_ok_and(|found| *found < self.deleted_rows) {
            connection.doubts.add_suspect(&self.location);
        }
        result.map(drop).map_err(|source| Error::statement(&self.location, &sql, source))
    }

    /// Returns the statement that overwrites existing rows. `None`: an existing row is an error.
    pub(crate) fn overwriting_sql(&self) -> Option<Arc<String>> {
        match &self.on_duplicate {
            OnDuplicate::Error => None,
            OnDuplicate::Replace => {
                let after_verb = self.sql.strip_prefix("INSERT").unwrap_or(&self.sql);
                Some(Arc::new(format!("REPLACE{after_verb}")))
            }
            OnDuplicate::Update(clause) => Some(Arc::new(format!("{}{clause}", self.sql))),
        }
    }
}

impl SingleRowStatement {
    pub(crate) async fn run(&self, connection: &mut Connection) -> Result<(), Error> {
        self.apply(connection, false).await.map_err(RowError::into_error)
    }

    /// Changes the row: in the open transaction, or in its own one.
    pub(crate) async fn apply(
        &self,
        connection: &mut Connection,
        in_transaction: bool,
    ) -> Result<(), RowError> {
        if self.run_sql(connection, in_transaction, &self.sql, false).await? == 0
            && let Some(sql) = &self.if_no_row_changed
        {
            self.run_sql(connection, in_transaction, sql, true).await?;
        }
        Ok(())
    }

    /// Deletes the row that is in the way, after it is logged and the suspect flag is saved.
    async fn displace(
        &self,
        connection: &mut Connection,
        in_transaction: bool,
        Obstacle { index, select, delete }: &Obstacle,
    ) -> Result<(), RowError> {
        let location = &self.location;
        let rows = if in_transaction {
            connection.fetch_once(select).await
        } else {
            connection.fetch(select).await
        };
        // Several rows match only if the index is partial or gone. Then the change is refused.
        let rows = rows.map_err(RowError::sql(location, select))?;
        let [row] = rows.as_slice() else { return Ok(()) };
        let values = literals(row).map_err(RowError::sql(location, select))?;
        connection.doubts.add_displaced_row(location, index, &values);
        connection.doubts.save().await.map_err(RowError::Permanent)?;
        let deleted = connection.execute_single_row(delete, in_transaction).await;
        deleted.map(drop).map_err(RowError::sql(location, delete))
    }

    async fn run_sql(
        &self,
        connection: &mut Connection,
        in_transaction: bool,
        sql: &Arc<String>,
        is_fallback: bool,
    ) -> Result<u64, RowError> {
        let mut result = connection.execute_single_row(sql, in_transaction).await;
        // This stands for ON DUPLICATE KEY UPDATE, which could overwrite a row with another key.
        if is_fallback
            && result.as_ref().is_err_and(is_duplicate)
            && let Some(Guard { update_in_place, .. }) = &self.guard
        {
            let updated = connection.execute_single_row(update_in_place, in_transaction).await;
            if !matches!(updated, Ok(0)) {
                result = updated;
            }
        }
        // REPLACE counts the rows that it deletes, too.
        let mut displaces = result.as_ref().is_ok_and(|rows| *rows > 1);
        if result.as_ref().is_err_and(is_duplicate)
            && let Some(delete) = &self.delete_conflicting_rows
        {
            let deleted = connection.execute_single_row(delete, in_transaction).await;
            displaces = deleted.map_err(RowError::sql(&self.location, delete))? > 0;
            result = connection.execute_single_row(sql, in_transaction).await;
        }
        for obstacle in self.guard.iter().flat_map(|guard| &guard.obstacles) {
            if result.as_ref().is_err_and(is_duplicate) {
                self.displace(connection, in_transaction, obstacle).await?;
                result = connection.execute_single_row(sql, in_transaction).await;
            }
        }
        if let Some(sql) = without_unplaced_rows(connection, &self.location, sql, &result) {
            result = connection.execute_single_row(&sql, in_transaction).await;
        }
        connection.doubt_changed_value(&self.location).await;
        if self.logs_displaced_rows && displaces {
            tracing::warn!(
                location = %self.location,
                "a row has replaced one with the same unique value, which a filter has kept from \
                 being changed"
            );
        }
        result.map_err(RowError::sql(&self.location, sql))
    }
}

/// Checks that the server accepts a statement of this length.
pub(crate) fn check_length(sql: &str, location: &ErrorLocation, limit: usize) -> Result<(), Error> {
    // Leave room for the packet's command byte, and for rewriting INSERT as REPLACE.
    let bytes = sql.len() + 8;
    if bytes > limit {
        return Err(Error::RowTooLarge { location: location.clone(), bytes, limit });
    }
    Ok(())
}
