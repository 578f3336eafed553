//! Access control for the console.
//!
//! Other users of the machine, and any web page open in the browser, can send requests to
//! localhost. A request must therefore have:
//!
//! - a Host header that names this machine. Otherwise a web page could point its own host name here
//!   (DNS rebinding);
//! - no Origin header other than the console's own;
//! - the session cookie. It is issued to the first request that presents the printed token, which
//!   invalidates the token.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use binlog_render::hex;
use binlog_status_page::page::Page;
use maud::{DOCTYPE, html};
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};

const WRONG_HOST: &str =
    "The console does not answer to this host name. Use the address that it has printed.";
const OTHER_SITE: &str =
    "The console does not answer to other sites. Paste the address into the address bar.";
const NO_SESSION: &str = "Open the address that `binlogctl console` has printed, with its token.";
const WRONG_TOKEN: &str = "This token is wrong, or it was used: it works only once. Start \
    `binlogctl console` again to get a new one.";

/// The secrets of one run of the console.
pub(crate) struct Access {
    /// The host of `-addr`.
    host: String,
    address: SocketAddr,
    /// The one-time token that starts the session. `None` after its use.
    token: Mutex<Option<String>>,
    /// The value of the session cookie.
    session: String,
}

impl Access {
    /// Generates the secrets for a console at `address`. Also returns the token, to be printed.
    pub(crate) fn new(host: &str, address: SocketAddr) -> (Self, String) {
        let new_secret = || hex(&rand::random::<[u8; 16]>());
        let token = new_secret();
        let access = Access {
            host: host.to_owned(),
            address,
            token: Mutex::new(Some(token.clone())),
            session: new_secret(),
        };
        (access, token)
    }

    /// Whether a Host header names this machine. Ignores the port, because a tunnel may change it.
    fn is_own_host(&self, host: &str) -> bool {
        let Ok(authority) = host.parse::<Authority>() else { return false };
        let name = authority.host().trim_matches(['[', ']']);
        match name.parse::<IpAddr>() {
            Ok(ip) => {
                ip.is_loopback() || ip == self.address.ip() || self.address.ip().is_unspecified()
            }
            Err(_) => {
                name.eq_ignore_ascii_case("localhost") || name.eq_ignore_ascii_case(&self.host)
            }
        }
    }

    /// The name of the session cookie. Browsers share cookies between ports, so the name includes
    /// the port. That lets two consoles run at once.
    fn cookie_name(&self) -> String {
        format!("console-{}", self.address.port())
    }

    fn has_session(&self, headers: &HeaderMap) -> bool {
        let lines = headers.get_all(header::COOKIE).iter().filter_map(|line| line.to_str().ok());
        let mut cookies =
            lines.flat_map(|line| line.split(';')).filter_map(|pair| pair.trim().split_once('='));
        cookies
            .any(|(name, value)| name == self.cookie_name() && is_same_secret(value, &self.session))
    }

    fn use_token(&self, sent: &str) -> bool {
        self.token.lock().take_if(|token| is_same_secret(sent, token)).is_some()
    }

    /// Sets the session cookie, and opens the first page with a meta refresh. An HTTP redirect
    /// would not work for a link from another site: the browser would withhold a `SameSite` cookie.
    fn start_session(&self) -> Response {
        let cookie =
            format!("{}={}; Path=/; HttpOnly; SameSite=Strict", self.cookie_name(), self.session);
        let page = html! {
            (DOCTYPE)
            meta http-equiv="refresh" content="0; url=/";
            a href="/" { "Open the console" }
        };
        (Page::HEADERS, [(header::SET_COOKIE, cookie)], page.into_string()).into_response()
    }
}

/// Compares digests, so that the time of the comparison tells nothing about the secret.
fn is_same_secret(sent: &str, secret: &str) -> bool {
    Sha256::digest(sent) == Sha256::digest(secret)
}

/// The middleware for all requests. The token starts the session, a request with the session cookie
/// passes, and all others are refused.
pub(crate) async fn check(
    State(access): State<Arc<Access>>,
    request: Request,
    next: Next,
) -> Response {
    let headers = request.headers();
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    if !access.is_own_host(host) {
        return refuse(WRONG_HOST);
    }
    if headers.get(header::ORIGIN).is_some_and(|origin| *origin != format!("http://{host}")) {
        return refuse(OTHER_SITE);
    }
    if let Some(token) = request.uri().query().and_then(|query| query.strip_prefix("token=")) {
        let is_authorized = access.use_token(token) || access.has_session(headers);
        return if is_authorized { access.start_session() } else { refuse(WRONG_TOKEN) };
    }
    // The Origin check misses links and images, for which browsers send no Origin. Such a request
    // even has the cookie if it comes from a page on another port of localhost.
    if headers.get("sec-fetch-site").is_some_and(|site| site != "same-origin" && site != "none") {
        return refuse(OTHER_SITE);
    }
    if !access.has_session(headers) {
        return refuse(NO_SESSION);
    }
    next.run(request).await
}

fn refuse(reason: &'static str) -> Response {
    (StatusCode::FORBIDDEN, [(header::CACHE_CONTROL, "no-store")], reason).into_response()
}
