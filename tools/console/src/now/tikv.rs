//! The "Now" page for `-from tikv://`, where what is recoverable depends on TiKV and not on any
//! pump.

use binlog_range::{Error, RangeFeed};
use binlog_status_page::page::Tone;
use maud::{Html, html};

use super::samples::Sample;
use super::{flow, source, summary};
use crate::health::Report;
use crate::parts::notice;

pub(super) fn describe(feed: &Result<RangeFeed, Error>, sample: &Sample) -> Html {
    let state = &sample.state;
    let hold = format!(
        "TiKV keeps its old versions only until its GC. {} keeps them for longer.",
        state.command("binlogctl hold -for 24h")
    );
    let report = Report::of(state);
    html! {
        (summary::verdict(&source::judge(feed)))
        (notice(Tone::Warning, summary::with_commands(&hold)))
        @if state.registry_failure.is_some() {
            (summary::findings(&report.findings))
        } @else if state.pumps.is_empty() {
            p.dim { "No pump records this cluster, so nothing older can be recovered." }
        } @else {
            p.dim { "The other pages read only TiKV, not these pumps. " (report.summary()) }
            (summary::findings(&report.findings))
            (flow::flow(sample, &report))
        }
    }
}
