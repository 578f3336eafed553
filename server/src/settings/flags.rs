//! The pump's settings, with their help texts.

use binlog_cli::shared_flags::{HTTP_GUARD_ALL, HTTP_TOKEN_FILE, METRICS_ADDR, METRICS_INTERVAL, TLS};
use binlog_cli::{Flag, FlagKind, Group, Program};

/// All settings of `pump`, for the command line, the environment and the configuration file.
pub const PROGRAM: Program = Program {
    name: "pump",
    usage: "pump [FLAGS]",
    about: "Stores the binlogs of a TiDB cluster, and serves them in commit order to drainer and reparo.",
    examples: &[
        ("Join a TiDB cluster:", "pump -pd-urls http://pd:2379 -data-dir /data/pump"),
        ("Keep the binlogs of 14 days:", "pump -pd-urls http://pd:2379 -data-dir /data/pump -gc 14"),
        (
            "Read the changes from TiKV, for TiDB 8.4 and later:",
            "pump -capture -pd-urls http://pd:2379 -data-dir /data/pump",
        ),
        (
            "Keep 90 days in a bucket:",
            "pump -pd-urls http://pd:2379 -data-dir /data/pump -archive s3://b/binlog",
        ),
        ("Run without PD, on one machine:", "pump -cluster-dir /data/cluster -data-dir /data/pump"),
    ],
    commands: &[],
    env_prefix: "PUMP_",
    groups: &[CLUSTER, CAPTURE, STORE, ARCHIVE, SERVING, HTTP, TLS, LOG, COMPATIBILITY],
    flags_of_other_commands: &[],
};

const CLUSTER: Group = Group::new(
    "Cluster",
    &[
        Flag::list("pd-urls", "URL,…", "Addresses of PD.").default("http://127.0.0.1:2379"),
        Flag::text(
            "cluster-dir",
            "DIR",
            "Run without PD: the directory that all nodes of this machine share.",
        ),
        Flag::text("addr", "HOST:PORT", "Listen here. Default: this machine's IP address, port 8250."),
        Flag::text(
            "advertise-addr",
            "HOST:PORT",
            "The address under which others reach this pump. Default: -addr.",
        ),
        Flag::text("socket", "URL", "Also listen on this unix socket, without TLS: unix:///PATH."),
        Flag::text(
            "node-id",
            "NAME",
            "The name of this pump. Default: HOST:PORT. The first start writes it to DATA-DIR/.node; later starts read it there.",
        ),
        Flag::integer(
            "heartbeat-interval",
            "SECONDS",
            "How often the pump updates its entry in the registry.",
        )
        .default("2"),
        Flag::text(
            "rollback-after",
            "DURATION",
            "Roll back a transaction whose lock has been expired for this long. Until then, its TiDB may be alive, and readers wait. A shorter time can make a slow COMMIT fail.",
        )
        .default("200s"),
        Flag::text(
            "accept-loss",
            "COMMIT_TS",
            "Start although another pump of this name had binlogs that are lost. Copy the commit_ts from the error message. The pump records the loss as a gap.",
        ),
    ],
);

const CAPTURE: Group = Group::new(
    "Capture",
    &[
        Flag::switch(
            "capture",
            "Read the changes from TiKV 6.5 or later, instead of receiving binlogs from TiDB. The first start needs an empty data directory.",
        ),
        Flag::text(
            "capture-after",
            "TIME",
            "The first start captures the transactions after this date or TSO. Default: the lowest checkpoint of the drainers, or else now.",
        ),
        Flag::text(
            "capture-gc-ttl",
            "DURATION",
            "How far the capture may fall behind before TiKV may delete old versions that it still needs. The pump then records a gap.",
        )
        .default("24h"),
    ],
);

const STORE: Group = Group::new(
    "Store",
    &[
        Flag::text("data-dir", "DIR", "The directory of the binlogs.").default("data.pump"),
        Flag::text("gc", "DAYS", "How long to keep binlogs: days, or a duration such as 8h or 30m.")
            .default("7"),
        Flag::text(
            "gc-hard-cap",
            "DAYS",
            "Delete binlogs of this age even if a drainer has not read them. Default: twice -gc. 0: never.",
        ),
        Flag::in_file(
            "storage.sync-log",
            "BOOL",
            "Sync each write to the disk before acknowledging it. Without it, a power failure loses binlogs.",
        )
        .default("true"),
        Flag::in_file(
            "storage.stop-write-at-available-space",
            "SIZE",
            "Refuse prewrites when the disk has less free space than this. 0: no limit.",
        )
        .default("10GiB"),
        Flag::in_file(
            "storage.index",
            "BOOL",
            "Build an index of the binlogs in the background, so that reparo finds single rows and tables fast.",
        )
        .default("true"),
        Flag::in_file("storage.slow_write_threshold", "SECONDS", "Log writes that take longer than this.")
            .default("1"),
    ],
);

