//! What is known about a source without a registry: directories, archives, or pumps that the user
//! has named.

use binlog_range::{Error, RangeFeed};
use binlog_types::CommitTs;
use maud::{Html, html};

use super::summary;
use crate::health::{Restorable, Restore, Verdict, time_text};

/// Decides whether one could restore from a source.
pub(super) fn judge(feed: &Result<RangeFeed, Error>) -> Restore {
    match feed {
        Ok(feed) => Restore::of_source(&Restorable::of(feed)),
        Err(error) => {
            let text = format!("The source cannot be read: {error}.");
            Restore { verdict: Verdict::No, text, range: None }
        }
    }
}

pub(super) fn describe(feed: &Result<RangeFeed, Error>) -> Html {
    let restore = judge(feed);
    let Ok(feed) = feed else { return summary::verdict(&restore) };
    let time = |ts: CommitTs| {
        if ts == CommitTs::ZERO { "not known".to_owned() } else { time_text(ts.ts()) }
    };
    html! {
        (summary::verdict(&restore))
        @for note in restore.range.map(|range| feed.notes(range)).unwrap_or_default() {
            div.notice.plain { (note) }
        }
        h2 { "Source" }
        table {
            tr { th { "Part" } th { "Begins" } th { "Ends" } th.number { "Gaps" } }
            @for holding in feed.holdings() {
                tr {
                    td { (holding.name) }
                    td { (time(holding.range.after)) }
                    td { (time(holding.range.through)) }
                    td.number { (holding.gaps.len()) }
                }
            }
        }
        p.dim {
            "This source names no cluster, so nothing is known about TiDB, running nodes, or later \
             changes. To see them, start the console with "
            code { "-from pd://HOST:PORT" } "."
        }
    }
}
