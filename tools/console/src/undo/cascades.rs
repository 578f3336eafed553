//! The rows that foreign key cascades changed along with the selected ones, if the undo omits them.

use binlog_hints::common_flags::table_argument;
use binlog_status_page::page::Tone;
use binlog_undo::UndoReport;
use maud::{Html, html};

use crate::parts::notice;
use crate::scope::Scope;
use crate::text;

/// Names their tables, and links to an undo that has them.
pub(super) fn left_out(report: &UndoReport, scope: &Scope) -> Html {
    let lines = report.cascade_lines();
    if lines.is_empty() {
        return html! {};
    }
    let content = html! {
        @for line in lines { div { (text::sentence(&line)) } }
        @if let Some(wider) = with_cascades(report, scope) {
            p.actions {
                a.button href=(wider.href("/undo")) { "Include these rows" }
                span.dim {
                    "This selects all that "
                    @if wider.txn.is_empty() { "this range" } @else { "the transactions" }
                    " changed in these tables."
                    @if wider.txn != scope.txn {
                        " It omits transactions without a cascade, so come back here for those."
                    }
                }
            }
        } @else if !report.cascade_tables().is_empty() {
            p { "Their transactions are too many for a link. Choose a shorter range." }
        }
    };
    notice(Tone::Bad, content)
}

/// A condition on the parents cannot select their children, so their transactions take its place.
/// Returns `None` if they are too many, or if the source lacks the children.
fn with_cascades(report: &UndoReport, scope: &Scope) -> Option<Scope> {
    let children = report.cascade_tables();
    if children.is_empty() {
        return None;
    }
    let mut wider = Scope {
        condition: String::new(),
        changed: String::new(),
        seen_tso: String::new(),
        ..scope.clone()
    };
    if scope.filters_rows() && scope.txn.trim().is_empty() {
        let ids = report.cascade_transactions()?;
        wider.txn = ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    }
    if !scope.table.trim().is_empty() {
        for child in children {
            wider.table += &format!(",{}", table_argument(&child));
        }
    }
    Some(wider)
}
