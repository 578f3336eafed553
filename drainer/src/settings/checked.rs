//! Validates the drainer's configuration.

use std::path::PathBuf;
use std::time::Duration;

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{TableFilter, UnknownDdlPolicy};
use binlog_cli::{HostPort, HttpGuard, default_ip_address, normalize_pd_urls};
use binlog_filter::{EventFilterSettings, EventRules, Routes};
use binlog_formats::files::WriterOptions;
use binlog_replica_sync::SourceSettings;
use binlog_sink::{ChangeFilter, LoopbackMarks, RecycleBin, SinkOptions};
use binlog_sql_client::MySqlDestination;
use binlog_types::{
    ClusterId, CommitTs, NodeId, SystemClock, TlsConfig, capped_seconds, parse_retention,
};
use jiff::tz::TimeZone;

use crate::error::refuse;
use crate::reader_state::AcceptSettings;
use crate::settings::destination::{self, Output};
use crate::settings::mysql_binlog::{BinlogSettings, selection_text};
use crate::{Config, Error, Relay, Syncer, TableName};

const DEFAULT_PORT: u16 = 8249;
const DEFAULT_CHECKPOINT_SCHEMA: &str = "tidb_binlog";
const DEFAULT_CHECKPOINT_TABLE: &str = "checkpoint";
const DEFAULT_RELAY_FILE_BYTES: u64 = 10 << 20;

/// The configuration as validated by [`Config::check`], with units parsed and defaults applied. See
/// the fields of [`Config`].
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) node_id: Option<NodeId>,
    pub(crate) addr: HostPort,
    pub(crate) advertise_addr: HostPort,
    pub(crate) data_dir: PathBuf,
    pub(crate) detect_interval: Duration,
    pub(crate) pd_urls: Vec<String>,
    pub(crate) cluster_dir: Option<PathBuf>,
    /// Where to start if there is no checkpoint. `None` means the current time.
    pub(crate) initial_commit_ts: Option<CommitTs>,
    /// Whether the drainer may start at the end of a restore: `-initial-commit-ts` is not set.
    pub(crate) follows_restore: bool,
    /// Describes the filters and routes.
    pub(crate) selection_text: String,
    pub(crate) source: Option<SourceSettings>,
    pub(crate) routes: Routes,
    /// Set if the downstream is the MySQL binlog.
    pub(crate) binlog: Option<BinlogSettings>,
    pub(crate) synced_after: Duration,
    pub(crate) memory_budget: usize,
    pub(crate) destination: Output,
    pub(crate) workers: usize,
    pub(crate) batch_rows: usize,
    pub(crate) checkpoint_schema: String,
    pub(crate) checkpoint_table: String,
    /// Where to save the checkpoint. `None` means in the downstream.
    pub(crate) checkpoint_destination: Option<MySqlDestination>,
    /// The file options of the relay log, or `None` if it is disabled.
    pub(crate) relay: Option<WriterOptions>,
    /// How long the relay log retains applied events.
    pub(crate) relay_retention: Duration,
    pub(crate) loopback_marks: Option<LoopbackMarks>,
    pub(crate) skip_missing_columns: bool,
    pub(crate) event_filter: EventFilterSettings,
    pub(crate) unknown_ddl: UnknownDdlPolicy,
    pub(crate) recycle_bin: RecycleBin,
    pub(crate) accepted: AcceptSettings,
    pub(crate) http_guard: HttpGuard,
    pub(crate) security: TlsConfig,
    pub(crate) gzip: bool,
    /// A pushgateway, and the interval between pushes.
    pub(crate) metrics_push: Option<(String, Duration)>,
}

impl Settings {
    pub(crate) fn keeps_transactions_whole(&self) -> bool {
        self.workers == 1 && matches!(self.destination, Output::Database(_))
    }

