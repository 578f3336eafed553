//! Writes shell scripts that complete commands and flags. Clap generates `--flag`, which this
//! module rewrites to `-flag`.

use binlog_cli::{Flag, Program};
use clap_complete::Shell;

use super::command::{command, first_sentence};

/// The script for `program`. `commands` are its commands that have flags of their own.
pub(super) fn completion_script(
    shell: Shell,
    program: &Program,
    commands: &[(&str, &Program)],
) -> String {
    let help = |flag: &Flag| first_sentence(flag.help).to_owned();
    let subcommands = commands.iter().map(|(name, program)| command(name, program, help));
    let mut script = Vec::new();
    clap_complete::generate(
        shell,
        &mut command(program.name, program, help).subcommands(subcommands),
        program.name,
        &mut script,
    );
    let script = String::from_utf8_lossy(&script);
    match shell {
        Shell::Fish => script.replace(" -l ", " -o "),
        Shell::Zsh => script.replace("\n'--", "\n'-").replace("\n'*--", "\n'*-"),
        _ => {
            // Clap spells a hyphen in the program's name in two ways, so that no command matches.
            let spelled = |hyphen: &str| program.name.replace('-', hyphen);
            script.replace(&spelled("__subcmd__"), &spelled("__")).lines().map(bash_line).collect()
        }
    }
}

fn bash_line(line: &str) -> String {
    let code = line.trim_start();
    match code {
        // A user may type two dashes, too.
        r#"prev="$3""# => format!("{line}\n    cur=\"${{cur/#--/-}}\" prev=\"${{prev/#--/-}}\"\n"),
        _ if code.starts_with("opts=") || code.starts_with("--") => {
            line.replace("\"--", "\"-").replace(" --", " -") + "\n"
        }
        _ => format!("{line}\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generate::command::tests::PROGRAM;

    const UNDO: Program = Program {
        name: "restore undo",
        flags_of_other_commands: &[&[("dry-run", "only for a restore")]],
        ..PROGRAM
    };

    fn script(shell: Shell) -> String {
        completion_script(shell, &PROGRAM, &[("undo", &UNDO)])
    }

    /// What a real bash offers for the last word.
    fn offers(line: &str) -> String {
        let call = format!(
            "COMP_WORDS=({line}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1)); _restore restore \
             \"${{COMP_WORDS[-1]}}\" \"${{COMP_WORDS[-2]}}\"; echo \"${{COMPREPLY[@]}}\""
        );
        let output = std::process::Command::new("bash")
            .args(["-c", &(script(Shell::Bash) + &call)])
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    #[test]
    fn bash_completes_commands_and_their_flags() {
        assert_eq!(offers("restore un"), "undo");
        assert_eq!(offers("restore -d"), "-dry-run -dump-config");
        assert_eq!(offers("restore undo -d"), "-dump-config");
        assert_eq!(offers("restore --log"), "-log-rotate");
    }

    #[test]
    fn zsh_and_fish_have_each_flag_with_one_dash() {
        let zsh = script(Shell::Zsh);
        let fish = script(Shell::Fish);
        for (flag, commands) in
            [("from", 2), ("dry-run", 1), ("log-rotate", 2), ("config-check", 2), ("storage", 0)]
        {
            let in_zsh = zsh.lines().filter(|line| {
                line.trim_start_matches(['\'', '*']).starts_with(&format!("-{flag}"))
            });
            assert_eq!(in_zsh.count(), commands, "{flag}:\n{zsh}");
            assert_eq!(fish.matches(&format!(" -o {flag}")).count(), commands, "{flag}:\n{fish}");
        }
    }

    #[test]
    fn help_texts_are_escaped() {
        let zsh = script(Shell::Zsh);
        let fish = script(Shell::Fish);
        assert!(zsh.contains(r"'*-from=[It'\''s \$HOME\: \[a\\b\] \`c\`]:"), "{zsh}");
        assert!(fish.contains(r"-o from -d 'It\'s $HOME: [a\\b] `c`'"), "{fish}");
    }
}
