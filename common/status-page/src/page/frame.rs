//! The frame of a page: head, navigation and response headers.

use axum::Router;
use axum::http::header::{self, HeaderName};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use maud::{DOCTYPE, Html, html};

/// The Content Security Policy. It allows only script files of the same server, so that row data
/// cannot run as code. It allows inline styles, because the charts need them.
const CONTENT_POLICY: &str = "default-src 'none'; style-src 'self' 'unsafe-inline'; script-src \
    'self'; connect-src 'self'; img-src 'self' data:; form-action 'self'; base-uri 'none'; \
    frame-ancestors 'none'";

/// An entry of the navigation.
#[derive(Clone, Debug)]
pub struct Link {
    /// The link text.
    pub label: &'static str,
    /// The link target.
    pub href: String,
}

/// The frame around the content of a page.
#[derive(Clone, Debug, Default)]
pub struct Page {
    /// The name of the page. The link with this label is marked as the current one.
    pub title: String,
    /// What the page is about, for example a node or a cluster.
    pub subject: String,
    /// The navigation.
    pub links: Vec<Link>,
    /// More elements for the head, for example a script.
    pub head: Option<Html>,
}

impl Page {
    /// The response headers of every page, which prevent caching and keep its data from other
    /// sites.
    pub const HEADERS: [(HeaderName, &str); 5] = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CONTENT_SECURITY_POLICY, CONTENT_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "same-origin"),
        (header::CACHE_CONTROL, "no-store"),
    ];

    /// The whole document.
    pub fn render(&self, content: &Html) -> Html {
        html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { (self.title) " · TiDB Binlog" }
                    link rel="icon" href="data:,";
                    link rel="stylesheet" href="/page.css";
                    @if let Some(head) = &self.head { (head) }
                }
                body {
                    header {
                        strong { "TiDB Binlog" }
                        nav {
                            @for link in &self.links {
                                @let current = (link.label == self.title).then_some("page");
                                a href=(link.href) aria-current=[current] { (link.label) }
                            }
                        }
                        span.subject { (self.subject) }
                    }
                    main { (content) }
                }
            }
        }
    }

    /// The whole document as a response.
    pub fn respond(&self, content: &Html) -> Response {
        (Self::HEADERS, self.render(content).into_string()).into_response()
    }
}

/// The routes for the files that the frame links to.
pub fn assets<S: Clone + Send + Sync + 'static>() -> Router<S> {
    let style = ([(header::CONTENT_TYPE, "text/css; charset=utf-8")], include_str!("page.css"));
    let script =
        ([(header::CONTENT_TYPE, "text/javascript; charset=utf-8")], include_str!("refresh.js"));
    Router::new().route("/page.css", get(style)).route("/refresh.js", get(script))
}
