//! The arbiter's help text.

use binlog_cli::Program;
use binlog_cli::declare::Section as _;
use binlog_cli::shared_flags::LOG;

use crate::config::Config;
use crate::groups::{COMPATIBILITY, DESTINATION, METRICS, SKIPPING, TOPIC};

/// All settings of `arbiter`, for the command line, the environment and the configuration file.
pub const PROGRAM: Program = Program {
    name: "arbiter",
    usage: "arbiter [FLAGS]",
    about: "Applies the Kafka topic of a drainer to MySQL, MariaDB, TiDB or SQLite.",
    main_flags: &[
        ("-up.kafka-addrs ADDRS", "Some of the brokers."),
        ("-up.topic NAME", "The drainer's topic."),
        ("-config FILE", "Names the downstream."),
    ],
    examples: &[
        (
            "Apply a topic to the database that [down] in arbiter.toml names:",
            "arbiter -up.kafka-addrs kafka:9092 -up.topic 6789_obinlog -config arbiter.toml",
        ),
        ("Apply a topic to an SQLite file:", "arbiter -up.topic 6789_obinlog -down.path copy.db"),
    ],
    commands: &[],
    env_prefix: "BINLOG_SERVER_",
    settings: Config::flags,
    groups: &[TOPIC, DESTINATION, SKIPPING, METRICS, LOG, COMPATIBILITY],
    flags_of_other_commands: &[],
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_configuration_reference_is_current() {
        let text = binlog_cli::markdown_reference(&[("arbiter", &PROGRAM)]);
        binlog_testkit::docs::check_generated("reference/configuration.md", "arbiter", &text);
    }
}
