//! Parses the downstream from `[syncer.to]`: address, credentials and session settings.

use std::path::{Path, PathBuf};
use std::time::Duration;

use binlog_cli::hostname;
use binlog_sink::{FileDestination, TopicDestination, UploadOptions};
use binlog_sql_client::{MySqlDestination, SparePassword};
use binlog_types::{ByteSize, parse_retention};

use crate::error::refuse;
use crate::settings::kafka;
use crate::{Destination, Error, Syncer};

/// All SQL modes of MySQL and TiDB. [`sql_modes`] drops NO_BACKSLASH_ESCAPES.
const SQL_MODES: [&str; 28] = [
    "REAL_AS_FLOAT",
    "PIPES_AS_CONCAT",
    "ANSI_QUOTES",
    "IGNORE_SPACE",
    "ONLY_FULL_GROUP_BY",
    "NO_UNSIGNED_SUBTRACTION",
    "NO_DIR_IN_CREATE",
    "NO_KEY_OPTIONS",
    "NO_TABLE_OPTIONS",
    "NO_FIELD_OPTIONS",
    "MYSQL323",
    "MYSQL40",
    "ANSI",
    "NO_AUTO_VALUE_ON_ZERO",
    "NO_BACKSLASH_ESCAPES",
    "STRICT_TRANS_TABLES",
    "STRICT_ALL_TABLES",
    "NO_ZERO_IN_DATE",
    "NO_ZERO_DATE",
    "ALLOW_INVALID_DATES",
    "ERROR_FOR_DIVISION_BY_ZERO",
    "TRADITIONAL",
    "NO_AUTO_CREATE_USER",
    "HIGH_NOT_PRECEDENCE",
    "NO_ENGINE_SUBSTITUTION",
    "PAD_CHAR_TO_FULL_LENGTH",
    "ORACLE",
    "TIME_TRUNCATE_FRACTIONAL",
];

/// The Go implementation's default.
const DEFAULT_READ_TIMEOUT: Duration = Duration::from_secs(60);
const DEFAULT_OBJECT_SIZE: ByteSize = ByteSize::mib(64);
const DEFAULT_OBJECT_AGE: Duration = Duration::from_secs(60);

/// The downstream that the drainer writes to.
#[derive(Clone, Debug)]
pub(crate) enum Output {
    Database(Box<binlog_sql_client::Destination>),
    Files(FileDestination),
    Topic(Box<TopicDestination>),
}

/// Parses the downstream's options. `has_event_rules` is true if event rules are configured, which
/// may skip DDLs.
pub(crate) fn parse(
    syncer: &Syncer,
    data_dir: &Path,
    has_event_rules: bool,
    env: &impl Fn(&str) -> Option<String>,
) -> Result<Output, Error> {
    let to = &syncer.to;
    let database = match syncer.db_type.as_str() {
        "mysql" | "tidb" => {
            binlog_sql_client::Destination::MySql(parse_mysql(syncer, has_event_rules, env)?)
        }
        "sqlite" if to.path.is_empty() => {
            return refuse(
                "db-type is sqlite, but no file is named: set -dest-path, or path in [syncer.to]",
            );
        }
        "sqlite" => binlog_sql_client::Destination::Sqlite(PathBuf::from(&to.path)),
        "file" | "pb" | "mysql-binlog" => return parse_files(to, data_dir).map(Output::Files),
        "kafka" => return Ok(Output::Topic(Box::new(kafka::parse(to, data_dir, env)?))),
        other => return refuse_type(other),
    };
    Ok(Output::Database(Box::new(database)))
}

fn refuse_type<T>(db_type: &str) -> Result<T, Error> {
    refuse(match db_type {
        "oracle" | "flash" => {
            format!(
                "db-type {db_type} is not supported yet; use mysql, tidb, sqlite, file, kafka or \
                 mysql-binlog"
            )
        }
        other => format!(
            "unknown db-type {other:?}; use mysql, tidb, sqlite, file, kafka or mysql-binlog"
        ),
    })
}

/// Refuses an unsupported db-type before the settings that belong to it are checked.
pub(crate) fn check_type(db_type: &str) -> Result<(), Error> {
    if matches!(db_type, "mysql" | "tidb" | "sqlite" | "file" | "pb" | "mysql-binlog" | "kafka") {
        Ok(())
    } else {
        refuse_type(db_type)
    }
}

