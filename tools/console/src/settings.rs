//! The command line of the console. It accepts the flags, the environment and the configuration
//! file of reparo.

use std::ffi::OsString;
use std::sync::LazyLock;

use binlog_cli::{EarlyExit, Flag, Group, HostPort, Program, ServerUrl, absolute_path};
use binlog_hints::common_flags::CommonFlags;
use binlog_net_changes::MemoryLimits;
use binlog_range::{FileDecoding, RangeSettings, Source};
use binlog_reparo::{Command, Flags, LogSettings, WindowSettings, inherited_flags};
use binlog_runner::Context;
use binlog_runner::inherited_flags::InheritedFlags;
use binlog_selection::request::settings::RequestSource;
use binlog_sql_client::MySqlDestination;
use binlog_types::{ByteSize, Ts, parse_zone};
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

/// The flags of the console: its own, and the flags of `reparo window`.
pub static PROGRAM: LazyLock<Program> = LazyLock::new(|| {
    let window = Command::Window.program();
    let refused: Vec<_> = window.refused_flags().filter(|(name, _)| *name != "live").collect();
    Program {
        name: "binlogctl console",
        usage: "binlogctl console -from WHERE [FLAGS]",
        about: "Serves web pages that show what happened to the rows, and how to undo it. Prints a \
                single-use URL. The pages never write to a database.",
        main_flags: &[
            ("-from pd://HOST:PORT", "The PD of your cluster."),
            ("-live mysql://…", "Your TiDB, for plans and for who ran a statement."),
            ("-addr HOST:PORT", "Listen here."),
        ],
        examples: &[
            ("The binlogs of a cluster:", "binlogctl console -from pd://pd:2379"),
            (
                "With the backups, and without e-mail addresses:",
                "binlogctl console -from pd://pd:2379 -full-backup /backups \\\n  -mask \
                 '*.*.email'",
            ),
        ],
        groups: [&[CONSOLE], window.groups].concat().leak(),
        flags_of_other_commands: vec![REFUSED, refused.leak()].leak(),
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
    /// The running TiDB of `-live`.
    pub(crate) live: Option<MySqlDestination>,
    /// The flags for the commands in the reports that the pages show.
    pub(crate) inherited: InheritedFlags,
}

impl Settings {
    /// Reads the command line, which does not include the word `console`.
    pub(crate) fn load(
        args: Vec<OsString>,
        env: impl Fn(&str) -> Option<String>,
        now: Ts,
    ) -> Result<Self, EarlyExit> {
        let mut settings = None;
        PROGRAM.load_checked(args.clone(), &env, |values: &Value| {
            let loaded = Self::from_values(values, &args, &env, now);
            settings = Some(loaded.map_err(|error| format!("{error:#}"))?);
            Ok(())
        })?;
        settings.ok_or_else(|| EarlyExit::Usage(PROGRAM.introduction()))
    }

    fn from_values(
        values: &Value,
        args: &[OsString],
        env: &dyn Fn(&str) -> Option<String>,
        now: Ts,
    ) -> anyhow::Result<Self> {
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
        make_paths_absolute(&mut window);
        let time_zone = match log.time_zone.as_str() {
            "" => TimeZone::system(),
            name => parse_zone(name).map_err(anyhow::Error::msg)?,
        };
        let source = source_for_pages(window.range.clone(), time_zone);
        let memory = MemoryLimits { max_bytes, temp_dir: window.range.spool_dir.clone() };

        let mut context = Context::default();
        context.live = flags.live_server(env)?;
        let live = values.get("live").and_then(Value::as_str).unwrap_or_default();
        anyhow::ensure!(
            ServerUrl::parse(live.trim()).unwrap_or_default().database.is_empty(),
            "-live: name only the server, and choose the tables on the page"
        );
        context.inherited = inherited_flags(&PROGRAM, args, values, env);
        let common_flags = CommonFlags::of_console(&window.range, &context, &log.mask);
        let Context { live, inherited, .. } = context;
        Ok(Settings { address, window, log, source, memory, common_flags, live, inherited })
    }
}

fn source_for_pages(mut range: RangeSettings, time_zone: TimeZone) -> RequestSource {
    // The configuration file may name a destination for reparo, which needs another decoding.
    if let Source::Files { decoding, .. } = &mut range.source {
        *decoding = FileDecoding::default();
    }
    RequestSource { range, time_zone, is_for_text: true }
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
        *path = absolute_path(path);
    }
    let tls = &mut range.cluster.tls;
    for file in [&mut tls.ssl_ca, &mut tls.ssl_cert, &mut tls.ssl_key] {
        *file = absolute_path(file.as_ref()).display().to_string();
    }
}
