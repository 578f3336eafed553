//! `binlog-tools generate`: prints the manual pages and the shell completions of all programs, for
//! packages.
//!
//! - `binlog-tools generate` lists the available files, one `KIND NAME` per line;
//! - `binlog-tools generate KIND NAME` prints one file, for example `man reparo-undo` or
//!   `bash pump`.
//!
//! `command` converts a program's flags into a clap command, from which `completions` and
//! `manual_page` generate their files.

mod command;
mod completions;
mod manual_page;

use anyhow::{Context as _, bail};
use binlog_cli::Program;
use clap_complete::Shell;

use self::completions::completion_script;
use self::manual_page::manual_page;
use crate::{ctl, flags, stdout};

/// A program, and its commands with their own flags.
struct ProgramWithCommands {
    program: &'static Program,
    commands: Vec<(&'static str, &'static Program)>,
}

const SHELLS: [(&str, Shell); 3] =
    [("bash", Shell::Bash), ("zsh", Shell::Zsh), ("fish", Shell::Fish)];

fn all_programs() -> Vec<ProgramWithCommands> {
    let with_commands = |program, commands| ProgramWithCommands { program, commands };
    vec![
        with_commands(&binlog_server::PROGRAM, Vec::new()),
        with_commands(&binlog_drainer::PROGRAM, Vec::new()),
        with_commands(&binlog_arbiter::PROGRAM, Vec::new()),
        with_commands(&binlog_reparo::PROGRAM, binlog_reparo::shown_programs()),
        with_commands(&ctl::PROGRAM, Vec::new()),
        with_commands(&flags::PROGRAM, flags::COMMANDS.to_vec()),
    ]
}

/// Prints the list of files, or the file that `words` name.
pub(crate) fn run(words: &[String]) -> anyhow::Result<()> {
    match words {
        [] => stdout::print(&list()),
        [kind, name] => stdout::print(&file(kind, name)?),
        _ => bail!("usage: binlog-tools generate [KIND NAME]"),
    }
}

fn list() -> String {
    let mut lines = String::new();
    for ProgramWithCommands { program, commands } in all_programs() {
        for (shell, _) in SHELLS {
            lines.push_str(&format!("{shell} {}\n", program.name));
        }
        for program in commands.iter().map(|(_, program)| *program).chain([program]) {
            lines.push_str(&format!("man {}\n", page_name(program)));
        }
    }
    lines
}

fn file(kind: &str, name: &str) -> anyhow::Result<String> {
    let unknown_name = || format!("there is no {kind} {name}: `binlog-tools generate` lists all");
    let mut programs = all_programs().into_iter();
    if kind == "man" {
        let mut pages = programs.flat_map(|known| {
            known.commands.into_iter().map(|(_, program)| program).chain([known.program])
        });
        return manual_page(
            pages.find(|program| page_name(program) == name).with_context(unknown_name)?,
        );
    }
    let (_, shell) = SHELLS.iter().find(|(shell, _)| *shell == kind).with_context(unknown_name)?;
    let known = programs.find(|known| known.program.name == name).with_context(unknown_name)?;
    Ok(completion_script(*shell, known.program, &known.commands))
}

/// The name of a program's manual page: `reparo-undo` for `reparo undo`.
fn page_name(program: &Program) -> String {
    program.name.replace(' ', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bash_completes_the_flags_of_a_program_with_a_hyphen() {
        let call = "COMP_WORDS=(binlog-tools verify -st); COMP_CWORD=2; _binlog__tools \
                    binlog-tools -st verify; echo \"${COMPREPLY[@]}\"";
        let script = file("bash", "binlog-tools").unwrap() + call;
        let output = std::process::Command::new("bash").args(["-c", &script]).output().unwrap();
        assert_eq!(String::from_utf8(output.stdout).unwrap().trim(), "-store");
    }

    #[test]
    fn every_file_in_the_list_exists() {
        let list = list();
        assert!(
            list.contains("man reparo-undo\n") && list.contains("zsh binlog-tools\n"),
            "{list}"
        );
        for line in list.lines() {
            let (kind, name) = line.split_once(' ').unwrap();
            assert!(file(kind, name).unwrap().contains(name.split('-').next().unwrap()), "{line}");
        }
        for (kind, name) in [("man", "nonsense"), ("nonsense", "pump")] {
            let error = file(kind, name).unwrap_err().to_string();
            assert!(error.starts_with(&format!("there is no {kind} {name}")), "{error}");
        }
    }
}
