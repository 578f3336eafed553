//! Where a command writes, or which database it compares, as given by `-into`, `-format` and
//! `-out`, or their legacy equivalents.

use std::path::PathBuf;

use binlog_catalog::sql::backtick;
use binlog_cli::{Login, ServerUrl, ServerUrlError, read_option_file, read_user_file};
use binlog_error::Error;
use binlog_hints::common_flags::UNKNOWN_SERVER;
use binlog_inspect::ChangeFormat;
use binlog_restore::DestinationSettings;
use binlog_runner::text_output::Format;
use binlog_sql_client::{Destination, MySqlDestination, SparePassword};

use super::values::{FlagUse, has_path, has_text, invalid, refuse_both};
use crate::flags::{DestDb, Flags, LiveDb};

/// Returns the value of an environment variable.
pub(super) type Env<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The environment variable with the password of `[dest-db]`.
const PASSWORD_VARIABLE: &str = "Reparo_DEST_DB_PASSWORD";

/// The environment variable with the password for `-live`. Without it, the downstream's password
/// applies.
const LIVE_PASSWORD_VARIABLE: &str = "Reparo_LIVE_DB_PASSWORD";

pub(crate) const MYSQL_PORT: u16 = 3306;

const MISSING_DATABASE: &str = "dest-db config must not be empty: -dest-type mysql needs a \
    configuration file with host, port and user in [dest-db]; or write -into \
    mysql://USER@HOST:PORT";

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Text,
    Sql,
    Json,
    Csv,
    Parquet,
    /// The command only reads and checks the binlogs.
    Nothing,
    MySql,
    Sqlite,
}

/// The output that the user has named. Each command accepts some kinds.
#[derive(Debug)]
pub(super) struct Output {
    pub(super) kind: Kind,
    /// The kind as the user would write it, for messages.
    pub(super) name: String,
    pub(super) path: PathBuf,
    sql_dialect: String,
    servers: Servers,
}

/// The settings that complete the URL of a server.
#[derive(Debug)]
struct Servers {
    /// Empty without `-into`.
    into: ServerUrl,
    dest_db: DestDb,
    live_db: Option<LiveDb>,
    defaults_file: String,
}

impl Output {
    pub(super) fn new(flags: &Flags) -> Result<Self, Error> {
        let into = FlagUse { name: "into", is_given: has_text(&flags.into) };
        let format = FlagUse { name: "format", is_given: has_text(&flags.format) };
        let dest_type = FlagUse { name: "dest-type", is_given: has_text(&flags.dest_type) };
        let out = FlagUse { name: "out", is_given: has_path(&flags.out) };
        let dest_path = FlagUse { name: "dest-path", is_given: has_path(&flags.dest_path) };
        refuse_both(into, &[format, out, dest_type, dest_path])?;
        refuse_both(format, &[dest_type])?;
        refuse_both(out, &[dest_path])?;

        let format = flags.format.trim();
        let dest_type = flags.dest_type.trim();
        let kind = match (format, dest_type) {
            ("text", _) | ("", "" | "print") => Kind::Text,
            ("sql", _) | ("", "sql") => Kind::Sql,
            ("json", _) | ("", "json") => Kind::Json,
            ("csv" | "csv-excel", _) | ("", "csv") => Kind::Csv,
            ("parquet", _) | ("", "parquet") => Kind::Parquet,
            ("", "memory") => Kind::Nothing,
            ("", "mysql" | "tidb") => Kind::MySql,
            ("", "sqlite") => Kind::Sqlite,
            ("", _) => {
                return invalid(format!(
                    "dest type {dest_type} is not supported: use print, sql, json, csv, memory, \
                     mysql, tidb or sqlite"
                ));
            }
            _ => {
                return invalid(format!(
                    "-format {format} is not known: use text, sql, json, csv, csv-excel or parquet"
                ));
            }
        };
        let output = Output {
            kind,
            name: [format, dest_type].concat(),
            path: if has_path(&flags.out) { &flags.out } else { &flags.dest_path }.clone(),
            sql_dialect: flags.sql_dialect.clone(),
            servers: Servers::new(flags),
        };
        if has_text(&flags.into) { output.with_database(flags.into.trim()) } else { Ok(output) }
    }

