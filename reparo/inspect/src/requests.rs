//! Turns a request into the settings of `look` or `activity`. These write to stdout, unless the
//! caller overrides their fields.

use std::path::PathBuf;

use binlog_error::Error;
use binlog_range::RangeSettings;
use binlog_selection::request::{Histogram, Request};

use crate::activity::ActivitySettings;
use crate::change_output::ChangeFormat;
use crate::followed_key::FollowedKey;
use crate::look::LookSettings;

/// Returns the settings that show all selected changes of `range`.
///
/// # Errors
/// [`Error::Config`] if the key is not enough to find a row.
pub fn look_settings(request: &Request, range: RangeSettings) -> Result<LookSettings, Error> {
    let key = request.key.as_deref().map(FollowedKey::parse);
    if let Some(key) = &key {
        if !request.tables.names_tables() {
            let text = "-key needs -table=DB.TABLE, the table of the row";
            return Err(Error::Config(text.to_owned()));
        }
        if range.source.is_files() && !key.has_names() {
            let text = "binlog files do not tell which columns are a table's key: name them, \
                            for example -key=id=5 or -key=a=1,b=x";
            return Err(Error::Config(text.to_owned()));
        }
    }
    Ok(LookSettings {
        range,
        format: ChangeFormat::Description,
        output_path: PathBuf::new(),
        transactions: request.sorted_transactions(),
        condition: request.condition.clone(),
        key,
        limit: u64::MAX,
    })
}

/// Returns the settings that count the changes of `range`, and write no files.
pub fn activity_settings(histogram: Histogram, range: RangeSettings) -> ActivitySettings {
    ActivitySettings {
        range,
        interval: histogram.interval,
        top: histogram.top,
        csv_path: PathBuf::new(),
        svg_path: PathBuf::new(),
    }
}
