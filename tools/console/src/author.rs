//! Shows who ran a transaction: its entries in TiDB's slow log, or else queries that may help find
//! out.

use binlog_inspect::{Authorship, LoggedStatement};
use maud::{Html, html};

use crate::{parts, text};

pub(crate) fn describe(author: &Authorship) -> Html {
    match author {
        Authorship::Logged(statements) => html! {
            div.author {
                @if let Some((slowest, others)) = statements.split_first() {
                    (entry(slowest))
                    @if !others.is_empty() {
                        details {
                            summary { (text::count(others.len() as u64, "more statement")) }
                            @for other in others { (entry(other)) }
                        }
                    }
                }
            }
        },
        Authorship::Unknown { reason, queries } => html! {
            details.author {
                summary { "Who ran it?" }
                p { "That is not known: " (reason) ". These queries in TiDB may tell:" }
                @for query in queries { (parts::command(query)) }
            }
        },
    }
}

fn entry(LoggedStatement { user, host, statement, .. }: &LoggedStatement) -> Html {
    // Text from right to left must not reorder its neighbours.
    html! {
        p { strong { bdi { (user) } "@" bdi { (host) } } " ran " code { bdi { (statement) } } }
    }
}

#[cfg(test)]
mod tests {
    use binlog_types::StartTs;

    use super::*;

    #[test]
    fn the_slow_log_stays_text() {
        let [user, host, statement, reason, query] = ["<img>"; 5].map(str::to_owned);
        let logged = LoggedStatement { user, host, statement, start_ts: StartTs::ZERO };
        let known = Authorship::Logged(vec![logged]);
        let unknown = Authorship::Unknown { reason, queries: vec![query] };
        let page = html! { (describe(&known)) (describe(&unknown)) }.into_string();
        assert_eq!(page.matches("&lt;img&gt;").count(), 5, "{page}");
    }
}
