//! Runs a page's query with limited concurrency and progress reporting, and cancels it when the
//! browser disconnects.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use binlog_runner::progress_bar::with_progress;
use binlog_status_page::page::Page;
use maud::{Html, html};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot, watch};
use tokio::time::{Instant, interval_at};
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;

use crate::console::Console;
use crate::parts::failure;

const PROGRESS_INTERVAL: Duration = Duration::from_millis(400);
/// The placeholder for the answer in the frame. User data cannot contain it, because `<` is
/// escaped.
const ANSWER: &str = "<!-- answer -->";

/// Waits for a permit of the query semaphore, and runs `query`. Dropping the future cancels the
/// query. Returns the permit with the result, so that the caller can hold it longer.
///
/// The query gets a thread of its own, because reparo computes and writes temporary files between
/// its reads.
pub(crate) async fn run<T: Send + 'static>(
    console: Arc<Console>,
    progress: watch::Sender<f64>,
    query: impl AsyncFnOnce(&Console) -> anyhow::Result<T> + Send + 'static,
) -> anyhow::Result<(T, OwnedSemaphorePermit)> {
    let permit = Arc::clone(&console.queries).acquire_owned().await?;
    progress.send_replace(0.0);
    let (mut sender, answer) = oneshot::channel();
    let runtime = Handle::current();
    tokio::task::spawn_blocking(move || {
        let result = runtime.block_on(async {
            tokio::select! {
                biased;
                () = sender.closed() => None,
                result = with_progress(progress, Box::pin(query(&console))) => Some(result),
            }
        });
        if let Some(result) = result {
            let _ = sender.send(result.map(|value| (value, permit)));
        }
    });
    answer.await.context(
        "a panic ended the query. This is a bug: please report it with the console's output",
    )?
}

/// Streams a page: the frame and `top` at once, then progress lines, and finally the result of
/// `query`. The style sheet hides each progress line when the next part arrives.
pub(crate) fn respond(
    console: Arc<Console>,
    title: &str,
    top: &Html,
    query: impl AsyncFnOnce(&Console) -> anyhow::Result<Html> + Send + 'static,
) -> Response {
    let frame = console
        .page(title)
        .render(&html! { (top) (Html::from_already_escaped_const(ANSWER)) })
        .into_string();
    let (out, parts) = mpsc::channel(2);
    tokio::spawn(async move {
        let (head, tail) = frame.split_once(ANSWER).unwrap_or((&frame, ""));
        let _ = out.send(head.to_owned()).await;
        let started = Instant::now();
        let (observer, progress) = watch::channel(f64::NAN);
        let mut answer = Box::pin(run(console, observer, query));
        let mut ticks = interval_at(started + PROGRESS_INTERVAL, PROGRESS_INTERVAL);
        let answer = loop {
            tokio::select! {
                answer = &mut answer => match answer {
                    Ok((markup, _permit)) => break markup,
                    Err(error) => break failure(&error),
                },
                () = out.closed() => return,
                _ = ticks.tick() => {
                    let line = progress_line(*progress.borrow(), started.elapsed());
                    // Skip the line if the browser reads too slowly.
                    let _ = out.try_send(line);
                }
            }
        };
        let seconds = format!("{:.2}", started.elapsed().as_secs_f64());
        let rest = html! {
            div #answer { (answer) p.took.dim { "Answered in " (seconds) " s." } }
            (Html::from_already_escaped(tail.to_owned()))
        };
        let _ = out.send(rest.into_string()).await;
    });
    (Page::HEADERS, Body::from_stream(ReceiverStream::new(parts).map(Ok::<_, Infallible>)))
        .into_response()
}

/// Renders the progress. `share` goes from 0 to 1, and is NaN while the query waits for a permit.
fn progress_line(share: f64, elapsed: Duration) -> String {
    let line = html! {
        p.progress {
            progress value=[(share > 0.0).then(|| format!("{share:.3}"))] {}
            @if share.is_nan() { "Waiting for other queries" }
            @else if share > 0.0 { "Reading binlogs: " ((share * 100.0).floor()) " %" }
            @else { "Waiting for binlogs" }
            " · " (elapsed.as_secs()) " s · leave the page to stop"
        }
    };
    line.into_string()
}

#[cfg(test)]
mod tests {
    use axum::body::to_bytes;
    use binlog_types::{SystemClock, Ts};

    use super::*;
    use crate::console::MAX_QUERIES;
    use crate::settings::Settings;

    /// Reads a response until it has `text`.
    async fn read_until(response: Response, text: &str) -> axum::body::BodyDataStream {
        let mut parts = response.into_body().into_data_stream();
        while !String::from_utf8_lossy(&parts.next().await.unwrap().unwrap()).contains(text) {}
        parts
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn queries_wait_for_each_other_and_stop_when_the_browser_leaves() {
        let settings = Settings::load(vec!["-from-store=a".into()], |_| None, Ts::MAX).unwrap();
        let console = Arc::new(Console::new(
            settings,
            binlog_render::masks::Masks::default(),
            SystemClock::handle(),
        ));
        let endless =
            || respond(Arc::clone(&console), "", &html! {}, async |_| std::future::pending().await);
        let mut browsers = Vec::new();
        for _ in 0..MAX_QUERIES {
            browsers.push(read_until(endless(), "Waiting for binlogs").await);
        }
        browsers.push(read_until(endless(), "Waiting for other queries").await);

        drop(browsers);
        let failing = respond(console, "", &html! {}, async |_| anyhow::bail!("no <such> table"));
        let page = to_bytes(failing.into_body(), usize::MAX);
        let page = tokio::time::timeout(Duration::from_secs(60), page).await.unwrap().unwrap();
        assert!(String::from_utf8_lossy(&page).contains("No &lt;such&gt; table."), "{page:?}");
    }
}
