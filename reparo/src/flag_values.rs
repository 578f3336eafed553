//! Reads the values of flags and TOML keys that several commands share.

use std::collections::BTreeSet;
use std::path::PathBuf;

use binlog_bucket::Location;
use binlog_catalog::{TableFilter, wildcard_pattern};
use binlog_database::{Destination, MySqlDestination};
use binlog_range::{
    Bounds, BoundsSettings, ClusterAccess, FileDecoding, RangeSettings, Renames, RequiredNames, RunningPumps,
    Source,
};
use binlog_recovery::{Condition, DestinationSettings, Error, Format, MemoryLimits, TransactionId};
use binlog_types::{TlsConfig, parse_zone};
use jiff::tz::TimeZone;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use toml::Value;

use crate::flags::{REGISTRY, TIKV};

/// The environment variable with the password of `[dest-db]`.
pub(crate) const PASSWORD_VARIABLE: &str = "Reparo_DEST_DB_PASSWORD";
pub(crate) const MYSQL_PORT: u16 = 3306;

pub(crate) fn invalid<T>(text: impl Into<String>) -> Result<T, Error> {
    Err(Error::Config(text.into()))
}

/// Reads one group of flags. An error names the key that is wrong.
pub(crate) fn read_group<T: DeserializeOwned>(values: &Value) -> Result<T, Error> {
    T::deserialize(values.clone()).map_err(|error| Error::Config(error.to_string()))
}

/// Parses `-time-zone`. An empty name means the system time zone.
pub(crate) fn time_zone(name: &str) -> Result<TimeZone, Error> {
    match name {
        "" => Ok(TimeZone::system()),
        name => parse_zone(name).map_err(|error| Error::Config(format!("-time-zone: {error}"))),
    }
}

/// Which binlogs to read, and from where.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct RangeFlags {
    from_pump: String,
    from_store: Vec<PathBuf>,
    data_dir: String,
    archive_timezone: String,
    pd_urls: Vec<String>,
    cluster_dir: PathBuf,
    security: TlsConfig,
    start_datetime: String,
    start_tso: i64,
    after_tso: i64,
    full_backup: PathBuf,
    txn: String,
    stop_datetime: String,
    stop_tso: i64,
    before: String,
    #[serde(rename = "continue")]
    pub(crate) continue_last: bool,
    allow_gaps: bool,
    unknown_ddl: String,
    temp_dir: PathBuf,
    #[serde(deserialize_with = "binlog_cli::lower_case")]
    dest_type: String,
    time_zone: String,
}

impl RangeFlags {
    pub(crate) fn bounds(&self) -> BoundsSettings {
        // `ChangeFlags` reports an invalid value.
        let transactions = transactions(&self.txn).unwrap_or_default();
        BoundsSettings {
            start_datetime: self.start_datetime.clone(),
            start_tso: self.start_tso,
            after_tso: self.after_tso,
            full_backup: self.full_backup.clone(),
            txn: transactions.iter().map(|id| id.earliest_commit()).min().unwrap_or(0).cast_signed(),
            stop_datetime: self.stop_datetime.clone(),
            stop_tso: self.stop_tso,
            before: self.before.clone(),
        }
    }

    /// Returns the range to read.
    ///
    /// # Errors
    /// [`Error::Config`] for values that contradict each other or cannot be read.
    pub(crate) fn range(&self, tables: &TableFlags) -> Result<RangeSettings, Error> {
        self.range_of(self.source()?, tables)
    }

    /// Like [`RangeFlags::range`], but the source is optional. A missing source becomes an empty list of stores.
    pub(crate) fn range_with_optional_source(&self, tables: &TableFlags) -> Result<RangeSettings, Error> {
        let has_pumps = !matches!(self.from_pump.as_str(), "" | "false");
        let has_source = has_pumps || !self.from_store.is_empty() || !self.data_dir.is_empty();
        let source = if has_source { self.source()? } else { Source::stores(Vec::new()) };
        self.range_of(source, tables)
    }

