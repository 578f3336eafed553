//! The commands of reparo, such as `reparo undo`.

use std::ffi::OsString;

use binlog_cli::{EarlyExit, Program};

use crate::programs;

/// A subcommand. Without one, reparo runs a restore, as the Go implementation does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    /// `reparo -flags`: restore. As in earlier versions, `-full-backup` only sets the start of the
    /// range.
    Restore,
    /// `reparo restore -flags`: load the backup named by `-full-backup`, then restore.
    RestoreWithBackup,
    /// `reparo undo -flags`: undo changes of a range.
    Undo,
    /// `reparo look -flags`: show the changes of rows.
    Look,
    /// `reparo activity -flags`: show what changed when.
    Activity,
    /// `reparo diff -flags`: show how rows differ between two points in time.
    Diff,
    /// `reparo check -flags`: compare a database with the binlogs.
    Check,
    /// `reparo actions -flags`: show who changed a database with reparo.
    Actions,
    /// `reparo window -flags`: show the time range that can be restored.
    Window,
    /// `reparo drill -flags`: rehearse a restore.
    Drill,
    /// `reparo backup -flags`: back up a running database to files.
    Backup,
    /// `reparo plan -flags`: the older form of `reparo restore -dry-run`.
    Plan,
}

/// `rescue` is not a [`Command`], because a new variant would break users of the library.
pub(crate) const RESCUE: &str = "rescue";

/// The names of all commands. Some have an older name, which still works.
const COMMAND_NAMES: [(&str, Command); 12] = [
    ("restore", Command::RestoreWithBackup),
    ("undo", Command::Undo),
    ("look", Command::Look),
    ("activity", Command::Activity),
    ("diff", Command::Diff),
    ("check", Command::Check),
    ("actions", Command::Actions),
    ("window", Command::Window),
    ("drill", Command::Drill),
    ("backup", Command::Backup),
    ("prove", Command::Check),
    ("plan", Command::Plan),
];

impl Command {
    fn from_name(name: &str) -> Option<Self> {
        COMMAND_NAMES
            .iter()
            .find(|(known_name, _)| *known_name == name)
            .map(|(_, command)| *command)
    }

    /// Detects a request for help or a mistyped command. Help is shown for `reparo help`,
    /// `reparo help COMMAND` and `reparo -help`. It is also shown if there are no arguments and no
    /// settings in the environment.
    ///
    /// # Errors
    /// The text to show, if the arguments ask for help or name no command.
    pub fn check_help(args: &[OsString], has_environment: bool) -> Result<(), EarlyExit> {
        let word = |index: usize| args.get(index).and_then(|word| word.to_str());
        match (word(0), word(1)) {
            (None, _) if args.is_empty() && !has_environment => {
                Err(EarlyExit::Usage(programs::PROGRAM.introduction()))
            }
            (Some("help"), None) => Err(EarlyExit::Help(programs::PROGRAM.introduction())),
            (Some("help"), Some(RESCUE)) => Err(EarlyExit::Help(programs::RESCUE.help())),
            (Some(RESCUE), _) => Ok(()),
            (Some("help"), Some(name)) => Err(match Command::from_name(name) {
                Some(command) => EarlyExit::Help(command.program().help()),
                None => unknown_command(name),
            }),
            (Some("-h" | "--h" | "-help" | "--help"), _) => {
                Err(EarlyExit::Help(programs::PROGRAM.help()))
            }
            (Some(name), _) if !name.starts_with('-') && Command::from_name(name).is_none() => {
                Err(unknown_command(name))
            }
            _ => Ok(()),
        }
    }

    /// Splits the arguments into the command and its flags. A first word that is not a command is
    /// left for the flag parser to handle. Without a command, `-rollback` selects `undo`.
    pub fn split(args: impl IntoIterator<Item = OsString>) -> (Self, Vec<OsString>) {
        let mut args: Vec<OsString> = args.into_iter().collect();
        let command = match args.first().and_then(|word| word.to_str()).and_then(Command::from_name)
        {
            Some(command) => command,
            None => {
                let is_rollback =
                    |arg: &OsString| matches!(arg.to_str(), Some("-rollback" | "--rollback"));
                let original_len = args.len();
                args.retain(|arg| !is_rollback(arg));
                let command =
                    if args.len() < original_len { Command::Undo } else { Command::Restore };
                return (command, args);
            }
        };
        args.remove(0);
        (command, args)
    }

    /// Returns the flags and the help of the command.
    pub fn program(self) -> &'static Program {
        match self {
            Command::Restore | Command::RestoreWithBackup | Command::Plan => {
                &programs::RESTORE_PROGRAM
            }
            Command::Undo => &programs::UNDO,
            Command::Look => &programs::LOOK,
            Command::Activity => &programs::ACTIVITY,
            Command::Diff => &programs::DIFF,
            Command::Check => &programs::CHECK,
            Command::Actions => &programs::ACTIONS,
            Command::Window => &programs::WINDOW_PROGRAM,
            Command::Drill => &programs::DRILL_PROGRAM,
            Command::Backup => &programs::BACKUP,
        }
    }
}

