//! Reads the commands of an authenticated client, and passes its statements to the session:
//! <https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_command_phase.html>.

use std::io;
use std::sync::Arc;

use binlog_catalog::sql::backtick;
use binlog_formats::mysql_binlog::event::put_counted;
use binlog_mysql_query::charset::{Charset, Collation};
use binlog_mysql_query::result::{Column, Type, Value, collation};
use binlog_mysql_query::tree::{Show, ShowFilter, ShowKind, Statement, TableName};
use binlog_mysql_query::{SqlError, parse};
use bytes::BufMut as _;
use tokio::time::timeout;

use super::cursor::Cursor;
use super::login::Login;
use super::prepared::{Execution, PreparedStatement, PreparedStatements};
use super::reply::{NULL, Reply, ResultsCharset, RowFormat};
use super::server::Server;
use super::session::Session;
use super::wire::{CommandError, Fields, MAX_COMMAND_BYTES, Wire, command, status};
use super::{dump, processes};
use crate::clients::{Activity, Client};

/// How much of a statement the list of clients has.
const MAX_SHOWN_BYTES: usize = 1024;

pub(super) struct Connection<'a> {
    server: &'a Server,
    client: &'a Arc<Client>,
    wire: &'a mut Wire,
    login: Login,
    session: Session<'a>,
    prepared: PreparedStatements,
}

/// How a statement has ended.
struct Outcome {
    /// Whether it has begun a result set.
    has_columns: bool,
    result: Result<(), CommandError>,
}

impl<'a> Connection<'a> {
    /// Begins the session, and ends the login with OK.
    pub(super) async fn open(
        server: &'a Server,
        client: &'a Arc<Client>,
        wire: &'a mut Wire,
        login: Login,
    ) -> Result<Self, CommandError> {
        let session = Session::new(server, Arc::clone(client), login.collation);
        let database = login.database.clone();
        let prepared = PreparedStatements::default();
        let mut connection = Connection { server, client, wire, login, session, prepared };
        connection.answer(&database.map_or(Statement::Empty, Statement::Use), 0).await?;
        Ok(connection)
    }

    /// Answers commands until the connection must be closed. The last packets may still be unsent.
    pub(super) async fn run(mut self) -> io::Result<()> {
        loop {
            self.client.begin(Activity::Idle);
            let idle_limit = self.session.variables().wait_timeout();
            let next = timeout(idle_limit, self.wire.exchange(MAX_COMMAND_BYTES));
            let Some(packet) = self.client.killed.run_until_cancelled(next).await else {
                return Ok(());
            };
            let packet = match packet? {
                Ok(packet) => packet,
                Err(error) => return self.refuse(error),
            };
            match packet.first().copied().unwrap_or_default() {
                command::QUIT => return Ok(()),
                code @ (dump::BY_POSITION | dump::BY_GTID) => {
                    self.client.begin(Activity::Dump { by_gtid: code == dump::BY_GTID });
                    let dump = self.session.dump(self.wire, &packet);
                    if let Err(error) = self.client.interruptible(dump).await {
                        return self.refuse(error);
                    }
                }
                command::CHANGE_USER => {
                    if let Err(error) = self.change_user(Fields(&packet[1..])).await {
                        return self.refuse(error);
                    }
                }
                code => {
                    let fields = Fields(packet.get(1..).unwrap_or_default());
                    self.command(code, fields).await.or_else(|error| self.refuse(error))?;
                }
            }
        }
    }

    fn refuse(&mut self, error: CommandError) -> io::Result<()> {
        let error = error.for_client()?;
        self.server.context.clients.note_refusal(self.client, &error);
        self.session.note_error(error.code, &error.message);
        let charset = self.results_charset().for_names();
        self.wire.out.error(&error, charset);
        Ok(())
    }

