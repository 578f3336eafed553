//! Why a copy cannot take the place of its table.

/// What helps if something of the table does not fit its copy.
pub(super) const ADVICE: &str = "Change or remove that in the destination";

/// An error in the preparation of a swap, or in its last steps.
#[derive(Debug, thiserror::Error)]
pub enum SwapError {
    /// The destination has failed, or has refused a statement.
    #[error(transparent)]
    Database(#[from] binlog_database::Error),
    /// Something that belongs to the table cannot stay with it.
    #[error("{0}")]
    CannotKeep(String),
    /// The copy was made for another definition of the table.
    #[error("somebody has changed the table's definition in the destination")]
    Redefined,
    /// Another session is in the way. Contains what the swap waits for.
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
        SwapError::Busy("a reader of the destination".to_owned())
    }

    /// Returns the server's error code.
    pub(super) fn code(&self) -> Option<u32> {
        let SwapError::Database(error) = self else { return None };
        binlog_database::error_class::server_code(error.cause())
    }

    /// Turns a lasting error into the refusal to lose `what`.
    pub(super) fn would_lose(self, what: &str, advice: &str) -> Self {
        if self.is_retryable() {
            return self;
        }
        SwapError::CannotKeep(format!("a copy would lose {what}: {self}. {advice}"))
    }
}
