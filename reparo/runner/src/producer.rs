//! Runs blocking work, such as reading temporary files, on a thread that feeds an async task.

use binlog_error::Error;
use binlog_types::CommitTs;
use tokio::sync::mpsc::{self, Receiver};
use tokio::task::JoinHandle;

/// The capacity of the channel. It is small, because an item may take megabytes.
const MAX_WAITING_ITEMS: usize = 2;

/// A thread that sends items, and then returns a `T`. Dropping the `Producer` makes the thread's
/// next send fail.
pub struct Producer<Item, T> {
    receiver: Receiver<Item>,
    thread: JoinHandle<Result<T, Error>>,
    position: CommitTs,
}

impl<Item: Send + 'static, T: Send + 'static> Producer<Item, T> {
    /// Runs `produce` on a blocking thread, and passes it a callback that sends an item. `position`
    /// is only used in errors.
    pub fn start<F>(position: CommitTs, produce: F) -> Self
    where
        F: FnOnce(&dyn Fn(Item) -> Result<(), Error>) -> Result<T, Error> + Send + 'static,
    {
        let (sender, receiver) = mpsc::channel(MAX_WAITING_ITEMS);
        // A closed receiver means that the task has failed with an error of its own.
        let send = move |item| sender.blocking_send(item).map_err(|_| Error::ReceiverClosed);
        Producer { receiver, thread: tokio::task::spawn_blocking(move || produce(&send)), position }
    }

    /// Returns the next item, or `None` once the thread has ended. Call [`Producer::finish`] to
    /// learn whether the thread succeeded.
    pub async fn next(&mut self) -> Option<Item> {
        self.receiver.recv().await
    }

    /// Ends the thread, and returns its result.
    pub async fn finish(self) -> Result<T, Error> {
        drop(self.receiver);
        self.thread.await.unwrap_or(Err(Error::ReaderPanicked { position: self.position }))
    }
}
