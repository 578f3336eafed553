//! The command line of `binlogctl`.

use std::ffi::OsString;

use anyhow::Context as _;
use binlog_cli::declare::{Section as _, list, listed, switch, text};
use binlog_cli::{EarlyExit, Flag, Group, Program, normalize_pd_urls, read_token, tls};
use binlog_range::NamedSources;
use binlog_types::{TlsConfig, parse_zone, set_output_zone};
use jiff::tz::TimeZone;

const DEFAULT_PD: &str = "127.0.0.1:2379";

/// The flags of `binlogctl`: the Go implementation's, and ours.
pub const PROGRAM: Program = Program {
    name: "binlogctl",
    usage: "binlogctl COMMAND [FLAGS]",
    about: "Shows and manages the pumps and drainers of a cluster.",
    main_flags: &[
        ("-from pd://HOST:PORT", "The PD of your cluster."),
        ("-node-id NAME", "The pump or drainer."),
    ],
    examples: &[
        (
            "After an accident, first keep everything that a recovery may need:",
            "binlogctl hold -from pd://pd:2379 -for 24h",
        ),
        ("Check the whole cluster:", "binlogctl doctor -from pd://pd:2379"),
        ("List all pumps:", "binlogctl pumps -from pd://pd:2379"),
        (
            "Take a pump offline, once every drainer has read its binlogs:",
            "binlogctl offline-pump -from pd://pd:2379 -node-id pump-1",
        ),
        (
            "Make a drainer skip a transaction that cannot be applied:",
            "binlogctl skip -from pd://pd:2379 -node-id drainer-1 \\\n  -commit-ts COMMIT_TS",
        ),
    ],
    commands: &[
        ("console", "Find and undo an accident in a browser. `console -help` lists its flags."),
        ("pumps, drainers", "List the nodes."),
        ("pause-pump, pause-drainer", "Stop the node. It stays registered, and can be restarted."),
        (
            "offline-pump, offline-drainer",
            "Remove the node permanently. A pump first waits for all drainers.",
        ),
        (
            "update-pump, update-drainer",
            "Correct the state in the registry, for example of a node that was killed.",
        ),
        ("doctor", "Check the cluster, and suggest fixes. Exit code 1: warnings. 2: problems."),
        (
            "skip",
            "Make a drainer skip one transaction or DDL. A stopped one does so at its next start.",
        ),
        (
            "compare",
            "Check a drainer's tables for consistency with the upstream. Exit code 1: the check \
             failed. 3: they differ.",
        ),
        ("copy-table", "Make a drainer recopy a table from the upstream."),
        ("cancel", "Cancel a drainer's copies and consistency checks: those of -table, or all."),
        (
            "locate",
            "Convert between a commit_ts or time, and a GTID or position of MySQL's binlog.",
        ),
        ("trust", "Mark a suspect (in doubt) table as consistent with the upstream."),
        ("hold", "Suspend GC of binlogs and of TiKV's MVCC history for the duration of -for."),
        ("release", "Release your hold."),
        ("actions", "Show who changed the cluster with these commands, and what drainers skipped."),
        ("generate_meta", "Write the current TSO into a savepoint file."),
        ("encrypt", "Encrypt a password for the drainer's configuration file."),
    ],
    env_prefix: "",
    settings: Config::flags,
    groups: &[CLUSTER, COMMAND, TLS, OLDER_NAMES],
    flags_of_other_commands: &[],
};

const CLUSTER: Group = Group::new("Cluster", &[]);

/// Legacy flags: the flags that `-from` replaces, and the Go implementation's `-cmd`.
const OLDER_NAMES: Group = Group::new("Older names", &[]).note("These are still accepted:");

const COMMAND: Group = Group::new("Command", &[]);

const TLS: Group = Group::new(
    "TLS",
    &[
        Flag::text("ssl-ca", "FILE", "The CA certificate (PEM). It turns TLS on."),
        Flag::text("ssl-cert", "FILE", "The client certificate (PEM)."),
        Flag::text("ssl-key", "FILE", "The key of this certificate (PEM)."),
    ],
);

