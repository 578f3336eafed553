//! The location of a database, and the credentials for connecting to it.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use binlog_types::{SslMode, TlsConfig};

use crate::spare_password::SparePassword;

/// A MySQL, MariaDB or TiDB server.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct MySqlDestination {
    /// Name or address.
    pub host: String,
    /// TCP port.
    pub port: u16,
    /// Account.
    pub user: String,
    /// Password of the account. Empty: none. Never logged.
    pub password: String,
    /// The password to try if the server rejects `password`.
    pub spare_password: Option<SparePassword>,
    /// Path of a unix socket, in place of host and port.
    pub socket: Option<String>,
    /// TLS settings. The CA verifies the server's certificate. Without a CA, the sink uses
    /// unverified TLS if the server offers it.
    pub tls: TlsConfig,
    /// Overrides what the files of `tls` imply.
    pub ssl_mode: Option<SslMode>,
    /// The query string of this server's connection URL, including the `?`.
    pub url_options: String,
    /// SQL modes to set in addition to those that the sink always sets.
    pub extra_sql_modes: Vec<String>,
    /// Names and values of session variables to set. If the server rejects one, the connection
    /// fails.
    pub session_variables: Vec<(String, String)>,
    /// Time zone for time literals in DDL text, used if the binlog does not specify one. Only used
    /// for TiDB, which gets the original text. `None`: the server's time zone.
    pub ddl_time_zone: Option<String>,
    /// The statement timeout. It does not apply to DDL and to scans of keyless tables, which may
    /// run for as long as the server reports that they are executing.
    pub read_timeout: Option<Duration>,
}

impl MySqlDestination {
    /// The connection URL for use in a printed command, without the password.
    pub fn url(&self) -> String {
        format!("mysql://{self}{}", self.url_options)
    }

    /// Whether the user asked for strict mode. The server then refuses values that it cannot store
    /// unchanged.
    pub(crate) fn is_strict(&self) -> bool {
        self.extra_sql_modes.iter().any(|mode| {
            let mode = mode.trim().to_ascii_uppercase();
            mode.starts_with("STRICT_") || mode == "TRADITIONAL"
        })
    }
}

impl fmt::Debug for MySqlDestination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for MySqlDestination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.socket {
            Some(path) => write!(f, "{}@{path}", self.user),
            // An IPv6 address.
            None if self.host.contains(':') => {
                write!(f, "{}@[{}]:{}", self.user, self.host, self.port)
            }
            None => write!(f, "{}@{}:{}", self.user, self.host, self.port),
        }
    }
}

/// The database to write to.
#[allow(clippy::large_enum_variant, reason = "a process has one")]
#[derive(Clone, Debug)]
pub enum Destination {
    /// A server. The sink detects whether it is MySQL, MariaDB or TiDB.
    MySql(MySqlDestination),
    /// A SQLite file. Created if it does not exist.
    Sqlite(PathBuf),
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Destination::MySql(server) => server.fmt(f),
            Destination::Sqlite(path) => path.display().fmt(f),
        }
    }
}