    pub(crate) fn sink_options(
        &self,
        cluster_id: ClusterId,
        source_compares_bytes: bool,
    ) -> SinkOptions {
        SinkOptions {
            cluster_id,
            workers: self.workers,
            batch_rows: self.batch_rows,
            keep_transactions_whole: self.keeps_transactions_whole(),
            repeats_through: CommitTs::ZERO,
            opened_at: CommitTs::ZERO,
            checkpoint_schema: self.checkpoint_schema.clone(),
            checkpoint_table: self.checkpoint_table.clone(),
            checkpoint_topic: None,
            checkpoint_destination: self.checkpoint_destination.clone(),
            loopback_marks: self.loopback_marks,
            skip_missing_columns: self.skip_missing_columns,
            skip_ddl_of_missing_objects: true,
            observer: None,
            keep_checkpoint: true,
            late_rows: false,
            recycle_bin: self.recycle_bin.clone(),
            source_compares_bytes,
            change_filter: Some(std::sync::Arc::new(RoutedRules {
                rules: self.event_filter.event_rules.clone(),
                routes: self.routes.clone(),
            })),
            guards_own_rows: self.source.is_some(),
            expects_repairs: self.source.is_some(),
            quarantines_tables: self
                .source
                .as_ref()
                .is_some_and(SourceSettings::quarantines_tables),
        }
    }

    pub(crate) fn copies_first(&self) -> bool {
        self.source.as_ref().is_some_and(|source| source.copy)
    }
}

/// Adapts the event rules for a sink, which knows tables by their downstream names.
#[derive(Debug)]
struct RoutedRules {
    rules: EventRules,
    routes: Routes,
}

impl ChangeFilter for RoutedRules {
    fn leaves_out_changes(&self, database: &str, table: &str) -> bool {
        if self.rules.is_empty() {
            return false;
        }
        let source = self.routes.source(&QualifiedName::new(database, table));
        self.rules.leaves_out_changes(&source.database, &source.table)
    }

    fn leaves_out_events(&self, database: &str, table: &str) -> bool {
        let source = self.routes.source(&QualifiedName::new(database, table));
        self.rules.may_skip_events_of(&source.database, &source.table)
    }
}

impl Config {
    /// Runs the same checks as drainer startup.
    ///
    /// # Errors
    /// The first invalid setting.
    pub fn validate(&self) -> Result<(), Error> {
        let settings = self.check(|name| std::env::var(name).ok())?;
        Ok(binlog_cli::tls::check(&settings.security)?)
    }

