//! Runs tasks with bounded concurrency, and stops at the first failure.

use futures::future::BoxFuture;
use tokio::task::JoinSet;

use crate::error::Error;

/// Dropping this aborts the tasks.
pub(super) struct Tasks {
    running: JoinSet<Result<(), Error>>,
    limit: usize,
}

impl Tasks {
    pub(super) fn new(limit: usize) -> Self {
        Tasks { running: JoinSet::new(), limit }
    }

    /// Starts `task` as soon as there is room. Fails if an earlier task has failed.
    pub(super) async fn spawn(
        &mut self,
        task: BoxFuture<'static, Result<(), Error>>,
    ) -> Result<(), Error> {
        self.wait_for_room().await?;
        self.running.spawn(task);
        Ok(())
    }

    pub(super) async fn wait_for_room(&mut self) -> Result<(), Error> {
        self.wait_until(self.limit - 1).await
    }

    pub(super) async fn finish(mut self) -> Result<(), Error> {
        self.wait_until(0).await
    }

    async fn wait_until(&mut self, running: usize) -> Result<(), Error> {
        loop {
            let ended = if self.running.len() > running {
                self.running.join_next().await
            } else {
                self.running.try_join_next()
            };
            let Some(ended) = ended else { return Ok(()) };
            ended.map_err(|_| Error::Panicked)??;
        }
    }
}
