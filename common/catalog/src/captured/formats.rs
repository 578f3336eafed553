//! The storage and wire formats of a pump's capture periods.

use binlog_proto::store::{CapturedPeriod, CapturedResponse, PeriodsResponse, SelectionPeriod};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::list::TableList;
use super::periods::{CapturedTables, Period};

const PLAIN_VERSION: u32 = 1;
const VERSION_WITH_EXCLUSIONS: u32 = 2;

/// The entry sent instead of a list with exclusions to a consumer that does not support them. It
/// contains no dot, so it matches no table, and the consumer shows it in its error message.
const FOR_NEWER_READERS: &str = "some tables (its -except needs a newer reader)";

#[derive(Serialize, Deserialize)]
struct Stored<P> {
    version: u32,
    periods: P,
}

impl CapturedTables {
    /// Serializes the periods for the store, as JSON with the lowest version that can express them.
    pub fn to_bytes(&self) -> Vec<u8> {
        let version = if self.has_exclusions() { VERSION_WITH_EXCLUSIONS } else { PLAIN_VERSION };
        serde_json::to_vec(&Stored { version, periods: self }).expect("it has no maps")
    }

    /// Parses the output of [`CapturedTables::to_bytes`].
    ///
    /// # Errors
    /// When the bytes are corrupt, or were written by a later release.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, String> {
        let Stored::<IgnoredAny> { version, .. } =
            serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
        if !matches!(version, PLAIN_VERSION | VERSION_WITH_EXCLUSIONS) {
            return Err(format!("it has version {version}: use a newer program"));
        }
        let stored: Stored<Self> =
            serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
        Ok(stored.periods)
    }
}

impl From<CapturedResponse> for CapturedTables {
    fn from(response: CapturedResponse) -> Self {
        let period = |CapturedPeriod { range, tables }| Period {
            range: range.unwrap_or_default().into(),
            tables: TableList { entries: tables, exclusions: Vec::new() },
        };
        CapturedTables(response.periods.into_iter().map(period).collect())
    }
}

impl From<CapturedTables> for CapturedResponse {
    fn from(captured: CapturedTables) -> Self {
        let period = |Period { range, tables }| CapturedPeriod {
            range: Some(range.into()),
            tables: if tables.has_exclusions() {
                vec![FOR_NEWER_READERS.to_owned()]
            } else {
                tables.entries
            },
        };
        CapturedResponse { periods: captured.0.into_iter().map(period).collect() }
    }
}

impl From<PeriodsResponse> for CapturedTables {
    fn from(response: PeriodsResponse) -> Self {
        let period = |SelectionPeriod { range, tables, except }| Period {
            range: range.unwrap_or_default().into(),
            tables: TableList { entries: tables, exclusions: except },
        };
        CapturedTables(response.periods.into_iter().map(period).collect())
    }
}

impl From<CapturedTables> for PeriodsResponse {
    fn from(captured: CapturedTables) -> Self {
        let period = |Period { range, tables }| SelectionPeriod {
            range: Some(range.into()),
            tables: tables.entries,
            except: tables.exclusions,
        };
        PeriodsResponse { periods: captured.0.into_iter().map(period).collect() }
    }
}