    /// Validates every option, and fills in defaults. `env` reads the environment, which supplies
    /// defaults for the downstream.
    ///
    /// # Errors
    /// The first invalid option.
    pub(crate) fn check(&self, env: impl Fn(&str) -> Option<String>) -> Result<Settings, Error> {
        self.refuse_unsupported()?;
        let addr_text = match self.addr.as_str() {
            "" => format!("{}:{DEFAULT_PORT}", default_ip_address()),
            addr => addr.to_owned(),
        };
        let advertise_text =
            if self.advertise_addr.is_empty() { &addr_text } else { &self.advertise_addr };
        let parse = |name: &str, text: &str| {
            HostPort::parse(text).ok_or_else(|| {
                Error::Config(format!("bad {name} {text:?}: write host:port, without a scheme"))
            })
        };
        let addr = parse("addr", &addr_text)?;
        let advertise_addr = parse("advertise-addr", advertise_text)?;
        if advertise_addr.host.is_empty() || advertise_addr.host == "0.0.0.0" {
            tracing::warn!(%advertise_addr, "pumps cannot reach this drainer at this address; set \
                advertise-addr");
        }
        let node_id = match self.node_id.trim() {
            "" => None,
            text => Some(NodeId::new(text).map_err(|e| Error::Config(e.to_string()))?),
        };
        let cluster_dir = (!self.cluster_dir.is_empty()).then(|| PathBuf::from(&self.cluster_dir));
        let initial_commit_ts = match self.initial_commit_ts {
            None | Some(-1) => None,
            Some(ts) => Some(CommitTs::new(non_negative("initial-commit-ts", ts)?)),
        };
        let syncer = &self.syncer;
        let is_parallel =
            syncer.disable_dispatch.map(|d| !d).or(syncer.enable_dispatch).unwrap_or(true);
        let workers = positive("worker-count", syncer.worker_count)?;
        let event_rules = EventRules::new(
            &syncer.table_migrate_rule,
            &syncer.binlog_filter_rule,
            syncer.case_sensitive,
        )
        .map_err(Error::Config)?;
        let data_dir =
            PathBuf::from(if self.data_dir.is_empty() { "data.drainer" } else { &self.data_dir });
        Ok(Settings {
            node_id,
            addr,
            advertise_addr,
            detect_interval: capped_seconds(match self.detect_interval {
                0 => 5,
                interval => non_negative("detect-interval", interval)?,
            }),
            pd_urls: match cluster_dir {
                Some(_) => Vec::new(),
                None => normalize_pd_urls(&self.pd_urls, None).map_err(Error::Config)?,
            },
            cluster_dir,
            initial_commit_ts,
            follows_restore: self.initial_commit_ts.is_none(),
            selection_text: selection_text(syncer),
            source: super::source::parse(self, &env)?,
            routes: Routes::parse(&syncer.route)?,
            binlog: BinlogSettings::parse(self, &env)?,
            synced_after: capped_seconds(
                non_negative("synced-check-time", self.synced_check_time)?.saturating_mul(60),
            ),
            memory_budget: usize::try_from(self.memory_budget.0).unwrap_or(usize::MAX).max(1 << 20),
            destination: destination::parse(syncer, &data_dir, !event_rules.is_empty(), &env)?,
            data_dir,
            workers: if is_parallel { workers } else { 1 },
            batch_rows: positive("txn-batch", syncer.txn_batch)?,
            checkpoint_schema: match syncer.to.checkpoint.schema.as_str() {
                "" => DEFAULT_CHECKPOINT_SCHEMA.to_owned(),
                schema => schema.to_owned(),
            },
            checkpoint_table: checkpoint_table(syncer).to_owned(),
            checkpoint_destination: destination::parse_checkpoint(syncer, &env)?,
            relay: parse_relay(&syncer.relay),
            relay_retention: parse_relay_retention(&syncer.relay.retention)?,
            loopback_marks: syncer
                .loopback_control
                .then_some(LoopbackMarks { channel: syncer.channel_id }),
            // If DDLs are skipped, the downstream's columns may differ from the upstream's.
            skip_missing_columns: syncer.to.sync_mode == 2
                || !syncer.sync_ddl
                || !event_rules.is_empty(),
            event_filter: EventFilterSettings {
                ignored_commits: syncer
                    .ignore_txn_commit_ts
                    .iter()
                    .map(|ts| non_negative("ignore-txn-commit-ts", *ts).map(CommitTs::new))
                    .collect::<Result<_, _>>()?,
                own_channel: syncer.loopback_control.then_some(syncer.channel_id),
                table_filter: table_filter(syncer)?,
                event_rules,
                sync_ddl: syncer.sync_ddl,
            },
            unknown_ddl: syncer
                .unknown_ddl
                .parse()
                .map_err(|e| Error::Config(format!("syncer.unknown-ddl: {e}")))?,
            recycle_bin: parse_recycle_bin(&syncer.recycle_bin)?,
            accepted: AcceptSettings::parse(&self.accept_gap, &self.accept_store)?,
            http_guard: HttpGuard::new(&self.http_token_file, self.http_guard_all)
                .map_err(|e| Error::Config(e.to_string()))?,
            security: self.security.clone(),
            gzip: self.compressor == "gzip",
            metrics_push: match (
                self.metrics_addr.as_str(),
                non_negative("metrics-interval", self.metrics_interval)?,
            ) {
                ("", _) | (_, 0) => None,
                (address, interval) => Some((address.to_owned(), capped_seconds(interval))),
            },
        })
    }

    /// Refuses settings that would change what is replicated, but are not supported yet.
    fn refuse_unsupported(&self) -> Result<(), Error> {
        let syncer = &self.syncer;
        let to = &self.syncer.to;
        destination::check_type(&syncer.db_type)?;
        let is_mysql = matches!(syncer.db_type.as_str(), "mysql" | "tidb");
        let unsupported = [
            (
                "syncer.route with this db-type",
                !syncer.route.is_empty()
                    && !is_mysql
                    && !matches!(syncer.db_type.as_str(), "sqlite" | "mysql-binlog"),
            ),
            (
                "syncer.relay.log-dir with this db-type",
                !syncer.relay.log_dir.is_empty() && !is_mysql,
            ),
            ("syncer.loopback-control with this db-type", syncer.loopback_control && !is_mysql),
            ("syncer.to.sync-mode = 2 with this db-type", to.sync_mode == 2 && !is_mysql),
            (
                "syncer.to.checkpoint.type with this db-type",
                !to.checkpoint.kind.is_empty() && !is_mysql && syncer.db_type != "kafka",
            ),
        ];
        if !matches!(to.sync_mode, 0..=2) {
            return refuse(format!(
                "sync-mode is {}; use 1 (all columns) or 2 (partial)",
                to.sync_mode
            ));
        }
        match unsupported.iter().find(|(_, is_set)| *is_set) {
            Some((setting, _)) => {
                refuse(format!("{setting} is not supported yet; remove it from the configuration"))
            }
            None if !matches!(self.compressor.as_str(), "" | "gzip") => {
                refuse(format!("invalid compressor {:?}: use gzip or nothing", self.compressor))
            }
            None => Ok(()),
        }
    }
}