fn unknown_command(name: &str) -> EarlyExit {
    EarlyExit::Usage(format!("reparo: there is no command {name}. `reparo help` lists all"))
}

/// Returns the flags and the help of each command that the help lists.
#[doc(hidden)]
pub fn shown_programs() -> Vec<(&'static str, &'static Program)> {
    let others = shown_commands().into_iter().map(|(name, command)| (name, command.program()));
    others.chain([(RESCUE, &programs::RESCUE)]).collect()
}

/// Returns the commands that the help lists. Omits the older aliases.
pub fn shown_commands() -> Vec<(&'static str, Command)> {
    let is_older = |name: &str| matches!(name, "prove" | "plan");
    COMMAND_NAMES.into_iter().filter(|(name, _)| !is_older(name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_is_given_before_anything_is_read() {
        let asked = |args: &[&str], environment| {
            Command::check_help(&args.iter().map(OsString::from).collect::<Vec<_>>(), environment)
        };
        let introduction = programs::PROGRAM.introduction();
        let place = |text: &str| introduction.find(text).unwrap();
        assert!(
            place("Examples:") < place("Commands:") && !introduction.contains("-start-tso"),
            "{introduction}"
        );
        assert_eq!(programs::PROGRAM.examples.len(), 6);
        for (name, _) in shown_programs() {
            assert!(introduction.contains(&format!("\n  {name} ")), "{name}: {introduction}");
        }
        assert!(
            !introduction.contains("prove") && !introduction.contains("plan"),
            "{introduction}"
        );
        assert_eq!(asked(&[], false), Err(EarlyExit::Usage(introduction.clone())));
        assert_eq!(asked(&["help"], true), Err(EarlyExit::Help(introduction)));
        let Err(EarlyExit::Help(undo)) = asked(&["help", "undo"], false) else { panic!("no help") };
        assert!(undo.contains("Usage: reparo undo") && undo.contains("-leave-conflicts"), "{undo}");
        assert!(
            undo.contains("-stop-tso") && !undo.contains("-stop-tso TSO"),
            "only the names: {undo}"
        );
        let Err(EarlyExit::Help(all)) = asked(&["-help"], false) else { panic!("no help") };
        assert!(all.contains("Examples:") && all.contains("-full-backup"), "{all}");
        assert_eq!((asked(&[], true), asked(&["undo"], false)), (Ok(()), Ok(())));
        for mistyped in [&["undos", "-txn=5"][..], &["help", "undos"]] {
            let Err(EarlyExit::Usage(text)) = asked(mistyped, false) else {
                panic!("{mistyped:?}")
            };
            assert!(text.contains("no command undos"), "{text}");
        }
    }

    #[test]
    fn from_pump_is_a_main_flag() {
        for program in [&programs::PROGRAM, &programs::RESTORE_PROGRAM] {
            assert!(program.main_flags.iter().any(|(name, _)| *name == "-from-pump"));
            let help = program.help();
            let (current, older) = help.split_once("Older names:").unwrap();
            assert!(current.contains("\n  -from-pump [HOST:PORT,…]"), "{help}");
            assert!(!older.contains("-from-pump"), "{help}");
        }
    }

    #[test]
    fn the_help_of_each_command_fits_a_terminal() {
        let programs = COMMAND_NAMES.map(|(_, command)| command.program());
        for program in programs.into_iter().chain([&programs::PROGRAM, &programs::RESCUE]) {
            let help = program.help();
            assert!(help.lines().all(|line| line.chars().count() <= 80), "{help}");
        }
    }

    #[test]
    fn the_configuration_reference_is_current() {
        let text = binlog_cli::markdown_reference(&shown_programs());
        binlog_testkit::docs::check_generated("reference/configuration.md", "reparo", &text);
    }

    #[test]
    fn only_the_first_word_is_a_command() {
        let split = |args: &[&str]| Command::split(args.iter().map(OsString::from));
        assert_eq!(split(&[]), (Command::Restore, vec![]));
        assert_eq!(split(&["plan", "-c", "1"]), (Command::Plan, vec!["-c".into(), "1".into()]));
        assert_eq!(
            split(&["restore", "-c", "1"]),
            (Command::RestoreWithBackup, vec!["-c".into(), "1".into()])
        );
        assert_eq!(
            (split(&["prove"]), split(&["check"])),
            ((Command::Check, vec![]), (Command::Check, vec![]))
        );
        let undo = (Command::Undo, vec!["-from-pump".into(), "-txn=5".into()]);
        assert_eq!(split(&["-from-pump", "-rollback", "-txn=5"]), undo);
        assert_eq!(split(&["undo", "-from-pump", "-txn=5"]), undo);
        let (command, rest) = split(&["-dest-path", "plan"]);
        assert_eq!((command, rest.len()), (Command::Restore, 2));
        let (command, rest) = split(&["plans"]);
        assert_eq!((command, rest.len()), (Command::Restore, 1));
        let exit = command.program().load::<serde_json::Value>(rest, |_| None).unwrap_err();
        let EarlyExit::Fatal { error, .. } = &exit else { panic!("{exit:?}") };
        assert!(error.contains("'plans' is not a valid flag"), "{error}");
    }
}
