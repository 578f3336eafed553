//! The processes of `tools` and `binlogctl`: command line, log and exit codes.

use std::ffi::OsString;
use std::io::Write as _;
use std::process::ExitCode;

use binlog_cli::{EarlyExit, LogTo, error_text, init_logging, init_terminal_logging};
use binlog_types::SystemClock;

use crate::command::Command;
use crate::ctl;

fn entry_point(name: &str) -> Option<fn(Vec<OsString>) -> ExitCode> {
    match name {
        "pump" => Some(binlog_server::main),
        "drainer" => Some(binlog_drainer::main),
        "arbiter" => Some(binlog_arbiter::main),
        "reparo" => Some(binlog_reparo::main),
        "binlogctl" => Some(binlogctl),
        _ => None,
    }
}

/// Runs the program that matches the name under which the executable was invoked. Any other name
/// runs `tools`.
pub fn run_as_called(mut command_line: impl Iterator<Item = OsString>) -> ExitCode {
    if let Some((commit, time)) = option_env!("BINLOG_COMMIT").and_then(|text| text.split_once(' '))
    {
        binlog_cli::set_build(commit, time);
    }
    let path = std::path::PathBuf::from(command_line.next().unwrap_or_default());
    let program = path.file_name().and_then(|name| entry_point(name.to_str()?));
    program.unwrap_or(main)(command_line.collect())
}

/// Runs one command of `tools`, and returns the exit code of the process. `args` is the command
/// line without the program's name.
///
/// `binlog-tools pump …` runs the pump, and likewise for `drainer`, `arbiter`, `reparo` and `binlogctl`.
/// The playground therefore needs only one executable, and building it takes only one link step.
pub fn main(mut args: Vec<OsString>) -> ExitCode {
    binlog_cli::prevent_core_dumps();
    if let Some(program) = args.first().and_then(|word| entry_point(word.to_str()?)) {
        args.remove(0);
        return program(args);
    }
    let command = match Command::load(args) {
        Ok(command) => command,
        Err(exit) => return exit.report(LogTo::Stderr),
    };
    let ended = init_logging("warn", "", LogTo::Stderr)
        .and_then(|()| Ok(tokio::runtime::Builder::new_multi_thread().enable_all().build()?))
        .and_then(|runtime| runtime.block_on(command.run()));
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "binlog-tools failed: {}", error_text(&error));
            ExitCode::FAILURE
        }
    }
}

/// Runs one command of `binlogctl`, and returns the exit code of the process. `args` is the command
/// line without the program's name.
pub fn binlogctl(mut args: Vec<OsString>) -> ExitCode {
    binlog_cli::prevent_core_dumps();
    if args == ["help", "console"] {
        args = vec!["console".into(), "-help".into()];
    }
    // The console has the flags of reparo, because it reads binlogs.
    if args.first().is_some_and(|word| word == "console") {
        return binlog_console::main(args.split_off(1));
    }
    if let Err(exit) = ctl::expand_command(&mut args) {
        return exit.report(LogTo::Stdout);
    }
    let runtime = init_terminal_logging(&["binlog_tools"], "info", "", LogTo::Stdout)
        .and_then(|()| Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?));
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            let message = "Failed to initialize log".to_owned();
            return EarlyExit::Fatal { message, error: format!("{error:#}") }.report(LogTo::Stdout);
        }
    };
    let command = args.get(1).map(|word| word.to_string_lossy().into_owned()).unwrap_or_default();
    let mut config: ctl::Config = match ctl::PROGRAM.load(args, |_| None) {
        Ok(config) => config,
        Err(EarlyExit::Help(of_all)) => {
            let help = ctl::help::of_command(&command).unwrap_or(of_all);
            return EarlyExit::Help(help).report(LogTo::Stdout);
        }
        Err(EarlyExit::Fatal { error, .. }) => {
            tracing::error!(error, "parse cmd flags");
            return ExitCode::from(2);
        }
        Err(exit) => return exit.report(LogTo::Stdout),
    };
    if let Err(error) = config.resolve_cluster() {
        tracing::error!(error, "parse cmd flags");
        return ExitCode::from(2);
    }
    if config.command() == "doctor" {
        let result = ctl::doctor::run(&config, SystemClock::handle(), runtime);
        return ExitCode::from(result.unwrap_or_else(|error| {
            tracing::error!(
                target: "fatal",
                command = "doctor",
                error = error_text(&error),
                "fail to execute command"
            );
            2
        }));
    }
    match runtime.block_on(ctl::run(&config, &SystemClock::handle())) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if error.is::<ctl::tables::Differs>() => ExitCode::from(3),
        Err(error) => {
            tracing::error!(
                target: "fatal",
                command = config.command(),
                error = error_text(&error),
                "fail to execute command"
            );
            ExitCode::FAILURE
        }
    }
}