    /// Answers a command after whose error the connection goes on.
    async fn command(&mut self, code: u8, mut fields: Fields<'_>) -> Result<(), CommandError> {
        let unknown = || SqlError::new(1047, "Unknown command").into();
        match code {
            command::QUERY => self.query(fields.0).await?,
            command::PING => self.wire.out.ok(),
            command::INIT_DB if fields.0.is_empty() => return Err(SqlError::no_database().into()),
            command::INIT_DB => {
                let database = self.client_charset().decode_name(fields.0)?;
                self.begin_statement(format!("USE {}", self.shown_text(fields.0)));
                self.answer(&Statement::Use(database), 0).await?;
            }
            command::FIELD_LIST => self.list_fields(fields).await?,
            command::STATISTICS => {
                self.wire.out.add(|out| out.extend(processes::statistics(self.server).bytes()));
            }
            command::PROCESS_KILL => {
                processes::kill(self.server, fields.u32()?.into(), false)?;
                self.wire.out.ok();
            }
            command::REGISTER_REPLICA => {
                self.client.register(processes::parse_registration(fields)?);
                self.wire.out.ok();
            }
            command::SET_OPTION => {
                self.login.allows_several_statements = match fields.u16()? {
                    0 => true,
                    1 => false,
                    _ => return Err(unknown()),
                };
                self.wire.out.eof();
            }
            command::RESET_CONNECTION => {
                // MySQL, too, forgets the character set of the login.
                let database = self.session.database().map(str::to_owned);
                self.reset(Collation::DEFAULT, database).await?;
            }
            command::PREPARE => self.prepare(fields.0).await?,
            command::EXECUTE => self.execute(fields).await?,
            command::FETCH => self.fetch(fields.u32()?, fields.u32()?)?,
            command::SEND_LONG_DATA => {
                self.prepared.add_long_data(fields.u32()?, fields.u16()?.into(), fields.0);
            }
            command::RESET_STATEMENT => {
                self.prepared.get(fields.u32()?)?.reset();
                self.wire.out.ok();
            }
            command::CLOSE_STATEMENT => self.prepared.close(fields.u32()?),
            _ => return Err(unknown()),
        }
        Ok(())
    }

    fn client_charset(&self) -> Charset {
        self.session.variables().client_charset()
    }

    fn results_charset(&self) -> ResultsCharset {
        ResultsCharset(self.session.variables().results_collation())
    }

    fn mode(&self) -> parse::Mode {
        parse::Mode::new(self.session.variables().sql_mode(), self.client_charset())
    }

    fn shown_text(&self, sql: &[u8]) -> String {
        let start = &sql[..sql.len().min(MAX_SHOWN_BYTES)];
        let text = self.client_charset().decode(start);
        text.unwrap_or_else(|| String::from_utf8_lossy(start)).into_owned()
    }

    fn begin_statement(&self, shown_text: String) {
        self.server.context.clients.count_statement();
        self.client.begin(Activity::Query(shown_text));
    }

    async fn change_user(&mut self, fields: Fields<'_>) -> Result<(), CommandError> {
        self.login.change_user(self.wire, fields, &self.server.settings).await?;
        self.reset(self.login.collation, self.login.database.clone()).await
    }

    async fn reset(
        &mut self,
        collation: Collation,
        database: Option<String>,
    ) -> Result<(), CommandError> {
        self.client.begin(Activity::Idle);
        self.prepared.close_all();
        self.session = Session::new(self.server, Arc::clone(self.client), collation);
        self.answer(&database.map_or(Statement::Empty, Statement::Use), 0).await
    }

    async fn query(&mut self, sql: &[u8]) -> Result<(), CommandError> {
        self.begin_statement(self.shown_text(sql));
        if !self.login.allows_several_statements {
            let statement = parse::statement(sql, self.mode())?;
            return self.answer(&statement, 0).await;
        }
        let mut statements = parse::Statements::new(sql);
        loop {
            // A statement can change how the next one is read.
            let statement = statements.next(self.mode())?;
            if !statements.has_more() {
                return self.answer(&statement, 0).await;
            }
            self.answer(&statement, status::MORE_RESULTS).await?;
            tokio::task::yield_now().await;
        }
    }

    /// Runs a statement, with rows as text. Its answer gets the status `flags`.
    async fn answer(&mut self, statement: &Statement, flags: u16) -> Result<(), CommandError> {
        let outcome = self.run_statement(statement, RowFormat::Text { flags }).await;
        self.end_result(outcome, flags)
    }

    async fn run_statement(&mut self, statement: &Statement, format: RowFormat<'_>) -> Outcome {
        let charset = self.results_charset();
        self.wire.out.warnings = 0;
        let mut reply = Reply::new(self.wire, charset, format);
        let work = self.session.execute(statement, &mut reply);
        let result = self.client.interruptible(work).await;
        let has_columns = reply.has_columns();
        let flag = |is_set: bool, flag: u16| if is_set { flag } else { 0 };
        self.wire.out.status = flag(self.session.is_in_transaction(), status::IN_TRANSACTION)
            | flag(self.session.variables().autocommit(), status::AUTOCOMMIT)
            | flag(self.mode().no_backslash_escapes, status::NO_BACKSLASH_ESCAPES);
        self.wire.out.warnings = self.session.warning_count();
        self.wire.write_timeout = self.session.variables().net_write_timeout();
        self.client.set_database(self.session.database());
        Outcome { has_columns, result }
    }

    fn end_result(&mut self, outcome: Outcome, flags: u16) -> Result<(), CommandError> {
        outcome.result?;
        if outcome.has_columns {
            self.wire.out.eof_with(flags);
        } else {
            self.wire.out.ok_with(flags);
        }
        Ok(())
    }

