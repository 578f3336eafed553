//! The system variables and user variables of a session, and SET.
//!
//! **Invariant:** a setting that would change a result is either honored or rejected, never
//! silently ignored.

mod kind;
mod known;
mod sql_mode;
#[cfg(test)]
mod tests;
mod user;

use std::collections::BTreeMap;
use std::time::Duration;

use binlog_formats::mysql_binlog::event::SERVER_VERSION;
use binlog_sql_client::literal;
use jiff::tz::TimeZone;

use self::kind::{charset_named, collation_named, wrong_value};
use self::known::{Access, KNOWN, Known};
use self::user::UserVariables;
use crate::charset::{Charset, Collation};
use crate::context::time_zone;
use crate::error::{SqlError, SqlResult};
use crate::result::{Constant, Value};
use crate::tree::{Expr, Scope, Set, Variable};

/// Two variables that change together.
struct Pair {
    charset: &'static str,
    collation: &'static str,
}

const CONNECTION: Pair =
    Pair { charset: "character_set_connection", collation: "collation_connection" };
const DATABASE: Pair = Pair { charset: "character_set_database", collation: "collation_database" };
const SERVER: Pair = Pair { charset: "character_set_server", collation: "collation_server" };
const CLIENT_CHARSETS: [&str; 2] = ["character_set_client", "character_set_results"];

/// The variables of one session. All names are in lower case, without `@`.
#[derive(Clone, Debug)]
pub struct Variables {
    /// The values that [`Variables::put`] has given in place of the defaults.
    server: BTreeMap<&'static str, Value>,
    /// The values that the session has set.
    session: BTreeMap<&'static str, Value>,
    user: UserVariables,
    /// `character_set_results` shows only its character set.
    results_collation: Option<Collation>,
}

impl Variables {
    /// Returns the variables of a client whose handshake named `collation`.
    pub fn new(collation: Collation) -> Self {
        let mut variables = Variables {
            server: BTreeMap::new(),
            session: CLIENT_CHARSETS.map(|name| (name, collation.charset.name().into())).into(),
            user: UserVariables::default(),
            results_collation: Some(collation),
        };
        variables.put("version", SERVER_VERSION);
        variables.put("version_compile_machine", std::env::consts::ARCH);
        variables.set_pair(&CONNECTION, collation);
        variables
    }

    /// Supplies a value that only the drainer knows, such as `server_uuid`.
    pub fn put(&mut self, name: &'static str, value: impl Into<Value>) {
        debug_assert!(KNOWN.contains_key(name), "system.txt lacks {name}");
        self.server.insert(name, value.into());
    }

    /// Records the collation of the database that USE has selected.
    pub fn use_database(&mut self, collation: Collation) {
        self.set_pair(&DATABASE, collation);
    }

    /// Returns a variable as a SELECT shows it.
    pub fn get(&self, variable: &Variable) -> SqlResult<Constant> {
        match variable {
            Variable::User(name) => Ok(self.user.get(name)),
            Variable::System { scope, name } => {
                let known = Known::named(name)?;
                let scope = scope.or(known.only_scope).unwrap_or(Scope::Session);
                known.expect_scope(scope)?;
                let value = self.value(known, scope).clone();
                Ok(Constant { value, ty: known.kind.result_type() })
            }
        }
    }

    /// Returns the value of a user variable.
    pub fn user(&self, name: &str) -> Value {
        self.user.get(name).value
    }

    /// Returns the names and values of SHOW VARIABLES.
    pub(crate) fn shown(&self, scope: Scope) -> BTreeMap<&'static str, String> {
        KNOWN
            .values()
            .filter(|known| scope == Scope::Session || known.only_scope != Some(Scope::Session))
            .map(|known| (known.name, known.kind.shown(self.value(known, scope))))
            .collect()
    }

    fn value<'a>(&'a self, known: &'a Known, scope: Scope) -> &'a Value {
        let own = self.session.get(known.name).filter(|_| scope == Scope::Session);
        own.or(self.server.get(known.name)).unwrap_or(&known.default)
    }
}

