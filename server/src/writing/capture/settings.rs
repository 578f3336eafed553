//! The validated configuration of capture mode.

use std::time::Duration;

use binlog_types::{
    CommitTs, SystemClock, Ts, absolute_time, output_zone, parse_retention, parse_ts,
};

/// The shortest `capture-gc-ttl`. After a crash, the pump captures the last five minutes again.
const MIN_GC_TTL: Duration = Duration::from_secs(600);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CaptureSettings {
    /// The start position of a new store. If `None`, the pump chooses one.
    pub(crate) after: Option<CommitTs>,
    /// How far the capture may fall behind while it holds back TiKV's GC.
    pub(crate) gc_ttl: Duration,
}

impl CaptureSettings {
    /// Validates `capture`, `capture-after` and `capture-gc-ttl`. Returns `None` in binlog mode.
    pub(crate) fn parse(
        captures: bool,
        after: &str,
        gc_ttl: &str,
        has_pd: bool,
    ) -> Result<Option<Self>, String> {
        let after = Some(after.trim()).filter(|text| !text.is_empty());
        if !captures {
            if after.is_some() {
                return Err("capture-after is set, but capture is not: add -capture".to_owned());
            }
            return Ok(None);
        }
        if !has_pd {
            return Err(
                "capture reads from TiKV, so it needs pd-urls instead of cluster-dir".to_owned()
            );
        }
        let zone = output_zone();
        let now = Ts::compose(SystemClock::handle().unix_millis(), 0);
        let after = after.map(|text| parse_ts(&absolute_time(text, &zone, now), &zone)).transpose();
        let after = after.map_err(|error| format!("capture-after: {error}"))?.map(CommitTs::from);
        match parse_retention(gc_ttl.trim()).map_err(|error| format!("capture-gc-ttl: {error}"))? {
            gc_ttl if gc_ttl >= MIN_GC_TTL => Ok(Some(CaptureSettings { after, gc_ttl })),
            _ => Err(format!("capture-gc-ttl is {gc_ttl}; it must be at least 10m")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_may_be_relative() {
        let after = |text| CaptureSettings::parse(true, text, "2h", true).unwrap().unwrap().after;
        assert!(after("2h") < after("5 minutes ago"));
    }

    #[test]
    fn settings_that_cannot_work_are_refused() {
        assert_eq!(CaptureSettings::parse(false, "", "24h", false), Ok(None));
        let settings =
            CaptureSettings::parse(true, "471203968188678145", "2h", true).unwrap().unwrap();
        assert_eq!(
            (settings.after.unwrap().raw(), settings.gc_ttl.as_secs()),
            (471_203_968_188_678_145, 7200)
        );
        for (captures, after, ttl, has_pd, reason) in [
            (false, "471203968188678145", "24h", true, "add -capture"),
            (true, "", "24h", false, "needs pd-urls"),
            (true, "soon", "24h", true, "capture-after"),
            (true, "", "1m", true, "at least 10m"),
        ] {
            assert!(
                CaptureSettings::parse(captures, after, ttl, has_pd).unwrap_err().contains(reason),
                "{reason}"
            );
        }
    }
}
