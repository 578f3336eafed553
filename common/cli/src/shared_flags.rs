//! Configuration options that several programs share.

use crate::{Flag, Group};

/// Lets other machines call the protected HTTP endpoints.
pub const HTTP_TOKEN_FILE: Flag = Flag::text(
    "http-token-file",
    "FILE",
    "A file with a token that lets other machines call the protected endpoints. Default: only this \
     machine may call them.",
);

/// Also protects the HTTP endpoints inherited from the Go implementation.
pub const HTTP_GUARD_ALL: Flag = Flag::switch(
    "http-guard-all",
    "Also protect the endpoints that the binlogctl of the Go implementation uses. It can then \
     call them only from this machine.",
);

/// Where to push metrics.
pub const METRICS_ADDR: Flag =
    Flag::text("metrics-addr", "HOST:PORT", "Push metrics to this Prometheus Pushgateway.")
        .key("metricsaddr");

/// How often to push metrics.
pub const METRICS_INTERVAL: Flag =
    Flag::integer("metrics-interval", "SECONDS", "How often to push metrics. 0: never.")
        .key("metricsinterval")
        .default("15");

/// TLS between nodes.
pub const TLS: Group = Group::new(
    "TLS",
    &[
        Flag::in_file("security.ssl-ca", "FILE", "The CA certificate (PEM). It turns TLS on."),
        Flag::in_file("security.ssl-cert", "FILE", "The certificate of this node (PEM)."),
        Flag::in_file("security.ssl-key", "FILE", "The key of this certificate (PEM)."),
        Flag::in_file(
            "security.cert-allowed-cn",
            "NAMES",
            "Only accept clients whose certificate has one of these common names.",
        ),
    ],
);

/// How much to log.
pub const LOG_LEVEL: Flag =
    Flag::text("L", "LEVEL", "debug, info, warn, error or fatal.").key("log-level").default("info");

/// The logging options of a program that logs to standard error.
pub const LOG: Group = Group::new(
    "Log",
    &[
        LOG_LEVEL,
        Flag::text("log-file", "FILE", "Write the log to this file. Default: standard error."),
    ],
);
