//! The option groups in the help text. They also list the options that have no field of their own.

use binlog_cli::{Flag, FlagKind, Group};

pub(crate) const TOPIC: Group = Group::new(
    "Topic",
    &[
        Flag::in_file(
            "up.security.ssl-ca",
            "FILE",
            "The CA certificate of the brokers (PEM). It turns TLS on.",
        ),
        Flag::in_file(
            "up.security.ssl-cert",
            "FILE",
            "The arbiter's certificate for the brokers (PEM).",
        ),
        Flag::in_file("up.security.ssl-key", "FILE", "The key of this certificate (PEM)."),
        Flag::in_file("up.kafka.*", "VALUE", "Any property of librdkafka, such as sasl.username."),
    ],
);

pub(crate) const DESTINATION: Group = Group::new(
    "Destination",
    &[
        Flag::in_file(
            "down.security.ssl-ca",
            "FILE",
            "The CA certificate of the server (PEM). It turns TLS on.",
        ),
        Flag::in_file(
            "down.security.ssl-cert",
            "FILE",
            "The arbiter's certificate for the server (PEM).",
        ),
        Flag::in_file("down.security.ssl-key", "FILE", "The key of this certificate (PEM)."),
    ],
);

pub(crate) const SKIPPING: Group = Group::new("Continuing after an error", &[]);

pub(crate) const METRICS: Group = Group::new("Metrics", &[]);

pub(crate) const COMPATIBILITY: Group = Group::compatibility(&[
    Flag::switch("safe-mode", "Ignored: statements that a crash may repeat are always idempotent.")
        .key("down.safe-mode"),
    Flag::ignored("open-sarama-log", FlagKind::IgnoredBool).key("open-sarama-log"),
    Flag::in_file("up.kafka-version", "VERSION", "Ignored: the client asks the brokers."),
    Flag::in_file(
        "up.message-buffer-size",
        "N",
        "Ignored: the buffers have a fixed size in bytes.",
    ),
    Flag::in_file("up.sarama-buffer-size", "N", "Ignored."),
]);