binlog_cli::settings! {
    /// The values of the flags.
    #[derive(Debug)]
    pub struct Config {
        CLUSTER => {
            /// pd://HOST:PORT: the cluster of this PD. A directory: a cluster without PD. Default:
            /// pd://127.0.0.1:2379.
            from: Vec<String> = list("WHERE").repeatable(),
        }
        OLDER_NAMES => {
            /// The command, if it is not the first word.
            cmd: String = text("COMMAND").default("pumps"),
            /// Addresses of PD.
            pd_urls: Vec<String> = list("URL,…"),
            /// The directory of a cluster without PD.
            cluster_dir: String = text("DIR"),
        }
        COMMAND => {
            /// The pump or drainer.
            node_id: String = text("NAME"),
            /// For pumps and drainers: also list nodes that are offline.
            show_offline_nodes: bool = switch(),
            /// For offline-pump: do not wait for drainers. They lose the binlogs that they have not
            /// read. For release: also release other users' holds, and a rescue's.
            force: bool = switch(),
            /// For skip: the transaction or DDL.
            commit_ts: String = text("COMMIT_TS"),
            /// For trust: the table, as the doctor names it. For compare, copy-table and cancel: a
            /// comma-separated list of upstream tables.
            table: String = text("DB.TABLE"),
            /// For locate: a commit_ts, a time, a GTID, or FILE:POSITION.
            at: String = text("PLACE"),
            /// For hold: how long it lasts.
            hold_length as "for": String = text("DURATION").default("24h"),
            /// For hold: also pause all drainers. They still apply the binlogs that they have
            /// already fetched.
            pause_drainers: bool = switch(),
            /// For update-pump and update-drainer: online, pausing, paused, closing or offline.
            state: String = text("STATE"),
            /// For generate_meta: the directory of the savepoint file.
            data_dir: String = text("DIR").default("binlog_position"),
            /// The time zone of displayed times, for example Asia/Shanghai. For generate_meta: also
            /// write the time in this zone. Default: the zone of this machine.
            time_zone: String = text("ZONE"),
            /// For actions and doctor: json writes one object per line.
            format: String = text("text|json").default("text"),
            /// For doctor: how long to wait for an answer.
            timeout: String = text("DURATION").default("5s"),
            /// For encrypt: the password. `-`: read it from standard input, so that the process
            /// list does not show it.
            text: String = text("TEXT"),
            /// For skip, trust, compare, copy-table, cancel, locate, -force and doctor from another
            /// machine: the token in the node's http-token-file.
            http_token_file: String = text("FILE"),
        }
        TLS => {
            /// The files for TLS.
            #[serde(flatten)]
            tls: TlsConfig = listed(),
        }
    }
}

/// Rewrites `binlogctl COMMAND` to `binlogctl -cmd COMMAND`.
///
/// # Errors
/// The text to show, if there is no such command.
pub fn expand_command(args: &mut Vec<OsString>) -> Result<(), EarlyExit> {
    let Some(word) =
        args.first().and_then(|word| word.to_str()).filter(|word| !word.starts_with('-'))
    else {
        return Ok(());
    };
    if word == "help" {
        args.remove(0);
        args.truncate(1);
        args.push("-help".into());
        return expand_command(args);
    } else if PROGRAM
        .commands
        .iter()
        .flat_map(|(names, _)| names.split(", "))
        .any(|name| name == word)
    {
        args.insert(0, "-cmd".into());
    } else {
        let text = format!("binlogctl: there is no command {word}. `binlogctl help` lists all");
        return Err(EarlyExit::Usage(text));
    }
    Ok(())
}

impl Config {
    /// The value of `-cmd`.
    pub fn command(&self) -> &str {
        &self.cmd
    }

