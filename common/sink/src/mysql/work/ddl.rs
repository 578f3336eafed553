//! Applies a DDL to a server. Records each finished statement, so that a later run can resume after
//! a crash.

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Ddl, SchemaChange, TableKind, doubt_about};
use binlog_sql_client::connection::Retries;
use binlog_sql_client::definitions::{self, HIDDEN_KEY};
use binlog_sql_client::error_class::{
    ALREADY_DONE, ErrorClass, MISSING_OBJECT, MULTIPLE_PRIMARY_KEYS, classify, server_code,
};
use binlog_sql_client::{DbKind, NotApplied, shorten_sql};
use binlog_types::{DoubtCause, RecordId, server_message_without_values};

use super::ddl_history::MarkedDdl;
use super::{ddl_result, earlier_rows};
use crate::ddl::doubts::UncheckedExchange;
use crate::ddl::partition::sort_key::AmbiguousKeys;
use crate::ddl::{DdlStatement, only_drops};
use crate::mysql::session::sink_connection::Connection;
use crate::mysql::tables::sink_tables::{Intent, SinkTables};
use crate::refusal::{is_refusal, refuses_recovery};
use crate::{Error, ErrorLocation};

/// A DDL to apply. If an earlier run started it, the statements recorded as finished are skipped.
/// The next statement may also have finished without being recorded. The server's error then
/// reveals that.
#[derive(Debug)]
pub(crate) struct DdlRun {
    pub(crate) record: RecordId,
    pub(crate) ddl: Box<Ddl>,
    pub(crate) statements: Vec<DdlStatement>,
    /// The databases and tables that the DDL changes, as JSON for the intent row.
    pub(crate) scope: String,
    /// How far an earlier run got. `None`: no earlier run started the DDL.
    pub(crate) earlier_intent: Option<Intent>,
    /// Another drainer may have applied the DDL, without an intent.
    pub(crate) unsure: bool,
    /// See [`crate::SinkOptions::skip_ddl_of_missing_objects`].
    pub(crate) skip_missing_objects: bool,
    /// A TiDB gets the user's text, so its new definitions are compared with the source's.
    pub(crate) kind: DbKind,
    /// A new table needs collations that compare bytes.
    pub(crate) compares_bytes: bool,
    pub(crate) unchecked_exchange: Option<UncheckedExchange>,
    pub(crate) ambiguous_keys: Option<AmbiguousKeys>,
}

impl DdlRun {
    pub(crate) async fn run(
        &self,
        connection: &mut Connection,
        sink_tables: Option<&SinkTables>,
    ) -> Result<(), Error> {
        let finished = self.earlier_intent.map_or(0, |intent| intent.finished_statements);
        let mut intent =
            Intent { record: self.record, finished_statements: finished, is_done: false };
        if finished == 0 {
            self.look_for_misplaced_rows(connection).await?;
        }
        if self.earlier_intent.is_none() {
            if !self.unsure
                && !connection.doubts.may_be_inherited(&self.ddl)
                && let Some(tables) = sink_tables
            {
                let DdlRun { ddl, kind, compares_bytes, .. } = self;
                earlier_rows::protect(connection, ddl, &tables.schema, *kind, *compares_bytes)
                    .await?;
            }
            // After a crash, the intent means that all earlier rows of these tables are applied.
            self.save_intent(connection, sink_tables, intent).await?;
        }
        for (number, statement) in (0u64..).zip(&self.statements) {
            if number < finished {
                continue;
            }
            let unsure = self.unsure || (self.earlier_intent.is_some() && number == finished);
            connection.take_stray_session();
            let result = self.run_statement(connection, statement, unsure).await;
            if connection.take_stray_session() {
                self.doubt_late_repetition(connection);
            }
            if statement.time_zone.is_some() || !statement.sql_modes.is_empty() {
                connection.close_session().await;
            }
            let has_run = match result {
                // A killed run may have ended between the statement and its check.
                Ok(has_run) => has_run || (unsure && !self.unsure),
                Err(error) => {
                    // The statement may have left a transaction open.
                    connection.close_session().await;
                    connection.doubts.quarantine_for_ddl(&self.ddl, error).await?;
                    intent.is_done = true;
                    return self.save_intent(connection, sink_tables, intent).await;
                }
            };
            intent.finished_statements = number + 1;
            intent.is_done = number + 1 == self.statements.len() as u64;
            if intent.is_done {
                if has_run && self.kind == DbKind::TiDb {
                    self.check_result(connection).await?;
                }
                connection.doubts.move_refusals(&self.ddl);
            }
            connection.doubts.save().await?;
            self.save_intent(connection, sink_tables, intent).await?;
        }
        Ok(())
    }

