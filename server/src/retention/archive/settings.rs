//! The validated archive configuration.

use std::time::Duration;

use binlog_object_store::BucketUrl;
use binlog_types::{Retention, parse_retention};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ArchiveSettings {
    pub(crate) url: BucketUrl,
    /// How long the archive keeps binlogs. `None` means forever.
    pub(crate) retention: Option<Retention>,
    /// The longest time between two uploads.
    pub(crate) interval: Duration,
}

impl ArchiveSettings {
    /// Validates `archive`, `archive-days` and `archive-interval`. Returns `None` if no archive is
    /// configured.
    pub(crate) fn parse(url: &str, days: &str, interval: &str) -> Result<Option<Self>, String> {
        if url.trim().is_empty() {
            return Ok(None);
        }
        let url = url.trim().parse().map_err(|error| format!("archive: {error}"))?;
        let retention = match days.trim() {
            "0" => None,
            text => Some(parse_retention(text).map_err(|error| format!("archive-days: {error}"))?),
        };
        match parse_retention(interval.trim())
            .map_err(|error| format!("archive-interval: {error}"))?
        {
            interval if (1..=3600).contains(&interval.as_secs()) => {
                Ok(Some(ArchiveSettings { url, retention, interval }))
            }
            _ => Err(format!(
                "archive-interval is {interval}; write a duration from 1s to 1h, such as 5m"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_values_are_named() {
        assert_eq!(ArchiveSettings::parse("", "90", "5m"), Ok(None));
        assert_eq!(ArchiveSettings::parse("s3://b/p", "0", "5m").unwrap().unwrap().retention, None);
        for (url, days, interval, reason) in [
            ("/mnt/archive", "90", "5m", "write s3://BUCKET/PREFIX"),
            ("s3://b", "long", "5m", "archive-days"),
            // A number without a unit means days.
            ("s3://b", "90", "5", "such as 5m"),
        ] {
            assert!(ArchiveSettings::parse(url, days, interval).unwrap_err().contains(reason));
        }
    }
}