    /// Finds out which cluster the flags name, and checks the addresses and the TLS files.
    ///
    /// # Errors
    /// A message for the user. It uses the Go implementation's wording where the Go implementation
    /// has the same check.
    pub fn resolve_cluster(&mut self) -> Result<(), String> {
        if !self.from.is_empty() {
            if !(self.pd_urls.is_empty() && self.cluster_dir.is_empty()) {
                return Err(
                    "-from, -pd-urls and -cluster-dir set the same: give one of them".to_owned()
                );
            }
            let mut named = NamedSources::parse(&self.from).map_err(|error| error.to_string())?;
            if !(named.pumps.is_empty() && named.stores.is_empty() && named.binlog_files.is_empty())
            {
                return Err(format!(
                    "-from {}: write pd://HOST:PORT, or the directory of a cluster without PD",
                    self.from.join(",")
                ));
            }
            self.pd_urls = named.pd;
            self.cluster_dir =
                named.clusters.pop().map(|dir| dir.display().to_string()).unwrap_or_default();
        } else if self.pd_urls.is_empty() {
            self.pd_urls = vec![DEFAULT_PD.to_owned()];
        }
        if self.cluster_dir.is_empty() {
            self.urls()?;
        }
        if self.tls.is_on() {
            tls::http_client_config(&self.tls).map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    /// Sets the time zone for output: `-time-zone`, or this machine's zone by default.
    pub(crate) fn set_output_zone(&self) -> anyhow::Result<()> {
        let zone = match self.time_zone.as_str() {
            "" => TimeZone::system(),
            name => parse_zone(name).map_err(anyhow::Error::msg).context("-time-zone")?,
        };
        set_output_zone(zone);
        Ok(())
    }

    /// The token in `-http-token-file`.
    pub(crate) fn token(&self) -> anyhow::Result<Option<String>> {
        if self.http_token_file.is_empty() {
            return Ok(None);
        }
        Ok(Some(read_token(self.http_token_file.as_ref())?))
    }

    /// PD's URLs. A `host:port` without a scheme gets `https` if TLS is set, or else `http`.
    ///
    /// # Errors
    /// If a URL is invalid. The message uses the Go implementation's wording.
    pub(crate) fn urls(&self) -> Result<Vec<String>, String> {
        normalize_pd_urls(&self.pd_urls, Some(self.tls.is_on()))
    }
}

#[cfg(test)]
mod tests {
    use binlog_cli::EarlyExit;
    use binlog_cluster::EmbeddedCluster;

    use super::{Config, PROGRAM, expand_command};

    #[test]
    fn a_cluster_is_named_as_in_other_programs() {
        let resolve = |args: &[&str]| -> Result<Config, String> {
            let mut config: Config = PROGRAM.load(args.iter().map(Into::into), |_| None).unwrap();
            config.resolve_cluster().map(|()| config)
        };
        let urls = |args: &[&str]| resolve(args).unwrap().urls().unwrap();
        assert_eq!(urls(&["-from", "pd://a:1,b:2"]), ["http://a:1", "http://b:2"]);
        assert_eq!(urls(&["-pd-urls", "pd://a:1"]), ["http://a:1"]);
        assert_eq!(urls(&[]), ["http://127.0.0.1:2379"]);
        let dir = tempfile::tempdir().unwrap();
        EmbeddedCluster::open_or_create(dir.path()).unwrap();
        let dir = dir.path().to_str().unwrap();
        assert_eq!(resolve(&["-from", dir]).unwrap().cluster_dir, dir);
        for (args, reason) in [
            (&["-from", "pd://a:1", "-pd-urls", "b:2"][..], "give one of them"),
            (&["-from", "a:1"], "write pd://HOST:PORT"),
            (&["-from", "/missing"], "no such directory"),
        ] {
            let error = resolve(args).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn a_command_needs_no_cmd() {
        let load = |args: &[&str]| -> Config {
            let mut args = args.iter().map(Into::into).collect();
            expand_command(&mut args).unwrap();
            PROGRAM.load(args, |_| None).unwrap()
        };
        let config = load(&["hold", "-for", "2h", "-pause-drainers"]);
        assert_eq!(
            (config.command(), config.hold_length.as_str(), config.pause_drainers),
            ("hold", "2h", true)
        );
        assert_eq!(load(&["-cmd", "release"]).command(), "release");
        assert_eq!(load(&["drainers"]).command(), "drainers");
        let unknown = expand_command(&mut vec!["drainer".into()]).unwrap_err();
        assert!(matches!(unknown, EarlyExit::Usage(text) if text.contains("no command drainer")));
    }

    #[test]
    fn the_help_fits_a_terminal() {
        let help = PROGRAM.help();
        assert!(help.lines().all(|line| line.chars().count() <= 80), "{help}");
    }

    #[test]
    fn the_configuration_reference_is_current() {
        let text = binlog_cli::markdown_reference(&[("binlogctl", &PROGRAM)]);
        binlog_testkit::docs::check_generated("reference/configuration.md", "binlogctl", &text);
    }
}
