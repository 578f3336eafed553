//! Validates the pump's configuration, and parses it into typed settings.

use std::path::PathBuf;
use std::time::Duration;

use binlog_cli::{HostPort, HttpGuard, default_ip_address, normalize_pd_urls};
use binlog_saved_copies::SavingSettings;
use binlog_types::{CommitTs, NodeId, Retention, TlsConfig, capped_seconds, parse_retention};

use super::config::{Config, PurgedPull};
use crate::Error;
use crate::retention::archive::settings::ArchiveSettings;
use crate::retention::free_space::SpaceProbe;
use crate::writing::capture::settings::CaptureSettings;

const DEFAULT_PORT: u16 = 8250;

/// The validated configuration, with units parsed and defaults applied.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) node_id: Option<NodeId>,
    pub(crate) addr: HostPort,
    pub(crate) advertise_addr: HostPort,
    /// The path of a second socket to listen on.
    pub(crate) socket: Option<PathBuf>,
    pub(crate) pd_urls: Vec<String>,
    pub(crate) cluster_dir: Option<PathBuf>,
    pub(crate) data_dir: PathBuf,
    /// `None` in binlog mode.
    pub(crate) capture: Option<CaptureSettings>,
    pub(crate) captured_tables: binlog_catalog::TableList,
    /// If the watermark is below this commit_ts at startup, the pump immediately stops capturing
    /// tables that are no longer selected.
    pub(crate) abandon_old_tables: Option<CommitTs>,
    pub(crate) heartbeat_interval: Duration,
    pub(crate) retention: Retention,
    /// How long GC keeps binlogs that a drainer has not read. None: no limit.
    pub(crate) retention_limit: Option<Retention>,
    pub(crate) archive: Option<ArchiveSettings>,
    pub(crate) saving: SavingSettings,
    pub(crate) purged_pull: PurgedPull,
    /// How long a closing pump waits for drainers. None: no limit.
    pub(crate) drain_timeout: Option<Duration>,
    pub(crate) rollback_after: Duration,
    /// The operator accepts the loss of the binlogs, up to this commit_ts, of an earlier pump with
    /// the same name.
    pub(crate) accepted_loss: Option<CommitTs>,
    pub(crate) service_threads: usize,
    pub(crate) fake_binlog_interval: Duration,
    pub(crate) max_message_size: usize,
    pub(crate) slow_write_threshold: Duration,
    pub(crate) min_free_bytes: u64,
    pub(crate) sync_writes: bool,
    pub(crate) builds_index: bool,
    pub(crate) metrics_push: Option<MetricsPush>,
    pub(crate) http_guard: HttpGuard,
    pub(crate) security: TlsConfig,
    pub(crate) space_probe: SpaceProbe,
    pub(crate) oracle_ts: CommitTs,
}

/// Where and how often the pump pushes its metrics.
#[derive(Clone, Debug)]
pub(crate) struct MetricsPush {
    /// The `host:port` of a pushgateway.
    pub(crate) address: String,
    pub(crate) interval: Duration,
}

impl Config {
    fn saving(&self, rollback_after: Duration) -> Result<SavingSettings, String> {
        let room = self.save_dropped.0;
        if room > 0 && !self.cluster_dir.is_empty() {
            return Err("save-dropped reads from TiKV, so it needs pd-urls, not cluster-dir".into());
        }
        if (1..1 << 20).contains(&room) {
            return Err(format!("save-dropped is only {room} bytes: add a unit, as in 50GiB"));
        }
        let rate = self.save_dropped_rate.0;
        if (1..1000).contains(&rate) {
            return Err(format!("save-dropped-rate is only {rate} bytes: add a unit, as in 20MiB"));
        }
        let gc_ttl = parse_duration("save-dropped-gc-ttl", &self.save_dropped_gc_ttl)?;
        if !(Duration::from_secs(10)..=Duration::from_hours(7 * 24)).contains(&gc_ttl) {
            return Err("save-dropped-gc-ttl must be between 10s and 168h".to_owned());
        }
        Ok(SavingSettings { room, rate, gc_ttl, rollback_after })
    }

    /// Runs the same checks as pump startup.
    ///
    /// # Errors
    /// The first invalid setting.
    pub fn validate(&self) -> Result<(), Error> {
        self.to_settings()?;
        Ok(binlog_cli::tls::check(&self.security)?)
    }

