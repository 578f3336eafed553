//! The download of an undo as a SQL script.

use std::io::{self, BufWriter, Write};
use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use axum::body::Body;
use axum::extract::{Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use binlog_cli::error_text;
use binlog_render::hex;
use binlog_undo::{UndoPlan, UndoReport, write_undo_script};
use sha2::{Digest as _, Sha256};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;

use crate::command::Command;
use crate::console::Console;
use crate::parts::failure;
use crate::scope::Scope;
use crate::{query, text};

const PART_BYTES: usize = 64 << 10;
/// A download is aborted if the browser reads nothing for this long, because it holds a query
/// permit.
const SEND_TIMEOUT: Duration = Duration::from_secs(120);

/// Plans the undo of what `scope` selects.
pub(crate) async fn plan(console: &Console, scope: &Scope) -> anyhow::Result<UndoPlan> {
    Command::of_undo(console, scope)?.plan_undo().await
}

/// Returns a file name that is unique to this undo. A browser would rename a second download of the
/// same name, and the command on the page would then apply the first script.
pub(crate) fn file_name(report: &UndoReport, scope: &Scope) -> String {
    let first = report.first_selected.unwrap_or(report.range.through);
    let time = text::format_millis(first.ts().physical(), "%m%d-%H%M%S");
    format!("undo-{time}-{}.sql", hex(&Sha256::digest(scope.href(""))[..3]))
}

pub(crate) async fn download(
    State(console): State<Arc<Console>>,
    Query(scope): Query<Scope>,
) -> Response {
    let refuse = |status: StatusCode, error| {
        (status, console.page("Undo").respond(&failure(&error))).into_response()
    };
    if console.has_masks() {
        return refuse(
            StatusCode::FORBIDDEN,
            anyhow!("this console hides values (-mask), so it writes no SQL"),
        );
    }
    let planned = query::run(Arc::clone(&console), watch::Sender::new(0.0), async move |console| {
        plan(console, &scope).await.map(|plan| (file_name(plan.report(), &scope), plan))
    });
    let ((name, mut plan), permit) = match planned.await {
        Ok(planned) => planned,
        Err(error) => return refuse(StatusCode::UNPROCESSABLE_ENTITY, error),
    };
    let attachment = format!("attachment; filename=\"{name}\"");
    let (sender, parts) = mpsc::channel(2);
    let mut browser = BodyWriter { sender, runtime: Handle::current() };
    tokio::task::spawn_blocking(move || {
        let written = write_undo_script(
            &mut plan,
            &mut BufWriter::with_capacity(PART_BYTES, &mut browser),
            "the browser",
        );
        drop((plan, permit));
        if let Err(error) = written {
            // Sending an error aborts the connection, so the browser cannot mistake a truncated
            // script for a complete one.
            let error = error_text(&error.into());
            tracing::warn!("the download of an undo is incomplete: {error}");
            let _ = browser.sender.blocking_send(Err(io::Error::other(error)));
        }
    });
    let headers = [
        (header::CONTENT_TYPE, "application/sql"),
        (header::CONTENT_DISPOSITION, attachment.as_str()),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (headers, Body::from_stream(ReceiverStream::new(parts))).into_response()
}

/// Writes the body of a response from a thread that may block.
struct BodyWriter {
    sender: mpsc::Sender<io::Result<Vec<u8>>>,
    runtime: Handle,
}

impl Write for BodyWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent =
            self.runtime.block_on(self.sender.send_timeout(Ok(bytes.to_vec()), SEND_TIMEOUT));
        sent.map(|()| bytes.len()).map_err(|_| io::Error::other("it has stopped reading"))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
