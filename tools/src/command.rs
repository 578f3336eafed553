//! The command line of `tools`.

use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};
use binlog_catalog::TableFilter;
use binlog_cli::{EarlyExit, Program};
use binlog_range::{
    Bounds, BoundsSettings, ClusterAccess, NamedSources, RangeSettings, RunningPumps, Source,
};
use binlog_types::{SystemClock, Ts, absolute_time};
use jiff::tz::TimeZone;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::dump::{self, DumpOptions, Style};
use crate::flags::{COMMANDS, DUMP_RANGE, PLAYGROUND, PROGRAM, STAT, VERIFY, WORKLOAD};
use crate::playground::{self, PlaygroundOptions};
use crate::workload::{self, WorkloadOptions};
use crate::{generate, stat, verify};

/// A command of `tools` with the values of its flags.
#[derive(Debug)]
pub(crate) enum Command {
    DumpRange(DumpFlags),
    Stat(SourceFlags),
    Verify(SourceFlags),
    Playground(PlaygroundOptions),
    Workload(WorkloadOptions),
    /// Prints manual pages and shell completions for packaging. Hidden from the help.
    Generate(Vec<String>),
}

/// The flags that say which pumps or stores to read.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub(crate) struct SourceFlags {
    pd_urls: Vec<String>,
    cluster_dir: PathBuf,
    from: Vec<String>,
    store: Vec<PathBuf>,
}

/// The flags of `binlog-tools dump-range`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub(crate) struct DumpFlags {
    #[serde(flatten)]
    source: SourceFlags,
    start: String,
    stop: String,
    allow_gaps: bool,
    db: Vec<String>,
    table: Vec<String>,
    limit: Option<u64>,
    json: bool,
    raw: bool,
}

impl Command {
    /// Reads the command line, which does not include the program's name.
    ///
    /// # Errors
    /// The text to show, if the user asks for help or the command line is invalid.
    pub(crate) fn load(mut args: Vec<OsString>) -> Result<Self, EarlyExit> {
        if args.is_empty() {
            return Err(EarlyExit::Usage(PROGRAM.introduction()));
        }
        let word =
            |index: usize| args.get(index).and_then(|word| word.to_str()).unwrap_or_default();
        let name = word(0).to_owned();
        if matches!(name.as_str(), "help" | "-h" | "--h" | "-help" | "--help") {
            let command = COMMANDS.iter().find(|(command, _)| *command == word(1));
            return Err(EarlyExit::Help(
                command.map_or_else(|| PROGRAM.introduction(), |(_, program)| program.help()),
            ));
        }
        let flags = args.split_off(1);
        match name.as_str() {
            "dump-range" => load(&DUMP_RANGE, flags).map(Command::DumpRange),
            "stat" => load(&STAT, flags).map(Command::Stat),
            "verify" => load(&VERIFY, flags).map(Command::Verify),
            "playground" => load(&PLAYGROUND, flags).map(Command::Playground),
            "workload" => load(&WORKLOAD, flags).map(Command::Workload),
            "generate" => Ok(Command::Generate(
                flags.iter().map(|word| word.to_string_lossy().into_owned()).collect(),
            )),
            "-V" | "--V" | "-version" | "--version" => {
                Err(EarlyExit::Print(binlog_cli::version_text()))
            }
            _ => Err(EarlyExit::Usage(format!(
                "binlog-tools: there is no command {name}. `binlog-tools help` lists all"
            ))),
        }
    }

    /// Runs the command.
    ///
    /// # Errors
    /// If the command fails. The text is for the user.
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        match self {
            Command::DumpRange(flags) => dump::run(&flags.options()?).await,
            Command::Stat(source) => {
                let source = source.resolve_from()?;
                if source.reads_stores()? {
                    stat::run_on_stores(&source.store)
                } else {
                    stat::run(&source.running()?, &source.cluster()).await
                }
            }
            Command::Verify(source) => {
                ensure!(!source.store.is_empty(), "say what to check: -store DIR");
                verify::run(&source.store)
            }
            Command::Playground(options) => {
                check_sessions(options.sessions)?;
                playground::run(options).await
            }
            Command::Workload(options) => {
                check_sessions(options.sessions)?;
                ensure!(
                    !options.cluster_dir.as_os_str().is_empty(),
                    "say where to write: -cluster-dir DIR"
                );
                workload::run(&options).await
            }
            Command::Generate(words) => generate::run(&words),
        }
    }
}

fn load<T: DeserializeOwned>(program: &Program, flags: Vec<OsString>) -> Result<T, EarlyExit> {
    program.load(flags, |_| None)
}

fn check_sessions(sessions: usize) -> anyhow::Result<()> {
    let limit = binlog_workload::MAX_SESSIONS;
    ensure!((1..=limit).contains(&sessions), "-sessions must be between 1 and {limit}");
    Ok(())
}

impl SourceFlags {
    /// Moves each value of `-from` to the equivalent specific flag. Only pump addresses remain in
    /// `from`.
    fn resolve_from(mut self) -> anyhow::Result<Self> {
        let named = NamedSources::parse(&self.from)?;
        ensure!(
            named.binlog_files.is_empty(),
            "this command does not read the binlog files of a drainer: use `reparo look -from DIR`"
        );
        ensure!(
            !named.reads_tikv,
            "this command does not read from TiKV: use `reparo look -from tikv://HOST:PORT`"
        );
        self.from = named.pumps;
        self.pd_urls.extend(named.pd.iter().map(|address| format!("http://{address}")));
        self.store.extend(named.stores);
        for dir in named.clusters {
            ensure!(
                self.cluster_dir.as_os_str().is_empty(),
                "-from and -cluster-dir set the same: give one of them"
            );
            self.cluster_dir = dir;
        }
        Ok(self)
    }

