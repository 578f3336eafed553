//! Runs the console as a process: the command line, the log, signals and the exit code.

use std::ffi::OsString;
use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::ExitCode;

use anyhow::Context as _;
use binlog_cli::tls::Handshake;
use binlog_cli::{LogTo, catch_signals, error_text, init_terminal_logging};
use binlog_render::masks::Masks;
use binlog_types::{ClockHandle, SystemClock, Ts};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::access::Access;
use crate::console::Console;
use crate::routes::router;
use crate::settings::Settings;

/// Serves the pages until a signal arrives, and returns the exit code. `args` are the flags.
pub fn main(args: Vec<OsString>) -> ExitCode {
    let clock = SystemClock::handle();
    let now = Ts::compose(clock.unix_millis(), 0);
    let settings = match Settings::load(args, |name| std::env::var(name).ok(), now) {
        Ok(settings) => settings,
        Err(exit) => return exit.report(LogTo::Stderr),
    };
    match run(settings, clock) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "the console failed: {}", error_text(&error));
            ExitCode::FAILURE
        }
    }
}

fn run(settings: Settings, clock: ClockHandle) -> anyhow::Result<()> {
    let log = &settings.log;
    log.install()?;
    init_terminal_logging(&["binlog_console"], &log.log_level, &log.log_file, LogTo::Stderr)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let served = runtime.block_on(serve(settings, clock));
    // Queries change nothing, so do not wait for them.
    runtime.shutdown_background();
    served
}

async fn serve(settings: Settings, clock: ClockHandle) -> anyhow::Result<()> {
    let signal = catch_signals()?;
    let host = settings.address.host.clone();
    let port = settings.address.port;
    let listener = TcpListener::bind((host.as_str(), port)).await;
    let listener = listener
        .with_context(|| format!("cannot listen on {host}:{port}, choose another -addr"))?;
    let address = listener.local_addr()?;
    if !address.ip().is_loopback() {
        tracing::warn!(
            "other machines can reach {address}, and the token and all rows travel without \
             encryption"
        );
    }
    let (access, token) = Access::new(&host, address);
    let shown = if address.ip().is_unspecified() {
        SocketAddr::new(Ipv4Addr::LOCALHOST.into(), address.port())
    } else {
        address
    };
    writeln!(
        std::io::stdout(),
        "Open the console. This address works once:\n  http://{shown}/?token={token}"
    )?;
    let masks =
        Masks::parse(&settings.log.mask, &settings.log.rename).map_err(anyhow::Error::msg)?;
    let router = router(Console::new(settings, masks, clock), access);
    let server =
        binlog_cli::serve_http(listener, Handshake::default(), router, CancellationToken::new());
    tokio::select! {
        () = server => {}
        _ = signal => {}
    }
    Ok(())
}
