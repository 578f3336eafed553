//! The pump's help text.

use binlog_cli::Program;
use binlog_cli::declare::Section as _;
use binlog_cli::shared_flags::TLS;

use super::config::Config;
use super::groups::{ARCHIVE, CAPTURE, CLUSTER, COMPATIBILITY, HTTP, LOG, SERVING, STORE};

/// All settings of `pump`, for the command line, the environment and the configuration file.
pub const PROGRAM: Program = Program {
    name: "pump",
    usage: "pump [FLAGS]",
    about: "Stores the binlogs of a TiDB cluster, and serves them in commit order to drainer and \
            reparo.",
    main_flags: &[
        ("-pd-urls URL", "The PD of your cluster."),
        ("-data-dir DIR", "Where binlogs are stored."),
        ("-capture", "Capture changes from TiKV. Required since TiDB 8.4."),
        ("-gc DAYS", "How long to keep the binlogs."),
        ("-save-dropped SIZE", "Disk space for dropped and truncated data."),
    ],
    examples: &[
        ("Join a TiDB cluster:", "pump -pd-urls http://pd:2379 -data-dir /data/pump"),
        ("Retain binlogs for 14 days:", "pump -pd-urls http://pd:2379 -data-dir /data/pump -gc 14"),
        (
            "Read the changes from TiKV, for TiDB 8.4 and later:",
            "pump -capture -pd-urls http://pd:2379 -data-dir /data/pump",
        ),
        (
            "Archive 90 days in object storage:",
            "pump -pd-urls http://pd:2379 -data-dir /data/pump -archive s3://b/binlog",
        ),
        ("Run without PD, on one machine:", "pump -cluster-dir /data/cluster -data-dir /data/pump"),
    ],
    commands: &[],
    env_prefix: "PUMP_",
    settings: Config::flags,
    groups: &[CLUSTER, CAPTURE, STORE, ARCHIVE, SERVING, HTTP, TLS, LOG, COMPATIBILITY],
    flags_of_other_commands: &[],
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_fits_a_terminal() {
        let help = PROGRAM.help();
        assert!(help.lines().all(|line| line.chars().count() <= 80), "{help}");
    }

    #[test]
    fn the_help_explains_the_default_message_size() {
        let help = Vec::from_iter(PROGRAM.help().split_whitespace().map(str::to_owned)).join(" ");
        assert!(help.contains("means unlimited. [default: 9223372036850581503]"), "{help}");
    }

    #[test]
    fn the_configuration_reference_is_current() {
        let text = binlog_cli::markdown_reference(&[("pump", &PROGRAM)]);
        binlog_testkit::docs::check_generated("reference/configuration.md", "pump", &text);
    }

    #[test]
    fn the_defaults_are_those_of_a_pump_without_settings() {
        let loaded: Config = PROGRAM.load([], |_| None).unwrap();
        assert_eq!(format!("{loaded:?}"), format!("{:?}", Config::default()));
        assert_eq!(loaded.storage.stop_write_at_available_space, binlog_types::ByteSize::gib(10));
        assert_eq!(
            binlog_types::parse_retention(&loaded.rollback_after),
            Ok(binlog_cluster::ROLLBACK_AFTER)
        );
    }
}
