//! Answers the commands of one client.
//!
//! A session takes a [`Snapshot`] when it first locks, begins a transaction, reads a table, or asks
//! for the binlog position. During a lock or a transaction, the snapshot is fixed. At other times,
//! reads use the snapshot whose position the client was told last.

use std::io;
use std::time::Duration;

use binlog_catalog::internals::Cursor;
use binlog_formats::mysql_binlog::{FileReader, Point, file_name, file_numbers};
use tokio::time::timeout;

use super::dump;
use super::relation::Relation;
use super::server::Server;
use super::snapshot::{Snapshot, Tables};
use super::statement::{Select, take_value, tokenize};
use super::variables::Variables;
use super::wire::{AUTOCOMMIT, CommandError, IN_TRANSACTION, Wire};

const MAX_PACKET_BYTES: usize = 1 << 20;
/// An idle session is closed after this time, because it may be holding TiKV's GC.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3600);
const MIN_HEARTBEAT: Duration = Duration::from_millis(10);

const QUIT: u8 = 0x01;
const INIT_DB: u8 = 0x02;
const QUERY: u8 = 0x03;
const PING: u8 = 0x0e;
const REGISTER_REPLICA: u8 = 0x15;

/// Why a statement needs the session's snapshot.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SnapshotUse {
    /// To read tables. Keeps the current snapshot.
    Read,
    /// To begin a transaction, or to take a lock. Renews the snapshot.
    Begin,
    /// To report the binlog position. Renews the snapshot, even while the source is down.
    Position,
}

pub(super) struct Session<'a> {
    server: &'a Server,
    variables: Variables,
    snapshot: Option<Snapshot>,
    is_locked: bool,
    is_in_transaction: bool,
}

impl<'a> Session<'a> {
    pub(super) fn new(server: &'a Server, id: u32, database: &str) -> Self {
        let mut variables = Variables::new();
        variables.put("connection_id()", id);
        for name in ["user()", "current_user()"] {
            variables.put(name, format!("{}@%", server.settings.user));
        }
        if !database.is_empty() {
            variables.put("database()", database);
        }
        Session { server, variables, snapshot: None, is_locked: false, is_in_transaction: false }
    }

    pub(super) async fn run(mut self, wire: &mut Wire) -> io::Result<()> {
        self.reply_ok(wire);
        loop {
            let packet = timeout(IDLE_TIMEOUT, wire.exchange(MAX_PACKET_BYTES)).await??;
            let text = String::from_utf8_lossy(packet.get(1..).unwrap_or_default());
            let result = match packet.first().copied().unwrap_or(QUIT) {
                QUIT => return Ok(()),
                QUERY => self.query(wire, &text).await,
                INIT_DB => {
                    self.query(wire, &format!("USE {}", binlog_catalog::sql::backtick(&text))).await
                }
                PING | REGISTER_REPLICA => self.query(wire, "").await,
                dump::BY_POSITION | dump::BY_GTID => self.dump(wire, &packet).await,
                _ => Err(CommandError::Reply(1047, "Unknown command".to_owned())),
            };
            if let Some(snapshot) = &mut self.snapshot {
                snapshot.release_if_unused(IDLE_TIMEOUT);
            }
            match result {
                Ok(()) => {}
                Err(CommandError::Io(error)) => return Err(error),
                Err(CommandError::Reply(code, message)) => {
                    tracing::debug!(
                        code,
                        message,
                        statement = binlog_database::shorten_sql(&text),
                        "refused a command of a client"
                    );
                    wire.out.error(code, &message);
                }
            }
        }
    }

    fn autocommits(&self) -> bool {
        self.variables.text("autocommit") == "ON"
    }

    fn reply_ok(&self, wire: &mut Wire) {
        let autocommit = if self.autocommits() { AUTOCOMMIT } else { 0 };
        let in_transaction = if self.is_in_transaction { IN_TRANSACTION } else { 0 };
        wire.out.status = autocommit | in_transaction;
        wire.out.ok();
    }

