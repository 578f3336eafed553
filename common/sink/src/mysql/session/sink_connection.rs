//! The sink's connection to the downstream. It shares the sink's *doubts*, so that it can flag a
//! table as suspect (possibly inconsistent with the upstream) when the server alters a value.

use std::ops::{Deref, DerefMut};

use binlog_sql_client::{MySqlDestination, connection};
use binlog_types::DoubtCause;

use crate::doubts::Doubts;
use crate::error::ErrorLocation;

/// A connection to the destination, with the suspect flags of its sink.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) inner: connection::Connection,
    pub(crate) doubts: Doubts,
}

impl Connection {
    /// A connection that writes no rows, and so has no suspect flags to share.
    pub(crate) fn new(destination: &MySqlDestination) -> Self {
        Connection { inner: connection::Connection::new(destination), doubts: Doubts::default() }
    }

    /// Whether the table at `location` is quarantined.
    pub(crate) fn leaves_out(&self, location: &ErrorLocation) -> bool {
        self.doubts.is_quarantined(&location.schema, &location.table)
    }

    /// Flags the table as suspect if the server altered a value that the last statement wrote.
    pub(crate) async fn doubt_changed_value(&mut self, location: &ErrorLocation) {
        if let Some(warning) =
            self.inner.take_changed_value(&location.schema, &location.table).await
        {
            let reason = format!("the downstream cannot store a value unchanged: {warning}");
            self.doubts.add_at(location, DoubtCause::Value, reason);
        }
    }

    pub(crate) async fn close(self) {
        self.inner.close().await;
    }
}

impl Deref for Connection {
    type Target = connection::Connection;

    fn deref(&self) -> &Self::Target {
        &self.inner
    }
}

impl DerefMut for Connection {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.inner
    }
}
