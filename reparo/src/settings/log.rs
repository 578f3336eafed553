//! Process-wide settings.

use std::path::PathBuf;
use std::sync::atomic::Ordering;

use binlog_error::Error;
use binlog_render::masks::Masks;
use binlog_types::set_output_zone;
use serde::Deserialize;

use super::values::time_zone;
use crate::library::{IS_CSV_FOR_SPREADSHEETS, install_masks};

/// Settings for logging and for the output of reports.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct LogSettings {
    /// A file. Empty: stderr.
    pub log_file: String,
    /// `debug`, `info`, `warn`, `error` or `fatal`.
    pub log_level: String,
    /// The time zone for displayed times. Empty: the system time zone.
    pub time_zone: String,
    /// The report format: `text` or `json`. Empty: text. Commands that write changes keep their
    /// format in their own settings.
    pub format: String,
    /// A new file for a report. Empty: stdout.
    pub out: PathBuf,
    /// The columns to hide, as `DB.TABLE.COLUMN`.
    pub mask: Vec<String>,
    /// New names of databases, as `OLD:NEW`.
    pub rename: Vec<String>,
}

impl LogSettings {
    /// Returns the columns to hide.
    ///
    /// # Errors
    /// [`Error::Config`] if a mask is not of the form `DB.TABLE.COLUMN`.
    pub(crate) fn masks(&self) -> Result<Masks, Error> {
        Masks::parse(&self.mask, &self.rename).map_err(Error::Config)
    }

    /// Sets the time zone, the masks and the kind of CSV for the whole process. Call this once,
    /// before reading any rows.
    ///
    /// # Errors
    /// [`Error::Config`] if the zone or a mask is invalid.
    pub fn install(&self) -> Result<(), Error> {
        set_output_zone(time_zone(&self.time_zone)?);
        install_masks(self.masks()?);
        IS_CSV_FOR_SPREADSHEETS.store(self.format.trim() == "csv-excel", Ordering::Relaxed);
        Ok(())
    }
}