    async fn describe(&mut self, statement: &Statement) -> Result<Vec<Column>, CommandError> {
        self.client.interruptible(self.session.describe(statement)).await
    }

    /// Sends the columns of a table whose names match a pattern, each with its default value.
    async fn list_fields(&mut self, mut fields: Fields<'_>) -> Result<(), CommandError> {
        let table = self.client_charset().decode_name(fields.zero_terminated_string())?;
        let pattern = self.client_charset().decode_name(fields.zero_terminated_string())?;
        let sql = format!("SELECT * FROM {}", backtick(&table));
        self.begin_statement(self.shown_text(sql.as_bytes()));
        let columns = self.describe(&Statement::Query(parse::query(&sql)?.into())).await?;
        let show = Show {
            kind: ShowKind::Columns {
                table: TableName { database: None, name: table },
                full: false,
            },
            filter: (!pattern.is_empty()).then_some(ShowFilter::Like(pattern)),
        };
        let matching = self.client.interruptible(self.session.show_rows(&show)).await?;
        let charset = self.results_charset();
        for row in matching.rows {
            if let [Value::Text(name), _type, _null, _key, default, _extra] = &row[..]
                && let Some(column) = columns.iter().find(|column| column.name == *name)
            {
                self.wire.out.add(|out| {
                    charset.put_definition(out, column);
                    match default.text() {
                        Some(text) => put_counted(out, &charset.for_names().encode_lossy(&text)),
                        None => out.push(NULL),
                    }
                });
            }
        }
        self.wire.out.eof();
        Ok(())
    }

    async fn prepare(&mut self, sql: &[u8]) -> Result<(), CommandError> {
        self.begin_statement(self.shown_text(sql));
        let parsed = parse::Prepared::new(sql, self.mode())?;
        let parameter_count = u16::try_from(parsed.parameters()).map_err(|_| {
            SqlError::new(1390, "Prepared statement contains too many placeholders")
        })?;
        let columns = self.describe(&parsed.unbound()?).await?;
        let column_count =
            u16::try_from(columns.len()).map_err(|_| SqlError::new(1117, "Too many columns"))?;
        let mut statement = PreparedStatement::new(parsed, sql.len(), self.shown_text(sql));
        statement.database = self.session.database().map(str::to_owned);
        let id = self.prepared.add(statement)?;
        let charset = self.results_charset();
        let out = &mut self.wire.out;
        out.add(|out| {
            out.push(0);
            out.put_u32_le(id);
            out.put_u16_le(column_count);
            out.put_u16_le(parameter_count);
            // A filler, and no warnings.
            out.extend([0; 3]);
        });
        // A parameter has the type with which it is bound.
        let parameter = Column::new("?", Type::varchar(0, collation::BINARY));
        for definitions in [vec![parameter; parameter_count.into()], columns] {
            for column in &definitions {
                out.add(|out| charset.put_definition(out, column));
            }
            if !definitions.is_empty() {
                out.eof();
            }
        }
        Ok(())
    }

    async fn execute(&mut self, mut fields: Fields<'_>) -> Result<(), CommandError> {
        let id = fields.u32()?;
        let shown_text = self.prepared.get(id)?.shown_text.clone();
        self.begin_statement(shown_text);
        let charset = self.client_charset();
        let Execution { statement, wants_cursor } = self.prepared.get(id)?.bind(fields, charset)?;
        let mut cursor = Cursor::new(id, self.prepared.room());
        let format = if wants_cursor { RowFormat::Cursor(&mut cursor) } else { RowFormat::Binary };
        let current = self.session.replace_database(self.prepared.get(id)?.database.clone());
        let outcome = self.run_statement(&statement, format).await;
        if !matches!(statement, Statement::Use(_)) || outcome.result.is_err() {
            self.client.set_database(current.as_deref());
            self.session.replace_database(current);
        }
        if !(wants_cursor && outcome.has_columns) {
            return self.end_result(outcome, 0);
        }
        cursor.error = outcome.result.err().map(CommandError::for_client).transpose()?;
        self.prepared.get(id)?.cursor = cursor.answer(&mut self.wire.out)?;
        Ok(())
    }

    fn fetch(&mut self, id: u32, count: u32) -> Result<(), SqlError> {
        let closed = || SqlError::new(1421, format!("The statement ({id}) has no open cursor."));
        let statement = self.prepared.get(id)?;
        let mut cursor = statement.cursor.take().ok_or_else(closed)?;
        cursor.wanted = Some(count);
        statement.cursor = cursor.answer(&mut self.wire.out)?;
        Ok(())
    }
}
