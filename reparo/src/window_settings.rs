//! The settings of `reparo window`.

use std::path::PathBuf;

use binlog_range::RangeSettings;
use binlog_recovery::{Error, Window};
use binlog_types::Ts;
use toml::Value;

use crate::common_flags;
use crate::flag_values::{RangeFlags, TableFlags, invalid, read_group};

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
    /// Reads the flags. Unlike other commands, `window` accepts several backups.
    ///
    /// # Errors
    /// [`Error::Config`] for values that contradict each other or cannot be read.
    pub fn from_values(values: &Value, now: Ts) -> Result<Self, Error> {
        let mut values = values.clone();
        let [backups, format] = match values.as_table_mut() {
            Some(settings) => ["full-backup", "format"].map(|key| settings.remove(key)),
            None => [None, None],
        };
        let is_json = match format.as_ref().and_then(Value::as_str).unwrap_or_default() {
            "" | "text" => false,
            "json" => true,
            other => return invalid(format!("-format {other}: window writes only text or json")),
        };
        let range: RangeFlags = read_group(&common_flags::translate(&values, now)?)?;
        let paths = backups.as_ref().and_then(Value::as_array).into_iter().flatten();
        let backups = paths.filter_map(Value::as_str).map(PathBuf::from).collect();
        Ok(WindowSettings { range: range.range(&TableFlags::default())?, backups, is_json })
    }
}

/// Compares the ranges that the pumps hold with the positions of the backups. Changes nothing.
///
/// # Errors
/// [`Error`] if the source cannot be read, or if a path neither is a backup nor contains one.
pub async fn window(settings: &WindowSettings) -> Result<Window, Error> {
    binlog_recovery::window(&settings.range, &settings.backups).await
}