    async fn save_intent(
        &self,
        connection: &mut Connection,
        sink_tables: Option<&SinkTables>,
        intent: Intent,
    ) -> Result<(), Error> {
        let Some(sink_tables) = sink_tables else { return Ok(()) };
        let Ddl { job_id, query, .. } = &*self.ddl;
        sink_tables.save_intent(connection, intent, job_id.0, query, &self.scope).await
    }

    fn is_rename(&self) -> bool {
        self.ddl.changes.iter().all(|change| matches!(change, SchemaChange::RenameTable { .. }))
    }

    /// Does the validation that the source has left out of an exchange, and looks for rows whose
    /// partition is ambiguous.
    async fn look_for_misplaced_rows(&self, connection: &mut Connection) -> Result<(), Error> {
        let since = self.record.commit_ts;
        if let Some(UncheckedExchange { partitioned, query: Some(query) }) =
            &self.unchecked_exchange
            && may_find_rows(connection, query).await?
        {
            connection.doubts.add_misplaced_rows(partitioned, since);
            connection.doubts.save().await?;
        }
        if let Some(AmbiguousKeys { table, query }) = &self.ambiguous_keys
            && may_find_rows(connection, query).await?
        {
            let reason = "a partition was emptied or exchanged, and the versions of TiDB differ in \
                          the partition of a key that contains U+FFFD";
            connection.doubts.add(doubt_about(table, since, DoubtCause::Definition, reason));
            connection.doubts.save().await?;
        }
        Ok(())
    }

    fn has_table_in_doubt(&self, connection: &Connection) -> bool {
        let mut tables = self.ddl.changes.iter().flat_map(SchemaChange::tables);
        tables.any(|table| connection.doubts.may_lack_rows(&table.schema, &table.table.name))
    }

    /// Flags the tables of the DDL as suspect.
    fn put_in_doubt(&self, connection: &Connection, reason: &str) {
        let tables = self.ddl.changes.iter().flat_map(|change| match change {
            SchemaChange::RenameTable { before, .. } => vec![before],
            change => change.tables(),
        });
        for table in tables.filter(|table| table.table.kind == TableKind::Table) {
            // Just before the DDL, so that the suspect flag follows the table through it.
            let since = self.record.commit_ts.ts().prev().into();
            connection.doubts.add(doubt_about(table, since, DoubtCause::Definition, reason));
        }
    }

    /// Unlike rows, a DDL commits by itself, so nothing keeps a late one from taking effect.
    fn doubt_late_repetition(&self, connection: &Connection) {
        let reason = "a DDL may run a second time, because its lost session cannot be ended";
        for table in self.ddl.changes.iter().filter_map(|change| change.tables().pop()) {
            connection.doubts.add(doubt_about(
                table,
                self.record.commit_ts,
                DoubtCause::Definition,
                reason,
            ));
        }
    }

    /// Flags as suspect the tables that the DDL has defined differently from the upstream.
    async fn check_result(&self, connection: &mut Connection) -> Result<(), Error> {
        for change in &self.ddl.changes {
            if let Some(difference) = ddl_result::difference(connection, change).await?
                && let Some(table) = change.tables().pop()
            {
                let reason = format!("after a DDL, the downstream {difference}");
                connection.doubts.add(doubt_about(
                    table,
                    self.record.commit_ts,
                    DoubtCause::Definition,
                    reason,
                ));
            }
        }
        Ok(())
    }

