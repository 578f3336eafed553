//! The arbiter's validated configuration.

use std::collections::HashSet;
use std::time::Duration;

use binlog_cli::HostPort;
use binlog_kafka::{ClientSettings, Consumer};
use binlog_sink::SinkOptions;
use binlog_sql_client::{Destination, MySqlDestination};
use binlog_types::{ClusterId, CommitTs, Range, parse_zone};
use jiff::tz::TimeZone;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::config::{Config, ExtraUniqueKeys};

const READ_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct Settings {
    pub(crate) addr: HostPort,
    /// A pushgateway, and the interval between pushes.
    pub(crate) metrics_push: Option<(String, Duration)>,
    pub(crate) kafka: ClientSettings,
    pub(crate) topic: String,
    pub(crate) initial_commit_ts: CommitTs,
    pub(crate) zone: TimeZone,
    pub(crate) accepted_gaps: Vec<Range>,
    pub(crate) skipped_commits: HashSet<u64>,
    pub(crate) skipped_offsets: HashSet<u64>,
    pub(crate) destination: Destination,
    pub(crate) sink: SinkOptions,
    pub(crate) extra_unique_keys: ExtraUniqueKeys,
}

impl Settings {
    /// Checks the settings, without a connection.
    pub(crate) fn new(Config { addr, metrics, up, down, .. }: &Config) -> Result<Self, String> {
        if up.topic.is_empty() {
            return Err("up.topic not config, please config the topic name".to_owned());
        }
        if up.topic.len() > 249
            || !up.topic.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
        {
            return Err(format!(
                "invalid up.topic {:?}: Kafka allows up to 249 letters, digits, '.', '_' and '-'",
                up.topic
            ));
        }
        if down.worker_count == 0 || down.batch_size == 0 {
            return Err("down.worker-count and down.batch-size must be at least 1".to_owned());
        }
        let kafka = ClientSettings {
            addrs: up.kafka_addrs.clone(),
            client_id: "tidb-binlog-arbiter".to_owned(),
            tls: up.security.clone(),
            properties: up.kafka.clone(),
        };
        Consumer::check(&kafka).map_err(|error| error.to_string())?;
        let server = MySqlDestination {
            host: down.host.clone(),
            port: down.port,
            user: down.user.clone(),
            password: down.password.clone(),
            tls: down.security.clone(),
            read_timeout: Some(READ_TIMEOUT),
            ..MySqlDestination::default()
        };
        let pushes = !metrics.addr.is_empty() && metrics.interval > 0;
        Ok(Settings {
            addr: HostPort::parse(addr)
                .ok_or_else(|| format!("invalid addr {addr:?}: write HOST:PORT"))?,
            metrics_push: pushes
                .then(|| (metrics.addr.clone(), Duration::from_secs(metrics.interval.into()))),
            kafka,
            topic: up.topic.clone(),
            initial_commit_ts: CommitTs::new(up.initial_commit_ts),
            zone: if up.time_zone.is_empty() {
                TimeZone::system()
            } else {
                parse_zone(&up.time_zone)?
            },
            accepted_gaps: up
                .accept_gap
                .iter()
                .map(|text| parse_gap(text))
                .collect::<Result<_, _>>()?,
            skipped_commits: parse_numbers("up.skip-commit-ts", &up.skip_commit_ts)?,
            skipped_offsets: parse_numbers("up.skip-offset", &up.skip_offset)?,
            destination: match down.path.as_str() {
                "" => Destination::MySql(server),
                path => Destination::Sqlite(path.into()),
            },
            sink: SinkOptions {
                cluster_id: topic_id(&up.topic),
                workers: down.worker_count,
                batch_rows: down.batch_size,
                keep_transactions_whole: down.worker_count == 1,
                checkpoint_table: "arbiter_checkpoint".to_owned(),
                checkpoint_topic: Some(up.topic.clone()),
                source_compares_bytes: up.old_collations,
                ..SinkOptions::default()
            },
            extra_unique_keys: down.extra_unique_keys,
        })
    }
}

