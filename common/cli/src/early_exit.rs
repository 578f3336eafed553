//! Exits that happen before a program starts its work, such as for `-help` or a usage error.

use std::io::{self, Write as _};
use std::process::ExitCode;

use crate::log::{self, LineFormat, LogTo};

/// Why a program exits before doing its work.
#[derive(Debug, PartialEq, Eq)]
pub enum EarlyExit {
    /// The version or the settings: printed to stdout, exit code 0.
    Print(String),
    /// The help: printed to stdout, exit code 0.
    Help(String),
    /// An invalid command line: printed to stderr, exit code 2.
    Usage(String),
    /// An invalid value, file or environment variable, or a startup failure: written as a log line,
    /// exit code 1.
    Fatal {
        /// What failed.
        message: String,
        /// Why.
        error: String,
    },
}

impl EarlyExit {
    /// Prints the text, and returns the exit code. Logging is not initialized yet, so `log_output`
    /// determines where the line of a [`EarlyExit::Fatal`] is written.
    pub fn report(self, log_output: LogTo) -> ExitCode {
        match self {
            EarlyExit::Print(text) | EarlyExit::Help(text) => {
                match writeln!(io::stdout(), "{text}") {
                    // The reader of the output may end early, as in `-help | head`.
                    Err(error) if error.kind() != io::ErrorKind::BrokenPipe => ExitCode::FAILURE,
                    _ => ExitCode::SUCCESS,
                }
            }
            EarlyExit::Usage(text) => {
                let _ = writeln!(io::stderr(), "{text}");
                ExitCode::from(2)
            }
            EarlyExit::Fatal { message, error } => {
                let line = match LineFormat::of(log_output) {
                    LineFormat::Brief => format!("error: {error}\n{message}"),
                    LineFormat::Unified => log::fatal_line(&message, &error),
                };
                let _ = match log_output {
                    LogTo::Stdout => writeln!(io::stdout(), "{line}"),
                    LogTo::Stderr => writeln!(io::stderr(), "{line}"),
                };
                ExitCode::from(1)
            }
        }
    }
}
