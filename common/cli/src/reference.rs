//! Generates the Markdown tables of configuration options for `docs/reference/configuration.md`.

use crate::{Flag, Group, Program};

const FOR_ALL: &str = "For all commands";

/// Lists all options of a program. Pass several `commands` if they accept different options. If an
/// option does not apply to all commands, its row or its group lists the ones that accept it.
pub fn markdown_reference(commands: &[(&str, &Program)]) -> String {
    let mut groups: Vec<(&Program, &Group)> = Vec::new();
    for (_, program) in commands {
        for group in program.groups {
            if !groups.iter().any(|(_, known)| known.title == group.title) {
                groups.push((program, group));
            }
        }
    }
    let mut out = String::new();
    for (program, group) in groups {
        out.push_str(&format!("### {}\n\n", group.title));
        if !group.note.is_empty() && !group.names_only {
            out.push_str(&format!("{}\n\n", escaped(group.note)));
        }
        let flags =
            Vec::from_iter(program.flags_in(group).map(|flag| (flag, scope(flag, commands))));
        let flag_count =
            |scope: &&String| flags.iter().filter(|(_, other)| other == *scope).count();
        // State the most common scope once above the table. Rows mention only a different one.
        let group_scope = flags
            .iter()
            .map(|(_, scope)| scope)
            .max_by_key(flag_count)
            .cloned()
            .unwrap_or_default();
        if group_scope != FOR_ALL {
            let exception = if flag_count(&&group_scope) < flags.len() {
                ", unless a row says otherwise"
            } else {
                ""
            };
            out.push_str(&format!("{group_scope}{exception}.\n\n"));
        }
        out.push_str("| flag | key in the file | value | default | |\n|---|---|---|---|---|\n");
        for (flag, scope) in &flags {
            let note = if *scope == group_scope { String::new() } else { format!(" {scope}.") };
            out.push_str(&table_row(flag, &note));
        }
        out.push('\n');
    }
    out.trim_end().to_owned()
}

/// Says which commands accept a flag.
fn scope(flag: &Flag, commands: &[(&str, &Program)]) -> String {
    let accepts = |program: &Program| {
        program.refusal_reason(flag).is_none()
            && program.flags().any(|other| {
                (other.name, other.key, other.help) == (flag.name, flag.key, flag.help)
            })
    };
    let (accepted_by, refused_by): (Vec<_>, Vec<_>) =
        commands.iter().partition(|(_, program)| accepts(program));
    let names = |commands: &[(&str, &Program)]| {
        commands.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ")
    };
    match refused_by.len() {
        0 => FOR_ALL.to_owned(),
        refusals if refusals < accepted_by.len() => format!("For all but {}", names(&refused_by)),
        _ => format!("Only for {}", names(&accepted_by)),
    }
}

fn table_row(flag: &Flag, scope: &str) -> String {
    let code =
        |text: &str| if text.is_empty() { String::new() } else { format!("`{}`", escaped(text)) };
    let name = if flag.name.is_empty() { String::new() } else { format!("`-{}`", flag.name) };
    let help = escaped(flag.help);
    let key = code(flag.key);
    let value = escaped(flag.value_name);
    let default = code(flag.default);
    format!("| {name} | {key} | {value} | {default} | {help}{scope} |\n")
}

/// Escapes a text for a cell of a table.
fn escaped(text: &str) -> String {
    text.replace('|', "\\|")
}