    fn range_of(&self, source: Source, tables: &TableFlags) -> Result<RangeSettings, Error> {
        // Like the original, print every table in the binlog files, including system tables.
        let system_tables = source.is_files() && self.dest_type == "print";
        Ok(RangeSettings {
            source,
            cluster: ClusterAccess {
                pd_urls: self.pd_urls.clone(),
                cluster_dir: self.cluster_dir.clone(),
                tls: self.security.clone(),
            },
            bounds: Bounds::resolve(&self.bounds(), &time_zone(&self.time_zone)?)?,
            tables: tables.filter(system_tables)?,
            required_names: RequiredNames { databases: tables.db.clone(), tables: tables.table.clone() },
            renames: Renames::parse(&tables.rename)?,
            allow_gaps: self.allow_gaps,
            unknown_ddl: self
                .unknown_ddl
                .parse()
                .map_err(|error| Error::Config(format!("-unknown-ddl: {error}")))?,
            spool_dir: match self.temp_dir.as_os_str().is_empty() {
                true => std::env::temp_dir(),
                false => self.temp_dir.clone(),
            },
        })
    }

    fn source(&self) -> Result<Source, Error> {
        let has_pumps = !matches!(self.from_pump.as_str(), "" | "false");
        if !self.data_dir.is_empty() {
            if has_pumps || !self.from_store.is_empty() {
                return invalid(
                    "-data-dir cannot be combined with -from-pump and -from-store: give one of them",
                );
            }
            // Refuse a URL with credentials before anything shows it.
            Location::new(self.data_dir.as_ref()).map_err(|error| Error::Config(error.to_string()))?;
            // For `print`, keep TIMESTAMPs as stored in the files, as the original does. For other destinations,
            // convert them to the form that pumps send.
            let time_zone = (self.dest_type != "print").then(|| self.archive_zone()).transpose()?;
            // SQLite cannot run the texts of the DDLs.
            let decoding = FileDecoding { time_zone, derives_definitions: self.dest_type == "sqlite" };
            return Ok(Source::Files { dir: PathBuf::from(&self.data_dir), decoding });
        }
        let running = match self.from_pump.as_str() {
            _ if !has_pumps && self.from_store.is_empty() => {
                return invalid(
                    "say where to read from: -from pd://HOST:PORT for the pumps of a cluster, or -from DIR for the data of a stopped pump or binlog files",
                );
            }
            _ if !has_pumps => RunningPumps::None,
            TIKV => return Ok(Source::Tikv),
            REGISTRY | "true" if self.pd_urls.is_empty() && self.cluster_dir.as_os_str().is_empty() => {
                return invalid(
                    "-from-pump needs -pd-urls or -cluster-dir to find the pumps, or their addresses (-from-pump=HOST:PORT,…)",
                );
            }
            REGISTRY | "true" => RunningPumps::Registered,
            hosts => RunningPumps::from_addresses(hosts.split(','))?,
        };
        Ok(Source::Pumps { running, stores: self.from_store.clone() })
    }

    /// Returns the time zone of the host whose drainer wrote the binlog files.
    fn archive_zone(&self) -> Result<TimeZone, Error> {
        match self.archive_timezone.as_str() {
            "" => Ok(TimeZone::system()),
            name => TimeZone::get(name).map_err(|e| {
                Error::Config(format!("-archive-timezone: {e}; give a name such as UTC or Asia/Shanghai"))
            }),
        }
    }
}

/// An entry of `[[replicate-do-table]]`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
struct TableName {
    db_name: String,
    tbl_name: String,
}

/// The table filter, and new names for databases.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct TableFlags {
    db: Vec<String>,
    table: Vec<String>,
    rename: Vec<String>,
    replicate_do_db: Vec<String>,
    replicate_do_table: Vec<TableName>,
    replicate_ignore_db: Vec<String>,
    replicate_ignore_table: Vec<TableName>,
}

impl TableFlags {
    /// Builds the table filter. `-db` and `-table` extend `replicate-do-db` and `replicate-do-table`, and may contain
    /// wildcards. If `system_tables` is false, TiDB's system databases are selected only when a list names them.
    fn filter(&self, system_tables: bool) -> Result<TableFilter, Error> {
        let pairs = |list: &[TableName]| -> Vec<(String, String)> {
            list.iter().map(|t| (t.db_name.clone(), t.tbl_name.clone())).collect()
        };
        let mut do_dbs = self.replicate_do_db.clone();
        do_dbs.extend(self.db.iter().map(|name| wildcard_pattern(name)));
        let mut do_tables = pairs(&self.replicate_do_table);
        for name in &self.table {
            match name.split_once('.') {
                Some((db, table)) if !db.is_empty() && !table.is_empty() => {
                    do_tables.push((wildcard_pattern(db), wildcard_pattern(table)));
                }
                _ => {
                    return invalid(format!(
                        "-table: {name:?} is not DB.TABLE, such as shop.orders or 'shop.*'"
                    ));
                }
            }
        }
        let new_filter = if system_tables { TableFilter::new } else { TableFilter::user_tables };
        new_filter(&do_dbs, &do_tables, &self.replicate_ignore_db, &pairs(&self.replicate_ignore_table))
            .map_err(|e| Error::Config(format!("a filter is not a valid regular expression: {e}")))
    }

