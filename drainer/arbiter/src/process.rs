//! The process of an arbiter: command line, log, signals and exit codes.

use std::ffi::OsString;
use std::process::ExitCode;

use binlog_cli::{EarlyExit, LoadedConfig, LogTo, catch_signals, init_logging, log_welcome};
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::error::Error;
use crate::flags::PROGRAM;
use crate::run::run;
use crate::settings::Settings;

/// Runs an arbiter until it stops, and returns the exit code. `args` does not contain the program's
/// name.
pub fn main(args: Vec<OsString>) -> ExitCode {
    binlog_cli::prevent_core_dumps();
    let mut checked = None;
    let check = |config: &Config| Settings::new(config).map(|settings| checked = Some(settings));
    let LoadedConfig { config, redacted_json } =
        match PROGRAM.load_checked::<Config>(args, |name| std::env::var(name).ok(), check) {
            Ok(loaded) => loaded,
            Err(exit) => return exit.report(LogTo::Stderr),
        };
    let Some(settings) = checked else { return ExitCode::FAILURE };
    if let Err(error) = init_logging(&config.log_level, &config.log_file, LogTo::Stderr) {
        let message = "Failed to initialize log".to_owned();
        return EarlyExit::Fatal { message, error: format!("{error:#}") }.report(LogTo::Stderr);
    }
    log_welcome("Arbiter");
    tracing::info!(config = redacted_json, "start arbiter...");
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(Error::system("start the runtime's threads"));
    match runtime.and_then(|runtime| runtime.block_on(run_until_signal(settings))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!(%error, "the arbiter has stopped because of an error");
            ExitCode::from(error.exit_code())
        }
    }
}

async fn run_until_signal(settings: Settings) -> Result<(), Error> {
    let signal = catch_signals().map_err(Error::system("handle signals"))?;
    let stop = CancellationToken::new();
    let stop_request = stop.clone();
    tokio::spawn(async move {
        let signal = signal.await;
        tracing::info!(signal, "got a signal to exit");
        stop_request.cancel();
    });
    run(settings, stop).await
}
