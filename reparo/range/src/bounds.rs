//! Converts the user's start and end into a range.
//!
//! A range is always `(after, through]`. An inclusive start, such as the value of `-start-tso`,
//! becomes the preceding TSO. Notes tell the user how each bound was interpreted.

use std::path::PathBuf;

use binlog_formats::backup::Backup;
use binlog_types::{ClusterId, CommitTs, Ts, is_plausible_ts, local_time, parse_ts, time_in_zone};
use jiff::tz::{Offset, TimeZone};

use crate::error::Error;

/// The start and the end of a range, as given in the flags of the same names. An empty string or
/// zero means that the flag is not set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BoundsSettings {
    /// Start at this time, inclusive. Takes precedence over `start_tso`.
    pub start_datetime: String,
    /// Start at this TSO, inclusive.
    pub start_tso: i64,
    /// Start after this TSO, for example the TSO of a backup.
    pub after_tso: i64,
    /// Start after this full backup: its directory or its metadata file.
    pub full_backup: PathBuf,
    /// Start at this transaction, if no other field sets the start.
    pub txn: i64,
    /// Stop at this time, inclusive. Takes precedence over `stop_tso`.
    pub stop_datetime: String,
    /// Stop at this TSO, inclusive.
    pub stop_tso: i64,
    /// Stop before this time or TSO, or `latest`.
    pub before: String,
}

impl BoundsSettings {
    /// Whether a time, a TSO or a backup sets the start.
    pub fn has_start(&self) -> bool {
        self.start_tso != 0
            || self.after_tso != 0
            || !self.start_datetime.trim().is_empty()
            || !self.full_backup.as_os_str().is_empty()
    }

    /// Whether one of the fields sets the end. `latest` counts, too.
    pub fn has_stop(&self) -> bool {
        self.stop_tso != 0
            || !self.stop_datetime.trim().is_empty()
            || !self.before.trim().is_empty()
    }
}

/// The start and the end of a range as TSOs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bounds {
    /// The start, exclusive.
    pub after: CommitTs,
    /// The end, inclusive. None: the newest binlog.
    pub through: Option<CommitTs>,
    /// The cluster of the backup that the range starts from, if the backup names it.
    pub cluster: Option<ClusterId>,
    /// Messages that tell the user how each bound was interpreted.
    pub notes: Vec<String>,
}

