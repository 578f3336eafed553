//! Attributes a transaction to a user. Binlogs record neither the user nor the statement, but
//! TiDB's slow log records both, along with the start_ts:
//! <https://docs.pingcap.com/tidb/stable/identify-slow-queries/>.
//!
//! Only an exact start_ts match is conclusive. For weaker evidence, the report suggests queries
//! that the user can run.

use std::time::Duration;

use binlog_catalog::names::SqlName as _;
use binlog_runner::Context;
use binlog_sql_client::{Destination, MySqlDestination, Session, literal};
use binlog_types::{RecordId, StartTs};

use crate::statement_text::{one_line, without_values};

/// TiDB reads its log files for each query, which can take long.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The log has TiDB's time at the end of a statement, while a TSO has the time of PD.
const MARGIN_SECONDS: u64 = 60;
const MAX_STATEMENTS: usize = 5;
const MAX_TEXT_CHARS: usize = 1000;

const NOT_LOGGED: &str = "the slow log has no entry. It keeps only slow statements, and shows \
    those of other users only with the PROCESS privilege";

/// Who ran a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Authorship {
    /// The transaction's statements in the slow log. It may also have run faster ones that were not
    /// logged.
    Logged(Vec<LoggedStatement>),
    /// The transaction could not be attributed.
    Unknown {
        /// The reason.
        reason: String,
        /// The queries for TiDB's slow log and for its statement summary.
        queries: Vec<String>,
    },
}

/// An entry of TiDB's slow log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedStatement {
    /// The name of the account.
    pub user: String,
    /// Where the client connected from.
    pub host: String,
    /// The statement on one line, with its values redacted if any masks are set.
    pub statement: String,
    /// The transaction.
    pub start_ts: StartTs,
}

/// Looks up a transaction in the slow log of `context.live`.
pub async fn who_ran(record: RecordId, context: &Context) -> Authorship {
    let search = Search { records: vec![record], table: None, is_ddl: false };
    SlowLog::new(context).find(&search).await
}

/// The transactions, or the DDL, whose author is wanted.
#[derive(Clone, Debug)]
pub(super) struct Search {
    pub(super) records: Vec<RecordId>,
    /// A table that the statements name, as `db.table`.
    pub(super) table: Option<String>,
    /// A DDL job commits in a transaction of TiDB itself, not in the transaction of the user's
    /// statement.
    pub(super) is_ddl: bool,
}

impl Search {
    /// Files of the Go drainer have a small counter in place of the start_ts.
    fn has_start_ts(&self) -> bool {
        !self.is_ddl && self.records.iter().all(|record| record.start_ts.ts().physical() > 0)
    }

    /// An SQL expression for a time before the statements, in any session's time zone.
    fn earliest(&self) -> String {
        let start = |record: &RecordId| match record.start_ts.ts().physical() {
            0 => record.commit_ts.ts().physical(),
            millis => millis,
        };
        let millis = self.records.iter().map(start).min().unwrap_or_default();
        format!("FROM_UNIXTIME({})", (millis / 1000).saturating_sub(MARGIN_SECONDS))
    }

    fn latest(&self) -> String {
        let millis = self.records.iter().map(|record| record.commit_ts.ts().physical()).max();
        format!("FROM_UNIXTIME({})", millis.unwrap_or_default() / 1000 + MARGIN_SECONDS)
    }

    /// Without a range of `time`, TiDB would read only its newest log file.
    fn slow_log_source(&self) -> String {
        let mut sql = format!(
            "information_schema.cluster_slow_query WHERE time BETWEEN {} AND {}",
            self.earliest(),
            self.latest()
        );
        if self.has_start_ts() {
            let ids: Vec<String> = self.records.iter().map(|id| id.start_ts.to_string()).collect();
            sql += &format!(" AND txn_start_ts IN ({})", ids.join(", "));
        } else {
            sql += &format!(" AND LOWER(query) REGEXP '{}'", self.verbs());
        }
        sql
    }

    fn summary_query(&self) -> String {
        let mut sql = format!(
            "SELECT sample_user, exec_count, first_seen, last_seen, digest_text FROM \
             information_schema.cluster_statements_summary_history WHERE last_seen >= {} AND \
             first_seen <= {} AND digest_text REGEXP '^({})'",
            self.earliest(),
            self.latest(),
            self.verbs()
        );
        if let Some(table) = &self.table {
            let name = literal::text(&table.folded());
            sql += &format!(" AND INSTR(table_names, {name})");
        }
        sql + ";"
    }