const ARCHIVE: Group = Group::new(
    "Archive",
    &[
        Flag::text(
            "archive",
            "URL",
            "Upload the binlogs to s3://BUCKET/PREFIX. Readers find them there after GC. All pumps can use the same URL.",
        ),
        Flag::text(
            "archive-days",
            "DAYS",
            "How long the archive keeps binlogs: days, or a duration. 0: for ever.",
        )
        .default("90"),
        Flag::text(
            "archive-interval",
            "DURATION",
            "How often the pump uploads. If its disk is lost, so are the binlogs since the last upload.",
        )
        .default("5m"),
    ],
);

const SERVING: Group = Group::new(
    "Serving",
    &[
        Flag::integer(
            "fake-binlog-interval",
            "SECONDS",
            "While no transactions commit, send drainers a fake binlog this often, to show them progress.",
        )
        .key("gen-binlog-interval")
        .default("3"),
        Flag::text(
            "purged-pull",
            "error|clamp",
            "If a drainer asks for purged binlogs: refuse it (error), or send only the binlogs that are left (clamp), as TiDB Binlog's Go version does.",
        )
        .default("error"),
        Flag::text(
            "drain-timeout",
            "DURATION",
            "How long offline-pump waits for drainers to read all binlogs, for example 30m. After that, the pump stops as paused and keeps its binlogs. 0: no limit.",
        )
        .default("0"),
        Flag::integer("service-threads", "N", "The number of threads that serve connections. 0: half of the processors.").default("0"),
        Flag::integer("max-message-size", "BYTES", "Refuse larger requests.")
            .key("")
            .default("9223372036850581503"),
    ],
);

const HTTP: Group = Group::new("HTTP", &[HTTP_TOKEN_FILE, HTTP_GUARD_ALL, METRICS_ADDR, METRICS_INTERVAL]);

const LOG: Group = Group::new(
    "Log",
    &[
        Flag::text("L", "LEVEL", "debug, info, warn, error or fatal.").key("log-level").default("info"),
        Flag::text("log-file", "FILE", "Write the log to this file. Default: standard output."),
    ],
);

const COMPATIBILITY: Group = Group::compatibility(&[
    Flag::switch("enable-debug", "Ignored.").key(""),
    Flag::ignored("binlog-file-size", FlagKind::IgnoredValue),
    Flag::ignored("enable-binlog-slice", FlagKind::IgnoredBool),
    Flag::ignored("binlog-slice-size", FlagKind::IgnoredValue),
    Flag::ignored("log-rotate", FlagKind::IgnoredValue),
    Flag::in_file("etcddialtimeout", "DURATION", "Ignored."),
    Flag::in_file("storage.kv_chan_cap", "N", "Ignored."),
    Flag::in_file("storage.kv.block-cache-capacity", "BYTES", "Ignored."),
    Flag::in_file("storage.kv.block-restart-interval", "N", "Ignored."),
    Flag::in_file("storage.kv.block-size", "BYTES", "Ignored."),
    Flag::in_file("storage.kv.compaction-L0-trigger", "N", "Ignored."),
    Flag::in_file("storage.kv.compaction-table-size", "BYTES", "Ignored."),
    Flag::in_file("storage.kv.compaction-total-size", "BYTES", "Ignored."),
    Flag::in_file("storage.kv.compaction-total-size-multiplier", "N", "Ignored."),
    Flag::in_file("storage.kv.write-buffer", "BYTES", "Ignored."),
    Flag::in_file("storage.kv.write-L0-pause-trigger", "N", "Ignored."),
    Flag::in_file("storage.kv.write-L0-slowdown-trigger", "N", "Ignored."),
]);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::config::StorageConfig;

    #[test]
    fn the_help_fits_a_terminal() {
        let help = PROGRAM.help();
        assert!(help.lines().all(|line| line.chars().count() <= 80), "{help}");
    }

    #[test]
    fn the_configuration_reference_is_current() {
        let text = binlog_cli::markdown_reference(&[("pump", &PROGRAM)]);
        binlog_testkit::docs::check_generated("configuration.md", "pump", &text);
    }

    #[test]
    fn the_defaults_of_the_file_are_as_documented() {
        let storage = PROGRAM.flags().filter(|flag| flag.name.is_empty() && !flag.default.is_empty());
        let file: String = storage
            .filter_map(|flag| Some((flag.key.strip_prefix("storage.")?, flag.default)))
            .map(|(key, default)| match default.parse::<f64>().is_ok() || default == "true" {
                true => format!("{key} = {default}\n"),
                false => format!("{key} = {default:?}\n"),
            })
            .collect();
        assert_eq!(toml::from_str::<StorageConfig>(&file).unwrap(), StorageConfig::default(), "{file}");
    }
}