/// SET.
impl Variables {
    /// Executes a SET, atomically. As in MySQL, each expression sees the variables as they were
    /// before the statement.
    pub fn set(
        &mut self,
        elements: &[Set],
        evaluate: impl Fn(&Expr, &Variables) -> SqlResult<Constant>,
    ) -> SqlResult<()> {
        let mut changed = self.clone();
        for element in elements {
            changed.apply(element, |expr| evaluate(expr, self))?;
        }
        *self = changed;
        Ok(())
    }

    fn apply(
        &mut self,
        element: &Set,
        evaluate: impl Fn(&Expr) -> SqlResult<Constant>,
    ) -> SqlResult<()> {
        match element {
            Set::Variable { variable: Variable::User(name), value } => {
                let expr = value.as_ref().ok_or_else(|| SqlError::syntax("unexpected DEFAULT"))?;
                self.user.set(name, evaluate(expr)?)?;
            }
            Set::Variable { variable: Variable::System { scope, name }, value } => {
                if *scope == Some(Scope::Global) {
                    return Err(SqlError::read_only());
                }
                let constant = value.as_ref().map(evaluate).transpose()?;
                self.assign(name, constant.map(|constant| constant.value))?;
            }
            Set::Names { charset, collation } => {
                self.assign_client_charsets(charset.as_deref())?;
                let of_server = self.value(&KNOWN[SERVER.collation], Scope::Global).text();
                let name =
                    collation.as_deref().or(of_server.as_deref().filter(|_| charset.is_none()));
                let charset = self.client_charset();
                let collation = name.map_or(Ok(charset.default_collation()), collation_named)?;
                if collation.charset != charset {
                    let message = format!(
                        "COLLATION '{}' is not valid for CHARACTER SET '{}'",
                        collation.name,
                        charset.name()
                    );
                    return Err(SqlError::new(1253, message));
                }
                self.set_pair(&CONNECTION, collation);
                self.results_collation = Some(collation);
            }
            Set::CharacterSet(charset) => {
                self.assign_client_charsets(charset.as_deref())?;
                self.set_pair(&CONNECTION, collation_named(self.text(DATABASE.collation))?);
            }
            // No variable shows this. The session applies it.
            Set::NextTransaction { .. } => {}
        }
        Ok(())
    }

    fn assign_client_charsets(&mut self, charset: Option<&str>) -> SqlResult<()> {
        CLIENT_CHARSETS.iter().try_for_each(|name| self.assign(name, charset.map(Value::from)))
    }

    /// Sets a system variable. `None` is DEFAULT.
    fn assign(&mut self, name: &str, value: Option<Value>) -> SqlResult<()> {
        // These can choose another moment. They are not called unknown, because tools pass over
        // that error.
        if name.starts_with("tidb_") || matches!(name, "tx_read_ts" | "timestamp") {
            return Err(SqlError::unsupported(format!("the variable {name}")));
        }
        let known = Known::named(name)?;
        known.expect_settable()?;
        let default = self.value(known, Scope::Global);
        let value = value.map_or(Ok(default.clone()), |value| known.kind.accept(name, &value))?;
        let text = known.kind.shown(&value);
        if known.access == Access::Fixed {
            let only = known.kind.shown(default);
            if !text.eq_ignore_ascii_case(&only) {
                return Err(SqlError::unsupported(format!("another {name} than '{only}'")));
            }
            return Ok(());
        }
        let is_wide = Charset::named(&text).is_some_and(|charset| !charset.is_for_clients());
        if is_wide && CLIENT_CHARSETS.contains(&name) {
            return Err(wrong_value(name, &text));
        }
        for pair in [CONNECTION, DATABASE, SERVER] {
            if name == pair.charset {
                self.set_pair(&pair, charset_named(&text)?.default_collation());
            } else if name == pair.collation {
                self.set_pair(&pair, collation_named(&text)?);
            }
        }
        if name == "character_set_results" {
            self.results_collation = Charset::named(&text).map(Charset::default_collation);
        }
        self.session.insert(known.name, value);
        Ok(())
    }

