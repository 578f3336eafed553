//! A database's action log records who ran which undo, restore or drill, and the outcome. The log
//! is the table `tidb_binlog_reparo.actions`.

use std::time::Duration;

use binlog_cli::{error_text, new_action_entry};
use binlog_error::Error;
use binlog_error::undo::UndoError;
use binlog_sql_client::{Destination, Session};
use binlog_types::{ActionEntry, ActionResult, ClockHandle, Range, SystemClock, Ts};
use serde_json::{Value, json};

use crate::own_tables::ACTIONS;
use crate::time_base::TimeBase;

/// The timeout for writing one entry.
const LOG_TIMEOUT: Duration = Duration::from_secs(5);
/// The same after a success. Nothing else waits then, and the command may have left the database
/// busy. Without this entry, the command would look as if it was killed.
const SUCCESS_TIMEOUT: Duration = Duration::from_secs(20);

/// What a successful command has changed, for its entry in the log.
#[derive(Clone, Copy, Debug)]
pub struct ActionOutcome {
    /// The restored or undone range.
    pub range: Range,
    /// The number of changed rows.
    pub rows: u64,
    /// A remark on the result. May be empty.
    pub detail: &'static str,
}

/// Logs the command that this process runs. A command that is refused before it changes anything
/// leaves no entry.
#[derive(Debug)]
pub struct ActionLog {
    database: Option<Destination>,
    clock: ClockHandle,
    /// The command's entry. `None` until the command begins to change the database.
    action: Option<ActionEntry>,
    time_base: Option<TimeBase>,
}

impl ActionLog {
    /// Prepares the log for a command that changes `database`. If `database` is `None`, nothing is
    /// logged.
    pub fn new(database: Option<&Destination>) -> Self {
        ActionLog {
            database: database.cloned(),
            clock: SystemClock::handle(),
            action: None,
            time_base: None,
        }
    }

    /// Stores `time_base` in the entry until [`ActionLog::drop_time_base`] is called.
    #[must_use]
    pub fn with_time_base(self, time_base: Option<TimeBase>) -> Self {
        ActionLog { time_base, ..self }
    }

    /// Records that nothing is left to resume, so that the next run resolves relative times against
    /// its own start time.
    pub fn drop_time_base(&mut self) {
        self.time_base = None;
    }

    fn now(&self) -> Ts {
        Ts::compose(self.clock.unix_millis(), 0)
    }

    /// Logs that the command starts changing the database. A failed write is only a warning.
    pub async fn begin(&mut self, range: Range) {
        let Some(database) = &self.database else { return };
        if self.action.is_some() {
            return;
        }
        let mut action = new_action_entry(self.now());
        action.set_range(range);
        if let Err(why) = write(database, &action, self.time_base.as_ref(), LOG_TIMEOUT).await {
            tracing::warn!(
                why,
                "cannot write into the action log of the database; trying again at the end"
            );
        }
        self.action = Some(action);
    }

    /// Logs the command's outcome, or its error.
    ///
    /// # Errors
    /// The reason why the write failed. The command's own result is not affected.
    pub async fn end(
        mut self,
        outcome: Result<ActionOutcome, &anyhow::Error>,
    ) -> Result<(), String> {
        let now = self.now();
        let Some(database) = &self.database else { return Ok(()) };
        let Some(mut action) = self.action.take() else { return Ok(()) };
        let timeout = if outcome.is_ok() { SUCCESS_TIMEOUT } else { LOG_TIMEOUT };
        match outcome {
            Ok(ActionOutcome { range, rows, detail }) => {
                action.set_range(range);
                action.rows = Some(rows);
                action.end(now, ActionResult::Done, detail);
            }
            Err(error) => {
                let is_interrupted =
                    error.chain().any(|cause| cause.downcast_ref().is_some_and(is_interruption));
                let result =
                    if is_interrupted { ActionResult::Interrupted } else { ActionResult::Failed };
                action.end(now, result, &error_text(error));
            }
        }
        write(database, &action, self.time_base.as_ref(), timeout).await
    }
}

fn is_interruption(error: &Error) -> bool {
    matches!(
        error,
        Error::Interrupted { .. }
            | Error::LoadInterrupted
            | Error::CopyInterrupted
            | Error::Undo(UndoError::Signal)
    )
}

/// Inserts or replaces an entry.
async fn write(
    database: &Destination,
    action: &ActionEntry,
    time_base: Option<&TimeBase>,
    timeout: Duration,
) -> Result<(), String> {
    let write = async {
        let mut session = Session::open(database).await?;
        let action = action.shortened();
        let json = match time_base {
            None => serde_json::to_string(&action).unwrap_or_default(),
            Some(time_base) => {
                let mut entry = json!(action);
                time_base.add_to(&mut entry);
                entry.to_string()
            }
        };
        let values = [&action.id, &json].map(|text| session.text_literal(text)).join(", ");
        ACTIONS.create(&mut session).await?;
        ACTIONS.replace(&mut session, &values).await?;
        session.close().await;
        Ok::<_, binlog_sink::Error>(())
    };
    match tokio::time::timeout(timeout, write).await {
        Ok(written) => written.map_err(|error| error_text(&error.into())),
        Err(_) => Err(format!("the database does not answer within {} s", timeout.as_secs())),
    }
}