    /// Validates every option, and fills in defaults.
    ///
    /// # Errors
    /// The first invalid option. Where the Go implementation has the same check, the message
    /// matches.
    pub(crate) fn to_settings(&self) -> Result<Settings, Error> {
        let invalid = |text: String| Error::Config(text);
        let retention = parse_gc(&self.gc)?;
        let retention_limit = match self.gc_hard_cap.trim() {
            "" => Some(retention.saturating_mul(2)),
            "0" => None,
            text => Some(
                parse_retention(text)
                    .map_err(|e| invalid(format!("parse gc-hard-cap failed: {e}")))?,
            ),
        };
        if retention_limit.is_some_and(|limit| limit < retention) {
            return Err(invalid(format!(
                "gc-hard-cap {} is shorter than gc {}",
                self.gc_hard_cap, self.gc
            )));
        }
        let addr_text = if self.addr.is_empty() {
            format!("{}:{DEFAULT_PORT}", default_ip_address())
        } else {
            self.addr.clone()
        };
        let addr = HostPort::parse(&addr_text).ok_or_else(|| {
            invalid(format!(
                "bad ListenAddr host format: {addr_text:?}, write host:port without a scheme"
            ))
        })?;
        let advertise_text =
            if self.advertise_addr.is_empty() { &addr_text } else { &self.advertise_addr };
        let advertise_addr = HostPort::parse(advertise_text).ok_or_else(|| {
            invalid(format!(
                "bad AdvertiseAddr host format: {advertise_text:?}, write host:port without a \
                 scheme"
            ))
        })?;
        if advertise_addr.host.is_empty() || advertise_addr.host == "0.0.0.0" {
            return Err(invalid(format!(
                "invalid advertiseAddr host: {:?}; others could not reach it, so set \
                 advertise-addr",
                advertise_addr.host
            )));
        }
        let socket = if self.socket.is_empty() { None } else { Some(socket_path(&self.socket)?) };
        let drain_timeout = match self.drain_timeout.trim() {
            "" | "0" => None,
            text => Some(
                parse_retention(text)
                    .map_err(|e| invalid(format!("parse drain-timeout failed: {e}")))?,
            ),
        };
        let accepted_loss = match self.accept_loss.trim() {
            "" => None,
            text => Some(text.parse().map(CommitTs::new).map_err(|_| {
                invalid(format!(
                    "accept-loss is {text:?}; write the commit_ts that the pump names when it \
                     refuses to start"
                ))
            })?),
        };
        let cluster_dir = (!self.cluster_dir.is_empty()).then(|| PathBuf::from(&self.cluster_dir));
        let pd_urls = match cluster_dir {
            Some(_) => Vec::new(),
            None => normalize_pd_urls(&self.pd_urls, None).map_err(Error::Config)?,
        };
        let node_id = match self.node_id.trim() {
            "" => None,
            text => Some(NodeId::new(text).map_err(|e| invalid(e.to_string()))?),
        };
        let positive_seconds = |name: &str, value: i64| match u64::try_from(value) {
            Ok(value) if value > 0 => Ok(capped_seconds(value)),
            _ => Err(invalid(format!("{name} is {value}; it must be above 0"))),
        };
        let heartbeat_interval =
            if self.heartbeat_interval == 0 { 2 } else { self.heartbeat_interval };
        let slow_write_seconds =
            Some(self.storage.slow_write_threshold).filter(|seconds| *seconds > 0.0);
        let rollback_after =
            parse_duration("rollback-after", &self.rollback_after).map_err(invalid)?;
        Ok(Settings {
            node_id,
            addr,
            advertise_addr,
            socket,
            pd_urls,
            cluster_dir,
            data_dir: if self.data_dir.as_os_str().is_empty() {
                PathBuf::from("data.pump")
            } else {
                self.data_dir.clone()
            },
            capture: CaptureSettings::parse(
                self.capture,
                &self.capture_after,
                &self.capture_gc_ttl,
                self.cluster_dir.is_empty(),
            )
            .map_err(invalid)?,
            captured_tables: self.captured_tables().map_err(invalid)?,
            abandon_old_tables: self.abandon_old_tables().map_err(invalid)?,
            heartbeat_interval: positive_seconds("heartbeat-interval", heartbeat_interval)?,
            retention,
            retention_limit,
            archive: ArchiveSettings::parse(
                &self.archive,
                &self.archive_days,
                &self.archive_interval,
            )
            .map_err(invalid)?,
            purged_pull: self.purged_pull,
            drain_timeout,
            rollback_after,
            saving: self.saving(rollback_after).map_err(invalid)?,
            accepted_loss,
            service_threads: service_threads(self.service_threads)?,
            fake_binlog_interval: positive_seconds(
                "fake-binlog-interval",
                self.gen_binlog_interval,
            )?,
            max_message_size: usize::try_from(self.max_message_size)
                .ok()
                .filter(|n| *n > 0)
                .ok_or_else(|| {
                    invalid(format!(
                        "max-message-size is {}; it must be above 0",
                        self.max_message_size
                    ))
                })?,
            slow_write_threshold: Duration::try_from_secs_f64(slow_write_seconds.unwrap_or(1.0))
                .map_err(|e| invalid(format!("storage.slow_write_threshold: {e}")))?,
            min_free_bytes: self.storage.stop_write_at_available_space.0,
            sync_writes: self.storage.sync_log,
            builds_index: self.storage.index,
            metrics_push: self.metrics_push()?,
            http_guard: HttpGuard::new(&self.http_token_file, self.http_guard_all)
                .map_err(|e| invalid(e.to_string()))?,
            security: self.security.clone(),
            space_probe: self.space_probe.clone(),
            oracle_ts: self.oracle_ts,
        })
    }

