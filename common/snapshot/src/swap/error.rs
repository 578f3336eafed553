//! Why a copy cannot replace its table.

/// What helps if something of the table does not fit its copy.
pub(super) const ADVICE: &str = "Change or remove that in the downstream";

/// An error while preparing a swap, or in its final steps.
#[derive(Debug, thiserror::Error)]
pub enum SwapError {
    /// The downstream has failed, or has rejected a statement.
    #[error(transparent)]
    Database(#[from] binlog_sql_client::Error),
    /// An object attached to the table cannot be preserved.
    #[error("{0}")]
    CannotKeep(String),
    /// The table's definition has changed since the copy was created.
    #[error("somebody has changed the table's definition in the downstream")]
    Redefined,
    /// Another session blocks the swap. Contains a description of what the swap is waiting for.
    #[error("{0}")]
    Busy(String),
}

impl SwapError {
    /// Whether a later attempt may succeed.
    pub fn is_retryable(&self) -> bool {
        match self {
            SwapError::Database(error) => error.is_retryable(),
            SwapError::Busy(_) => true,
            SwapError::CannotKeep(_) | SwapError::Redefined => false,
        }
    }

    pub(super) fn reader() -> Self {
        SwapError::Busy("a reader of the downstream".to_owned())
    }

    /// Returns the server's error code.
    pub(super) fn code(&self) -> Option<u32> {
        let SwapError::Database(error) = self else { return None };
        binlog_sql_client::error_class::server_code(error.cause())
    }

    /// Turns a lasting error into the refusal to lose `what`.
    pub(super) fn would_lose(self, what: &str, advice: &str) -> Self {
        if self.is_retryable() {
            return self;
        }
        SwapError::CannotKeep(format!("a copy would lose {what}: {self}. {advice}"))
    }
}