    async fn dump(&mut self, wire: &mut Wire, packet: &[u8]) -> Result<(), CommandError> {
        let refuse = |why: &str| CommandError::Reply(1236, why.to_owned());
        let request = dump::Request::parse(packet)
            .ok_or_else(|| refuse("the request is malformed, or has tagged GTIDs"))?;
        let user_variable = |name: &str| {
            ["source", "master"]
                .iter()
                .find_map(|word| self.variables.0.get(&format!("@{word}_{name}")))
        };
        let checksum = user_variable("binlog_checksum")
            .ok_or_else(|| refuse("events have checksums: set @source_binlog_checksum"))?;
        let nanos = user_variable("heartbeat_period")
            .and_then(|text| text.parse().ok())
            .filter(|nanos| *nanos > 0);
        let heartbeat = nanos.map(|nanos| Duration::from_nanos(nanos).max(MIN_HEARTBEAT));
        let options =
            dump::ClientOptions { has_checksum: checksum.eq_ignore_ascii_case("CRC32"), heartbeat };
        self.snapshot = None;
        dump::run(
            wire,
            &self.server.dir,
            self.server.context.binlog_tail.subscribe(),
            request,
            options,
        )
        .await
    }

    /// Returns the session's snapshot, and takes one if there is none. Never renews the snapshot
    /// during a lock or a transaction.
    async fn snapshot(&mut self, purpose: SnapshotUse) -> Result<&mut Snapshot, CommandError> {
        if purpose != SnapshotUse::Read && !self.is_locked && !self.is_in_transaction {
            self.snapshot = None;
        }
        let snapshot = match self.snapshot.take() {
            Some(snapshot) => snapshot,
            None if purpose == SnapshotUse::Position => {
                Box::pin(Snapshot::at_end_of_files(self.server)).await?
            }
            None => Box::pin(Snapshot::for_reading(self.server)).await?,
        };
        self.is_in_transaction |= !self.autocommits();
        Ok(self.snapshot.insert(snapshot))
    }

    async fn tables(&mut self) -> Result<&mut Tables, CommandError> {
        let server = self.server;
        let snapshot = self.snapshot(SnapshotUse::Read).await?;
        Ok(Box::pin(snapshot.tables(server)).await?)
    }

    async fn report_position(&mut self) -> Result<Point, CommandError> {
        let snapshot = self.snapshot(SnapshotUse::Position).await?;
        snapshot.is_reported = true;
        Ok(snapshot.point.clone())
    }

    async fn query(&mut self, wire: &mut Wire, sql: &str) -> Result<(), CommandError> {
        let words = tokenize(sql)?;
        let mut words = Cursor::new(&words);
        if words.take("select") {
            return self.select(wire, words).await;
        } else if words.take("show") {
            let answer = self.show(words).await?;
            answer.send(&mut wire.out);
            return Ok(());
        } else if words.take("set") {
            let was_manual = !self.autocommits();
            self.variables.set(words)?;
            // Turning autocommit on ends the transaction.
            if was_manual && self.autocommits() {
                self.is_in_transaction = false;
            }
        } else if words.take("use") {
            self.variables.put(
                "database()",
                take_value(&mut words).unwrap_or_default().chars().take(64).collect::<String>(),
            );
        } else if words.take_any(&["begin", "start transaction"]) && !words.has_ahead("timestamp") {
            self.is_in_transaction = false;
            self.snapshot(SnapshotUse::Begin).await?;
            self.is_in_transaction = true;
        } else if words.take_any(&["lock tables", "lock table"])
            || (words.rest().last().is_some_and(|word| word.is_word("lock")) && words.take("flush"))
        {
            // This is LOCK TABLES, or FLUSH TABLES WITH READ LOCK. It only fixes the snapshot.
            self.snapshot(SnapshotUse::Begin).await?;
            self.is_locked = true;
        } else if words.take("unlock") {
            self.is_locked = false;
        } else if words.is_at_end()
            || words.take_any(&[
                "savepoint",
                "release savepoint",
                "rollback to",
                "flush tables",
                "flush local tables",
                "flush no_write_to_binlog tables",
            ])
        {
            // These change nothing in a session that only reads.
        } else if words.take_any(&["commit", "rollback"]) {
            self.is_in_transaction = false;
            // Keep a snapshot whose position the client knows: Debezium asks for the position,
            // commits, and then reads the tables.
            let is_reported = self.snapshot.as_ref().is_some_and(|snapshot| snapshot.is_reported);
            if !self.is_locked && !is_reported {
                self.snapshot = None;
            }
        } else {
            return Err(CommandError::Reply(
                1290,
                "the drainer is read-only, so it cannot execute this statement".to_owned(),
            ));
        }
        self.reply_ok(wire);
        Ok(())
    }

