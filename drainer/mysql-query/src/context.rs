//! The session state that a query depends on.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};

use crate::error::{SqlError, SqlResult};
use crate::result::{Constant, Relation};
use crate::tree::{TableName, Variable};

/// The session in which a statement runs.
#[derive(Clone)]
pub struct Context<'a> {
    /// The current database.
    pub database: Option<&'a str>,
    /// The account's name and the client's host, such as `repl@10.0.0.1`.
    pub user: &'a str,
    /// The account, such as `repl@%`.
    pub current_user: &'a str,
    /// The id of the connection.
    pub connection_id: u64,
    /// When the statement began.
    pub now: Timestamp,
    /// The value of `FOUND_ROWS()`.
    pub found_rows: u64,
    /// The value of `ROW_COUNT()`.
    pub row_count: i64,
    /// Looks up a variable.
    pub variable: &'a dyn Fn(&Variable) -> SqlResult<Constant>,
    /// Looks up a table. Its rows are needed only if the query is evaluated locally.
    pub table: &'a dyn Fn(&TableName) -> SqlResult<Arc<Relation>>,
    /// When set, aborts the statement with error 1317.
    pub interrupted: Arc<AtomicBool>,
}

impl Context<'_> {
    /// Returns the value of a system variable as a text.
    pub(crate) fn setting(&self, name: &str) -> SqlResult<String> {
        let constant = (self.variable)(&Variable::System { scope: None, name: name.to_owned() })?;
        Ok(constant.value.text().unwrap_or_default().into_owned())
    }
}

/// Returns the time zone for a value of `time_zone`. The system time zone is UTC.
pub fn time_zone(name: &str) -> SqlResult<TimeZone> {
    let fixed = |sign: i32, offset: &str| {
        let (hours, minutes) = offset.split_once(':')?;
        let minutes = minutes.parse::<u8>().ok().filter(|minutes| *minutes < 60)?;
        let minutes = sign * (i32::from(hours.parse::<u8>().ok()?) * 60 + i32::from(minutes));
        let offset = Offset::from_seconds(minutes * 60).ok()?;
        (-14 * 60 < minutes && minutes <= 14 * 60).then(|| TimeZone::fixed(offset))
    };
    let zone = match name.split_at_checked(1) {
        Some(("+", offset)) => fixed(1, offset),
        Some(("-", offset)) => fixed(-1, offset),
        _ if name.eq_ignore_ascii_case("system") => Some(TimeZone::UTC),
        _ => TimeZone::get(name).ok(),
    };
    zone.ok_or_else(|| SqlError::new(1298, format!("Unknown or incorrect time zone: '{name}'")))
}
