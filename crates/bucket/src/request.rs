//! Runs requests on a runtime of their own, so that any thread can wait for them.

use std::sync::{LazyLock, mpsc};

use tokio::runtime::{Builder, Runtime};
use tokio::task::AbortHandle;

pub(crate) static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let runtime = Builder::new_multi_thread().worker_threads(2).thread_name("bucket").enable_all().build();
    runtime.expect("the system can start two threads")
});

/// A request that is under way. Dropping it cancels the request.
#[derive(Debug)]
pub(crate) struct Request<T> {
    result: mpsc::Receiver<T>,
    task: AbortHandle,
}

impl<T: Send + 'static> Request<T> {
    pub(crate) fn start(future: impl Future<Output = T> + Send + 'static) -> Self {
        let (sender, result) = mpsc::sync_channel(1);
        let task = RUNTIME.spawn(async move {
            let _ = sender.send(future.await);
        });
        Request { result, task: task.abort_handle() }
    }

    pub(crate) fn wait(self) -> T {
        self.result.recv().expect("a request does not panic")
    }
}

impl<T> Drop for Request<T> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Runs a request, and waits for its result.
pub(crate) fn run<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> T {
    Request::start(future).wait()
}
