//! Access control for the HTTP endpoints that modify a node or expose its data.
//!
//! The endpoints inherited from the Go implementation (the `originals` in identifiers) are open by
//! default, because its `binlogctl` sends no token. Set `http-guard-all` to protect them. New
//! endpoints are always protected if they change something or show rows.

use std::path::PathBuf;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};

use crate::tls::Caller;

/// Accepts calls from the node's own machine, with an allowed client certificate, or with the
/// token. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct HttpGuard {
    /// The file with the token. None: no token is accepted.
    token_file: Option<PathBuf>,
    guards_originals: bool,
}

/// Why the token cannot be used.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("http-token-file {path:?}: {why}")]
pub struct TokenError {
    path: PathBuf,
    why: String,
}

/// The response to an unauthorized caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallRefused;

impl HttpGuard {
    /// Creates the guard. If `token_file` is empty, no token is accepted.
    ///
    /// # Errors
    /// When the file cannot be read or is empty.
    pub fn new(token_file: &str, guards_originals: bool) -> Result<Self, TokenError> {
        let token_file = (!token_file.is_empty()).then(|| PathBuf::from(token_file));
        let guard = HttpGuard { token_file, guards_originals };
        guard.token()?;
        Ok(guard)
    }

    /// Requires authorization for all `routes`.
    pub fn protect<S: Clone + Send + Sync + 'static>(&self, routes: Router<S>) -> Router<S> {
        routes.route_layer(from_fn_with_state(self.clone(), check_request))
    }

    /// Requires authorization for endpoints inherited from the Go implementation, but only if
    /// `http-guard-all` is set.
    pub fn protect_originals<S: Clone + Send + Sync + 'static>(
        &self,
        routes: Router<S>,
    ) -> Router<S> {
        if self.guards_originals { self.protect(routes) } else { routes }
    }

    /// Checks one call.
    pub fn check(&self, caller: Option<Caller>, headers: &HeaderMap) -> Result<(), CallRefused> {
        if caller.is_some_and(|caller| caller.is_trusted()) {
            return Ok(());
        }
        let sent_token = headers
            .get(header::AUTHORIZATION)
            .and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
        // Read the file for each call, so that a new token needs no restart.
        let token = self.token().inspect_err(|error| {
            tracing::error!(%error, "cannot read the token, so calls with a token are refused")
        });
        match (sent_token, token) {
            (Some(sent), Ok(Some(token))) if equal_in_constant_time(sent, token.as_bytes()) => {
                Ok(())
            }
            _ => Err(CallRefused),
        }
    }

    fn token(&self) -> Result<Option<String>, TokenError> {
        let Some(path) = &self.token_file else { return Ok(None) };
        read_token(path).map(Some)
    }
}

/// Reads the token from a file, without the white space around it.
///
/// # Errors
/// When the file cannot be read or is empty.
pub fn read_token(path: &std::path::Path) -> Result<String, TokenError> {
    let token_error = |why: String| TokenError { path: path.to_owned(), why };
    let text = std::fs::read_to_string(path).map_err(|e| token_error(e.to_string()))?;
    match text.trim() {
        "" => Err(token_error("the file is empty; write a token into it".to_owned())),
        token => Ok(token.to_owned()),
    }
}

/// Compares in constant time, to prevent timing attacks on the token.
fn equal_in_constant_time(sent: &[u8], token: &[u8]) -> bool {
    sent.len() == token.len()
        && sent.iter().zip(token).fold(0, |difference, (a, b)| difference | (a ^ b)) == 0
}

async fn check_request(State(guard): State<HttpGuard>, request: Request, next: Next) -> Response {
    match guard.check(request.extensions().get().copied(), request.headers()) {
        Ok(()) => next.run(request).await,
        Err(refused) => {
            tracing::warn!(
                method = %request.method(),
                path = request.uri().path(),
                "refused a call to a guarded HTTP endpoint"
            );
            refused.into_response()
        }
    }
}

impl IntoResponse for CallRefused {
    /// Answers with the same JSON fields as the Go implementation.
    fn into_response(self) -> Response {
        let body = "{\n  \"message\": \"this endpoint is protected: call it on the node's own \
                    machine, or with the token of the node's http-token-file (binlogctl \
                    -http-token-file, or the header Authorization: Bearer TOKEN)\",\n  \"code\": \
                    3,\n  \"data\": null\n}\n";
        (StatusCode::FORBIDDEN, [(header::CONTENT_TYPE, "application/json; charset=UTF-8")], body)
            .into_response()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strangers_need_the_token() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("token");
        std::fs::write(&path, "s3cret\n").unwrap();
        let guard = HttpGuard::new(path.to_str().unwrap(), false).unwrap();
        let with =
            |value: &str| HeaderMap::from_iter([(header::AUTHORIZATION, value.parse().unwrap())]);
        assert_eq!(guard.check(None, &with("Bearer s3cret")), Ok(()));
        for wrong in ["Bearer s3creT", "Bearer ", "Bearer s3cret2", "s3cret", "Basic s3cret"] {
            assert_eq!(guard.check(None, &with(wrong)), Err(CallRefused), "{wrong}");
        }
        assert_eq!(guard.check(None, &HeaderMap::new()), Err(CallRefused));
        std::fs::write(&path, "new").unwrap();
        assert_eq!(guard.check(None, &with("Bearer new")), Ok(()), "without a restart");
        // With an empty file or without a file, no token is accepted.
        std::fs::write(&path, " \n").unwrap();
        assert_eq!(guard.check(None, &with("Bearer ")), Err(CallRefused));
        let error = HttpGuard::new(path.to_str().unwrap(), false).unwrap_err();
        assert!(error.why.contains("the file is empty"), "{error}");
        assert_eq!(HttpGuard::default().check(None, &with("Bearer ")), Err(CallRefused));
    }
}
