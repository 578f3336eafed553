//! Writes shell scripts that complete the commands and flags of a program.

use crate::manual_page::first_sentence;
use crate::{Flag, Program};

/// A shell that can complete flags.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shell {
    /// Bash 4 or newer, with or without the package bash-completion.
    Bash,
    /// Zsh. Install the script as `_PROGRAM` in a directory of `fpath`.
    Zsh,
    /// Fish.
    Fish,
}

const BASH_SCRIPT: &str = r#"_!NAME!() {
  local word="${COMP_WORDS[COMP_CWORD]}" dashes=- flags
  case "${COMP_WORDS[1]}" in
!CASES!  esac
  COMPREPLY=()
  if [[ $word == -* ]]; then
    [[ $word == --* ]] && dashes=--
    mapfile -t COMPREPLY < <(compgen -P "$dashes" -W "$flags" -- "${word#"$dashes"}")
  elif [ "$COMP_CWORD" -eq 1 ]; then
    mapfile -t COMPREPLY < <(compgen -W '!COMMANDS!' -- "$word")
  fi
}
complete -o default -F _!NAME! !NAME!
"#;

const ZSH_SCRIPT: &str = r#"#compdef !NAME!
local -a flags
case $words[2] in
!CASES!esac
_arguments !FIRST_WORD!$flags
"#;

/// Generates the completion script for `program`. `commands` lists its subcommands, each with its own flags. Without a
/// subcommand, the script completes the flags of `program`.
pub fn completion_script(shell: Shell, program: &Program, commands: &[(&str, &Program)]) -> String {
    match shell {
        Shell::Bash => bash_script(program, commands),
        Shell::Zsh => zsh_script(program, commands),
        Shell::Fish => fish_script(program, commands),
    }
}

fn names_of(commands: &[(&str, &Program)]) -> String {
    commands.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(" ")
}

fn bash_script(program: &Program, commands: &[(&str, &Program)]) -> String {
    let mut cases = String::new();
    for (command, program) in commands.iter().chain([&("*", program)]) {
        let flags: Vec<&str> = program.accepted_flags().map(|flag| flag.name).collect();
        cases.push_str(&format!("    {command}) flags='{}' ;;\n", flags.join(" ")));
    }
    let script = BASH_SCRIPT.replace("!CASES!", &cases).replace("!COMMANDS!", &names_of(commands));
    script.replace("!NAME!", program.name)
}

fn zsh_script(program: &Program, commands: &[(&str, &Program)]) -> String {
    let mut cases = String::new();
    for (command, program) in commands.iter().chain([&("*", program)]) {
        cases.push_str(&format!("  {command}) flags=(\n"));
        for flag in program.accepted_flags() {
            cases.push_str(&format!("    {}\n", zsh_argument(flag)));
        }
        cases.push_str("  ) ;;\n");
    }
    let first_word =
        if commands.is_empty() { String::new() } else { format!("'1:command:({})' ", names_of(commands)) };
    let script = ZSH_SCRIPT.replace("!CASES!", &cases).replace("!FIRST_WORD!", &first_word);
    script.replace("!NAME!", program.name)
}

/// Formats a flag as a spec for zsh's `_arguments` function.
fn zsh_argument(flag: &Flag) -> String {
    let escaped = |text: &str, special: &[char]| {
        text.chars().fold(String::new(), |mut out, character| {
            if special.contains(&character) {
                out.push('\\');
            }
            out.push(character);
            out
        })
    };
    let repeated = if flag.repeatable { "*" } else { "" };
    let help = escaped(first_sentence(flag.help), &['\\', '[', ']']);
    let argument = if flag.is_switch() {
        format!("{repeated}-{}[{help}]", flag.name)
    } else {
        let value_name = if flag.value_name.is_empty() { "VALUE" } else { flag.value_name };
        let value_name = escaped(value_name, &['\\', ':']);
        format!("{repeated}-{}=[{help}]:{value_name}:_files", flag.name)
    };
    format!("'{}'", argument.replace('\'', r"'\''"))
}

