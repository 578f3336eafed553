//! Builds the shell commands that reports suggest to the user.

use std::fmt;
use std::path::Path;

pub(crate) use binlog_cli::shell_word as quoted;
use binlog_range::{RangeSettings, RunningPumps, Source};
use binlog_types::CommitTs;

/// The flags that name the source of a range.
#[derive(Clone, Debug, Default)]
pub(crate) struct SourceFlags {
    text: String,
    /// Whether the source is binlog files of the original drainer.
    pub(crate) is_files: bool,
    /// Whether the source is TiKV. Its history is too short to rebuild a table from it.
    pub(crate) is_tikv: bool,
}

impl fmt::Display for SourceFlags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl SourceFlags {
    /// Returns the flags for the source of `range`.
    pub(crate) fn new(range: &RangeSettings) -> Self {
        let words: Vec<String> = source_arguments(range).iter().map(|word| quoted(word)).collect();
        SourceFlags {
            text: words.join(" "),
            is_files: range.source.is_files(),
            is_tikv: matches!(range.source, Source::Tikv),
        }
    }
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
                flags.push(match hosts.is_empty() {
                    true => ("from", path_text(&cluster.cluster_dir)),
                    false => ("from", format!("pd://{}", hosts.join(","))),
                });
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

/// Returns the command that restores the state before `moment` into a new file. `more_flags` begins with a space, or is empty.
pub(crate) fn restore(source: &SourceFlags, moment: CommitTs, more_flags: &str) -> String {
    // SQLite needs the definition of each table, which the original's binlog files may not have.
    let destination = if source.is_files {
        format!("-format sql -out before-{moment}.sql")
    } else {
        format!("-into sqlite:before-{moment}.db")
    };
    format!("reparo restore {source} -before {moment}{more_flags} {destination}")
}

/// Returns the command that undoes the transaction at `commit_ts`. Returns `None` for binlog files, because they lack
/// the key definitions that undo needs.
pub(crate) fn undo(source: &SourceFlags, commit_ts: impl fmt::Display) -> Option<String> {
    (!source.is_files).then(|| format!("reparo undo {source} -txn {commit_ts} > undo-{commit_ts}.sql"))
}

/// Returns the command that reverts the undo `undo_id`, which began after `start`. `server` is the undo's database, as
/// `USER@HOST:PORT`.
pub(crate) fn take_undo_back(
    source: &SourceFlags,
    start: CommitTs,
    undo_id: &str,
    server: &str,
    batch_rows: Option<usize>,
) -> String {
    let database = quoted(&format!("mysql://{server}"));
    let batch = batch_rows.map(|rows| format!(" -batch {rows}")).unwrap_or_default();
    format!("reparo undo {source} -start {start} -of-undo {undo_id} -into {database}{batch}")
}

#[cfg(test)]
mod tests {
    use binlog_range::{Bounds, ClusterAccess};

    use super::*;

    #[test]
    fn commands_name_the_same_source() {
        let range = |source| RangeSettings::new(source, ClusterAccess::default(), Bounds::default());
        let pumps = |running, stores| range(Source::Pumps { running, stores });
        let mut embedded = pumps(RunningPumps::Registered, Vec::new());
        embedded.cluster.cluster_dir = "play ground/it's".into();
        assert_eq!(SourceFlags::new(&embedded).to_string(), r"-from 'play ground/it'\''s'");
        let mut registered = pumps(RunningPumps::Registered, vec!["dead".into()]);
        registered.cluster.pd_urls = vec!["https://a:1".into(), "https://b:2".into()];
        registered.cluster.tls.ssl_ca = "ca.pem".into();
        let source = SourceFlags::new(&registered);
        assert_eq!(source.to_string(), "-from pd://a:1,b:2 -from dead -ssl-ca ca.pem");
        let named = pumps(RunningPumps::Addresses(vec!["a:1".into()]), vec!["dead".into()]);
        assert_eq!(SourceFlags::new(&named).to_string(), "-from-pump a:1 -from-store dead");
        let moment = CommitTs::new(7);
        assert!(
            restore(&source, moment, " -table a.b")
                .ends_with("-before 7 -table a.b -into sqlite:before-7.db")
        );
        assert!(undo(&source, moment).is_some());
        let files = SourceFlags::new(&range(Source::Files { dir: "d".into(), decoding: Default::default() }));
        assert!(restore(&files, moment, "").ends_with("-from d -before 7 -format sql -out before-7.sql"));
        assert_eq!(undo(&files, moment), None);
    }
}
