//! The flags that a suggested command inherits from the running program, such as `-from`.

use std::path::Path;

use binlog_cli::{shell_word, without_password};
use binlog_range::{RangeSettings, RunningPumps, Source};

/// The flags shared by all commands that one report, or one console, suggests.
#[derive(Clone, Debug, Default)]
pub struct CommonFlags {
    /// The flags that say where and how to read binlogs, quoted for a shell.
    pub(crate) source: String,
    /// Whether the source is binlog files of the original drainer.
    pub(crate) is_files: bool,
    /// Whether the source is TiKV. TiKV keeps too little history to rebuild a table.
    pub(crate) is_tikv: bool,
    /// The values of `-mask`.
    pub(crate) masks: Vec<String>,
    pub(crate) order: FlagOrder,
}

/// The order of the flags in a suggested command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum FlagOrder {
    /// The range comes first.
    #[default]
    Report,
    /// The tables and rows come first, as in the URL of a console page.
    Console,
}

impl CommonFlags {
    /// Returns the flags for the commands in a report about `range`.
    pub(crate) fn of_report(range: &RangeSettings) -> Self {
        CommonFlags {
            source: shell_words(&source_arguments(range)),
            is_files: range.source.is_files(),
            is_tikv: matches!(range.source, Source::Tikv),
            ..CommonFlags::default()
        }
    }

    /// Returns the flags for the commands on the console's pages. `reading` has further arguments
    /// on how to read the source of `range`, such as `-temp-dir DIR`.
    pub fn of_console(range: &RangeSettings, reading: &[String], masks: &[String]) -> Self {
        let mut words = source_arguments(range);
        for pair in words.chunks_mut(2) {
            if let [flag, value] = pair
                && (flag.starts_with("-from") || flag.as_str() == "-pd-urls")
            {
                *value = without_password(value);
            }
        }
        words.extend_from_slice(reading);
        CommonFlags {
            source: shell_words(&words),
            masks: masks.to_vec(),
            order: FlagOrder::Console,
            ..Self::of_report(range)
        }
    }
}

fn shell_words(words: &[String]) -> String {
    words.iter().map(|word| shell_word(word)).collect::<Vec<_>>().join(" ")
}

/// Returns the arguments of reparo that name the source of `range`.
pub fn source_arguments(range: &RangeSettings) -> Vec<String> {
    let path_text = |path: &Path| path.display().to_string();
    let cluster = &range.cluster;
    let without_scheme =
        |url: &String| url.split_once("://").map_or(url.as_str(), |(_, host)| host).to_owned();
    let mut flags: Vec<(&str, String)> = Vec::new();
    match &range.source {
        Source::Tikv => {
            let hosts: Vec<String> = cluster.pd_urls.iter().map(without_scheme).collect();
            flags.push(("from", format!("tikv://{}", hosts.join(","))));
        }
        Source::Files { dir, .. } => flags.push(("from", path_text(dir))),
        Source::Pumps { running: RunningPumps::Addresses(hosts), stores } => {
            // `-from` cannot name single pumps, and cannot be combined with the flags that do.
            flags.push(("from-pump", hosts.join(",")));
            flags.push(("pd-urls", cluster.pd_urls.join(",")));
            flags.push(("cluster-dir", path_text(&cluster.cluster_dir)));
            flags.extend(stores.iter().map(|dir| ("from-store", path_text(dir))));
        }
        Source::Pumps { running, stores } => {
            if *running == RunningPumps::Registered {
                let hosts: Vec<String> = cluster.pd_urls.iter().map(without_scheme).collect();
                if hosts.is_empty() {
                    flags.push(("from", path_text(&cluster.cluster_dir)));
                } else {
                    flags.push(("from", format!("pd://{}", hosts.join(","))));
                }
            }
            flags.extend(stores.iter().map(|dir| ("from", path_text(dir))));
        }
    }
    for (name, file) in [
        ("ssl-ca", &cluster.tls.ssl_ca),
        ("ssl-cert", &cluster.tls.ssl_cert),
        ("ssl-key", &cluster.tls.ssl_key),
    ] {
        flags.push((name, file.clone()));
    }
    let given = flags.into_iter().filter(|(_, value)| !value.is_empty());
    given.flat_map(|(name, value)| [format!("-{name}"), value]).collect()
}