    /// Applies `-into`. Its user, host and port override those of `[dest-db]`, whose password and
    /// certificates still apply.
    fn with_database(self, url: &str) -> Result<Self, Error> {
        // Strip the slashes too, or `sqlite://a.db` would name a file in the root directory.
        let file = url.strip_prefix("sqlite://").or_else(|| url.strip_prefix("sqlite:"));
        if let Some(file) = file.filter(|file| !file.is_empty()) {
            return Ok(Output {
                kind: Kind::Sqlite,
                name: "sqlite".into(),
                path: file.into(),
                ..self
            });
        }
        // A single word is more likely a database or a file than a host.
        let Some(into) = parse_url("into", url)?.filter(|_| url.contains(['@', ':'])) else {
            return invalid("-into is not known: write mysql://USER@HOST:PORT or sqlite:FILE");
        };
        if !into.database.is_empty() {
            return invalid(format!(
                "-into {into}: name only the server. -db selects a database, and -rename restores \
                 it under another name"
            ));
        }
        let servers = Servers { into, ..self.servers };
        Ok(Output { kind: Kind::MySql, name: "mysql".into(), servers, ..self })
    }

    pub(super) fn has_path(&self) -> bool {
        !self.path.as_os_str().is_empty()
    }

    /// Returns the downstream of a command that writes text or changes a database.
    pub(super) fn destination(&self, env: Env) -> Result<DestinationSettings, Error> {
        let text = |format| Ok(DestinationSettings::Text { format, path: self.path.clone() });
        let database = |database| Ok(DestinationSettings::Database(Box::new(database)));
        let dialect =
            self.sql_dialect.parse().map_err(|e| Error::Config(format!("-sql-dialect: {e}")))?;
        match self.kind {
            Kind::Text => text(Format::Print),
            Kind::Json => text(Format::Json),
            Kind::Csv => text(Format::Csv),
            Kind::Sql => text(Format::Sql(dialect)),
            Kind::Parquet => {
                invalid("-format parquet works only with `reparo look` and `reparo diff`")
            }
            Kind::MySql if !self.servers.has_destination() => invalid(MISSING_DATABASE),
            Kind::MySql | Kind::Nothing if self.has_path() => invalid(format!(
                "-dest-path names a file, and -dest-type {} writes none: leave one of them out",
                self.name
            )),
            Kind::Nothing => text(Format::Nothing),
            Kind::MySql => database(Destination::MySql(self.servers.destination(env)?)),
            Kind::Sqlite if !self.has_path() => {
                invalid("-dest-type sqlite needs -dest-path=FILE; or write -into sqlite:FILE")
            }
            Kind::Sqlite if binlog_object_store::is_url(&self.path.to_string_lossy()) => {
                invalid("the SQLite file must be a local file, but it is a URL")
            }
            Kind::Sqlite => database(Destination::Sqlite(self.path.clone())),
        }
    }

    /// Returns the database, or `None` for text output.
    pub(super) fn database(&self, env: Env) -> Result<Option<Destination>, Error> {
        Ok(match self.destination(env)? {
            DestinationSettings::Database(database) => Some(*database),
            DestinationSettings::Text { .. } => None,
        })
    }

    /// Returns the format of a command that only shows changes.
    pub(super) fn change_format(&self, env: Env) -> Result<ChangeFormat, Error> {
        match self.kind {
            Kind::Text => Ok(ChangeFormat::Description),
            Kind::Parquet if self.has_path() => Ok(ChangeFormat::Parquet),
            Kind::Parquet => invalid(
                "-format parquet writes many files: add -out DIR or -out s3://BUCKET/PREFIX",
            ),
            Kind::Json | Kind::Csv | Kind::Sql => Ok(match self.destination(env)? {
                DestinationSettings::Text { format, .. } => ChangeFormat::Text(format),
                DestinationSettings::Database(_) => ChangeFormat::Description,
            }),
            Kind::Nothing | Kind::MySql | Kind::Sqlite => invalid(format!(
                "this command does not write to {}: use -format with text, sql, json, csv or \
                 parquet",
                self.name
            )),
        }
    }

    /// Returns the running database of `-live`. Settings that `url` lacks, such as the user or TLS,
    /// come from the downstream.
    pub(super) fn live_server(&self, url: &str, env: Env) -> Result<MySqlDestination, Error> {
        self.servers.live(url, env)
    }
}

