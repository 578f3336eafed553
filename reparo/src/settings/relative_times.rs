//! Anchors the relative times of a resumed command, such as `-start 2h`, to its first run.

use binlog_error::Error;
use binlog_sql_client::Destination;
use binlog_state_tables::time_base::TimeBase;
use binlog_types::{Ts, relative_time};
use serde_json::Value;

use super::values::time_zone;
use crate::flags::Flags;

/// Returns the newest entry in the action log of a database.
pub(crate) type LastEntry<'a> = &'a dyn Fn(&Destination) -> Result<Value, Error>;

/// A [`LastEntry`] for callers that must not connect to a database.
pub(crate) const NO_LOG: LastEntry<'static> = &|_| Ok(Value::Null);

impl Flags {
    /// Returns `None` unless the command has a relative time, and changes a database.
    pub(super) fn time_base(
        &self,
        command: &str,
        database: impl FnOnce() -> Result<Option<Destination>, Error>,
        last_entry: LastEntry,
        now: Ts,
    ) -> Result<Option<TimeBase>, Error> {
        let zone = time_zone(&self.time_zone)?;
        let times: [&str; 5] =
            [&self.start, &self.start_datetime, &self.stop, &self.stop_datetime, &self.before];
        if times.iter().all(|text| relative_time(text, &zone, now).is_none()) {
            return Ok(None);
        }
        let Some(database) = database()? else { return Ok(None) };
        // A hash of these values is stored to identify the command. It excludes the flags that a
        // user adds when retrying, such as `-leave-conflicts`.
        let tables = self.tables().describe();
        let selection =
            [command, &tables, &self.condition, &self.changed, &self.txn, &self.incident];
        let mut base = TimeBase::new(&[&selection[..], &times].concat(), now);
        if !self.restart {
            base.resume(&last_entry(&database)?);
        }
        Ok(Some(base))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Do not change this entry: later releases must resume from it.
    const FROZEN: &str =
        r#"{"time_base_1":{"command":"55a4c1209eb9c325","now":"405367742791680000"}}"#;

    #[test]
    fn only_the_same_command_resumes_from_a_frozen_entry() {
        let now = Ts::new(471_404_056_896_339_968);
        let base = |command, settings| {
            let flags: Flags = toml::from_str(settings).unwrap();
            let database = || Ok(Some(Destination::Sqlite("a".into())));
            flags.time_base(command, database, &|_| Ok(FROZEN.parse().unwrap()), now).unwrap()
        };
        for settings in ["start = '2h'", "start = '2h'\nleave-conflicts = true"] {
            assert_eq!(base("undo", settings).unwrap().now.raw(), 405_367_742_791_680_000);
        }
        for settings in ["start = '3h'", "start = '2h'\ndb = ['a']", "start = '2h'\nrestart = true"]
        {
            assert_eq!(base("undo", settings).unwrap().now, now, "{settings}");
        }
        assert_eq!(base("restore", "start = '2h'").unwrap().now, now);
        assert_eq!(base("undo", "start = '12:30'"), None);
    }
}
