//! `binlogctl console`, with HTTP requests and with a real browser.

mod access;
mod walk;

use binlog_testkit::console::Console;

fn start_console(flags: &[&str]) -> Console {
    Console::start(env!("CARGO_BIN_EXE_tools").as_ref(), flags)
}
