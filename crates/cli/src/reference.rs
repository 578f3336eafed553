//! Writes the settings of programs as Markdown tables, for `docs/configuration.md`.

use crate::{Flag, Group, Program};

/// Lists all settings of a program. Pass several `commands` if they accept different settings. If a setting does not
/// apply to all commands, its row says which ones accept it.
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
        out.push_str("| flag | key in the file | value | default | |\n|---|---|---|---|---|\n");
        for flag in program.flags_in(group) {
            out.push_str(&table_row(flag, commands));
        }
        out.push('\n');
    }
    out.trim_end().to_owned()
}

fn table_row(flag: &Flag, commands: &[(&str, &Program)]) -> String {
    let code = |text: &str| if text.is_empty() { String::new() } else { format!("`{}`", escaped(text)) };
    let name = if flag.name.is_empty() { String::new() } else { format!("`-{}`", flag.name) };
    let accepts = |program: &Program| {
        program.refusal_reason(flag).is_none()
            && program
                .flags()
                .any(|other| (other.name, other.key, other.help) == (flag.name, flag.key, flag.help))
    };
    let (accepted_by, refused_by): (Vec<_>, Vec<_>) =
        commands.iter().partition(|(_, program)| accepts(program));
    let names =
        |commands: &[(&str, &Program)]| commands.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
    let mut help = escaped(flag.help);
    match refused_by.len() {
        0 => {}
        1 if accepted_by.len() > 1 => help.push_str(&format!(" Not for {}.", names(&refused_by))),
        _ => help.push_str(&format!(" Only for {}.", names(&accepted_by))),
    }
    let (key, value, default) = (code(flag.key), escaped(flag.value_name), code(flag.default));
    format!("| {name} | {key} | {value} | {default} | {help} |\n")
}

/// Escapes a text for a cell of a table.
fn escaped(text: &str) -> String {
    text.replace('|', "\\|")
}
