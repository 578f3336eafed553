//! The arbiter's settings: those of the Go version of TiDB Binlog, and new ones.

use binlog_cli::shared_flags::LOG;
use binlog_cli::{Flag, FlagKind, Group, Program};

/// All settings of `arbiter`, for the command line, the environment and the configuration file.
pub const PROGRAM: Program = Program {
    name: "arbiter",
    usage: "arbiter [FLAGS]",
    about: "Applies the Kafka topic of a drainer to MySQL, MariaDB, TiDB or SQLite.",
    examples: &[
        (
            "Apply a topic to the database that [down] in arbiter.toml names:",
            "arbiter -up.kafka-addrs kafka:9092 -up.topic 6789_obinlog -config arbiter.toml",
        ),
        ("Apply a topic to an SQLite file:", "arbiter -up.topic 6789_obinlog -down.path copy.db"),
    ],
    commands: &[],
    env_prefix: "BINLOG_SERVER_",
    groups: &[TOPIC, DESTINATION, SKIPPING, METRICS, LOG, COMPATIBILITY],
    flags_of_other_commands: &[],
};

const TOPIC: Group = Group::new(
    "Topic",
    &[
        Flag::text("up.topic", "NAME", "The topic. A drainer writes to CLUSTER-ID_obinlog by default.").key("up.topic"),
        Flag::text("up.kafka-addrs", "HOST:PORT,…", "Some of the brokers.").key("up.kafka-addrs").default("127.0.0.1:9092"),
        Flag::integer(
            "up.initial-commit-ts",
            "TSO",
            "Without a checkpoint, apply the transactions that committed after this TSO.",
        )
        .key("up.initial-commit-ts")
        .default("0"),
        Flag::text(
            "up.time-zone",
            "ZONE",
            "The time zone of the drainer's machine, in which the messages have their TIMESTAMPs. Default: that of this machine.",
        )
        .key("up.time-zone"),
        Flag::switch(
            "up.old-collations",
            "Set this if the cluster was created before TiDB 6.0: it compares texts by their bytes.",
        )
        .key("up.old-collations"),
        Flag::in_file("up.security.ssl-ca", "FILE", "The CA certificate of the brokers (PEM). It turns TLS on."),
        Flag::in_file("up.security.ssl-cert", "FILE", "The arbiter's certificate for the brokers (PEM)."),
        Flag::in_file("up.security.ssl-key", "FILE", "The key of this certificate (PEM)."),
        Flag::in_file("up.kafka.*", "VALUE", "Any property of librdkafka, such as sasl.username."),
    ],
);

const DESTINATION: Group = Group::new(
    "Destination",
    &[
        Flag::text("down.host", "HOST", "The MySQL, MariaDB or TiDB server.").key("down.host").default("localhost"),
        Flag::integer("down.port", "PORT", "Its port.").key("down.port").default("3306"),
        Flag::text("down.user", "NAME", "The account.").key("down.user").default("root"),
        Flag::in_file("down.password", "TEXT", "Its password."),
        Flag::in_file("down.security.ssl-ca", "FILE", "The CA certificate of the server (PEM). It turns TLS on."),
        Flag::in_file("down.security.ssl-cert", "FILE", "The arbiter's certificate for the server (PEM)."),
        Flag::in_file("down.security.ssl-key", "FILE", "The key of this certificate (PEM)."),
        Flag::text("down.path", "FILE", "Write to this SQLite file, not to a server.").key("down.path"),
        Flag::integer("down.worker-count", "N", "Connections that write rows. With 1, transactions stay whole.")
            .key("down.worker-count")
            .default("16"),
        Flag::integer("down.batch-size", "N", "Rows in a statement. If many rows wait, statements get longer.")
            .key("down.batch-size")
            .default("64"),
        Flag::text(
            "down.extra-unique-keys",
            "stop|relax|keep",
            "What to do with a unique key that the destination has, but the source does not: stop, make it an ordinary index (relax), or keep it, and let a row replace those that it conflicts with.",
        )
        .key("down.extra-unique-keys")
        .default("stop"),
    ],
);

const SKIPPING: Group = Group::new(
    "Continuing after an error",
    &[
        Flag::list(
            "up.accept-gap",
            "GAP,…",
            "Continue without messages that Kafka has deleted. Copy AFTER-THROUGH from the error message.",
        )
        .key("up.accept-gap"),
        Flag::list("up.skip-commit-ts", "TSO,…", "Skip the transactions and DDLs with these commit_ts.")
            .key("up.skip-commit-ts"),
        Flag::list("up.skip-offset", "N,…", "Skip the messages at these offsets, without decoding them.")
            .key("up.skip-offset"),
    ],
);

const METRICS: Group = Group::new(
    "Metrics",
    &[
        Flag::text("addr", "HOST:PORT", "Serve /metrics at this address.").default("127.0.0.1:8251"),
        Flag::text("metrics.addr", "HOST:PORT", "Push metrics to this Prometheus Pushgateway.")
            .key("metrics.addr"),
        Flag::integer("metrics.interval", "SECONDS", "How often to push metrics. 0: never.")
            .key("metrics.interval")
            .default("15"),
    ],
);

const COMPATIBILITY: Group = Group::compatibility(&[
    Flag::switch("safe-mode", "Ignored: statements that a crash may repeat are always idempotent.")
        .key("down.safe-mode"),
    Flag::ignored("open-sarama-log", FlagKind::IgnoredBool).key("open-sarama-log"),
    Flag::in_file("up.kafka-version", "VERSION", "Ignored: the client asks the brokers."),
    Flag::in_file("up.message-buffer-size", "N", "Ignored: the buffers have a fixed size in bytes."),
    Flag::in_file("up.sarama-buffer-size", "N", "Ignored."),
]);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_configuration_reference_is_current() {
        let text = binlog_cli::markdown_reference(&[("arbiter", &PROGRAM)]);
        binlog_testkit::docs::check_generated("configuration.md", "arbiter", &text);
    }
}
