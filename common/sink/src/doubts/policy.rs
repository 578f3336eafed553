//! Decides which tables a sink may quarantine.

use std::sync::Arc;

use crate::ddl::recycle_bin::BIN_SCHEMA;
use crate::{ChangeFilter, Error, SinkOptions};

#[derive(Debug, Default)]
pub(super) struct Policy {
    pub(super) is_on: bool,
    filter: Option<Arc<dyn ChangeFilter>>,
    /// The sink itself deals with a missing column.
    pub(super) skips_missing_columns: bool,
    /// How a server's messages name the sink's own tables that are read along with each change.
    own_tables: Vec<String>,
}

impl Policy {
    pub(super) fn of(options: &SinkOptions, own_tables: Vec<String>) -> Self {
        Policy {
            is_on: options.quarantines_tables && options.keep_checkpoint,
            filter: options.change_filter.clone(),
            skips_missing_columns: options.skip_missing_columns,
            own_tables,
        }
    }

    pub(super) fn can_copy(&self, database: &str, table: &str) -> bool {
        let differs_on_purpose =
            self.filter.as_ref().is_some_and(|filter| filter.leaves_out_events(database, table));
        !differs_on_purpose && database != BIN_SCHEMA
    }

    pub(super) fn is_about_own_table(&self, error: &Error) -> bool {
        let Some(cause) = error.statement_error() else { return false };
        let message = cause.to_string().to_lowercase();
        self.own_tables.iter().any(|name| message.contains(&name.to_lowercase()))
    }
}
