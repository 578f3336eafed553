//! The text of `-help`, for a terminal of 80 columns.
//!
//! Clap cannot generate this help. It supports neither long flags with one dash, nor a note under
//! the title of a group.

use crate::{Flag, Group, Program};

/// The length of a line, in characters.
const LINE_WIDTH: usize = 80;
/// The column at which descriptions start.
const DESCRIPTION_COLUMN: usize = 28;

impl Program {
    /// The text of `-help`: what the program does, its main flags, examples, commands, and all
    /// flags by group.
    pub fn help(&self) -> String {
        let mut out = introduction(self);
        for (group, flags) in self.accepted_groups() {
            // Leave out a group if all its flags belong to other commands.
            let has_flags = self.flags_in(group).any(|flag| !flag.name.is_empty());
            if !has_flags || flags.iter().any(|flag| !flag.name.is_empty()) {
                push_group(&mut out, group, flags);
            }
        }
        out.trim_end().to_owned()
    }

    /// The help without the flags, for a user who gave no arguments.
    pub fn introduction(&self) -> String {
        introduction(self).trim_end().to_owned()
    }
}

fn introduction(program: &Program) -> String {
    let mut out = String::new();
    push_wrapped(&mut out, program.about, 0);
    out.push_str(&format!("\nUsage: {}\n\n", program.usage));
    push_list(&mut out, "Main flags", program.main_flags);
    if !program.examples.is_empty() {
        out.push_str("Examples:\n");
        for (purpose, command) in program.examples {
            push_wrapped(&mut out, purpose, 2);
            for line in command.lines() {
                out.push_str(&format!("    {line}\n"));
            }
        }
        out.push('\n');
    }
    push_list(&mut out, "Commands", program.commands);
    out
}

fn push_list(out: &mut String, title: &str, entries: &[(&str, &str)]) {
    if entries.is_empty() {
        return;
    }
    out.push_str(&format!("{title}:\n"));
    for (name, purpose) in entries {
        push_entry(out, name, purpose);
    }
    out.push('\n');
}

fn push_group(out: &mut String, group: &Group, settings: Vec<&Flag>) {
    let (flags, keys): (Vec<&Flag>, Vec<&Flag>) =
        settings.into_iter().partition(|flag| !flag.name.is_empty());
    out.push_str(&format!("{}:\n", group.title));
    if !group.note.is_empty() {
        push_wrapped(out, group.note, 2);
    }
    if group.names_only {
        let names: Vec<String> = flags.iter().map(|flag| format!("-{}", flag.name)).collect();
        push_wrapped(out, &names.join(" "), 4);
    } else {
        for flag in flags {
            push_entry(out, &name_with_value(flag), &group.described(flag).help_with_default());
        }
        if !keys.is_empty() {
            let keys: Vec<&str> = keys.iter().map(|flag| flag.key).collect();
            push_wrapped(out, &format!("In the file only: {}", keys.join(", ")), 2);
        }
    }
    out.push('\n');
}

/// Formats a flag as a user types it, with the name of its value.
fn name_with_value(flag: &Flag) -> String {
    match (flag.is_switch(), flag.default) {
        (true, "true") => format!("-{}=false", flag.name),
        (true, _) => format!("-{}", flag.name),
        (false, _) => format!("-{} {}", flag.name, flag.value_name),
    }
}

/// Appends a name on the left, and its description on the right. If the name is long, the
/// description goes below it.
fn push_entry(out: &mut String, name: &str, description: &str) {
    let mut wrapped = String::new();
    push_wrapped(&mut wrapped, description, DESCRIPTION_COLUMN);
    let name_width = DESCRIPTION_COLUMN - 2;
    if name.chars().count() < name_width - 1 {
        out.push_str(&format!("  {name:<name_width$}{}", wrapped.trim_start()));
    } else {
        out.push_str(&format!("  {name}\n{wrapped}"));
    }
}

/// Appends paragraphs, wrapped and indented.
fn push_wrapped(out: &mut String, text: &str, indent: usize) {
    for paragraph in text.lines() {
        let mut column = 0;
        for word in paragraph.split(' ') {
            let length = word.chars().count();
            if column > 0 && column + 1 + length > LINE_WIDTH {
                out.push('\n');
                column = 0;
            }
            if column == 0 {
                out.push_str(&" ".repeat(indent));
                column = indent;
            } else {
                out.push(' ');
                column += 1;
            }
            out.push_str(word);
            column += length;
        }
        out.push('\n');
    }
}