    /// Whether to read the stores of stopped pumps. Otherwise, the command reads running pumps.
    fn reads_stores(&self) -> anyhow::Result<bool> {
        let names_pumps = !self.from.is_empty()
            || !self.pd_urls.is_empty()
            || !self.cluster_dir.as_os_str().is_empty();
        match (!self.store.is_empty(), names_pumps) {
            (false, false) => {
                bail!("say what to read: -from pd://HOST:PORT, or -from DIR")
            }
            (true, true) => bail!(
                "this command reads either running pumps or the data directories of stopped ones: \
                 give one kind"
            ),
            (names_stores, _) => Ok(names_stores),
        }
    }

    /// The running pumps to ask. If no address is given, all registered pumps.
    fn running(&self) -> anyhow::Result<RunningPumps> {
        match self.from.as_slice() {
            [] => Ok(RunningPumps::Registered),
            hosts => Ok(RunningPumps::from_addresses(hosts.iter().map(String::as_str))?),
        }
    }

    /// How to reach the registry of pumps.
    fn cluster(&self) -> ClusterAccess {
        ClusterAccess {
            pd_urls: self.pd_urls.clone(),
            cluster_dir: self.cluster_dir.clone(),
            ..ClusterAccess::default()
        }
    }
}

impl DumpFlags {
    fn options(self) -> anyhow::Result<DumpOptions> {
        let source = self.source.resolve_from()?;
        let (source, cluster) = if source.reads_stores()? {
            (Source::stores(source.store), ClusterAccess::default())
        } else {
            (Source::Pumps { running: source.running()?, stores: Vec::new() }, source.cluster())
        };
        let style = if self.raw {
            Style::Raw { json: self.json }
        } else {
            Style::Decoded { json: self.json }
        };
        if self.raw && !(self.db.is_empty() && self.table.is_empty()) {
            bail!("-raw does not decode rows, so it cannot filter by -db or -table");
        }
        let names = self.table.iter().map(|name| {
            let parts = name
                .split_once('.')
                .filter(|(database, table)| !database.is_empty() && !table.is_empty());
            let (database, table) =
                parts.with_context(|| format!("-table: {name:?} is not DB.TABLE"))?;
            Ok((database.to_owned(), table.to_owned()))
        });
        let names = names.collect::<anyhow::Result<Vec<_>>>()?;
        let zone = TimeZone::system();
        let now = Ts::compose(SystemClock::handle().unix_millis(), 0);
        let bounds = BoundsSettings {
            start_datetime: absolute_time(&self.start, &zone, now),
            stop_datetime: absolute_time(&self.stop, &zone, now),
            ..BoundsSettings::default()
        };
        let range = RangeSettings {
            tables: TableFilter::user_tables(&self.db, &names, &[], &[])?,
            allow_gaps: self.allow_gaps,
            ..RangeSettings::new(source, cluster, Bounds::resolve(&bounds, &zone)?)
        };
        Ok(DumpOptions { range, style, limit: self.limit })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load_dump(args: &[&str]) -> anyhow::Result<DumpOptions> {
        let args = ["dump-range"].iter().chain(args).map(OsString::from).collect();
        match Command::load(args) {
            Ok(Command::DumpRange(flags)) => flags.options(),
            other => bail!("{other:?}"),
        }
    }

    #[test]
    fn a_dump_reads_either_pumps_or_stores() {
        let options =
            load_dump(&["--from", "a:1,b:2", "-from", "c:3", "-table", "x.y", "-limit", "5"])
                .unwrap();
        let running = RunningPumps::from_addresses(["a:1", "b:2", "c:3"]).unwrap();
        assert_eq!(options.range.source, Source::Pumps { running, stores: Vec::new() });
        assert_eq!(options.limit, Some(5));
        let options = load_dump(&["-from", "pd://a:1"]).unwrap();
        assert_eq!(options.range.cluster.pd_urls, ["http://a:1"]);
        let options = load_dump(&["-store", "d", "-store", "e", "-raw"]).unwrap();
        assert_eq!(options.range.source, Source::stores(vec!["d".into(), "e".into()]));
        for (args, reason) in [
            (&[][..], "say what to read"),
            (&["-store", "d", "-from", "a:1"], "give one kind"),
            (&["-from", "a:1", "-raw", "-db", "x"], "-raw does not decode rows"),
        ] {
            let error = load_dump(args).unwrap_err();
            assert!(error.to_string().contains(reason), "{args:?}: {error}");
        }
    }

    #[test]
    fn every_command_has_defaults_and_help() {
        for (name, program) in COMMANDS {
            Command::load(vec![name.into()]).unwrap();
            for args in [vec!["help", name], vec![name, "-help"]] {
                let exit =
                    Command::load(args.into_iter().map(OsString::from).collect()).unwrap_err();
                assert_eq!(exit, EarlyExit::Help(program.help()));
            }
        }
        let usage =
            |word: &str| matches!(Command::load(vec![word.into()]), Err(EarlyExit::Usage(_)));
        assert!(usage("nonsense") && !usage("help"));
    }
}
