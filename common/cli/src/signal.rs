//! Handles the signals that end a program.

use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Installs handlers for HUP, INT, TERM and QUIT immediately. Must be called within a Tokio
/// runtime. The returned future resolves to the name of the first signal. A second signal exits the
/// process at once, which is safe because all acknowledged data is durable.
pub fn catch_signals() -> std::io::Result<impl Future<Output = &'static str> + Send> {
    let mut hangup = signal(SignalKind::hangup())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut quit = signal(SignalKind::quit())?;
    let mut next_signal = async move || {
        tokio::select! {
            _ = hangup.recv() => "HUP",
            _ = interrupt.recv() => "INT",
            _ = terminate.recv() => "TERM",
            _ = quit.recv() => "QUIT",
        }
    };
    Ok(async move {
        let first_signal = next_signal().await;
        tokio::spawn(async move {
            let second_signal = next_signal().await;
            tracing::warn!(
                signal = second_signal,
                "got a second signal; ending without an orderly stop"
            );
            #[expect(clippy::disallowed_methods, reason = "a second signal asks for exactly this")]
            std::process::exit(1)
        });
        first_signal
    })
}

/// Like [`catch_signals`], but installs the handlers only when first polled.
pub async fn shutdown_signal() -> std::io::Result<&'static str> {
    Ok(catch_signals()?.await)
}

/// Runs `task`, and cancels `stop` when `shutdown` completes. The task must watch that token.
pub async fn stop_on<T>(
    shutdown: impl Future<Output = ()>,
    stop: &CancellationToken,
    task: impl Future<Output = T>,
) -> T {
    let mut task = Box::pin(task);
    tokio::select! {
        biased;
        () = shutdown => stop.cancel(),
        result = &mut task => return result,
    }
    task.await
}
