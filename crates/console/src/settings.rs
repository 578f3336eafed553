//! The command line of the console. It accepts the flags, the environment and the configuration
//! file of reparo.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use binlog_cli::{EarlyExit, Flag, Group, HostPort, Program};
use binlog_range::{FileDecoding, RangeSettings, Source};
use binlog_recovery::{CommonFlags, MemoryLimits, RequestSource};
use binlog_reparo::{Command, Flags, LogSettings, WindowSettings};
use binlog_types::{ByteSize, Ts};
use jiff::tz::TimeZone;
use serde::Deserialize;
use toml::Value;

const CONSOLE: Group = Group::new(
    "Console",
    &[Flag::text(
        "addr",
        "HOST:PORT",
        "Listen here. Port 0: any free port. The pages are not encrypted, so reach them from \
         another machine through `ssh -L`.",
    )
    .default("127.0.0.1:0")],
);

const REFUSED: &[(&str, &str)] = &[
    ("format, dest-type, dest-path", "has no effect here: the console writes web pages"),
    (
        "start-datetime, stop-datetime, start-tso, stop-tso",
        "has no effect here: choose the range on the page",
    ),
    ("old-collations", "works only for a restore"),
];

/// The flags of the console: its own, and those of `reparo window`.
pub static PROGRAM: LazyLock<Program> = LazyLock::new(|| {
    let window = Command::Window.program();
    Program {
        name: "binlogctl console",
        usage: "binlogctl console -from WHERE [FLAGS]",
        about: "Serves web pages that show what happened to the rows, and how to take it back. \
                Prints their address, which works once. The pages write to no database.",
        examples: &[
            ("The binlogs of a cluster:", "binlogctl console -from pd://pd:2379"),
            (
                "With the backups, and without e-mail addresses:",
                "binlogctl console -from pd://pd:2379 -full-backup /backups \\\n  -mask \
                 '*.*.email'",
            ),
        ],
        groups: [&[CONSOLE], window.groups].concat().leak(),
        flags_of_other_commands: [&[REFUSED], window.flags_of_other_commands].concat().leak(),
        ..*window
    }
});

/// The settings of the console.
#[derive(Debug)]
pub(crate) struct Settings {
    /// Where to listen.
    pub(crate) address: HostPort,
    /// The source of the binlogs, how to reach its cluster, and the backups.
    pub(crate) window: WindowSettings,
    /// The log, the time zone and the masks.
    pub(crate) log: LogSettings,
    /// Where the pages read binlogs.
    pub(crate) source: RequestSource,
    /// The memory for the rows of one undo.
    pub(crate) memory: MemoryLimits,
    /// The flags that all commands on the pages have.
    pub(crate) common_flags: CommonFlags,
}

impl Settings {
    /// Reads the command line, which does not include the word `console`.
    pub(crate) fn load(
        args: Vec<OsString>,
        env: impl Fn(&str) -> Option<String>,
        now: Ts,
    ) -> Result<Self, EarlyExit> {
        let mut settings = None;
        PROGRAM.load_checked(args, env, |values: &Value| {
            settings = Some(Self::from_values(values, now).map_err(|error| format!("{error:#}"))?);
            Ok(())
        })?;
        settings.ok_or_else(|| EarlyExit::Usage(PROGRAM.introduction()))
    }

    fn from_values(values: &Value, now: Ts) -> anyhow::Result<Self> {
        let (flags, _) = Flags::of_window(values)?;
        let log = LogSettings::deserialize(values.clone())?;
        let addr = values.get("addr").and_then(Value::as_str).unwrap_or_default();
        let Some(address) = HostPort::parse(addr).filter(|address| !address.host.is_empty()) else {
            anyhow::bail!("-addr {addr}: write HOST:PORT, for example 127.0.0.1:8260");
        };
        let max_bytes = match flags.memory.parse::<ByteSize>() {
            Ok(size) => usize::try_from(size.0).unwrap_or(usize::MAX),
            Err(error) => anyhow::bail!("-memory: {error}"),
        };
        let mut window = WindowSettings::from_values(values, now)?;
        let source = source_for_pages(window.range.clone());
        let memory = MemoryLimits { max_bytes, temp_dir: window.range.spool_dir.clone() };
        make_paths_absolute(&mut window);

        let mut arguments: Vec<String> = Vec::new();
        if !flags.temp_dir.as_os_str().is_empty() {
            arguments
                .extend(["-temp-dir".to_owned(), absolute(&flags.temp_dir).display().to_string()]);
        }
        if window.range.unknown_ddl != Default::default() {
            arguments.extend(["-unknown-ddl".to_owned(), flags.unknown_ddl]);
        }
        if window.range.allow_gaps {
            arguments.push("-allow-gaps".to_owned());
        }
        let common_flags = CommonFlags::of_console(&window.range, &arguments, &log.mask);
        Ok(Settings { address, window, log, source, memory, common_flags })
    }
}

fn source_for_pages(mut range: RangeSettings) -> RequestSource {
    // The configuration file may name a destination for reparo, which needs another decoding.
    if let Source::Files { decoding, .. } = &mut range.source {
        *decoding = FileDecoding::default();
    }
    RequestSource { range, time_zone: TimeZone::system(), is_for_text: true }
}

/// Makes all paths absolute, so that the commands on the pages work in every directory.
fn make_paths_absolute(window: &mut WindowSettings) {
    let range = &mut window.range;
    let sources = match &mut range.source {
        Source::Pumps { stores, .. } => stores.as_mut_slice(),
        Source::Files { dir, .. } => std::slice::from_mut(dir),
        Source::Tikv => &mut [],
    };
    for path in
        sources.iter_mut().chain(&mut window.backups).chain([&mut range.cluster.cluster_dir])
    {
        *path = absolute(path);
    }
    let tls = &mut range.cluster.tls;
    for file in [&mut tls.ssl_ca, &mut tls.ssl_cert, &mut tls.ssl_key] {
        *file = absolute(file.as_ref()).display().to_string();
    }
}

/// Makes a path absolute, unless it is empty or a URL. A path also stays relative if the absolute
/// form has a comma, because commas separate sources.
fn absolute(path: &Path) -> PathBuf {
    if path.to_string_lossy().contains("://") {
        return path.to_owned();
    }
    match std::path::absolute(path) {
        Ok(absolute) if !absolute.to_string_lossy().contains(',') => absolute,
        _ => path.to_owned(),
    }
}