    fn set_pair(&mut self, pair: &Pair, collation: Collation) {
        self.session.insert(pair.charset, collation.charset.name().into());
        self.session.insert(pair.collation, collation.name.into());
    }
}

/// The settings that the MySQL port obeys.
impl Variables {
    fn text(&self, name: &str) -> &str {
        match self.value(&KNOWN[name], Scope::Session) {
            Value::Text(text) => text,
            _ => "",
        }
    }

    fn number(&self, name: &str) -> u64 {
        match *self.value(&KNOWN[name], Scope::Session) {
            Value::UInt(number) => number,
            Value::Int(number) => number.unsigned_abs(),
            _ => 0,
        }
    }

    /// Whether each statement is a transaction of its own.
    pub fn autocommit(&self) -> bool {
        self.number("autocommit") == 1
    }

    /// Whether each statement of a transaction sees the newest commits.
    pub fn reads_committed(&self) -> bool {
        self.text("transaction_isolation").starts_with("READ-")
    }

    /// The character set of statements.
    pub fn client_charset(&self) -> Charset {
        Charset::named(self.text("character_set_client")).unwrap_or(Charset::UTF8MB4)
    }

    /// The collation of results. If `None`, each column keeps its own.
    pub fn results_collation(&self) -> Option<Collation> {
        self.results_collation
    }

    /// All modes in upper case, separated by commas.
    pub fn sql_mode(&self) -> &str {
        self.text("sql_mode")
    }

    pub(crate) fn has_mode(&self, mode: &str) -> bool {
        self.sql_mode().split(',').any(|name| name == mode)
    }

    /// Whether SHOW CREATE also quotes the names that do not need it.
    pub(crate) fn quotes_all_names(&self) -> bool {
        self.number("sql_quote_show_create") == 1
    }

    pub(crate) fn zone(&self) -> TimeZone {
        time_zone(self.text("time_zone")).unwrap_or(TimeZone::UTC)
    }

    /// The maximum number of rows returned by a query without LIMIT.
    pub fn select_limit(&self) -> Option<u64> {
        Some(self.number("sql_select_limit")).filter(|rows| *rows != u64::MAX)
    }

    /// How long a query may take.
    pub fn max_execution_time(&self) -> Option<Duration> {
        Some(Duration::from_millis(self.number("max_execution_time")))
            .filter(|time| !time.is_zero())
    }

    /// How long the client may be idle between commands.
    pub fn wait_timeout(&self) -> Duration {
        Duration::from_secs(self.number("wait_timeout"))
    }

    /// How long the client may take to accept more data.
    pub fn net_write_timeout(&self) -> Duration {
        Duration::from_secs(self.number("net_write_timeout"))
    }

    /// Returns the SET statement that makes TiDB evaluate queries with this session's settings.
    pub fn for_source(&self) -> String {
        let zone = match self.text("time_zone") {
            "SYSTEM" | "UTC" => "+00:00",
            name => name,
        };
        let mut modes = sql_mode::OF_EVALUATION.to_vec();
        modes.retain(|mode| self.has_mode(mode));
        // TiDB has few collations. This one only decides how literals compare with each other.
        let ignores_case = self.text(CONNECTION.collation).ends_with("_ci");
        let collation = if ignores_case { "utf8mb4_general_ci" } else { "utf8mb4_bin" };
        format!(
            "SET time_zone = {}, sql_mode = {}, collation_connection = {}, \
             group_concat_max_len = {}",
            literal::text(zone),
            literal::text(&modes.join(",")),
            literal::text(collation),
            self.number("group_concat_max_len")
        )
    }
}
