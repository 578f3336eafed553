//! The settings of `reparo window`, which shows the recovery window: the points in time that can be
//! restored from the full backups and the binlogs.

use std::path::PathBuf;

use binlog_error::Error;
use binlog_inspect::Window;
use binlog_range::RangeSettings;
use binlog_types::Ts;
use toml::Value;

use super::invocation::Invocation;
use super::values::{invalid, read};
use crate::flags::Flags;

/// Where the binlogs and the backups are.
#[derive(Clone, Debug)]
pub struct WindowSettings {
    /// The source of the binlogs. The bounds and the table filter are ignored.
    pub range: RangeSettings,
    /// Backups, and directories that contain backups.
    pub backups: Vec<PathBuf>,
    /// Write the result as JSON.
    pub is_json: bool,
}

impl WindowSettings {
    /// Parses the flags. Unlike other commands, `window` accepts several backups.
    ///
    /// # Errors
    /// [`Error::Config`] for values that conflict or cannot be parsed.
    pub fn from_values(values: &Value, now: Ts) -> Result<Self, Error> {
        let (mut flags, backups) = Flags::of_window(values)?;
        let is_json = match std::mem::take(&mut flags.format).as_str() {
            "" | "text" => false,
            "json" => true,
            other => return invalid(format!("-format {other}: window writes only text or json")),
        };
        Ok(WindowSettings { range: Invocation::new(flags, now)?.range()?, backups, is_json })
    }
}

impl Flags {
    /// Parses the flags of `reparo window`, and ignores table filters. Returns the paths of
    /// `-full-backup` separately, because only this command accepts several.
    pub fn of_window(values: &Value) -> Result<(Self, Vec<PathBuf>), Error> {
        let mut values = values.as_table().cloned().unwrap_or_default();
        let backups = values.remove("full-backup").map(|paths| read(&paths)).transpose()?;
        values.retain(|key, _| {
            !matches!(key, "db" | "table" | "rename") && !key.starts_with("replicate-")
        });
        Ok((read(&Value::Table(values))?, backups.unwrap_or_default()))
    }
}

/// Compares the ranges that the pumps hold with the positions of the backups. Changes nothing.
///
/// # Errors
/// [`Error`] if the source cannot be read, or if a path neither is a backup nor contains one.
pub async fn window(settings: &WindowSettings) -> Result<Window, Error> {
    binlog_inspect::window(&settings.range, &settings.backups).await
}