impl Bounds {
    /// Resolves the settings to TSOs. `zone` is the time zone for times that do not specify one.
    ///
    /// # Errors
    /// [`Error::InvalidSettings`] for times that cannot be parsed, and for a range that stops
    /// before it starts.
    ///
    /// # Examples
    /// ```
    /// use binlog_range::{Bounds, BoundsSettings};
    /// use binlog_types::CommitTs;
    ///
    /// let tso = 470_640_823_588_618_256;
    /// let settings = BoundsSettings { after_tso: tso, ..BoundsSettings::default() };
    /// let bounds = Bounds::resolve(&settings, &jiff::tz::TimeZone::UTC)?;
    /// assert_eq!((bounds.after, bounds.through), (CommitTs::new(tso as u64), None));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn resolve(settings: &BoundsSettings, zone: &TimeZone) -> Result<Self, Error> {
        let mut notes = Vec::new();
        let start =
            parse_bound("start", &settings.start_datetime, settings.start_tso, zone, &mut notes)?;
        let stop =
            parse_bound("stop", &settings.stop_datetime, settings.stop_tso, zone, &mut notes)?;
        let stop = match (stop, parse_before(&settings.before, zone, &mut notes)?) {
            (Some(_), Before::Latest | Before::Through(_)) => {
                let text = "-before and -stop (or -stop-tso, -stop-datetime) both set the end of \
                            the range: give one of them";
                return Err(Error::InvalidSettings(text.to_owned()));
            }
            (stop, Before::NotSet) => stop,
            (None, Before::Latest) => None,
            (None, Before::Through(ts)) => Some(ts),
        };
        let mut after = parse_tso("after-tso", settings.after_tso)?;
        let mut cluster = None;
        if !settings.full_backup.as_os_str().is_empty() {
            let backup = Backup::read_with_tso(&settings.full_backup, after.map(CommitTs::from))?;
            if after.is_some_and(|after| after != backup.tso.ts()) {
                let text = format!(
                    "-full-backup and -after-tso both set the start, and the backup has the TSO \
                     {}: give one of them",
                    backup.tso
                );
                return Err(Error::InvalidSettings(text));
            }
            cluster = backup.cluster;
            after = Some(backup.tso.ts());
            let time = time_in_zone(backup.tso.ts(), zone);
            notes.push(format!(
                "{}: {} ({time}), exclusive",
                settings.full_backup.display(),
                backup.description
            ));
        }
        let after = match (start, after) {
            (Some(start), Some(backup)) if start <= backup && settings.after_tso == 0 => {
                notes.push(
                    "the backup has the changes since the start, so the range starts after it"
                        .to_owned(),
                );
                backup
            }
            (Some(_), Some(_)) => {
                let text = "-full-backup, -after-tso and -start (or -start-tso, -start-datetime) \
                            all set the start of the range: give one of them";
                return Err(Error::InvalidSettings(text.to_owned()));
            }
            (Some(start), None) => start.prev(),
            (None, Some(after)) => {
                if settings.full_backup.as_os_str().is_empty() {
                    notes.push(format!(
                        "start after {after} ({}), exclusive",
                        time_in_zone(after, zone)
                    ));
                }
                after
            }
            (None, None) => start_of_transaction(settings.txn, zone, &mut notes)?,
        };
        let bounds =
            Bounds { after: after.into(), through: stop.map(CommitTs::from), cluster, notes };
        bounds.refuse_empty(|ts| time_in_zone(ts, zone))
    }

    /// Changes the start, for a restore that continues an earlier one.
    ///
    /// # Errors
    /// [`Error::InvalidSettings`] if the range stops before it starts.
    pub fn starting_after(mut self, after: CommitTs) -> Result<Self, Error> {
        self.after = after;
        self.notes.push(format!("start after {after} ({}), exclusive", local_time(after.ts())));
        // Allow the empty range of a restore that was killed just after it finished, so that the
        // same command succeeds when it is repeated.
        if self.through == Some(after) { Ok(self) } else { self.refuse_empty(local_time) }
    }

    fn refuse_empty(self, time_text: impl Fn(Ts) -> String) -> Result<Self, Error> {
        match self.through {
            Some(stop) if stop <= self.after => Err(Error::InvalidSettings(format!(
                "the range is empty: it stops at {stop} ({}), before it starts",
                time_text(stop.ts())
            ))),
            _ => Ok(self),
        }
    }
}

/// The start of a range that must contain one transaction. `number` is its start_ts or its
/// commit_ts. Either works as a start, because the commit_ts is never below the start_ts.
fn start_of_transaction(
    number: i64,
    zone: &TimeZone,
    notes: &mut Vec<String>,
) -> Result<Ts, Error> {
    let Some(ts) = parse_tso("txn", number)? else { return Ok(Ts::ZERO) };
    let time = time_in_zone(ts, zone);
    notes.push(format!(
        "start {ts} ({time}), inclusive: the transaction of -txn commits there or later"
    ));
    Ok(ts.prev())
}

fn parse_tso(flag: &str, number: i64) -> Result<Option<Ts>, Error> {
    let refuse = |text: String| Err(Error::InvalidSettings(format!("-{flag}{text}")));
    match u64::try_from(number) {
        Ok(0) => Ok(None),
        Ok(raw) if is_plausible_ts(Ts::new(raw)) => Ok(Some(Ts::new(raw))),
        Ok(raw) => refuse(format!(
            "={raw} is not a TSO: as a TSO, it would be from {}. Give a time, also seconds since \
             1970, as -start, -stop or -before",
            time_in_zone(Ts::new(raw), &TimeZone::UTC)
        )),
        Err(_) => refuse(" must not be negative".to_owned()),
    }
}

