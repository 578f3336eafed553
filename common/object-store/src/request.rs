//! Runs requests on a dedicated runtime, so that any thread can wait for them.

use std::io;
use std::sync::{LazyLock, mpsc};

use tokio::runtime::{Builder, Runtime};
use tokio::task::AbortHandle;

use crate::Error;

static RUNTIME: LazyLock<io::Result<Runtime>> = LazyLock::new(|| {
    Builder::new_multi_thread().worker_threads(2).thread_name("bucket").enable_all().build()
});

/// Starts a task that nobody waits for.
pub(crate) fn spawn(
    future: impl Future<Output = ()> + Send + 'static,
) -> Result<AbortHandle, Error> {
    match &*RUNTIME {
        Ok(runtime) => Ok(runtime.spawn(future).abort_handle()),
        Err(error) => Err(Error::Local(format!("cannot start the S3 client: {error}"))),
    }
}

/// A request that is under way. Dropping it cancels the request.
#[derive(Debug)]
pub(crate) struct Request<T> {
    result: mpsc::Receiver<Result<T, Error>>,
    task: Result<AbortHandle, Error>,
}

impl<T: Send + 'static> Request<T> {
    pub(crate) fn start(future: impl Future<Output = Result<T, Error>> + Send + 'static) -> Self {
        let (sender, result) = mpsc::sync_channel(1);
        let task = spawn(async move {
            let _ = sender.send(future.await);
        });
        Request { result, task }
    }

    pub(crate) fn wait(self) -> Result<T, Error> {
        self.task.as_ref().map_err(Error::clone)?;
        // `object_store` panics if it cannot put a setting into a request. The task then ends
        // without a result.
        let failed = || {
            Error::Local(
                "the S3 client cannot make a request. Check the URL and the AWS_… variables"
                    .to_owned(),
            )
        };
        self.result.recv().map_err(|_| failed())?
    }
}

impl<T> Drop for Request<T> {
    fn drop(&mut self) {
        if let Ok(task) = &self.task {
            task.abort();
        }
    }
}

/// Runs a request, and waits for its result.
pub(crate) fn run<T: Send + 'static>(
    future: impl Future<Output = Result<T, Error>> + Send + 'static,
) -> Result<T, Error> {
    Request::start(future).wait()
}