    /// Runs one statement, with retries. Returns false if it was skipped. `unsure` means that the
    /// statement may already have run.
    async fn run_statement(
        &self,
        connection: &mut Connection,
        statement: &DdlStatement,
        mut unsure: bool,
    ) -> Result<bool, Error> {
        let with_statement = |source| Error::statement(&statement.location, &statement.sql, source);
        let mut retries = Retries::default();
        let mut refusals = Refusals::default();
        let marked = if self.kind == DbKind::TiDb {
            MarkedDdl::new(&statement.sql, &self.ddl.changes, self.record.commit_ts)
        } else {
            None
        };
        let mut sql = marked.as_ref().map_or(statement.sql.as_str(), |marked| &marked.sql);
        let ignoring_duplicates = sql.replacen("; INSERT INTO ", "; INSERT IGNORE INTO ", 1);
        loop {
            if unsure && let Some(marked) = &marked {
                match marked.has_run(connection).await {
                    Ok(true) => return Ok(true),
                    Ok(false) => {}
                    Err(error) if classify(&error) == ErrorClass::Permanent => {
                        self.put_in_doubt(
                            connection,
                            "the downstream does not say whether a DDL has run twice",
                        );
                    }
                    Err(error) => {
                        return Err(Error::cannot("read the downstream's DDL jobs")(error));
                    }
                }
            }
            let mut result = match &statement.time_zone {
                Some(zone) => connection.set_time_zone(zone).await,
                None => Ok(0),
            };
            if result.is_ok() && !statement.sql_modes.is_empty() {
                result = connection.add_sql_modes(&statement.sql_modes).await;
            }
            if result.is_ok()
                && let Some(schema) = &statement.default_schema
            {
                result = connection
                    .execute(&format!("USE {}", binlog_sql_client::names::backtick(schema)))
                    .await;
            }
            if result.is_ok() {
                result = connection.execute_ddl(sql).await;
            }
            let Err(error) = result else { return Ok(true) };
            let code = server_code(&error);
            let code_in = |codes: &[u32]| code.is_some_and(|c| codes.contains(&c));
            if code == Some(MULTIPLE_PRIMARY_KEYS)
                && let Some(added) = &statement.primary_key
            {
                let key_columns = read_primary_key(connection, &statement.location).await?;
                if matches!(&key_columns[..], [name] if name == HIDDEN_KEY) {
                    sql = &added.replace_hidden_key;
                    continue;
                }
                let lower_case = |name: &String| name.folded();
                if !key_columns.iter().map(lower_case).eq(added.columns.iter().map(lower_case)) {
                    return Err(with_statement(error));
                }
            }
            // After an exchange without validation, two partitions of the source can hold the same
            // key. The table is already suspect, so keep one of the rows.
            if code == Some(DUPLICATE_ENTRY)
                && self.unchecked_exchange.is_some()
                && sql != ignoring_duplicates
            {
                sql = &ignoring_duplicates;
                continue;
            }
            if statement.creates_view
                && !code_in(&ALREADY_DONE)
                && classify(&error) == ErrorClass::Permanent
            {
                let why = server_message_without_values(&error.to_string()).to_string();
                let reason = format!("the downstream refuses to create this view: {why}");
                connection.doubts.add_at(&statement.location, DoubtCause::View, reason);
                return Ok(false);
            }
            // With `-repair`, the caller quarantines the table instead.
            let awaits_copy =
                connection.doubts.expects_repairs() && !connection.doubts.may_pass(&self.ddl);
            let cannot_recover =
                awaits_copy && !code_in(&ALREADY_DONE) && refuses_recovery(&self.ddl, &error);
            if (code_in(&MISSING_OBJECT) || cannot_recover) && !statement.fallback.is_empty() {
                tracing::warn!(
                    location = %statement.location, statement = statement.sql, %error,
                    "creating a table from its definition, without constraints, expression indexes \
                     and TiDB's table options"
                );
                // Reconnect, to reset the time zone, SQL mode and default database.
                connection.close_session().await;
                let mut have_all_run = true;
                for creation in &statement.fallback {
                    have_all_run &=
                        Box::pin(self.run_statement(connection, creation, unsure)).await?;
                }
                return Ok(have_all_run);
            }
            // Another table has the new name, and must not get the rows of this one.
            let is_name_taken = code == Some(TABLE_EXISTS) && !unsure && self.is_rename();
            if is_name_taken && connection.doubts.may_pass(&self.ddl) {
                return Err(with_statement(error));
            }
            if code_in(&ALREADY_DONE) && !unsure && !only_drops(sql) {
                tracing::warn!(
                    location = %statement.location, statement = statement.sql, %error,
                    "skipped a DDL that does not fit what the downstream has"
                );
                connection.doubts.add_skipped_ddl(&self.ddl);
                return Ok(false);
            }
            let may_have_nothing_to_do = unsure || statement.required_table.is_some();
            if code_in(&ALREADY_DONE) || (may_have_nothing_to_do && code_in(&MISSING_OBJECT)) {
                tracing::warn!(
                    location = %statement.location, statement = statement.sql, %error,
                    "skipped a DDL that is already done"
                );
                return Ok(false);
            }
            // Without its strict mode, TiDB converts values that MySQL refuses in any mode.
            if code_in(&INVALID_JSON) && self.has_table_in_doubt(connection) {
                self.put_in_doubt(
                    connection,
                    "a DDL was skipped, because the downstream cannot convert the values",
                );
                return Ok(false);
            }
            if self.skip_missing_objects && code_in(&MISSING_OBJECT) {
                tracing::warn!(
                    location = %statement.location, statement = statement.sql, %error,
                    "skipped a DDL: the downstream does not have the object that it changes"
                );
                connection.report_not_applied(NotApplied::Ddl);
                self.put_in_doubt(
                    connection,
                    "a DDL was skipped, because the downstream does not have the object that it \
                     changes",
                );
                return Ok(false);
            }
            if classify(&error) == ErrorClass::Permanent || is_refusal(&error) {
                if statement.skip_if_refused {
                    tracing::warn!(
                        location = %statement.location, statement = self.ddl.query, %error,
                        "skipped a DDL that the server does not support"
                    );
                    let location = &statement.location;
                    let why = server_message_without_values(&error.to_string()).to_string();
                    connection.doubts.add_omission(format!(
                        "`{}`.`{}`: the downstream refuses its DDL: {why}",
                        location.schema, location.table
                    ));
                    return Ok(false);
                }
                if code == Some(UNKNOWN_TIME_ZONE) {
                    return Err(Error::Unsupported {
                        location: statement.location.clone(),
                        feature: "the time zone of the statement's session, which converts \
                                  TIMESTAMPs",
                        destination: "this server",
                        advice: "Load the time zone tables with mysql_tzinfo_to_sql, then start \
                                 again",
                        query: shorten_sql(&self.ddl.query),
                    });
                }
                return Err(with_statement(error));
            }
            unsure |= classify(&error) == ErrorClass::ConnectionLost;
            if refusals.record_and_check(&error) {
                let commit_ts = statement.location.commit_ts;
                tracing::error!(
                    location = %statement.location, statement = statement.sql, %error,
                    "the downstream keeps refusing this DDL. If it never accepts it, make the \
                     change by hand, and let a drainer skip it: binlogctl skip -node-id ID \
                     -commit-ts {commit_ts}"
                );
            }
            if !retries.wait(&error).await {
                return Err(with_statement(error));
            }
        }
    }
}