/// Parses one bound. A datetime takes precedence over a TSO, as in the Go implementation.
fn parse_bound(
    name: &str,
    datetime: &str,
    number: i64,
    zone: &TimeZone,
    notes: &mut Vec<String>,
) -> Result<Option<Ts>, Error> {
    let tso = parse_tso(&format!("{name}-tso"), number)?;
    if datetime.trim().is_empty() {
        if let Some(ts) = tso {
            notes.push(format!("{name} {ts} ({}), inclusive", time_in_zone(ts, zone)));
        }
        return Ok(tso);
    }
    let invalid = |e| Error::InvalidSettings(format!("the {name} of the range: {e}"));
    let ts = parse_ts(datetime, zone).map_err(invalid)?;
    let zone_note = assumed_zone_note(datetime, zone);
    let time = time_in_zone(ts, zone);
    notes.push(format!("{name} {datetime:?}{zone_note}: TSO {ts} ({time}), inclusive"));
    Ok(Some(ts))
}

/// The end of the range that `-before` gives.
enum Before {
    NotSet,
    /// The range ends with the newest binlog.
    Latest,
    /// The last TSO before the given time.
    Through(Ts),
}

/// Parses `-before`, and adds a note on how it was interpreted.
fn parse_before(text: &str, zone: &TimeZone, notes: &mut Vec<String>) -> Result<Before, Error> {
    let text = text.trim();
    if text.is_empty() {
        return Ok(Before::NotSet);
    }
    if text.eq_ignore_ascii_case("latest") {
        notes.push("-before latest: everything there is".to_owned());
        return Ok(Before::Latest);
    }
    let ts = parse_ts(text, zone)
        .map_err(|e| Error::InvalidSettings(format!("-before: {e}, or latest")))?;
    let zone_note = assumed_zone_note(text, zone);
    let time = time_in_zone(ts, zone);
    notes.push(format!("stop before {text}{zone_note}: TSO {ts} ({time}), exclusive"));
    Ok(Before::Through(ts.prev()))
}

/// Returns a note on the time zone that was assumed for a datetime without one.
fn assumed_zone_note(datetime: &str, zone: &TimeZone) -> String {
    if !zone_matters(datetime) {
        return String::new();
    }
    let zone = zone.iana_name().unwrap_or("local");
    format!(", in the zone {zone}, because it names none")
}

