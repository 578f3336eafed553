//! `GET /saved` lists the saved copies, and `DELETE /saved/{commit_ts}` removes one. A *saved copy*
//! holds the data that a DDL has removed.

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use binlog_saved_copies::{CopyStore, SavedCopy, State as CopyState, describe_state, id_of};
use binlog_types::{ByteSize, Ts, local_time};

use super::text::text;
use crate::context::{Context, SavingState, SharedContext};

pub(super) async fn list(State(context): State<SharedContext>) -> Response {
    with_copies(&context, |copies| text(String::from_iter(copies.list().iter().map(line)))).await
}

pub(super) async fn remove(
    State(context): State<SharedContext>,
    Path(commit_ts): Path<u64>,
) -> Response {
    let now = context.store.watermark().ts();
    with_copies(&context, move |copies| {
        let mut answer = String::new();
        for copy in copies.list().iter().filter(|copy| copy.commit_ts == commit_ts) {
            if let Err(error) = copies.discard(id_of(copy), CopyState::Removed, "", now) {
                return failure(StatusCode::INTERNAL_SERVER_ERROR, error);
            }
            tracing::warn!(copy.subject, commit_ts, "an operator has removed a saved copy");
            answer += &format!("removed the copy of {} from this pump\n", copy.subject);
        }
        if answer.is_empty() {
            return failure(StatusCode::NOT_FOUND, "this pump has no such copy: see GET /saved");
        }
        text(answer)
    })
    .await
}

fn line(copy: &SavedCopy) -> String {
    let SavedCopy { commit_ts, subject, .. } = copy;
    let time = local_time(Ts::new(*commit_ts));
    format!("{commit_ts}  {time}  {}  {subject} {}\n", ByteSize(copy.bytes), describe_state(copy))
}

async fn with_copies(
    context: &Context,
    answer: impl FnOnce(&CopyStore) -> Response + Send + 'static,
) -> Response {
    let SavingState { copies, problem } = context.saving.lock().clone();
    match (copies, problem) {
        (Some(copies), _) => tokio::task::spawn_blocking(move || answer(&copies))
            .await
            .unwrap_or_else(|error| failure(StatusCode::INTERNAL_SERVER_ERROR, error)),
        (None, Some(problem)) => failure(StatusCode::SERVICE_UNAVAILABLE, problem),
        (None, None) => failure(StatusCode::NOT_FOUND, "this pump runs without -save-dropped"),
    }
}

fn failure(status: StatusCode, why: impl std::fmt::Display) -> Response {
    (status, text(format!("{why}\n"))).into_response()
}