async fn may_find_rows(connection: &mut Connection, query: &str) -> Result<bool, Error> {
    match connection.fetch(query).await {
        Ok(rows) => Ok(!rows.is_empty()),
        // The DDL itself reports a missing table.
        Err(error) if classify(&error) == ErrorClass::Permanent => Ok(true),
        Err(error) => Err(Error::cannot("check the rows of a partition")(error)),
    }
}

/// Error code: the name of a table is taken.
const TABLE_EXISTS: u32 = 1050;
/// Error code: a row has the unique value of another one.
const DUPLICATE_ENTRY: u32 = 1062;
/// Error codes of MySQL: a text is no JSON, or bytes cannot become JSON.
const INVALID_JSON: [u32; 2] = [3140, 3144];

/// Counts consecutive identical errors. TiDB uses error 1105 both for transient faults and for
/// statements that it never accepts, so only repetition tells them apart.
#[derive(Debug, Default)]
struct Refusals {
    message: String,
    count: u32,
}

impl Refusals {
    const UNKNOWN_ERROR: u32 = 1105;
    const LASTING_COUNT: u32 = 4;

    /// Counts an error. Returns true once, when the same error has come several times in a row.
    fn record_and_check(&mut self, error: &sqlx::Error) -> bool {
        let message = error.to_string();
        self.count = if message == self.message { self.count + 1 } else { 1 };
        self.message = message;
        self.count == Self::LASTING_COUNT && server_code(error) == Some(Self::UNKNOWN_ERROR)
    }
}

async fn read_primary_key(
    connection: &mut Connection,
    location: &ErrorLocation,
) -> Result<Vec<String>, Error> {
    let read_error = Error::cannot("read the downstream's primary key");
    let query = definitions::index_parts(&location.schema, &location.table);
    let parts = connection.read(query).await.map_err(read_error)?;
    Ok(parts.into_iter().filter(|part| part.is_primary()).filter_map(|part| part.column).collect())
}

/// Error code: the server does not know the time zone.
const UNKNOWN_TIME_ZONE: u32 = 1298;
