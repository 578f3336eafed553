//! Runs the relay log's blocking I/O outside the async threads.

use tokio::task::spawn_blocking;

use super::error::RelayError;
use crate::Error;

/// Runs `work` on a thread that may block.
pub(crate) async fn run_blocking<R: Send + 'static>(
    work: impl FnOnce() -> Result<R, RelayError> + Send + 'static,
) -> Result<R, Error> {
    Ok(spawn_blocking(work).await.map_err(|_| Error::TaskPanicked("relay log"))??)
}

/// A value that is used only on threads that may block. An error drops the value, because its state
/// may be inconsistent.
#[derive(Debug)]
pub(crate) struct Blocking<T>(Option<T>);

impl<T: Send + 'static> Blocking<T> {
    pub(crate) async fn run<R: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut T) -> Result<R, RelayError> + Send + 'static,
    ) -> Result<R, Error> {
        let mut value = self.0.take().ok_or(Error::TaskPanicked("relay log"))?;
        let (value, result) =
            run_blocking(move || work(&mut value).map(|result| (value, result))).await?;
        self.0 = Some(value);
        Ok(result)
    }
}

impl<T> From<T> for Blocking<T> {
    fn from(value: T) -> Self {
        Blocking(Some(value))
    }
}
