//! The settings that all commands share: the source, the range, the tables, the output and the
//! limits.

use std::path::PathBuf;

use binlog_error::Error;
use binlog_net_changes::MemoryLimits;
use binlog_range::{Bounds, BoundsSettings, FileDecoding, RangeSettings, Source};
use binlog_runner::backup_to_load::BackupToLoad;
use binlog_selection::changed_columns::ChangedColumns;
use binlog_selection::request::settings::{RequestSource, require_keys};
use binlog_selection::request::{Request, parse_condition, parse_transactions};
use binlog_types::{ByteSize, Ts, absolute_time};
use jiff::tz::TimeZone;

use super::origin::Origin;
use super::output::{Kind, Output};
use super::values::{FlagUse, has_path, has_text, invalid, refuse_both, time_zone};
use crate::flags::Flags;

/// The flags of one run, with older flag names resolved to the same values as the current ones.
#[derive(Debug)]
pub(super) struct Invocation {
    pub(super) flags: Flags,
    origin: Origin,
    pub(super) bounds: BoundsSettings,
    pub(super) output: Output,
}

impl Invocation {
    /// Resolves the flags. `now` supplies the date for times given without one.
    pub(super) fn new(flags: Flags, now: Ts) -> Result<Self, Error> {
        Ok(Invocation {
            origin: Origin::new(&flags)?,
            bounds: bounds(&flags, now)?,
            output: Output::new(&flags)?,
            flags,
        })
    }

    /// Returns the request of a command that has `-txn` and `-where`.
    pub(super) fn request(&self) -> Result<Request, Error> {
        let flags = &self.flags;
        Ok(Request {
            transactions: parse_transactions(&flags.txn)?,
            condition: parse_condition(&flags.condition)?,
            changed: ChangedColumns::parse(&flags.changed)?,
            key: (!flags.key.is_empty()).then(|| flags.key.clone()),
            ..self.range_request()
        })
    }

    /// Returns the part of the request that determines the range.
    fn range_request(&self) -> Request {
        let mut request = Request {
            tables: self.flags.tables(),
            bounds: self.bounds.clone(),
            allow_gaps: self.flags.allow_gaps,
            // Only the commands that accept `-txn` report an invalid value.
            transactions: parse_transactions(&self.flags.txn).unwrap_or_default(),
            ..Request::default()
        };
        request.undo.options.with_ddl = self.flags.with_ddl;
        request
    }

    /// Returns the range to read.
    pub(super) fn range(&self) -> Result<RangeSettings, Error> {
        self.range_of(self.origin.source(|| self.file_decoding())?)
    }

    /// Like [`Invocation::range`], but a missing source becomes an empty list of stores.
    pub(super) fn range_with_optional_source(&self) -> Result<RangeSettings, Error> {
        if self.origin.is_empty() {
            self.range_of(Source::stores(Vec::new()))
        } else {
            self.range()
        }
    }

    pub(super) fn has_source(&self) -> bool {
        !self.origin.is_empty()
    }

    /// Like [`Invocation::range`], for a `command` that needs the keys of tables.
    pub(super) fn range_with_keys(&self, command: &str) -> Result<RangeSettings, Error> {
        let range = self.range()?;
        require_keys(&range, command)?;
        Ok(range)
    }

    fn range_of(&self, source: Source) -> Result<RangeSettings, Error> {
        let flags = &self.flags;
        let source = RequestSource {
            range: RangeSettings::new(source, self.origin.cluster.clone(), Bounds::default()),
            time_zone: time_zone(&flags.time_zone)?,
            is_for_text: self.output.kind == Kind::Text,
        };
        let range = self.range_request().range_settings(&source)?;
        Ok(RangeSettings {
            unknown_ddl: flags
                .unknown_ddl
                .parse()
                .map_err(|error| Error::Config(format!("-unknown-ddl: {error}")))?,
            spool_dir: self.temp_dir(),
            ..range
        })
    }

    fn file_decoding(&self) -> Result<FileDecoding, Error> {
        // The Go implementation prints TIMESTAMPs as they are stored in the files. Other outputs
        // get them in the form that pumps send.
        if self.output.kind == Kind::Text {
            return Ok(FileDecoding { time_zone: None, derives_definitions: false });
        }
        let time_zone = match self.flags.archive_timezone.as_str() {
            "" => Some(TimeZone::system()),
            name => Some(TimeZone::get(name).map_err(|error| {
                Error::Config(format!(
                    "-archive-timezone: {error}; give a name such as UTC or Asia/Shanghai"
                ))
            })?),
        };
        // SQLite cannot run TiDB's DDL statements, so it needs table definitions derived from them.
        Ok(FileDecoding { time_zone, derives_definitions: self.output.kind == Kind::Sqlite })
    }

