//! The option groups in the help text. They also declare the options that have no field in
//! `Config`.

use binlog_cli::shared_flags::{HTTP_GUARD_ALL, HTTP_TOKEN_FILE, METRICS_ADDR, METRICS_INTERVAL};
use binlog_cli::{Flag, FlagKind, Group};

pub(crate) const CLUSTER: Group = Group::new("Cluster", &[]);

pub(crate) const CAPTURE: Group = Group::new("Capture", &[]);

pub(crate) const STORE: Group = Group::new("Store", &[]);

pub(crate) const ARCHIVE: Group = Group::new("Archive", &[]);

pub(crate) const SERVING: Group = Group::new("Serving", &[]);

pub(crate) const HTTP: Group =
    Group::new("HTTP", &[HTTP_TOKEN_FILE, HTTP_GUARD_ALL, METRICS_ADDR, METRICS_INTERVAL]);

pub(crate) const LOG: Group = Group::new("Log", &[]);

pub(crate) const COMPATIBILITY: Group = Group::compatibility(&[
    Flag::switch("enable-debug", "Ignored.").key(""),
    Flag::ignored("binlog-file-size", FlagKind::IgnoredValue),
    Flag::ignored("enable-binlog-slice", FlagKind::IgnoredBool),
    Flag::ignored("binlog-slice-size", FlagKind::IgnoredValue),
    Flag::ignored("log-rotate", FlagKind::IgnoredValue),
    Flag::in_file("etcddialtimeout", "DURATION", "Ignored."),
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