fn parse_files(to: &Destination, data_dir: &Path) -> Result<FileDestination, Error> {
    let (dir, upload) = match to.dir.as_str() {
        "" => (data_dir.to_owned(), None),
        url if binlog_object_store::is_url(url) => {
            (data_dir.join("uploads"), Some(parse_upload(to, data_dir)?))
        }
        dir => (PathBuf::from(dir), None),
    };
    let days = u64::try_from(to.retention_time).ok().filter(|days| *days > 0);
    Ok(FileDestination {
        dir,
        upload,
        // The drainer sets it once it has reached the cluster.
        cluster: binlog_types::ClusterId(0),
        savepoint: data_dir.join("savepoint"),
        retention: days.map(|days| Duration::from_secs(days.saturating_mul(24 * 3600))),
    })
}

fn parse_upload(to: &Destination, data_dir: &Path) -> Result<UploadOptions, Error> {
    let url =
        to.dir.parse().map_err(|error| Error::Config(format!("dir in [syncer.to]: {error}")))?;
    let object_age = match to.object_age.trim() {
        "" => DEFAULT_OBJECT_AGE,
        // Refuse a number without a unit, which `parse_retention` would read as days.
        text => match parse_retention(text) {
            Ok(age) if text.parse::<u64>().is_err() => age,
            _ => {
                return refuse(format!(
                    "invalid object-age {text:?}: write a duration such as \"30s\" or \"5m\""
                ));
            }
        },
    };
    let object_bytes = to.object_size.unwrap_or(DEFAULT_OBJECT_SIZE).0;
    if object_bytes == 0 {
        return refuse("object-size is 0; write a size such as \"64MiB\"");
    }
    let host =
        hostname().map_err(|e| Error::Config(format!("cannot read this machine's name: {e}")))?;
    let data_dir = std::path::absolute(data_dir).map_err(Error::file("find", data_dir))?;
    let owner = format!("the drainer in {host}:{}", data_dir.components().as_path().display());
    Ok(UploadOptions { url, owner, object_bytes, object_age })
}

fn parse_mysql(
    syncer: &Syncer,
    has_event_rules: bool,
    env: &impl Fn(&str) -> Option<String>,
) -> Result<MySqlDestination, Error> {
    let to = &syncer.to;
    let value_or_env = |value: &str, variable: &str, default: &str| {
        if value.is_empty() {
            env(variable).filter(|v| !v.is_empty()).unwrap_or_else(|| default.to_owned())
        } else {
            value.to_owned()
        }
    };
    let port_text = if to.port == 0 { String::new() } else { to.port.to_string() };
    let port_text = value_or_env(&port_text, "MYSQL_PORT", "3306");
    let Ok(port) = port_text.parse() else {
        return refuse(format!("invalid port {port_text:?} in [syncer.to] or MYSQL_PORT"));
    };
    let decrypted = decrypt("syncer.to.encrypted_password", &to.encrypted_password, env)?;
    Ok(MySqlDestination {
        host: value_or_env(&to.host, "MYSQL_HOST", "localhost"),
        port,
        user: value_or_env(&to.user, "MYSQL_USER", "root"),
        password: decrypted.unwrap_or_else(|| value_or_env(&to.password, "MYSQL_PSWD", "")),
        spare_password: SparePassword::from_env(env),
        socket: (!to.socket.is_empty()).then(|| to.socket.clone()),
        tls: to.security.clone(),
        extra_sql_modes: match &syncer.sql_mode {
            Some(text) => sql_modes(text)?,
            // If DDLs are skipped, the downstream tables may differ, and strict mode makes the
            // server reject values that do not fit. With sync-mode 2, the downstream may have extra
            // NOT NULL columns, so strict mode is off, as in the Go implementation.
            None if (!syncer.sync_ddl || has_event_rules) && to.sync_mode != 2 => {
                sql_modes("STRICT_TRANS_TABLES")?
            }
            None => Vec::new(),
        },
        session_variables: session_variables(to)?,
        ddl_time_zone: ddl_time_zone(to)?,
        read_timeout: Some(parse_read_timeout(&to.read_timeout)?),
        ..MySqlDestination::default()
    })
}

/// Parses the options of a separate checkpoint server. Returns `None` if the checkpoint is stored
/// downstream.
pub(crate) fn parse_checkpoint(
    syncer: &Syncer,
    env: &impl Fn(&str) -> Option<String>,
) -> Result<Option<MySqlDestination>, Error> {
    let config = &syncer.to.checkpoint;
    match config.kind.as_str() {
        "" => return Ok(None),
        "mysql" | "tidb" => {}
        other => {
            return refuse(format!(
                "unknown checkpoint type {other:?}; use mysql or tidb, or remove it to save the \
                 checkpoint in the downstream"
            ));
        }
    }
    let Ok(port) = u16::try_from(if config.port == 0 { 3306 } else { config.port }) else {
        return refuse(format!("invalid port {} in [syncer.to.checkpoint]", config.port));
    };
    let value_or =
        |value: &str, default: &str| if value.is_empty() { default } else { value }.to_owned();
    let key = "syncer.to.checkpoint.encrypted_password";
    Ok(Some(MySqlDestination {
        host: value_or(&config.host, "127.0.0.1"),
        port,
        user: value_or(&config.user, "root"),
        password: decrypt(key, &config.encrypted_password, env)?
            .unwrap_or_else(|| config.password.clone()),
        spare_password: SparePassword::from_env(env),
        tls: config.security.clone(),
        read_timeout: Some(DEFAULT_READ_TIMEOUT),
        ..MySqlDestination::default()
    }))
}

