//! Runs work that must leave the processors to the writes.

use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// Runs `work` to its end on a dedicated thread, because a nice value applies to a whole thread.
/// The work's token is cancelled with `stop`, or when the caller is aborted.
pub(crate) async fn run(
    name: &'static str,
    nice: i32,
    stop: &CancellationToken,
    work: impl FnOnce(CancellationToken) + Send + 'static,
) -> std::io::Result<()> {
    let (ended, has_ended) = oneshot::channel::<()>();
    let stop = stop.child_token();
    let _stop_guard = stop.clone().drop_guard();
    std::thread::Builder::new().name(name.to_owned()).spawn(move || {
        if let Err(error) = rustix::process::nice(nice) {
            tracing::warn!(%error, "cannot lower the priority of the {name}");
        }
        work(stop);
        let _ = ended.send(());
    })?;
    has_ended.await.map_err(|_| std::io::Error::other("its thread has panicked"))
}