    /// Updates the variables that change over time. Computes a GTID set only if the statement in
    /// `words` mentions it.
    async fn refresh_variables(&mut self, words: Cursor<'_>) -> Result<(), CommandError> {
        let context = &self.server.context;
        let mentions =
            |name| words.rest().iter().any(|word| word.text.to_lowercase().contains(name));
        let tail = context.binlog_tail.borrow().clone();
        self.variables.put("server_uuid", tail.uuid);
        self.variables.put("server_id", tail.server_id);
        self.variables.put("unix_timestamp()", context.clock.unix_millis() / 1000);
        if mentions("gtid_executed") {
            let gtids = self.report_position().await?.gtids;
            self.variables.put("gtid_executed", gtids);
        }
        if mentions("gtid_purged") {
            let oldest = file_numbers(&self.server.dir)?.first().copied().unwrap_or_default();
            let (_, first_point) =
                FileReader::at_first_group(&self.server.dir, oldest, tail.end.position)?;
            self.variables.put("gtid_purged", first_point.gtids);
        }
        Ok(())
    }

    async fn select(&mut self, wire: &mut Wire, words: Cursor<'_>) -> Result<(), CommandError> {
        const EMPTY_TABLES: [&str; 7] =
            ["files", "column_statistics", "triggers", "routines", "events", "views", "libraries"];
        let select = Select::parse(words, self.variables.text("database()"))?;
        let relation = match select.table.as_ref().map(|name| (name, name.key())) {
            None => Relation::new("dual", [[0]]),
            Some((name, key)) if key.database != "information_schema" => {
                let time_zone = self.variables.text("time_zone").to_owned();
                return Box::pin(self.tables().await?.select(wire, name, &select, &time_zone))
                    .await;
            }
            Some((_, key)) if EMPTY_TABLES.contains(&key.table.as_str()) => {
                Relation::empty("NAME").send(&mut wire.out);
                return Ok(());
            }
            Some((_, key)) => self.tables().await?.catalog.information_schema_table(&key.table)?,
        };
        self.refresh_variables(words).await?;
        let answer =
            relation.select(select.list, select.clauses, |name| self.variables.value(name)).await?;
        answer.send(&mut wire.out);
        Ok(())
    }

    async fn show(&mut self, mut words: Cursor<'_>) -> Result<Relation, CommandError> {
        words.take_any(&["global", "session"]);
        let relation = if words.take_any(&["master status", "binary log status"]) {
            let Point { position, gtids, .. } = self.report_position().await?;
            let row = [
                file_name(position.file),
                position.offset.to_string(),
                String::new(),
                String::new(),
                gtids.to_string(),
            ];
            Relation::new("File,Position,Binlog_Do_DB,Binlog_Ignore_DB,Executed_Gtid_Set", [row])
        } else if words.take_any(&["binary logs", "master logs"]) {
            self.binary_logs()?
        } else if words.take("variables") {
            self.refresh_variables(words).await?;
            Relation::new(
                "Variable_name,Value",
                self.variables
                    .0
                    .iter()
                    .filter(|(name, _)| !name.contains(['@', '(']))
                    .map(|(name, value)| [name, value]),
            )
        } else if words.take("grants") {
            let user = binlog_catalog::sql::backtick(&self.server.settings.user);
            let grant = format!(
                "GRANT SELECT, RELOAD, SHOW DATABASES, LOCK TABLES, REPLICATION SLAVE, REPLICATION \
                 CLIENT ON *.* TO {user}@`%`"
            );
            return Ok(Relation::new("Grants", [[grant]]));
        } else if words.take_any(&[
            "status",
            "warnings",
            "triggers",
            "events",
            "function status",
            "procedure status",
            "slave",
            "replica",
            "replicas",
        ]) {
            return Ok(Relation::empty("Name,Value"));
        } else {
            let database = self.variables.text("database()").to_owned();
            self.tables().await?.catalog.show(&mut words, &database)?
        };
        match words.peek() {
            None => Ok(relation),
            Some(_) if words.take("like") => {
                relation.like(&take_value(&mut words).unwrap_or_default())
            }
            Some(word) if word.is_word("where") => {
                relation.select(Cursor::new(&[]), words, |name| self.variables.value(name)).await
            }
            Some(_) => Err(CommandError::unsupported("this SHOW")),
        }
    }

    /// Answers SHOW BINARY LOGS.
    fn binary_logs(&self) -> io::Result<Relation> {
        let dir = &self.server.dir;
        let end = self.server.context.binlog_tail.borrow().end.position;
        let row = |file: u64| {
            let size = if file == end.file {
                end.offset
            } else {
                dir.join(file_name(file)).metadata().ok()?.len()
            };
            (file <= end.file).then(|| [file_name(file), size.to_string(), "No".to_owned()])
        };
        Ok(Relation::new(
            "Log_name,File_size,Encrypted",
            file_numbers(dir)?.into_iter().filter_map(row),
        ))
    }
}