fn fish_script(program: &Program, commands: &[(&str, &Program)]) -> String {
    let quoted = |text: &str| format!("'{}'", text.replace('\\', r"\\").replace('\'', r"\'"));
    let name = program.name;
    let mut out = String::new();
    let mut push_flags = |condition: &str, program: &Program| {
        for flag in program.accepted_flags() {
            let value = if flag.is_switch() { "" } else { " -r" };
            let help = quoted(first_sentence(flag.help));
            out.push_str(&format!("complete -c {name}{condition} -o {}{value} -d {help}\n", flag.name));
        }
    };
    if commands.is_empty() {
        push_flags("", program);
        return out;
    }
    let command_names = names_of(commands);
    push_flags(&format!(" -n 'not __fish_seen_subcommand_from {command_names}'"), program);
    for (command, program) in commands {
        push_flags(&format!(" -n '__fish_seen_subcommand_from {command}'"), program);
    }
    for (command, command_program) in commands {
        let purpose = quoted(first_sentence(command_program.about));
        out.push_str(&format!("complete -c {name} -n __fish_use_subcommand -a {command} -d {purpose}\n"));
    }
    out
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::{FlagKind, Group};

    /// A program whose texts have characters with a meaning in shells and in manual pages.
    pub(crate) const PROGRAM: Program = Program {
        name: "restore",
        usage: "restore [FLAGS]",
        about: "Restores databases. Reads binlogs.",
        examples: &[("Restore one table:", "restore -table shop.orders \\\n  -stop '2026-11-22'")],
        commands: &[("undo", "Undo changes.")],
        env_prefix: "",
        groups: &[
            Group::new(
                "Source",
                &[
                    Flag::list("from", "HOST:PORT", "It's $HOME: [a\\b] `c`. Repeat it.").repeatable(),
                    Flag::switch("dry-run", ".toml files stay as they are."),
                    Flag::in_file("storage.sync-log", "BOOL", "Sync."),
                ],
            ),
            Group::compatibility(&[Flag::ignored("log-rotate", FlagKind::IgnoredValue)]),
        ],
        flags_of_other_commands: &[],
    };
    const UNDO: Program = Program {
        name: "restore undo",
        flags_of_other_commands: &[&[("dry-run", "only for a restore")]],
        ..PROGRAM
    };

    #[test]
    fn the_scripts_have_every_flag_of_every_command() {
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
            let script = completion_script(shell, &PROGRAM, &[("undo", &UNDO)]);
            for flag in PROGRAM.accepted_flags() {
                let commands_with_flag = if flag.name == "dry-run" { 1 } else { 2 };
                let found = match shell {
                    Shell::Bash => script.split([' ', '\'']).filter(|word| *word == flag.name).count(),
                    Shell::Zsh => {
                        let ends = if flag.is_switch() { "[" } else { "=[" };
                        script.matches(&format!("-{}{ends}", flag.name)).count()
                    }
                    Shell::Fish => script.matches(&format!(" -o {} ", flag.name)).count(),
                };
                assert_eq!(found, commands_with_flag, "{shell:?}, {}:\n{script}", flag.name);
            }
            assert!(!script.contains('!') && !script.contains("sync-log"), "{script}");
        }
    }

    #[test]
    fn help_texts_are_escaped() {
        let zsh = completion_script(Shell::Zsh, &PROGRAM, &[]);
        assert!(zsh.contains(r"'*-from=[It'\''s $HOME: \[a\\b\] `c`]:HOST\:PORT:_files'"), "{zsh}");
        let fish = completion_script(Shell::Fish, &PROGRAM, &[]);
        assert!(fish.contains(r"complete -c restore -o from -r -d 'It\'s $HOME: [a\\b] `c`'"), "{fish}");
    }
}
