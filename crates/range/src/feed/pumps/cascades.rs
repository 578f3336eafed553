//! Reads the foreign keys with CASCADE or SET NULL from the pumps' schema history.

use binlog_catalog::internals::{Cascade, cascades_in};
use binlog_types::{Range, SchemaVersion};

use super::Pumps;
use crate::error::Error;
use crate::names::{SCHEMA_TIMEOUT, history_of, schema_error};

impl Pumps {
    /// Fetches the definitions of all tables, because only a child knows its foreign keys.
    pub(crate) async fn cascades(&self, range: Range) -> Result<Vec<Cascade>, Error> {
        let mut fetcher = self.schema_fetcher(range)?;
        let fetched = fetcher.versions(SchemaVersion(-1), SchemaVersion(0), SCHEMA_TIMEOUT).await;
        let (objects, complete_version) =
            fetched.map_err(|source| Error::ReadFailed { position: range.after, source })?;
        let history = history_of(objects, complete_version)?;
        cascades_in(&history, range).map_err(|error| schema_error(&error))
    }
}
