//! Writes logs in the format of TiDB's programs:
//! `[2026/11/22 09:10:53.888 +00:00] [INFO] [serve.rs:27] ["query node"] [type=pump]`.

use std::fmt;
use std::io::IsTerminal as _;
use std::path::Path;
use std::sync::Mutex;

use anyhow::Context as _;
use binlog_types::message_without_values;
use jiff::Zoned;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::writer::BoxMakeWriter;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::rotate::{MAX_LOG_BYTES, RotatingFile};

/// Where the log goes if no file is configured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogTo {
    /// For pumps, as in the Go implementation.
    Stdout,
    /// For programs that write data to stdout.
    Stderr,
}

/// Lines with this `tracing` target are logged regardless of the log level.
const ALWAYS_LOGGED: &str = "always";

/// Starts the log. `level` is debug, info, warn, error or fatal, in upper or lower case; empty
/// means info. If `file` is empty, the log goes to `output`. A log file is rotated at 300 MiB.
///
/// # Errors
/// When the level is unknown, the file cannot be opened, or the log has already been started.
pub fn init_logging(level: &str, file: &str, output: LogTo) -> anyhow::Result<()> {
    let level = parse_level(level)?;
    // Cap libraries at info, because their debug output is too verbose.
    let library_level = level.min(LevelFilter::INFO);
    let targets = Targets::new()
        .with_default(library_level)
        .with_targets(["binlog", "fatal"].map(|target| (target, level)))
        // `object_store` logs each retry, but our code already reports the failure once.
        .with_target("object_store", level.min(LevelFilter::WARN))
        .with_target(ALWAYS_LOGGED, LevelFilter::INFO);
    install(targets, file, output, LineFormat::Unified)
}

/// Like [`init_logging`], for interactive programs. Crates outside `crates` log only warnings and
/// errors, and lines on a terminal omit the time and source file. With a log file or at debug
/// level, behaves exactly like `init_logging`.
pub fn init_terminal_logging(
    crates: &[&str],
    level: &str,
    file: &str,
    output: LogTo,
) -> anyhow::Result<()> {
    let parsed_level = parse_level(level)?;
    if !file.is_empty() || parsed_level > LevelFilter::INFO {
        return init_logging(level, file, output);
    }
    let targets = Targets::new()
        .with_default(parsed_level.min(LevelFilter::WARN))
        .with_targets(crates.iter().chain(&["fatal"]).map(|target| (*target, parsed_level)));
    install(targets, file, output, LineFormat::of(output))
}

pub(crate) fn parse_level(level: &str) -> anyhow::Result<LevelFilter> {
    Ok(match level.to_ascii_lowercase().as_str() {
        "debug" => LevelFilter::DEBUG,
        "" | "info" => LevelFilter::INFO,
        "warn" | "warning" => LevelFilter::WARN,
        "error" | "fatal" | "panic" | "dpanic" => LevelFilter::ERROR,
        other => {
            anyhow::bail!("unknown log level {other:?}: use debug, info, warn, error or fatal")
        }
    })
}

fn install(targets: Targets, file: &str, output: LogTo, format: LineFormat) -> anyhow::Result<()> {
    let writer = match (file, output) {
        ("", LogTo::Stdout) => BoxMakeWriter::new(std::io::stdout),
        ("", LogTo::Stderr) => BoxMakeWriter::new(std::io::stderr),
        (path, _) => {
            let file = RotatingFile::open(Path::new(path), MAX_LOG_BYTES)
                .with_context(|| format!("cannot open log file {path}"))?;
            BoxMakeWriter::new(Mutex::new(file))
        }
    };
    tracing_subscriber::registry()
        .with(targets)
        .with(tracing_subscriber::fmt::layer().event_format(format).with_writer(writer))
        .try_init()
        .map_err(|e| anyhow::anyhow!("cannot install the log: {e}"))
}

/// Writes the first line of every log, at any level: `["Welcome to Pump"] ["Release
/// Version"=v0.2.0] …`.
pub fn log_welcome(program: &str) {
    let info = crate::version::build_info();
    tracing::info!(
        target: ALWAYS_LOGGED,
        {
            "Release Version" = info.release,
            "Git Commit Hash" = info.commit,
            "Build TS" = info.build_time,
            "Go Version" = info.go_version,
            "Go OS/Arch" = info.platform,
        },
        "Welcome to {program}"
    );
}

/// Formats the line for an error that occurs before the log has started.
#[track_caller]
pub(crate) fn fatal_line(message: &str, error: &str) -> String {
    let caller = std::panic::Location::caller();
    let file = caller.file().rsplit('/').next().unwrap_or(caller.file());
    let mut event = EventText::default();
    event.push("error", error);
    let mut line = format!("[{}] [FATAL] [{file}:{}] [", formatted_time(), caller.line());
    // Writing to a String cannot fail.
    let _ = write_quoted(&mut line, message);
    line.push(']');
    line.push_str(&event.fields);
    line
}

/// The form of a line.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LineFormat {
    /// As in the logs of TiDB's programs.
    Unified,
    /// For people: only the message and its fields, after `warning:` or `error:`.
    Brief,
}