pub(crate) fn decrypt(
    key: &str,
    text: &str,
    env: &impl Fn(&str) -> Option<String>,
) -> Result<Option<String>, Error> {
    if text.is_empty() {
        return Ok(None);
    }
    let secret_key = binlog_cli::secret_key(env).map_err(|e| Error::Config(e.to_string()))?;
    secret_key.decrypt(text).map(Some).map_err(|e| Error::Config(format!("{key}: {e}")))
}

/// Parses `sql-mode`. Drops NO_BACKSLASH_ESCAPES, because the drainer's literals rely on backslash
/// escapes.
fn sql_modes(text: &str) -> Result<Vec<String>, Error> {
    let mut modes = Vec::new();
    for mode in text.split(',').map(|m| m.trim().to_uppercase()).filter(|m| !m.is_empty()) {
        if !SQL_MODES.contains(&mode.as_str()) {
            return refuse(format!("invalid sql-mode: MySQL has no mode {mode}"));
        }
        if mode == "NO_BACKSLASH_ESCAPES" {
            tracing::warn!(
                "ignoring NO_BACKSLASH_ESCAPES in sql-mode, because it would change the meaning of \
                 the drainer's own statements"
            );
            continue;
        }
        modes.push(mode);
    }
    Ok(modes)
}

/// Reads `time_zone` from `params`. The zone applies only to verbatim DDL statements, which are
/// sent only to a TiDB downstream. The drainer always writes TIMESTAMPs in UTC.
fn ddl_time_zone(to: &Destination) -> Result<Option<String>, Error> {
    let time_zone = to.params.iter().find(|(name, _)| name.eq_ignore_ascii_case("time_zone"));
    let Some((_, value)) = time_zone else { return Ok(None) };
    if value.trim().is_empty() || matches!(value.to_ascii_lowercase().as_str(), "system" | "local")
    {
        return refuse(format!(
            "time_zone is {value:?} in [syncer.to.params]: write a zone such as +08:00 or \
             Asia/Shanghai"
        ));
    }
    Ok(Some(value.clone()))
}

/// Reads all other `params` as session variables.
fn session_variables(to: &Destination) -> Result<Vec<(String, String)>, Error> {
    let mut variables = Vec::new();
    for (name, value) in &to.params {
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
            return refuse(format!(
                "invalid name of a session variable in [syncer.to.params]: {name:?}"
            ));
        }
        match name.to_ascii_lowercase().as_str() {
            "time_zone" => {}
            "sql_mode" => return refuse("set sql-mode in [syncer], not in [syncer.to.params]"),
            _ => variables.push((name.clone(), value.clone())),
        }
    }
    Ok(variables)
}

/// Parses `read-timeout`: a duration in Go's syntax, or a number of days.
fn parse_read_timeout(value: &serde_json::Value) -> Result<Duration, Error> {
    let text = match value {
        serde_json::Value::Null => return Ok(DEFAULT_READ_TIMEOUT),
        serde_json::Value::String(text) => text.trim().to_owned(),
        other => other.to_string(),
    };
    if text.is_empty() {
        return Ok(DEFAULT_READ_TIMEOUT);
    }
    parse_retention(&text).map_err(|_| {
        Error::Config(format!("invalid read-timeout {value}: write a duration such as \"1m\""))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_timeouts_are_those_of_go() {
        for (text, seconds) in
            [("1m", 60.0), ("1m30s", 90.0), ("500ms", 0.5), ("1.5h", 5400.0), ("2", 172_800.0)]
        {
            let found = parse_read_timeout(&serde_json::Value::from(text)).unwrap();
            assert_eq!(found, Duration::from_secs_f64(seconds), "{text}");
        }
        assert_eq!(parse_read_timeout(&serde_json::Value::Null).unwrap(), Duration::from_secs(60));
        for text in ["x", "5y", "-1s", "0s", "1m3"] {
            let error = parse_read_timeout(&serde_json::Value::from(text)).unwrap_err().to_string();
            assert!(error.contains("invalid read-timeout"), "{text}: {error}");
        }
    }
}
