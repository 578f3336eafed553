//! Describes a program to clap's generators.

use binlog_cli::{Flag, Program};
use clap::{Arg, ArgAction, Command, ValueHint};

/// Builds a clap command with the flags that `program` accepts. `help` returns a flag's help text.
pub(super) fn command(name: &str, program: &Program, help: impl Fn(&Flag) -> String) -> Command {
    let mut command = Command::new(name.to_owned()).about(first_sentence(program.about).to_owned());
    for (group, flags) in program.accepted_groups() {
        let flags = flags.into_iter().filter(|flag| !flag.name.is_empty());
        let args = flags.map(|flag| arg(flag).help(help(&group.described(flag))));
        command = command.args(args.map(|arg| arg.help_heading(group.title)));
    }
    command.disable_help_flag(true).disable_help_subcommand(true)
}

fn arg(flag: &Flag) -> Arg {
    let arg = Arg::new(flag.name).long(flag.name);
    if flag.is_switch() {
        return arg.action(ArgAction::SetTrue);
    }
    let value_name = if flag.value_name.is_empty() { "VALUE" } else { flag.value_name };
    let action = if flag.repeatable { ArgAction::Append } else { ArgAction::Set };
    arg.action(action).value_name(value_name).value_hint(ValueHint::AnyPath)
}

/// The first sentence of a text, without its full stop.
pub(super) fn first_sentence(text: &str) -> &str {
    text.split_once(". ").map_or(text, |(sentence, _)| sentence).trim_end_matches('.')
}

#[cfg(test)]
pub(super) mod tests {
    use binlog_cli::{FlagKind, Group};

    use super::*;

    /// A program whose texts have characters with a meaning in shells and in manual pages.
    pub(crate) const PROGRAM: Program = Program {
        name: "restore",
        usage: "restore [FLAGS]",
        about: "Restores databases. Reads binlogs.",
        main_flags: &[],
        examples: &[("Restore one table:", "restore -table shop.orders \\\n  -stop '2026-11-22'")],
        commands: &[("undo", "Undo changes.")],
        env_prefix: "",
        settings: || &[],
        groups: &[
            Group::new(
                "Source",
                &[
                    Flag::list("from", "HOST:PORT", "It's $HOME: [a\\b] `c`. Repeat it.")
                        .repeatable(),
                    Flag::switch("dry-run", ".toml files stay as they are. See mysqldump --from."),
                    Flag::in_file("storage.sync-log", "BOOL", "Sync."),
                ],
            ),
            Group::compatibility(&[Flag::ignored("log-rotate", FlagKind::IgnoredValue)]),
        ],
        flags_of_other_commands: &[],
    };
}