impl Flags {
    /// Returns the database of `-live`, for a command that has no destination.
    pub fn live_server(&self, env: Env) -> Result<Option<MySqlDestination>, Error> {
        has_text(&self.live).then(|| Servers::new(self).live(&self.live, env)).transpose()
    }

    /// For a command that requires `-live`: defaults it to the host in the MySQL option file.
    pub(super) fn default_live_server(&mut self) -> Result<(), Error> {
        if !has_text(&self.live) {
            let host = read_option_file(&self.defaults_file).map_err(Error::Config)?.host;
            self.live = if host.contains(':') { format!("[{host}]") } else { host };
        }
        Ok(())
    }

    /// Uses the database in the URL of `-live` as `-db`. The flags `-db` and `-table` override it,
    /// because combining them would select more than `-table` specifies.
    pub(super) fn select_live_database(&mut self) {
        let name = ServerUrl::parse(self.live.trim()).unwrap_or_default().database;
        let selects_all =
            self.db.is_empty() && self.table.is_empty() && self.replicate_do_table.is_empty();
        if !name.is_empty() && selects_all {
            self.db.push(backtick(&name));
        }
    }
}

impl Servers {
    fn new(flags: &Flags) -> Self {
        Servers {
            into: ServerUrl::default(),
            dest_db: flags.dest_db.clone().unwrap_or_default(),
            live_db: flags.live_db.clone(),
            defaults_file: flags.defaults_file.clone(),
        }
    }

    fn has_destination(&self) -> bool {
        !self.into.login.host.is_empty() || !self.dest_db.host.is_empty()
    }

    fn destination(&self, env: Env) -> Result<MySqlDestination, Error> {
        let mut settings = self.account(self.dest_db.password(env)?);
        if self.into.login.host.is_empty() {
            settings.host.clone_from(&self.dest_db.host);
            settings.port = Some(self.dest_db.port).filter(|port| *port != 0);
        }
        self.complete(&self.into, settings, env)
    }

    fn live(&self, url: &str, env: Env) -> Result<MySqlDestination, Error> {
        let Some(url) = parse_url("live", url.trim())? else {
            return invalid("name the database to read: -live mysql://USER@HOST:PORT");
        };
        let mut settings = self.account(match password_from_env(LIVE_PASSWORD_VARIABLE, env) {
            Some(password) => password,
            None => self.dest_db.password(env)?,
        });
        if let Some(own) = &self.live_db {
            settings.tls = own.security.clone();
        }
        self.complete(&url, settings, env)
    }

    /// The destination's user, and the TLS of `[dest-db]`.
    fn account(&self, password: String) -> Login {
        let of_url = &self.into.login.user;
        let user = if of_url.is_empty() { &self.dest_db.user } else { of_url }.clone();
        Login { user, password, tls: self.dest_db.security.clone(), ..Login::default() }
    }

    fn complete(
        &self,
        url: &ServerUrl,
        settings: Login,
        env: Env,
    ) -> Result<MySqlDestination, Error> {
        let file = read_option_file(&self.defaults_file).map_err(Error::Config)?;
        let Login { host, port, user, password, tls, ssl_mode } =
            url.login.clone().or(settings).or(file);
        Ok(MySqlDestination {
            host,
            port: port.filter(|port| *port != 0).unwrap_or(MYSQL_PORT),
            user,
            password,
            spare_password: SparePassword::from_env(env),
            tls,
            ssl_mode,
            url_options: url.options(),
            ..MySqlDestination::default()
        })
    }
}

/// Returns `None` if `url` is not a server URL. `flag` names the flag in errors.
fn parse_url(flag: &str, url: &str) -> Result<Option<ServerUrl>, Error> {
    let shown = binlog_cli::without_password(url);
    let variable = if flag == "live" { LIVE_PASSWORD_VARIABLE } else { PASSWORD_VARIABLE };
    match ServerUrl::parse(url) {
        Ok(url) => Ok(Some(url)),
        Err(ServerUrlError::Scheme) => Ok(None),
        Err(ServerUrlError::Password) => invalid(format!(
            "-{flag} must not contain a password, because other users of this machine can see it. \
             Set the environment variable {variable}, add -defaults-file ~/.my.cnf, or name a \
             file in the configuration file ([dest-db] password-file)"
        )),
        Err(ServerUrlError::Option(reason)) => invalid(format!("-{flag}: {reason}")),
        Err(ServerUrlError::Address) if url == UNKNOWN_SERVER => invalid(format!(
            "-{flag} {url}: replace USER, HOST and PORT with those of your database. The password \
             belongs in the environment variable {PASSWORD_VARIABLE}"
        )),
        Err(ServerUrlError::Address) => {
            invalid(format!("-{flag} {shown}: write mysql://USER@HOST:PORT"))
        }
    }
}

