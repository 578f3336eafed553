//! The pump's process: command line, log, signals and exit codes.

use std::ffi::OsString;
use std::process::ExitCode;

use binlog_cli::{EarlyExit, LoadedConfig, LogTo, catch_signals, init_logging, log_welcome};

use crate::allocator::keep_freed_pages;
use crate::{Config, Error, PROGRAM, raise_open_files, run};

/// Runs a pump until it is stopped, and returns the exit code of the process. `args` is the command
/// line without the program's name.
pub fn main(args: Vec<OsString>) -> ExitCode {
    binlog_cli::prevent_core_dumps();
    let environment = |name: &str| std::env::var(name).ok();
    let check = |config: &Config| config.validate().map_err(|error| error.to_string());
    let LoadedConfig { config, redacted_json } =
        match PROGRAM.load_checked::<Config>(args, environment, check) {
            Ok(loaded) => loaded,
            Err(exit) => return exit.report(LogTo::Stdout),
        };
    if let Err(error) = init_logging(&config.log_level, &config.log_file, LogTo::Stdout) {
        let message = "Failed to initialize log".to_owned();
        return EarlyExit::Fatal { message, error: format!("{error:#}") }.report(LogTo::Stdout);
    }
    raise_open_files();
    keep_freed_pages();
    // Connections have their own threads. This runtime runs the background tasks.
    let runtime = match tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
    {
        Ok(runtime) => runtime,
        Err(cause) => {
            return log_failure(&Error::System { action: "start the runtime's threads", cause });
        }
    };
    // Catch signals before the start, so that a signal during startup also causes a graceful
    // shutdown.
    let signals = {
        let _entered = runtime.enter();
        match catch_signals() {
            Ok(signals) => signals,
            Err(cause) => return log_failure(&Error::System { action: "catch signals", cause }),
        }
    };
    log_welcome("Pump");
    tracing::info!(config = redacted_json, "start pump...");
    // Wait in a separate task, so that a second signal always ends the process at once.
    let signal = runtime.spawn(signals);
    let result = runtime.block_on(run(config, async {
        if let Ok(signal) = signal.await {
            tracing::info!(signal, "got signal to exit");
        }
    }));
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => log_failure(&error),
    }
}

/// Logs a fatal error and returns the exit code: 1 if the pump cannot be created, 2 if it cannot
/// start. Messages and exit codes match the Go implementation.
fn log_failure(error: &Error) -> ExitCode {
    let reason = error.to_string();
    if error.is_start_failure() {
        tracing::error!(target: "fatal", error = reason, "start pump server failed");
        ExitCode::from(2)
    } else {
        tracing::error!(target: "fatal", error = reason, "creating pump server failed");
        ExitCode::from(1)
    }
}
