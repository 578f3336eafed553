//! Helpers that parse and validate the values of flags.

use binlog_recovery::Error;
use binlog_types::parse_zone;
use jiff::tz::TimeZone;
use serde::de::DeserializeOwned;

pub(super) fn invalid<T>(text: impl Into<String>) -> Result<T, Error> {
    Err(Error::Config(text.into()))
}

/// Parses `-time-zone`. An empty name means the system time zone.
pub(super) fn time_zone(name: &str) -> Result<TimeZone, Error> {
    match name {
        "" => Ok(TimeZone::system()),
        name => parse_zone(name).map_err(|error| Error::Config(format!("-time-zone: {error}"))),
    }
}

/// Deserializes the merged values of the command line, the environment and the file. An error names
/// the wrong key.
pub(super) fn read<T: DeserializeOwned>(values: &toml::Value) -> Result<T, Error> {
    T::deserialize(values.clone()).map_err(|error| Error::Config(error.to_string()))
}

/// Refuses `flag` together with one of the `others`, which set the same. Each name comes with
/// whether it is given.
pub(super) fn refuse_both(flag: (&str, bool), others: &[(&str, bool)]) -> Result<(), Error> {
    match (flag, others.iter().find(|(_, is_given)| *is_given)) {
        ((flag, true), Some((other, _))) => invalid(format!(
            "-{flag} and -{other} set the same: give one of them. {other} may also be in the \
             configuration file or the environment"
        )),
        _ => Ok(()),
    }
}

pub(super) fn has_text(text: &str) -> bool {
    !text.trim().is_empty()
}

pub(super) fn has_path(path: &std::path::Path) -> bool {
    has_text(&path.to_string_lossy())
}