impl DestDb {
    /// Returns the password from the configuration file, from `password-file`, or from the
    /// environment.
    pub(super) fn password(&self, env: impl Fn(&str) -> Option<String>) -> Result<String, Error> {
        let path = &self.password_file;
        if path.as_os_str().is_empty() {
            return Ok(match self.password.as_str() {
                "" => password_from_env(PASSWORD_VARIABLE, env).unwrap_or_default(),
                given => given.to_owned(),
            });
        }
        if !self.password.is_empty() {
            return invalid("[dest-db] has both password and password-file: give one of them");
        }
        let text =
            read_user_file(path).and_then(|bytes| std::io::read_to_string(&bytes[..])).map_err(
                |e| Error::Config(format!("[dest-db] password-file {}: {e}", path.display())),
            )?;
        let line = text.strip_suffix('\n').unwrap_or(&text);
        Ok(line.strip_suffix('\r').unwrap_or(line).to_owned())
    }
}

/// Reads a password from an environment variable. Also tries the variable's name in upper case.
fn password_from_env(variable: &str, env: impl Fn(&str) -> Option<String>) -> Option<String> {
    env(variable).or_else(|| env(&variable.to_ascii_uppercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn output(settings: &str) -> Result<Output, String> {
        Output::new(&toml::from_str(settings).unwrap()).map_err(|error| error.to_string())
    }

    #[test]
    fn a_destination_is_one_word() {
        let server = |settings: &str| match output(settings).unwrap().database(&|_| None).unwrap() {
            Some(Destination::MySql(server)) => format!("{server} {}", server.password),
            other => panic!("{other:?}"),
        };
        let file = "dest-db = { host = 'other', port = 1, user = 'u', password = 'p' }";
        assert_eq!(server(&format!("into = 'mysql://me@db:4000'\n{file}")), "me@db:4000 p");
        assert_eq!(server(&format!("into = 'db:4000'\n{file}")), "u@db:4000 p");
        assert_eq!(server(&format!("into = 'mysql://[::1]'\n{file}")), "u@[::1]:3306 p");
        for (url, path) in [
            ("sqlite:a.db", "a.db"),
            ("sqlite://a.db", "a.db"),
            ("sqlite:///tmp/a.db", "/tmp/a.db"),
        ] {
            let sqlite = output(&format!("into = '{url}'")).unwrap();
            assert_eq!((sqlite.kind, sqlite.path), (Kind::Sqlite, path.into()));
        }

        let password = output("into = 'mysql://me:secret@db'").unwrap_err();
        assert!(
            password.contains("Reparo_DEST_DB_PASSWORD") && !password.contains("secret"),
            "{password}"
        );
        let live = parse_url("live", "mysql://me:secret@db").err().unwrap();
        assert!(live.to_string().contains("Reparo_LIVE_DB_PASSWORD"), "{live}");
        assert!(output("into = 'mysql://db/shop'").unwrap_err().contains("-rename"));
        assert!(output("into = 'shop'").unwrap_err().contains("sqlite:FILE"));
    }

    #[test]
    fn live_has_the_tls_of_the_destination_unless_it_has_its_own() {
        let authority = |section: &str| {
            let text =
                format!("into = 'mysql://db'\ndest-db.security.ssl-ca = 'dest.pem'\n{section}");
            output(&text).unwrap().live_server("mysql://tidb", &|_| None).unwrap().tls.ssl_ca
        };
        assert_eq!(authority(""), "dest.pem");
        assert_eq!(authority("[live-db.security]\nssl-ca = ''"), "");
        assert_eq!(authority("[live-db.security]\nssl-ca = 'live.pem'"), "live.pem");
    }
}
