//! Converts values from and to DATE, DATETIME, TIMESTAMP and TIME, when a column's type changes.

use binlog_types::{Zone, value_for_message};

use super::Conversion;
use crate::codec::{CodecError, Duration, PackedTime, TimeKind};
use crate::{Value, tp};

const NANOS_OF_A_DAY: i64 = 86_400_000_000_000;

impl Conversion<'_> {
    /// Unpacks a time. TIMESTAMPs are converted from UTC to the session's time zone.
    pub(super) fn in_session_zone(
        &self,
        kind: TimeKind,
        packed: u64,
    ) -> Result<PackedTime, CodecError> {
        let time = PackedTime::unpack(packed)?;
        if kind != TimeKind::Timestamp {
            return Ok(time);
        }
        let Some(zone) = self.zone else { return Ok(time) };
        let Some(utc) = time.seconds() else { return Ok(time) };
        let shown = zone
            .offset_at_utc(utc)
            .and_then(|offset| PackedTime::of_seconds(utc + offset, time.micros));
        shown.ok_or_else(|| self.zone_error(zone))
    }

    fn zone_error(&self, zone: &Zone) -> CodecError {
        let text = self.value.to_text(self.old).unwrap_or_default();
        let value = value_for_message(String::from_utf8_lossy(&text));
        CodecError::invalid(format!("{value} cannot be converted in the time zone {}", zone.name()))
    }

    pub(super) fn time(&self) -> Result<Value, CodecError> {
        let ty = &self.new.ty;
        let kind = match ty.tp {
            tp::TIMESTAMP => TimeKind::Timestamp,
            tp::DATETIME => TimeKind::DateTime,
            _ => TimeKind::Date,
        };
        let (time, in_utc) = match self.value {
            Value::Time { kind: TimeKind::Timestamp, packed, .. }
                if kind == TimeKind::Timestamp =>
            {
                (PackedTime::unpack(*packed)?, true)
            }
            Value::Time { kind, packed, .. } => (self.in_session_zone(*kind, *packed)?, false),
            Value::Text(_) | Value::Bytes(_) | Value::Json(_) => {
                let text = self.trimmed_text()?.unwrap_or_default();
                (PackedTime::parse(&text).or_else(|_| self.time_of_digits(&text))?, false)
            }
            Value::Int(_) | Value::UInt(_) => (self.time_of_digits(&self.digits()?)?, false),
            // Reject TIME values: TiDB combines them with the date of the DDL, which is unknown
            // here.
            _ => return Err(self.fit_error()),
        };
        let fsp = if kind == TimeKind::Date { 0 } else { ty.fsp() };
        let mut time = match self.value {
            // A DATETIME is truncated to its DATE. Strings and numbers are rounded first.
            Value::Time { .. } if kind == TimeKind::Date => time,
            _ => time.rounded(fsp).ok_or_else(|| self.fit_error())?,
        };
        if kind == TimeKind::Date {
            time = PackedTime { hour: 0, minute: 0, second: 0, micros: 0, ..time };
        }
        if kind == TimeKind::Timestamp
            && !in_utc
            && let Some(zone) = self.zone
            && let Some(local_seconds) = time.seconds()
        {
            let utc = zone
                .offset_at_local(local_seconds)
                .and_then(|offset| PackedTime::of_seconds(local_seconds - offset, time.micros));
            time = utc.ok_or_else(|| self.zone_error(zone))?;
        }
        Ok(Value::Time { kind, packed: time.pack(), fsp })
    }

    /// Parses a time in digits: `YYMMDD` or `YYYYMMDD`, optionally with `hhmmss`.
    fn time_of_digits(&self, text: &str) -> Result<PackedTime, CodecError> {
        let (digits, fraction) = text.split_once('.').unwrap_or((text, ""));
        if digits == "0" {
            return Ok(PackedTime::default());
        }
        if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
            return Err(self.fit_error());
        }
        let padded = match digits.len() {
            ..=6 => format!("{digits:0>6}"),
            7..=8 => format!("{digits:0>8}"),
            9..=12 => format!("{digits:0>12}"),
            _ => format!("{digits:0>14}"),
        };
        let has_century = matches!(padded.len(), 8 | 14);
        let (year, rest) = padded
            .split_at_checked(if has_century { 4 } else { 2 })
            .ok_or_else(|| self.fit_error())?;
        let century = if has_century {
            ""
        } else if year < "70" {
            "20"
        } else {
            "19"
        };
        let pair = |at: usize| rest.get(at..at + 2).unwrap_or("00");
        let fraction = if fraction.is_empty() { "0" } else { fraction };
        PackedTime::parse(&format!(
            "{century}{year}-{}-{} {}:{}:{}.{fraction}",
            pair(0),
            pair(2),
            pair(4),
            pair(6),
            pair(8)
        ))
    }

    pub(super) fn duration(&self) -> Result<Value, CodecError> {
        let fsp = self.new.ty.fsp();
        let duration = match self.value {
            Value::Duration { nanos, .. } => Duration { nanos: *nanos },
            Value::Time { kind, packed, .. } => {
                let time = self.in_session_zone(*kind, *packed)?;
                Duration::parse(&format!(
                    "{:02}:{:02}:{:02}.{:06}",
                    time.hour, time.minute, time.second, time.micros
                ))?
            }
            Value::Text(_) | Value::Bytes(_) | Value::Json(_) => {
                let text = self.trimmed_text()?.unwrap_or_default();
                if text.contains(':') {
                    self.duration_of_text(&text)?
                } else {
                    self.duration_of_digits(&text)?
                }
            }
            _ => self.duration_of_digits(&self.digits()?)?,
        };
        Ok(Value::Duration { nanos: duration.rounded(fsp).nanos, fsp })
    }

    /// Parses `[D ]hh:mm:ss`, where D is a number of days. A date in front is ignored.
    fn duration_of_text(&self, text: &str) -> Result<Duration, CodecError> {
        let Some((front, time)) = text.split_once(' ') else { return Duration::parse(text) };
        let parsed = Duration::parse(time.trim())?;
        if PackedTime::parse(front).is_ok() {
            return Ok(parsed);
        }
        let (sign, days) = front.strip_prefix('-').map_or((1, front), |days| (-1, days));
        let days: u32 = days.parse().map_err(|_| self.fit_error())?;
        let nanos = i64::from(days)
            .checked_mul(NANOS_OF_A_DAY)
            .and_then(|days| days.checked_add(parsed.nanos));
        Ok(Duration { nanos: sign * nanos.ok_or_else(|| self.fit_error())? })
    }

    /// Parses a duration in digits: `hhmmss`.
    fn duration_of_digits(&self, text: &str) -> Result<Duration, CodecError> {
        let (sign, digits) = text.strip_prefix('-').map_or(("", text), |rest| ("-", rest));
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, "0"));
        let padded = format!("{whole:0>6}");
        let at = padded.len() - 4;
        let (hours, rest) = padded.split_at_checked(at).ok_or_else(|| self.fit_error())?;
        let (minutes, seconds) = rest.split_at_checked(2).ok_or_else(|| self.fit_error())?;
        Duration::parse(&format!("{sign}{hours}:{minutes}:{seconds}.{fraction}"))
    }
}