/// Whether the parsed time depends on the default time zone.
fn zone_matters(text: &str) -> bool {
    let other_zone = Offset::from_seconds(3600).map(TimeZone::fixed).unwrap_or(TimeZone::UTC);
    parse_ts(text, &TimeZone::UTC).ok() != parse_ts(text, &other_zone).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(change: impl FnOnce(&mut BoundsSettings)) -> Result<Bounds, Error> {
        let mut config = BoundsSettings::default();
        change(&mut config);
        Bounds::resolve(&config, &TimeZone::get("Asia/Shanghai").unwrap())
    }

    #[test]
    fn no_bounds_mean_everything() {
        let bounds = resolve(|_| ()).unwrap();
        assert_eq!(
            bounds,
            Bounds { after: CommitTs::ZERO, through: None, cluster: None, notes: vec![] }
        );
    }

    /// A TSO of 2019.
    const TSO: i64 = 405_367_742_791_680_000;

    #[test]
    fn an_inclusive_start_becomes_exclusive() {
        let at = |ts: i64| CommitTs::new(ts as u64);
        let bounds = resolve(|c| (c.start_tso, c.stop_tso) = (TSO, TSO + 100)).unwrap();
        assert_eq!((bounds.after, bounds.through), (at(TSO - 1), Some(at(TSO + 100))));
        let backup = resolve(|c| c.after_tso = TSO).unwrap();
        assert_eq!(backup.after, at(TSO));
        let one = resolve(|c| (c.start_tso, c.stop_tso) = (TSO, TSO)).unwrap();
        assert_eq!((one.after, one.through), (at(TSO - 1), Some(at(TSO))));
    }

    #[test]
    fn seconds_since_1970_are_a_datetime_and_no_tso() {
        let bounds = resolve(|c| c.stop_datetime = "1546355220".to_owned()).unwrap();
        assert_eq!(bounds.through, Some(CommitTs::new(TSO as u64)));
        assert!(bounds.notes[0].contains("2019-01-01T23:07:00.000+08:00"), "{:?}", bounds.notes);
        for number in [1, 1_546_355_220, 1_546_355_220_000] {
            for change in [
                |c: &mut BoundsSettings, n| c.stop_tso = n,
                |c: &mut BoundsSettings, n| c.start_tso = n,
                |c: &mut BoundsSettings, n| c.after_tso = n,
            ] {
                let error = resolve(|c| change(c, number)).unwrap_err().to_string();
                assert!(
                    error.contains("is not a TSO: as a TSO, it would be from 1970-01-01"),
                    "{error}"
                );
            }
        }
    }

    #[test]
    fn before_is_exclusive() {
        let before =
            |text: &str| resolve(|c| c.before = text.to_owned()).map(|bounds| bounds.through);
        let last = Some(CommitTs::new(TSO as u64 - 1));
        for text in
            [TSO.to_string().as_str(), "2019-01-01T15:07:00Z", "2019-01-01 23:07:00", "1546355220"]
        {
            assert_eq!(before(text).unwrap(), last, "{text}");
        }
        assert_eq!(before("latest").unwrap(), None);
        assert!(before("the accident").unwrap_err().to_string().contains("-before"));
        let both = resolve(|c| (c.before, c.stop_tso) = ("latest".to_owned(), TSO));
        assert!(both.unwrap_err().to_string().contains("give one of them"));
    }

    #[test]
    fn a_transaction_is_a_start() {
        let bounds = resolve(|c| c.txn = TSO).unwrap();
        assert_eq!(bounds.after.raw(), TSO as u64 - 1);
        let bounds = resolve(|c| (c.txn, c.after_tso) = (TSO, TSO - 7)).unwrap();
        assert_eq!(bounds.after.raw(), TSO as u64 - 7);
    }

    #[test]
    fn a_datetime_takes_precedence_over_a_tso() {
        let bounds = resolve(|c| {
            c.start_tso = TSO;
            c.start_datetime = "2019-01-01 23:07:00".to_owned();
            c.stop_datetime = "2019-01-01T15:08:00Z".to_owned();
        })
        .unwrap();
        assert_eq!(bounds.after.raw(), 405_367_742_791_680_000 - 1);
        assert!(bounds.notes[0].contains("zone Asia/Shanghai"), "{:?}", bounds.notes);
        assert!(bounds.notes[0].contains("2019-01-01T23:07:00.000+08:00"), "{:?}", bounds.notes);
        assert!(!bounds.notes[1].contains("zone"), "{:?}", bounds.notes);
    }

    #[test]
    fn empty_ranges_are_refused() {
        for (result, reason) in [
            (resolve(|c| (c.start_tso, c.stop_tso) = (TSO + 1, TSO)), "the range is empty"),
            (resolve(|c| (c.after_tso, c.stop_tso) = (TSO, TSO)), "the range is empty"),
            (resolve(|c| (c.after_tso, c.start_tso) = (TSO, TSO)), "all set the start"),
            (resolve(|c| c.start_tso = -1), "-start-tso must not be negative"),
            (resolve(|c| c.stop_datetime = "tomorrow".to_owned()), "the stop of the range: "),
        ] {
            let error = result.unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }
}
