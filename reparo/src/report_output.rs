//! Writes the reports of `activity`, `check` and `actions`, as text or as JSON.

use std::fmt::Display;
use std::io::Write;
use std::path::Path;

use binlog_error::Error;
use binlog_runner::text_output::open as open_output;
use serde_json::Value;

/// The destination and format of a report.
pub(crate) struct ReportOutput {
    is_json: bool,
    out: Box<dyn Write + Send>,
    /// The path of the file, or `stdout`.
    name: String,
}

impl ReportOutput {
    /// Opens `path`, or stdout if `path` is empty. Call this before the work starts, to fail early
    /// if the file already exists.
    ///
    /// # Errors
    /// [`Error::Config`] for an unknown format, [`Error::Output`] if the file exists or cannot be
    /// created.
    pub(crate) fn open(format: &str, path: &Path) -> Result<Self, Error> {
        let is_json = is_json(format)?;
        let (out, name) = open_output(path)?;
        Ok(ReportOutput { is_json, out, name })
    }

    /// Writes one report: `text`, or the JSON object on one line.
    pub(crate) fn write(
        &mut self,
        text: &dyn Display,
        json: impl FnOnce() -> Value,
    ) -> Result<(), Error> {
        let written = if self.is_json {
            writeln!(self.out, "{}", json())
        } else {
            writeln!(self.out, "{text}")
        };
        written
            .and_then(|()| self.out.flush())
            .map_err(|source| Error::Output { path: self.name.clone(), source })
    }
}

/// Parses `-format` for a report command, and returns whether it is `json`. The default is text.
///
/// # Errors
/// [`Error::Config`] for any format other than `text` and `json`.
pub(crate) fn is_json(format: &str) -> Result<bool, Error> {
    match format.trim() {
        "" | "text" => Ok(false),
        "json" => Ok(true),
        other => Err(Error::Config(format!("-format {other}: this command writes text or json"))),
    }
}