/// What `reparo actions` shows.
#[derive(Clone, Debug)]
pub struct ActionsSettings {
    /// The database whose log is shown.
    pub database: Destination,
}

/// Reads the action log of a database, oldest entry first. Skips entries that this version cannot
/// parse.
///
/// # Errors
/// If the database cannot be read.
pub async fn actions(settings: &ActionsSettings) -> Result<Vec<ActionEntry>, Error> {
    let database = &settings.database;
    if let Destination::Sqlite(path) = database
        && !path.is_file()
    {
        return Err(Error::Config(format!("{}: there is no such file", path.display())));
    }
    Ok(read(database).await?.into_iter().map(|(action, _)| action).collect())
}

/// Returns the newest entry with all its fields, or null if there is none.
///
/// # Errors
/// If the database cannot be read.
pub async fn last_entry(database: &Destination) -> Result<Value, Error> {
    if matches!(database, Destination::Sqlite(path) if !path.is_file()) {
        return Ok(Value::Null);
    }
    let last = read(database).await?.pop();
    Ok(last.and_then(|(_, text)| text.parse().ok()).unwrap_or_default())
}

/// Returns each entry with its stored text, oldest first.
async fn read(database: &Destination) -> Result<Vec<(ActionEntry, String)>, Error> {
    let read = async {
        let mut session = Session::open(database).await?;
        let rows = ACTIONS.select_column(&mut session, "action", "").await?;
        session.close().await;
        Ok::<_, binlog_sink::Error>(rows)
    };
    let rows = read.await.map_err(|source| Error::ActionLog { source })?;
    let mut actions: Vec<(ActionEntry, String)> = rows
        .into_iter()
        .filter_map(|text| Some((serde_json::from_str(&text).ok()?, text)))
        .collect();
    actions.sort_by_key(|(action, _)| action.time);
    Ok(actions)
}

#[cfg(test)]
mod tests {
    use binlog_sql_client::MySqlDestination;
    use binlog_testkit::SqlServer;
    use binlog_types::CommitTs;

    use super::*;

    fn destination(port: u16) -> Destination {
        Destination::MySql(MySqlDestination {
            host: "127.0.0.1".to_owned(),
            port,
            user: "root".to_owned(),
            ..MySqlDestination::default()
        })
    }

    #[tokio::test]
    #[ignore = "needs a server: ./dev test --all"]
    async fn each_database_has_a_log() {
        let folder = tempfile::tempdir().unwrap();
        let file = Destination::Sqlite(folder.path().join("a.db"));
        drop(Session::open(&file).await.unwrap());
        let servers = SqlServer::both().unwrap();
        let range = Range { after: CommitTs::new(5), through: CommitTs::new(9) };
        for database in servers.iter().map(|server| destination(server.port())).chain([file]) {
            let settings = ActionsSettings { database };
            let database = Some(&settings.database);
            assert_eq!(actions(&settings).await.unwrap(), []);
            // This command is refused.
            ActionLog::new(database)
                .end(Ok(ActionOutcome { range, rows: 0, detail: "" }))
                .await
                .unwrap();
            assert_eq!(actions(&settings).await.unwrap(), []);
            let mut log = ActionLog::new(database);
            log.begin(range).await;
            let started = actions(&settings).await.unwrap();
            assert_eq!(
                (started[0].result, started[0].through),
                (ActionResult::Started, Some(range.through))
            );
            let why = Error::Config("it's \\ \"gone\"".to_owned());
            log.end(Err(&why.into())).await.unwrap();
            let mut log = ActionLog::new(database);
            log.begin(range).await;
            let interrupted = Error::Interrupted { position: range.after, through: range.through };
            log.end(Err(&interrupted.into())).await.unwrap();
            let logged = actions(&settings).await.unwrap();
            let results: Vec<_> = logged.iter().map(|action| action.result).collect();
            assert_eq!(results.len(), 2);
            assert!(
                results.contains(&ActionResult::Failed)
                    && results.contains(&ActionResult::Interrupted)
            );
            assert!(logged.iter().any(|action| action.detail == "it's \\ \"gone\""), "{logged:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_database_does_not_stop_a_command() {
        let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut log = ActionLog::new(Some(&destination(silent.local_addr().unwrap().port())));
        let range = Range { after: CommitTs::new(5), through: CommitTs::new(9) };
        log.begin(range).await;
        let why = log.end(Ok(ActionOutcome { range, rows: 0, detail: "" })).await.unwrap_err();
        assert!(why.contains("does not answer within 20 s"), "{why}");
    }
}