    /// Whether `-table` or `replicate-do-table` is set.
    pub(crate) fn names_tables(&self) -> bool {
        !self.table.is_empty() || !self.replicate_do_table.is_empty()
    }

    /// Describes the filters and renames. The destination stores this text to recognise an interrupted restore, so the
    /// format must never change.
    pub(crate) fn describe(&self) -> String {
        let tables = |list: &[TableName]| -> Vec<String> {
            list.iter().map(|t| format!("{}.{}", t.db_name, t.tbl_name)).collect()
        };
        let mut out = String::new();
        for (label, list) in [
            ("databases", [self.replicate_do_db.clone(), self.db.clone()].concat()),
            ("tables", [tables(&self.replicate_do_table), self.table.clone()].concat()),
            ("without databases", self.replicate_ignore_db.clone()),
            ("without tables", tables(&self.replicate_ignore_table)),
            ("renamed", self.rename.clone()),
        ] {
            if !list.is_empty() {
                out.push_str(&format!(", {label} {}", list.join(" ")));
            }
        }
        out
    }
}

/// `[dest-db]`.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct DestDb {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) password_file: PathBuf,
    pub(crate) security: TlsConfig,
}

impl std::fmt::Debug for DestDb {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}:{}", self.user, self.host, self.port)
    }
}

impl DestDb {
    /// Returns the password from the configuration file, from `password-file`, or from the environment.
    pub(crate) fn password(&self, env: impl Fn(&str) -> Option<String>) -> Result<String, Error> {
        let path = &self.password_file;
        if path.as_os_str().is_empty() {
            return Ok(match self.password.as_str() {
                "" => password_in(PASSWORD_VARIABLE, env).unwrap_or_default(),
                given => given.to_owned(),
            });
        }
        if !self.password.is_empty() {
            return invalid("[dest-db] has both password and password-file: give one of them");
        }
        let text = std::fs::read_to_string(path)
            .map_err(|e| Error::Config(format!("[dest-db] password-file {}: {e}", path.display())))?;
        let line = text.strip_suffix('\n').unwrap_or(&text);
        Ok(line.strip_suffix('\r').unwrap_or(line).to_owned())
    }
}

/// Returns the password in a variable. People also write its name in capitals.
fn password_in(variable: &str, env: impl Fn(&str) -> Option<String>) -> Option<String> {
    env(variable).or_else(|| env(&variable.to_ascii_uppercase()))
}

/// Where changes are written, or which database is compared with them.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct DestinationFlags {
    #[serde(deserialize_with = "binlog_cli::lower_case")]
    pub(crate) dest_type: String,
    pub(crate) dest_path: PathBuf,
    sql_dialect: String,
    dest_db: Option<DestDb>,
}

impl DestinationFlags {
    /// Returns the destination.
    ///
    /// # Errors
    /// [`Error::Config`] if the type is unknown, or if its settings are missing or invalid.
    pub(crate) fn destination(
        &self,
        env: impl Fn(&str) -> Option<String>,
    ) -> Result<DestinationSettings, Error> {
        let text = |format| Ok(DestinationSettings::Text { format, path: self.dest_path.clone() });
        let dialect = self.sql_dialect.parse().map_err(|e| Error::Config(format!("-sql-dialect: {e}")))?;
        match (self.dest_type.as_str(), &self.dest_db) {
            ("print", _) => text(Format::Print),
            ("json", _) => text(Format::Json),
            ("csv", _) => text(Format::Csv),
            ("sql", _) => text(Format::Sql(dialect)),
            ("parquet", _) => invalid("-format parquet works only with `reparo look` and `reparo diff`"),
            ("mysql" | "tidb", None) => invalid(MISSING_DATABASE),
            ("mysql" | "tidb", Some(db)) if db.host.is_empty() => invalid(MISSING_DATABASE),
            (dest_type @ ("mysql" | "tidb" | "memory"), _) if !self.dest_path.as_os_str().is_empty() => {
                invalid(format!(
                    "-dest-path names a file, and -dest-type {dest_type} writes none: leave one of them out"
                ))
            }
            ("memory", _) => text(Format::Nothing),
            ("mysql" | "tidb", Some(db)) => {
                Ok(DestinationSettings::Database(Box::new(Destination::MySql(MySqlDestination {
                    host: db.host.clone(),
                    port: if db.port == 0 { MYSQL_PORT } else { db.port },
                    user: db.user.clone(),
                    password: db.password(env)?,
                    tls: db.security.clone(),
                    ..MySqlDestination::default()
                }))))
            }
            ("sqlite", _) if self.dest_path.as_os_str().is_empty() => {
                invalid("-dest-type sqlite needs -dest-path=FILE; or write -into sqlite:FILE")
            }
            ("sqlite", _) if binlog_bucket::is_url(&self.dest_path.to_string_lossy()) => {
                invalid("the SQLite file must be a local file, but it is a URL")
            }
            ("sqlite", _) => {
                Ok(DestinationSettings::Database(Box::new(Destination::Sqlite(self.dest_path.clone()))))
            }
            (dest_type, _) => invalid(format!(
                "dest type {dest_type} is not supported: use print, sql, json, csv, memory, mysql, tidb or sqlite"
            )),
        }
    }
}

