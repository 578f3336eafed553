//! A part of a page that refreshes itself.

use std::time::Duration;

use maud::{Html, html};

/// Shows `content`, and loads it again every two seconds. A page can have one such part. It should
/// have no links, because they would lose the focus.
///
/// If the server does not answer within `timeout`, the last content stays, and `timeout_notice`
/// appears above it.
pub fn refreshing(content: &Html, timeout_notice: &str, timeout: Duration) -> Html {
    html! {
        p.notice.bad id="silent" role="alert" hidden { (timeout_notice) }
        div id="report" data-timeout=(timeout.as_millis()) { (content) }
        script src="/refresh.js" defer {}
    }
}
