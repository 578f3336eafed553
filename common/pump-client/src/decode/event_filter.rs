//! Selects the events that a stream returns.

use std::fmt;

use binlog_catalog::{Event, Transaction};

/// Selects the events that a stream returns, or parts of them.
pub struct EventFilter {
    pub(crate) filter_event: Box<dyn FnMut(Event) -> Option<Event> + Send>,
    pub(crate) excludes_transaction: Option<ExcludesTransaction>,
    pub(crate) wants_table: Option<WantsTable>,
}

/// A callback that gets the names of a database and a table, and returns whether to decode the
/// table's rows.
pub(crate) type WantsTable = Box<dyn Fn(&str, &str) -> bool + Send + Sync>;

/// Says whether the rows of a transaction exclude the whole transaction.
pub(crate) type ExcludesTransaction = Box<dyn FnMut(&Transaction) -> bool + Send>;

impl EventFilter {
    /// Creates a filter from a function that gets the events in order. The function returns the
    /// part of each event that passes, or None.
    pub fn new(filter_event: impl FnMut(Event) -> Option<Event> + Send + 'static) -> Self {
        EventFilter {
            filter_event: Box::new(filter_event),
            excludes_transaction: None,
            wants_table: None,
        }
    }

    /// Adds a function that can exclude a whole transaction by its rows. If a large transaction
    /// comes in chunks, the stream checks all chunks before it returns the first.
    #[must_use]
    pub fn with_transaction_filter(
        mut self,
        excludes_transaction: impl FnMut(&Transaction) -> bool + Send + 'static,
    ) -> Self {
        self.excludes_transaction = Some(Box::new(excludes_transaction));
        self
    }

    /// Adds a function that gets a database and a table, and says whether to decode the table's
    /// rows. The stream skips all other rows undecoded.
    #[must_use]
    pub fn with_table_filter(
        mut self,
        wants_table: impl Fn(&str, &str) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.wants_table = Some(Box::new(wants_table));
        self
    }
}

impl fmt::Debug for EventFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EventFilter(…)")
    }
}
