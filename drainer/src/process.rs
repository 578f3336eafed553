//! The process of a drainer: command line, log, signals and exit codes.

use std::ffi::OsString;
use std::process::ExitCode;

use binlog_cli::{EarlyExit, LoadedConfig, LogTo, init_logging, log_welcome, shutdown_signal};

use crate::{Config, PROGRAM, run};

/// Runs a drainer until it stops, and returns the exit code. `args` does not contain the program's
/// name.
pub fn main(args: Vec<OsString>) -> ExitCode {
    binlog_cli::prevent_core_dumps();
    let environment = |name: &str| std::env::var(name).ok();
    let check = |config: &Config| config.validate().map_err(|error| error.to_string());
    let LoadedConfig { config, redacted_json } =
        match PROGRAM.load_checked::<Config>(args, environment, check) {
            Ok(loaded) => loaded,
            Err(exit) => return exit.report(LogTo::Stderr),
        };
    if let Err(error) = init_logging(&config.log_level, &config.log_file, LogTo::Stderr) {
        let message = "Failed to initialize log".to_owned();
        return EarlyExit::Fatal { message, error: format!("{error:#}") }.report(LogTo::Stderr);
    }
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            let message = "cannot start the runtime's threads".to_owned();
            return EarlyExit::Fatal { message, error: error.to_string() }.report(LogTo::Stderr);
        }
    };
    log_welcome("Drainer");
    tracing::info!(config = redacted_json, "start drainer...");
    let result = runtime.block_on(run(config, async {
        match shutdown_signal().await {
            Ok(signal) => tracing::info!(signal, "got a signal to exit"),
            Err(error) => {
                tracing::error!(%error, "cannot handle signals; stop this drainer with binlogctl, \
                    so that it saves its checkpoint");
                std::future::pending::<()>().await;
            }
        }
    }));
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!(%error, "the drainer has stopped because of an error");
            ExitCode::from(error.exit_code())
        }
    }
}