    fn temp_dir(&self) -> PathBuf {
        if has_path(&self.flags.temp_dir) {
            self.flags.temp_dir.clone()
        } else {
            std::env::temp_dir()
        }
    }

    pub(super) fn memory(&self) -> Result<MemoryLimits, Error> {
        let max_bytes = parse_size("memory", &self.flags.memory)?;
        Ok(MemoryLimits { max_bytes, temp_dir: self.temp_dir() })
    }

    /// Returns the number of connections, and the number of rows per statement.
    pub(super) fn workers_and_batch_rows(&self) -> Result<(usize, usize), Error> {
        match (positive(self.flags.worker_count), positive(self.flags.txn_batch)) {
            (Some(workers), Some(batch_rows)) => Ok((workers, batch_rows)),
            _ => invalid("-txn-batch and -c must be at least 1"),
        }
    }
}

impl Flags {
    /// Returns the full backup to load before the binlogs.
    pub(super) fn backup_to_load(&self, is_loaded: bool) -> Option<BackupToLoad> {
        let path = self.full_backup.clone();
        let time_zone = self.backup_time_zone.clone();
        has_path(&path).then_some(BackupToLoad { path, is_loaded, time_zone })
    }
}

pub(super) fn positive(number: i64) -> Option<usize> {
    usize::try_from(number).ok().filter(|number| *number > 0)
}

/// Parses a size such as `512MiB` into bytes. `flag` names the flag in errors.
pub(super) fn parse_size(flag: &str, text: &str) -> Result<usize, Error> {
    let size: ByteSize =
        text.parse().map_err(|error| Error::Config(format!("-{flag}: {error}")))?;
    Ok(usize::try_from(size.0).unwrap_or(usize::MAX))
}

fn bounds(flags: &Flags, now: Ts) -> Result<BoundsSettings, Error> {
    let zone = time_zone(&flags.time_zone)?;
    let moment = |name: &str, text: &str, older_text: &str, older_tso: i64| {
        refuse_both(
            FlagUse { name, is_given: has_text(text) },
            &[
                FlagUse { name: &format!("{name}-datetime"), is_given: has_text(older_text) },
                FlagUse { name: &format!("{name}-tso"), is_given: older_tso != 0 },
            ],
        )?;
        Ok::<_, Error>(absolute_time(if has_text(text) { text } else { older_text }, &zone, now))
    };
    Ok(BoundsSettings {
        start_datetime: moment("start", &flags.start, &flags.start_datetime, flags.start_tso)?,
        start_tso: flags.start_tso,
        after_tso: flags.after_tso,
        full_backup: flags.full_backup.clone(),
        stop_datetime: moment("stop", &flags.stop, &flags.stop_datetime, flags.stop_tso)?,
        stop_tso: flags.stop_tso,
        before: absolute_time(&flags.before, &zone, now),
        ..BoundsSettings::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn invocation(settings: &str) -> Result<Invocation, String> {
        Invocation::new(toml::from_str(settings).unwrap(), Ts::compose(1_546_355_220_000, 0))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn an_older_flag_for_the_same_is_refused() {
        for settings in [
            "from = ['pd://a:1']\npd-urls = ['http://a:1']",
            "start = '1'\nstart-tso = 5",
            "stop = '1'\nstop-datetime = '2'",
            "into = 'sqlite:a'\nformat = 'json'",
            "format = 'json'\ndest-type = 'sql'",
            "out = 'a'\ndest-path = 'b'",
        ] {
            let error = invocation(settings).unwrap_err();
            assert!(error.contains("give one of them"), "{error}");
        }
        assert_eq!(
            invocation("before = '12:30'\ntime-zone = 'UTC'").unwrap().bounds.before,
            "2019-01-01 12:30"
        );
        let Invocation { bounds, output, .. } =
            invocation("start = '1'\nstart-tso = 0\nformat = 'text'\nout = 'a'").unwrap();
        assert_eq!(
            (bounds.start_datetime.as_str(), output.kind, output.path),
            ("1", Kind::Text, "a".into())
        );
    }
}
