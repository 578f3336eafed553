//! Writes to standard output.

use std::io::{self, Write as _};

use anyhow::Context as _;

/// Prints `text`. Ignores a broken pipe, as in `binlog-tools stat | head -1`.
pub(crate) fn print(text: &str) -> anyhow::Result<()> {
    match io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        written => written.context("write to standard output"),
    }
}