    fn captured_tables(&self) -> Result<binlog_catalog::TableList, String> {
        let selects_tables = !self.db.is_empty() || !self.table.is_empty();
        if selects_tables && !self.capture {
            let problem =
                "db or table is set, but capture is not: TiDB sends the binlogs of all tables";
            return Err(problem.to_owned());
        }
        if !self.except.is_empty() && !self.capture {
            return Err("except is set, but capture is not: add -capture".to_owned());
        }
        binlog_catalog::TableList::parse(&self.db, &self.table)?.except(&self.except)
    }

    fn abandon_old_tables(&self) -> Result<Option<CommitTs>, String> {
        let text = Some(self.abandon_old_tables.trim()).filter(|text| !text.is_empty());
        text.map(|text| text.parse().map(CommitTs::new)).transpose().map_err(|_| {
            "abandon-old-tables must be the commit_ts that the capture's error names".to_owned()
        })
    }

    fn metrics_push(&self) -> Result<Option<MetricsPush>, Error> {
        match u64::try_from(self.metrics_interval) {
            Err(_) => Err(Error::Config(format!(
                "metrics-interval is {}; it must not be below 0",
                self.metrics_interval
            ))),
            Ok(0) => Ok(None),
            Ok(_) if self.metrics_addr.is_empty() => Ok(None),
            Ok(interval) => Ok(Some(MetricsPush {
                address: self.metrics_addr.clone(),
                interval: capped_seconds(interval),
            })),
        }
    }
}

fn parse_duration(name: &str, text: &str) -> Result<Duration, String> {
    // Refuse a bare number, because `parse_retention` would read it as days.
    match text.trim().parse::<u64>() {
        Ok(number) => Err(format!("{name}: add a unit, such as {number}s")),
        Err(_) => parse_retention(text).map_err(|error| format!("{name}: {error}")),
    }
}

/// Parses the `gc` option. The error messages match the Go implementation.
fn parse_gc(text: &str) -> Result<Retention, Error> {
    let text = text.trim();
    let digits = text.strip_prefix('-').unwrap_or(text);
    let is_zero =
        !digits.is_empty() && digits.chars().all(|c| matches!(c, '0' | '.' | 'h' | 'm' | 's'));
    if is_zero || (text.starts_with('-') && parse_retention(digits).is_ok()) {
        return Err(Error::Config(format!("GC is {text}, must bigger than 0")));
    }
    parse_retention(text).map_err(|e| {
        Error::Config(format!(
            "parse GC time failed, err: unsupported gc time {text}, etc: use 7 for 7 day, 7h for 7 \
             hour ({e})"
        ))
    })
}

fn service_threads(configured: i64) -> Result<usize, Error> {
    match usize::try_from(configured) {
        Ok(0) => Ok(std::thread::available_parallelism().map_or(1, |n| (n.get() / 2).clamp(1, 16))),
        Ok(n) if n <= 256 => Ok(n),
        _ => Err(Error::Config(format!("service-threads is {configured}; it must be 0 to 256"))),
    }
}