/// As in the Go implementation, `table` is ignored unless a checkpoint `type` is set. Honoring it
/// would lose the checkpoint of a drainer that has always run with such a configuration.
fn checkpoint_table(syncer: &Syncer) -> &str {
    let checkpoint = &syncer.to.checkpoint;
    match checkpoint.table.as_str() {
        "" | DEFAULT_CHECKPOINT_TABLE => DEFAULT_CHECKPOINT_TABLE,
        table if checkpoint.kind.is_empty() => {
            tracing::warn!(
                table,
                "syncer.to.checkpoint.table is ignored without syncer.to.checkpoint.type. If \
                 another drainer writes to this downstream, both use one checkpoint: give each \
                 its own syncer.to.checkpoint.schema"
            );
            DEFAULT_CHECKPOINT_TABLE
        }
        table => table,
    }
}

fn table_filter(syncer: &Syncer) -> Result<TableFilter, Error> {
    let names = |list: &[TableName]| -> Result<Vec<(String, String)>, Error> {
        list.iter()
            .map(|name| match (name.db_name.as_str(), name.tbl_name.as_str()) {
                ("", _) | (_, "") => {
                    refuse("empty db-name or tbl-name in replicate-do-table or ignore-table")
                }
                (db, table) => Ok((db.to_owned(), table.to_owned())),
            })
            .collect()
    };
    if syncer.replicate_do_db.iter().any(String::is_empty) {
        return refuse("empty schema name in replicate-do-db");
    }
    let do_tables = names(&syncer.replicate_do_table)?;
    let ignore_tables = names(&syncer.ignore_table)?;
    TableFilter::user_tables(
        &syncer.replicate_do_db,
        &do_tables,
        &syncer.ignore_schemas,
        &ignore_tables,
    )
    .map_err(|e| Error::Config(format!("a pattern in [syncer] is no regular expression: {e}")))
}

fn non_negative(name: &str, value: i64) -> Result<u64, Error> {
    u64::try_from(value)
        .map_err(|_| Error::Config(format!("{name} is {value}; it must not be negative")))
}

fn positive(name: &str, value: i64) -> Result<usize, Error> {
    usize::try_from(value)
        .ok()
        .filter(|n| *n > 0)
        .ok_or_else(|| Error::Config(format!("{name} is {value}; it must be above 0")))
}

fn parse_relay(relay: &Relay) -> Option<WriterOptions> {
    let max_file_bytes = u64::try_from(relay.max_file_size).ok().filter(|bytes| *bytes > 0);
    (!relay.log_dir.is_empty()).then(|| WriterOptions {
        dir: PathBuf::from(&relay.log_dir),
        max_file_bytes: max_file_bytes.unwrap_or(DEFAULT_RELAY_FILE_BYTES),
        zone: TimeZone::system(),
        clock: SystemClock::handle(),
    })
}

fn parse_relay_retention(text: &str) -> Result<Duration, Error> {
    if text.is_empty() {
        return Ok(Duration::ZERO);
    }
    parse_retention(text).map_err(|why| Error::Config(format!("syncer.relay.retention: {why}")))
}

fn parse_recycle_bin(text: &str) -> Result<RecycleBin, Error> {
    if text.is_empty() {
        return Ok(RecycleBin::Off);
    }
    let retention =
        parse_retention(text).map_err(|e| Error::Config(format!("syncer.recycle-bin: {e}")))?;
    Ok(RecycleBin::For(retention))
}

#[cfg(test)]
mod tests;