const MISSING_DATABASE: &str = "dest-db config must not be empty: -dest-type mysql needs a configuration file with host, port and user in [dest-db]; or write -into mysql://USER@HOST:PORT";

impl DestinationFlags {
    /// Returns connection settings for `address`, reusing the user, password and certificates of `[dest-db]`. A
    /// non-empty `user` overrides the user. The environment variable `password_variable` overrides the password.
    pub(crate) fn server(
        &self,
        user: &str,
        address: binlog_cli::HostPort,
        password_variable: &str,
        env: impl Fn(&str) -> Option<String>,
    ) -> Result<MySqlDestination, Error> {
        let no_settings = DestDb::default();
        let dest_db = self.dest_db.as_ref().unwrap_or(&no_settings);
        Ok(MySqlDestination {
            host: address.host,
            port: address.port,
            user: if user.is_empty() { dest_db.user.clone() } else { user.to_owned() },
            password: match password_in(password_variable, &env) {
                Some(password) => password,
                None => dest_db.password(env)?,
            },
            tls: dest_db.security.clone(),
            ..MySqlDestination::default()
        })
    }
}

/// Parses `-txn`, and sorts its values. 0 means that the flag is not set.
fn transactions(text: &str) -> Result<Vec<TransactionId>, Error> {
    let mut all = BTreeSet::new();
    for word in text.split(',').map(str::trim).filter(|_| !matches!(text.trim(), "" | "0")) {
        all.insert(word.parse().map_err(|why| Error::Config(format!("-txn: {why}")))?);
    }
    Ok(all.into_iter().collect())
}

/// Which changes of the range are selected.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ChangeFlags {
    txn: String,
    #[serde(rename = "where")]
    condition: String,
}

impl ChangeFlags {
    /// Returns the selected transactions. Empty: all are selected.
    pub(crate) fn transactions(&self) -> Result<Vec<TransactionId>, Error> {
        transactions(&self.txn)
    }

    /// Describes the selection as a suffix such as `, transaction 5, where id = 1`. Empty if all changes are selected.
    pub(crate) fn describe(&self) -> String {
        let transactions = self.transactions().unwrap_or_default();
        let transaction: String = transactions.iter().map(|ts| format!(", transaction {ts}")).collect();
        let condition =
            if self.condition.is_empty() { String::new() } else { format!(", where {}", self.condition) };
        transaction + &condition
    }

    pub(crate) fn condition(&self) -> Result<Option<Condition>, Error> {
        match self.condition.as_str() {
            "" => Ok(None),
            text => Ok(Some(Condition::parse(text)?)),
        }
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct MemoryFlags {
    memory: String,
    temp_dir: PathBuf,
}

impl MemoryFlags {
    pub(crate) fn limits(&self) -> Result<MemoryLimits, Error> {
        let size: binlog_types::ByteSize =
            self.memory.parse().map_err(|e| Error::Config(format!("-memory: {e}")))?;
        let mut limits = MemoryLimits {
            max_bytes: usize::try_from(size.0).unwrap_or(usize::MAX),
            ..MemoryLimits::default()
        };
        if !self.temp_dir.as_os_str().is_empty() {
            limits.temp_dir.clone_from(&self.temp_dir);
        }
        Ok(limits)
    }
}