/// The messages do not name their cluster. So the sink's own tables have a hash of the topic as
/// their key.
fn topic_id(topic: &str) -> ClusterId {
    ClusterId(Sha256::digest(topic).iter().take(7).fold(0, |id, byte| id << 8 | u64::from(*byte)))
}

fn parse_gap(text: &str) -> Result<Range, String> {
    let ts = |text: &str| text.parse().ok().map(CommitTs::new);
    let range = text
        .split_once('-')
        .and_then(|(after, through)| Some(Range { after: ts(after)?, through: ts(through)? }));
    range.ok_or_else(|| {
        format!("invalid up.accept-gap {text:?}: copy AFTER-THROUGH from the error message")
    })
}

fn parse_numbers(key: &str, values: &[Value]) -> Result<HashSet<u64>, String> {
    let number = |value: &Value| value.as_u64().or_else(|| value.as_str()?.parse().ok());
    values
        .iter()
        .map(|value| number(value).ok_or_else(|| format!("{key}: {value} is not a number")))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PROGRAM;

    fn load(args: &[&str]) -> Result<Settings, String> {
        let config = PROGRAM
            .load(args.iter().map(Into::into), |_| None)
            .map_err(|exit| format!("{exit:?}"))?;
        Settings::new(&config)
    }

    #[test]
    fn a_file_and_the_flags_of_the_original_are_read() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = r#"
            addr = "0.0.0.0:8251"
            log-level = "warn"
            open-sarama-log = true
            [metrics]
            addr = "gateway:9091"
            interval = 5
            [up]
            initial-commit-ts = 7
            kafka-addrs = "a:9092,b:9092"
            kafka-version = "0.8.2.0"
            topic = "t"
            message-buffer-size = 1
            sarama-buffer-size = 16
            skip-commit-ts = [8]
            kafka.fetch.min.bytes = 2
            [down]
            host = "db"
            port = 4000
            user = "u"
            password = "p"
            worker-count = 4
            batch-size = 5
            safe-mode = false
        "#;
        std::fs::write(&file, text).unwrap();
        let config = format!("-config={}", file.path().display());
        let flags =
            ["-safe-mode", "-open-sarama-log=false", "-down.batch-size=6", "-up.skip-offset=1,2"];
        let settings = load(&[&[config.as_str()], &flags[..]].concat()).unwrap();
        assert_eq!(
            (settings.destination.to_string().as_str(), settings.sink.workers),
            ("u@db:4000", 4)
        );
        assert_eq!((settings.sink.batch_rows, settings.initial_commit_ts.raw()), (6, 7));
        assert_eq!(
            (settings.skipped_commits, settings.skipped_offsets),
            ([8].into(), [1, 2].into())
        );
        assert_eq!(settings.kafka.properties.get("fetch.min.bytes"), Some("2"));
        assert_eq!(
            settings.metrics_push,
            Some(("gateway:9091".to_owned(), Duration::from_secs(5)))
        );
    }

    #[test]
    fn invalid_settings_are_refused() {
        assert!(load(&[]).unwrap_err().contains("up.topic not config"));
        for (flag, reason) in [
            ("-up.topic=a b", "invalid up.topic"),
            ("-down.worker-count=0", "must be at least 1"),
            ("-up.accept-gap=5", "invalid up.accept-gap"),
            ("-up.skip-offset=x", "is not a number"),
            ("-addr=x", "invalid addr"),
        ] {
            let error = load(&["-up.topic=t", flag]).unwrap_err();
            assert!(error.contains(reason), "{flag}: {error}");
        }
    }

    #[test]
    fn the_id_of_a_topic_never_changes() {
        assert_eq!(topic_id("abc"), ClusterId(0x00ba_7816_bf8f_01cf));
    }
}
