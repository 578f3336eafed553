//! The reports of `activity` and `check` as JSON objects. `docs/reference/output.md` describes
//! them.

use std::collections::BTreeMap;

use binlog_anomaly::{Accident, Undone};
use binlog_inspect::incidents::incident_json;
use binlog_inspect::{
    Activity, Authorship, DdlSummary, LoggedStatement, TransactionSummary, UpdateGroup,
};
use binlog_render::masks::Masks;
use binlog_restore::{ProveReport, TableComparison, TableDigest};
use binlog_runner::counts::RowCounts;
use binlog_runner::summary::Summary;
use binlog_types::{CommitTs, SourceGap, Ts, utc};
use serde_json::{Value, json};

/// Returns what `reparo activity` has counted.
pub(crate) fn activity_json(activity: &Activity, masks: &Masks) -> Value {
    let tables = activity.tables.iter().map(|(name, intervals)| {
        let intervals = intervals.iter().map(|(start, rows)| {
            let mut interval = rows_json(rows);
            interval["time"] = utc(Ts::compose(*start, 0)).into();
            interval
        });
        json!({"name": name, "intervals": intervals.collect::<Vec<_>>()})
    });
    let statements = activity.destructive_ddls.iter().map(|DdlSummary { commit_ts, statement }| {
        json!({"commit_ts": commit_ts.to_string(), "time": utc(commit_ts.ts()), "query": statement})
    });
    let mut report = summary_json(&activity.summary);
    report["interval_seconds"] = activity.interval.as_secs().into();
    report["tables"] = tables.collect();
    report["accidents"] =
        activity.accidents.iter().map(|accident| accident_json(activity, accident)).collect();
    report["incidents"] = activity.incidents.iter().map(|one| incident_json(one, masks)).collect();
    let groups = activity.update_groups().iter();
    report["update_groups"] = groups.map(|group| group_json(activity, group)).collect();
    report["ungrouped_updates"] = activity.ungrouped_updates().into();
    report["destructive_ddls"] = statements.collect();
    report["largest_transactions"] = transactions_json(&activity.largest_transactions);
    report["longest_transactions"] = transactions_json(&activity.longest_transactions);
    report
}

fn accident_json(activity: &Activity, accident: &Accident) -> Value {
    json!({
        "commit_ts": accident.record.commit_ts.to_string(),
        "time": utc(accident.record.commit_ts.ts()),
        "kind": accident.kind.name(),
        "table": accident.table,
        "rows": accident.rows,
        "usual_rows": accident.usual_rows,
        "query": accident.statement,
        "undone": undone_name(accident.undone),
        "command": activity.command_for(accident),
        "who": activity.author_of(accident).map(author_json),
    })
}

fn group_json(activity: &Activity, group: &UpdateGroup) -> Value {
    json!({
        "table": group.table,
        "columns": group.columns.names(),
        "rows": group.rows,
        "transactions": group.transactions,
        "first_commit_ts": group.first.to_string(),
        "first_time": utc(group.first.ts()),
        "last_commit_ts": group.last.to_string(),
        "last_time": utc(group.last.ts()),
        "example": group.example,
        "new": group.is_new,
        "undone": undone_name(group.undone),
        "command": activity.command_for_group(group),
        "who": activity.author_of_group(group).map(author_json),
    })
}

fn undone_name(undone: Undone) -> &'static str {
    match undone {
        Undone::No => "no",
        Undone::Partly => "partly",
        Undone::Yes => "yes",
    }
}

fn author_json(author: &Authorship) -> Value {
    match author {
        Authorship::Logged(statements) => {
            json!({"statements": statements.iter().map(statement_json).collect::<Value>()})
        }
        Authorship::Unknown { reason, queries } => {
            json!({"statements": [], "reason": reason, "queries": queries})
        }
    }
}

fn statement_json(LoggedStatement { user, host, statement, start_ts }: &LoggedStatement) -> Value {
    json!({"user": user, "host": host, "query": statement, "start_ts": start_ts.to_string()})
}

fn transactions_json(transactions: &[TransactionSummary]) -> Value {
    let transactions = transactions.iter().map(
        |TransactionSummary { commit_ts, start_ts, rows, tables, .. }| {
            json!({
                "commit_ts": commit_ts.to_string(),
                "time": utc(commit_ts.ts()),
                "start_ts": start_ts.to_string(),
                "rows": rows,
                "tables": tables,
            })
        },
    );
    transactions.collect()
}

/// Returns what `reparo check` has compared.
pub(crate) fn check_json(report: &ProveReport) -> Value {
    let changes = report.digests.iter().map(|(name, TableDigest { rows, digest })| {
        let mut table = rows_json(rows);
        table["name"] = name.as_str().into();
        table["digest"] = binlog_render::hex(digest).into();
        table
    });
    let comparisons = report.comparisons.as_ref().map(comparisons_json);
    let mut json = summary_json(&report.summary);
    json["matches"] = comparisons.is_some().then(|| report.matches()).into();
    json["verdict"] = report.verdict().into();
    json["changes"] = changes.collect();
    json["comparisons"] = comparisons.into();
    json["differences"] = report.differences.clone().into();
    json["notes"] = report.notes.clone().into();
    json["tables_in_doubt"] = report.summary.tables_in_doubt().collect();
    json["uncompared_rows"] = report.uncompared_rows.into();
    json
}

fn comparisons_json(tables: &BTreeMap<String, TableComparison>) -> Value {
    let tables = tables.iter().map(|(name, table)| {
        json!({
            "name": name,
            "expected_rows": table.expected_rows,
            "deleted_rows": table.deleted_rows,
            "different_rows": table.different_rows,
            "expected_total": table.expected_total,
            "found_total": table.found_total,
            "wrong_existence": table.wrong_existence,
        })
    });
    tables.collect()
}

/// Returns the range, its gaps, and the numbers of changes.
fn summary_json(summary: &Summary) -> Value {
    let moment = |ts: CommitTs| ts.to_string();
    let gaps = summary.gaps.iter().map(|SourceGap { holder, gap }| {
        let after = moment(gap.range.after);
        let through = moment(gap.range.through);
        json!({"source": holder, "after": after, "through": through, "reason": gap.reason})
    });
    json!({
        "after": moment(summary.range.after),
        "through": moment(summary.range.through),
        "gaps": gaps.collect::<Vec<_>>(),
        "transactions": summary.counts.transactions,
        "ddls": summary.counts.ddls,
        "rows": rows_json(&summary.counts.rows),
    })
}

fn rows_json(RowCounts { inserted, updated, deleted }: &RowCounts) -> Value {
    json!({"inserted": inserted, "updated": updated, "deleted": deleted})
}
