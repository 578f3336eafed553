//! Tells the operator why a table remains inconsistent, and which command will fix it.

use binlog_cli::shell_word;
use binlog_status_page::TableReport;
use binlog_types::{Doubt, DoubtCause};

use super::access::Access;
use super::permission::FOUND_DIFFERENCE;
use super::repairs::{self, Policy, Remedy};
use crate::table_states::{Advice, TableState};

/// Returns the advice for a table, or `None` if it needs no operator. `doubts` are the suspect
/// flags that name the table.
pub(super) fn advise(
    access: &Access,
    state: &TableState,
    doubts: &[Doubt],
    policy: &Policy,
) -> Option<Advice> {
    let mut advice = choose_advice(access, state, doubts, policy)?;
    if advice.remedy.contains(&command(access, state, "copy-table")) && !state.is_view {
        advice.remedy.push_str(". Unlike a repair, copy-table may not save the old rows");
    }
    Some(advice)
}

fn choose_advice(
    access: &Access,
    state: &TableState,
    doubts: &[Doubt],
    policy: &Policy,
) -> Option<Advice> {
    let copy = command(access, state, "copy-table");

    if state.is_suspended {
        return advice(
            "its copy is suspended, because it may remove rows that you want to keep",
            format!("{copy} confirms the order, and {} ends it", command(access, state, "cancel")),
        );
    }
    let will_be_repaired = state.comparison.is_some() && policy.protection.is_none();
    if state.copy.is_some() || will_be_repaired || (doubts.is_empty() && !state.differs()) {
        return None;
    }
    if let Some(protection) = &policy.protection {
        return advice(
            &protection.to_string(),
            format!("{copy} replaces its rows with those of the upstream"),
        );
    }
    let retry =
        if access.settings.repair { command(access, state, "compare") } else { copy.clone() };
    if let Some(problem) = &state.problem {
        let remedy = if problem.starts_with(TableReport::NOT_COMPARED) && access.settings.repair {
            format!("{retry} tries again. If rows are too large for a repair, run {copy}")
        } else if problem.starts_with(TableReport::NOT_COMPARED) {
            format!("To replace the table now, run {copy}")
        } else {
            format!(
                "If a server has refused something, remove the cause first. {copy} tries again, \
                 without the limits of a repair"
            )
        };
        return advice(problem, remedy);
    }
    if let Some(refusal) = &state.refusal {
        return advice(
            &format!("not repaired: {refusal}"),
            format!("Remove the cause, and then run {retry}"),
        );
    }
    if state.is_lossy {
        return advice(
            "the downstream has changed values in its last copy",
            format!("Give its columns types that hold them, and then run {copy}"),
        );
    }
    let reason = reason_to_wait(state, doubts, policy)?;
    advice(&reason, format!("{copy} copies it now"))
}

fn advice(reason: &str, remedy: String) -> Option<Advice> {
    Some(Advice { reason: reason.to_owned(), remedy })
}

/// Writes the command `name` of binlogctl for this table.
fn command(access: &Access, state: &TableState, name: &str) -> String {
    let node = shell_word(access.context.node.as_str());
    let table = shell_word(&state.name.to_string());
    format!("`binlogctl {name} -node-id {node} -table {table}`")
}

/// Returns why nothing is requested for a table whose last attempt has not failed. `None`: the next
/// attempt follows in a moment.
fn reason_to_wait(state: &TableState, doubts: &[Doubt], policy: &Policy) -> Option<String> {
    if doubts.is_empty() {
        return Some(FOUND_DIFFERENCE.to_owned());
    }
    let doubt = doubts.iter().find(|doubt| !repairs::is_due_soon(state, doubt, policy))?;
    let obstacle = match Remedy::for_cause(doubt.cause) {
        None => "no repair can end this doubt",
        Some(Remedy::Copy) if !repairs::has_quota(state, policy) => repairs::NO_QUOTA,
        Some(_) if doubt.cause == DoubtCause::Import => "the import may still be running",
        Some(_) => "the drainer tries again later",
    };
    Some(format!("{}, and {obstacle}", doubt.reason))
}