impl LineFormat {
    /// Picks `Brief` if `output` is a terminal. Redirected output stays `Unified`, because scripts
    /// may parse it.
    pub(crate) fn of(output: LogTo) -> Self {
        let is_terminal = match output {
            LogTo::Stdout => std::io::stdout().is_terminal(),
            LogTo::Stderr => std::io::stderr().is_terminal(),
        };
        if is_terminal { LineFormat::Brief } else { LineFormat::Unified }
    }
}

impl<S, N> FormatEvent<S, N> for LineFormat
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut out: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let meta = event.metadata();
        let is_brief = matches!(self, LineFormat::Brief);
        let mut text = EventText { is_brief, ..EventText::default() };
        event.record(&mut text);
        if is_brief {
            let label = match *meta.level() {
                Level::ERROR => "error: ",
                Level::WARN => "warning: ",
                _ => "",
            };
            return writeln!(out, "{label}{}{}", text.message, text.fields);
        }
        let level = match *meta.level() {
            // `tracing` has no level for fatal errors, so they have the target `fatal`.
            Level::ERROR if meta.target() == "fatal" => "FATAL",
            Level::ERROR => "ERROR",
            Level::WARN => "WARN",
            Level::INFO => "INFO",
            Level::DEBUG | Level::TRACE => "DEBUG",
        };
        let file = meta.file().map_or("unknown", |path| path.rsplit('/').next().unwrap_or(path));
        write!(out, "[{}] [{level}] [{file}:{}] [", formatted_time(), meta.line().unwrap_or(0))?;
        write_quoted(&mut out, &text.message)?;
        writeln!(out, "]{}", text.fields)
    }
}

fn formatted_time() -> String {
    Zoned::now().strftime("%Y/%m/%d %H:%M:%S%.3f %:z").to_string()
}

/// An event of `tracing` as text.
#[derive(Default)]
struct EventText {
    is_brief: bool,
    message: String,
    /// All fields, formatted as ` [name=value]`. In the brief format, the field `error` is written
    /// as `: value`.
    fields: String,
}

impl EventText {
    fn push(&mut self, name: &str, value: &str) {
        let value = &message_without_values(value);
        if name == "message" {
            return self.message.push_str(value);
        }
        if self.is_brief && name == "error" {
            self.fields.push_str(": ");
            return self.fields.push_str(value);
        }
        self.fields.push_str(" [");
        let _ = write_quoted(&mut self.fields, name.trim_start_matches("r#"));
        self.fields.push('=');
        let _ = write_quoted(&mut self.fields, value);
        self.fields.push(']');
    }
}

impl Visit for EventText {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.push(field.name(), value);
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.push(field.name(), &format!("{value:?}"));
    }
}

/// Writes a text, in quotes if it is not a single word, as the Go version does.
fn write_quoted(out: &mut impl fmt::Write, text: &str) -> fmt::Result {
    if text.bytes().all(|b| b > b' ' && !matches!(b, b'\\' | b'"' | b'[' | b']' | b'=')) {
        return out.write_str(text);
    }
    out.write_char('"')?;
    for c in text.chars() {
        match c {
            '"' => out.write_str("\\\"")?,
            '\\' => out.write_str("\\\\")?,
            '\n' => out.write_str("\\n")?,
            '\r' => out.write_str("\\r")?,
            '\t' => out.write_str("\\t")?,
            c if u32::from(c) < 0x20 => write!(out, "\\u{:04x}", u32::from(c))?,
            c => out.write_char(c)?,
        }
    }
    out.write_char('"')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_awkward_text_is_quoted() {
        let quoted = |text: &str| {
            let mut out = String::new();
            write_quoted(&mut out, text).unwrap();
            out
        };
        assert_eq!(quoted("pump"), "pump");
        assert_eq!(quoted(""), "");
        assert_eq!(quoted("query node"), "\"query node\"");
        assert_eq!(quoted("a=b\n\"x\""), "\"a=b\\n\\\"x\\\"\"");
    }

    #[test]
    fn people_read_errors_without_quotes() {
        let mut text = EventText { is_brief: true, ..EventText::default() };
        text.push("command", "hold");
        text.push("error", "\"x\" is no time");
        assert_eq!(text.fields, " [command=hold]: \"x\" is no time");
    }

    #[test]
    fn an_early_end_is_a_line_of_the_log() {
        let line = fatal_line("verifying flags failed. See 'pump --help'.", "GC is 0");
        let (time, rest) = line.split_at(line.find("] ").unwrap() + 2);
        assert!(time.starts_with("[20") && time.len() == 33, "{time}");
        let (place, rest) = rest.split_once("] [\"").unwrap();
        assert!(place.starts_with("[FATAL] [log.rs:"), "{place}");
        assert_eq!(rest, "verifying flags failed. See 'pump --help'.\"] [error=\"GC is 0\"]");
    }

    #[test]
    fn a_wrong_level_is_refused() {
        let error = init_logging("loud", "", LogTo::Stderr).unwrap_err();
        assert!(error.to_string().contains("unknown log level \"loud\""), "{error}");
    }
}