    fn verbs(&self) -> &'static str {
        if self.is_ddl { "drop|truncate|alter" } else { "update|delete|insert|replace|with" }
    }

    fn unknown(&self, reason: &str) -> Authorship {
        let slow_log = format!("SELECT time, user, host, query FROM {};", self.slow_log_source());
        let queries = vec![slow_log, self.summary_query()];
        Authorship::Unknown { reason: reason.to_owned(), queries }
    }
}

/// The slow log of the server of `-live`. If it cannot be read, the answer says so: the rest of the
/// report is needed all the more.
pub(super) struct SlowLog<'a> {
    context: &'a Context,
    /// The server, or why it is not asked. After a failure it is not asked again.
    server: Result<&'a MySqlDestination, String>,
}

impl<'a> SlowLog<'a> {
    pub(super) fn new(context: &'a Context) -> Self {
        let without_live = || "without -live, the slow log is not read".to_owned();
        SlowLog { context, server: context.live.as_ref().ok_or_else(without_live) }
    }

    pub(super) async fn find(&mut self, search: &Search) -> Authorship {
        if !search.has_start_ts() {
            return search.unknown("the binlog does not have the start_ts of the statement");
        }
        let server = match &self.server {
            Ok(server) => *server,
            Err(reason) => return search.unknown(reason),
        };
        let hides_values = !self.context.masks.is_empty();
        let statements = tokio::select! {
            statements = read(server, search, hides_values) => statements,
            () = tokio::time::sleep(TIMEOUT) => Err(anyhow::anyhow!("no answer in {TIMEOUT:?}")),
            () = self.context.stopped() => Err(anyhow::anyhow!("interrupted")),
        };
        match statements {
            Ok(statements) if statements.is_empty() => search.unknown(NOT_LOGGED),
            Ok(statements) => Authorship::Logged(statements),
            Err(error) => {
                let reason = format!("the slow log cannot be read: {error:#}");
                self.server = Err(reason.clone());
                search.unknown(&reason)
            }
        }
    }
}

async fn read(
    server: &MySqlDestination,
    search: &Search,
    hides_values: bool,
) -> anyhow::Result<Vec<LoggedStatement>> {
    let mut session = Session::open(&Destination::MySql(server.clone())).await?;
    anyhow::ensure!(session.is_tidb(), "{server} is not a TiDB");
    // Somebody who reads the old rows AS OF this start_ts is logged with it, too. But only the
    // transaction itself can write or lock keys, so only these entries prove an author.
    let sql = format!(
        "SELECT CAST(txn_start_ts AS CHAR), user, host, prev_stmt, query FROM {} AND succ AND \
         (write_keys > 0 OR lockkeys_time > 0 OR LOWER(query) REGEXP '^(update|delete)') \
         ORDER BY query_time DESC LIMIT {MAX_STATEMENTS}",
        search.slow_log_source()
    );
    let rows = session.fetch_texts(&sql).await?;
    session.close().await;
    rows.into_iter().map(|row| logged_statement(row, hides_values)).collect()
}

fn logged_statement(
    row: Vec<Option<String>>,
    hides_values: bool,
) -> anyhow::Result<LoggedStatement> {
    let texts: Vec<String> = row.into_iter().map(Option::unwrap_or_default).collect();
    let [start_ts, user, host, before_commit, query] = &texts[..] else {
        anyhow::bail!("an entry has {} columns", texts.len());
    };
    let shown = |sql: &String| {
        let sql = sql.trim_end_matches(';');
        if hides_values { without_values(sql) } else { sql.to_owned() }
    };
    let statements = [before_commit, query].into_iter().filter(|sql| !sql.is_empty());
    let statement = statements.map(shown).collect::<Vec<_>>().join("; ");
    Ok(LoggedStatement {
        user: one_line(user, MAX_TEXT_CHARS),
        host: one_line(host, MAX_TEXT_CHARS),
        statement: one_line(&statement, MAX_TEXT_CHARS),
        start_ts: StartTs::new(start_ts.parse()?),
    })
}
