//! Describes an incident in a few lines.

use binlog_anomaly::Undone;
use binlog_anomaly::incidents::{Effect, HarmfulDdl, Incident, Run, StaleSwap, Verb};
use binlog_catalog::RowChange;
use binlog_cli::text::counted;
use binlog_render::masks::Masks;
use binlog_render::row_text::{change_text, values_text};
use binlog_types::{local_time, utc};
use serde_json::{Value, json};

use crate::statement_text::one_line;

/// With the title, the author and the command, an incident takes at most ten lines.
const MAX_DETAILS: usize = 6;
const MAX_CHARS: usize = 200;
const MAX_NAMED_TABLES: usize = 3;

/// Returns a title with the incident's start time, its number of members, and the affected tables.
pub fn title(incident: &Incident) -> String {
    let state = match incident.undone {
        Undone::No => "",
        Undone::Partly => " (partly undone)",
        Undone::Yes => " (undone)",
    };
    title_with_suffix(incident, state)
}

/// Like [`title`], with `suffix` instead of the incident's state.
pub fn title_with_suffix(incident: &Incident, suffix: &str) -> String {
    let what = match (incident.ddls.len(), incident.run.records.len()) {
        (0, 1) => "a transaction".to_owned(),
        (0, count) => format!("{count} similar transactions"),
        (1, _) => "a DDL".to_owned(),
        (count, _) => format!("{count} DDLs"),
    };
    let mut tables: Vec<String> = incident.tables().iter().map(ToString::to_string).collect();
    shorten(&mut tables, MAX_NAMED_TABLES + 1);
    one_line(
        &format!("{}: {what} on {}{suffix}", local_time(incident.first().ts()), tables.join(", ")),
        2 * MAX_CHARS,
    )
}

/// Returns the text of a DDL on one line.
pub fn statement_of(harmful: &HarmfulDdl) -> String {
    one_line(harmful.ddl.query.trim_end_matches(';'), MAX_CHARS)
}

/// Lists the statements or the changed rows, with some of their values.
pub fn details(incident: &Incident, masks: &Masks) -> Vec<String> {
    let mut lines = Vec::new();
    for harmful in &incident.ddls {
        lines.push(statement_of(harmful));
        lines.extend(
            harmful
                .load
                .rows
                .iter()
                .map(|(effect, rows)| format!("then {}", rows_text(effect, *rows))),
        );
    }
    lines.dedup();
    lines.extend(incident.run.rows.iter().map(|(effect, rows)| rows_text(effect, *rows)));
    let samples = incident.run.samples.iter().take(2);
    shorten(&mut lines, MAX_DETAILS - samples.len());
    lines.extend(samples.map(|change| format!("such as {}", sample_text(change, masks))));
    lines.iter().map(|line| one_line(line, MAX_CHARS)).collect()
}

/// Formats a change on one line, hiding values that look like passwords or tokens.
pub fn sample_text(change: &RowChange, masks: &Masks) -> String {
    let masks = &masks.with_secrets();
    one_line(&format!("{} {}", change_text(change, masks), values_text(change, masks)), MAX_CHARS)
}

/// Summarizes the changed row counts on one line.
pub fn summary_of(run: &Run) -> String {
    let mut parts = Vec::from_iter(run.rows.iter().map(|(effect, rows)| rows_text(effect, *rows)));
    shorten(&mut parts, MAX_NAMED_TABLES + 1);
    one_line(&parts.join("; "), 2 * MAX_CHARS)
}

/// Returns a warning that a table was replaced by a possibly stale copy, with a link to the manual.
pub fn warning_of_swap(StaleSwap { table, copy, commit_ts }: &StaleSwap) -> String {
    format!(
        "WARNING: {copy} has replaced {table} at {} (commit_ts {commit_ts}), and may be missing \
         its last changes. No rescue brings them back: see docs/reference/undo-ddl.md#a-stale-copy",
        local_time(commit_ts.ts())
    )
}

fn rows_text(effect: &Effect, rows: u64) -> String {
    let Effect { table, columns, verb } = effect;
    let rows = counted(rows, "row");
    match verb {
        Verb::Delete => format!("{rows} deleted from {table}"),
        Verb::Insert => format!("{rows} inserted into {table}"),
        Verb::Update => format!(
            "{rows} updated in {table}: {}",
            Vec::from_iter(columns.iter().cloned()).join(", ")
        ),
    }
}

fn shorten(items: &mut Vec<String>, max: usize) {
    if items.len() > max {
        let more = items.split_off(max - 1).len();
        items.push(format!("and {more} more"));
    }
}

/// Returns an element of `incidents` in a JSON report.
pub fn incident_json(incident: &Incident, masks: &Masks) -> Value {
    let undone = match incident.undone {
        Undone::No => "no",
        Undone::Partly => "partly",
        Undone::Yes => "yes",
    };
    json!({
        "id": incident.id(),
        "time": utc(incident.first().ts()),
        "first_commit_ts": incident.first().to_string(),
        "last_commit_ts": incident.range().through.to_string(),
        "tables": Vec::from_iter(incident.tables().iter().map(ToString::to_string)),
        "transactions": incident.run.records.len(),
        "ddls": incident.ddls.len(),
        "rows": incident.run.rows.values().sum::<u64>(),
        "details": details(incident, masks),
        "undone": undone,
    })
}
