//! Helpers that parse and validate the values of flags.

use binlog_error::Error;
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

/// The name of a flag, and whether the user has given it.
#[derive(Clone, Copy)]
pub(super) struct FlagUse<'a> {
    pub(super) name: &'a str,
    pub(super) is_given: bool,
}

/// Fails if `flag` is given together with one of `others`, which control the same setting.
pub(super) fn refuse_both(flag: FlagUse<'_>, others: &[FlagUse<'_>]) -> Result<(), Error> {
    if !flag.is_given {
        return Ok(());
    }
    let Some(other) = others.iter().find(|other| other.is_given) else { return Ok(()) };
    let flag = flag.name;
    let other = other.name;
    invalid(format!(
        "-{flag} and -{other} set the same: give one of them. {other} may also be in the \
         configuration file or the environment"
    ))
}

pub(super) fn has_text(text: &str) -> bool {
    !text.trim().is_empty()
}

pub(super) fn has_path(path: &std::path::Path) -> bool {
    has_text(&path.to_string_lossy())
}