/// Returns the path in `unix:///path`. The Go implementation accepts the same values, but listens
/// on the part before the path.
fn socket_path(socket: &str) -> Result<PathBuf, Error> {
    let Some((scheme, rest)) = socket.split_once("://") else {
        return Err(Error::Config(format!(
            "parse Socket error: {socket:?} is no URL, write unix:///path/to/socket"
        )));
    };
    match rest.find('/') {
        Some(start) if scheme == "unix" && rest.len() > start + 1 => {
            Ok(PathBuf::from(&rest[start..]))
        }
        _ => Err(Error::Config(format!(
            "bad Socket addr format: {socket}, write unix:///path/to/socket"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(change: impl FnOnce(&mut Config)) -> Result<Settings, Error> {
        let mut config = Config { addr: "127.0.0.1:8250".to_owned(), ..Config::default() };
        change(&mut config);
        config.to_settings()
    }

    fn text_of(result: Result<Settings, Error>) -> String {
        result.expect_err("should be refused").to_string()
    }

    #[test]
    fn the_defaults_pass() {
        let settings = config(|_| {}).unwrap();
        assert_eq!(settings.advertise_addr.to_string(), "127.0.0.1:8250");
        assert_eq!(settings.retention_limit, Some(settings.retention * 2));
        assert_eq!(settings.heartbeat_interval, Duration::from_secs(2));
    }

    #[test]
    fn the_limits_of_saving_need_units() {
        let fifty = binlog_types::ByteSize(50);
        for refused in [
            config(|c| c.save_dropped = fifty),
            config(|c| c.save_dropped_rate = fifty),
            config(|c| c.save_dropped_gc_ttl = "2".to_owned()),
        ] {
            assert!(text_of(refused).contains("add a unit"));
        }
    }

    #[test]
    fn a_selection_that_cannot_work_is_refused() {
        assert!(text_of(config(|c| c.except = vec!["a.*".to_owned()])).contains("add -capture"));
        let database = config(|c| {
            c.capture = true;
            c.except = vec!["logs".to_owned()];
        });
        assert!(text_of(database).contains("except: \"logs\" is not DB.TABLE"));
        let switch = config(|c| c.abandon_old_tables = "true".to_owned());
        assert!(text_of(switch).contains("must be the commit_ts"));
    }

    #[test]
    fn an_address_that_others_cannot_reach_is_refused() {
        assert!(
            text_of(config(|c| c.addr = "0.0.0.0:8250".to_owned()))
                .contains("invalid advertiseAddr host")
        );
        let both = config(|c| {
            c.addr = "0.0.0.0:8250".to_owned();
            c.advertise_addr = "pump:8250".to_owned();
        });
        assert_eq!(both.unwrap().advertise_addr.to_string(), "pump:8250");
        assert!(
            text_of(config(|c| c.addr = "http://a:1".to_owned()))
                .contains("bad ListenAddr host format")
        );
        assert_eq!(config(|c| c.addr = "[::1]:7".to_owned()).unwrap().addr.to_string(), "[::1]:7");
    }

    #[test]
    fn urls_follow_the_originals_rule() {
        let urls = |text: &str| {
            let urls = vec![text.to_owned()];
            config(|c| c.pd_urls = urls)
        };
        assert_eq!(urls("http://b:1, http://a:1").unwrap().pd_urls, ["http://a:1", "http://b:1"]);
        assert!(text_of(urls("a:1")).contains("URL scheme must be http or https"));
        assert!(text_of(urls("http://a:1/")).contains("URL must not contain a path"));
        assert!(text_of(urls("http://a")).contains("does not have the form \"host:port\""));
    }

    #[test]
    fn a_socket_is_a_url_with_a_path() {
        let socket = |text: &str| config(|c| c.socket = text.to_owned());
        for text in ["unix:///run/pump.sock", "unix://host:1/run/pump.sock"] {
            assert_eq!(socket(text).unwrap().socket, Some(PathBuf::from("/run/pump.sock")));
        }
        assert!(text_of(socket("/run/pump.sock")).contains("parse Socket error"));
        assert!(text_of(socket("unix://pump.sock")).contains("bad Socket addr format"));
    }

    #[test]
    fn intervals_and_retention_are_checked() {
        assert!(text_of(config(|c| c.gen_binlog_interval = 0)).contains("must be above 0"));
        assert!(text_of(config(|c| c.gc = "7d".to_owned())).contains("parse GC time failed"));
        for gc in ["0", "-1", "0h", "-30m"] {
            let text = text_of(config(|c| c.gc = gc.to_owned()));
            assert_eq!(text, format!("GC is {gc}, must bigger than 0"));
        }
        assert_eq!(
            config(|c| c.drain_timeout = "10m".to_owned()).unwrap().drain_timeout,
            Some(Duration::from_secs(600))
        );
        assert!(text_of(config(|c| c.drain_timeout = "soon".to_owned())).contains("drain-timeout"));
        assert!(text_of(config(|c| c.gc_hard_cap = "1h".to_owned())).contains("shorter than gc"));
        assert!(config(|c| c.gc_hard_cap = "0".to_owned()).unwrap().retention_limit.is_none());
    }
}
