//! The trait through which `look` and `diff` write changes.

use binlog_catalog::Event;
use binlog_error::Error;
use binlog_runner::text_output::TextWriter;

/// Whether an output holds every change (`look`), or one net change per row (`diff`).
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rows {
    /// Every change.
    Changes,
    /// One net change for each row.
    NetChanges,
}

pub(crate) trait ChangeWriter: Send {
    /// Writes an event, and hides its masked values.
    fn write(&mut self, event: Event) -> Result<(), Error>;

    /// Writes a human-readable line. Parquet ignores it.
    fn write_line(&mut self, _text: &str) -> Result<(), Error> {
        Ok(())
    }

    /// Flushes buffered output, if the format allows this.
    fn flush(&mut self) -> Result<(), Error> {
        Ok(())
    }

    /// Completes the output.
    fn finish(self: Box<Self>) -> Result<(), Error>;
}

impl ChangeWriter for TextWriter {
    fn write(&mut self, event: Event) -> Result<(), Error> {
        TextWriter::write(self, &[event])
    }

    fn write_line(&mut self, text: &str) -> Result<(), Error> {
        TextWriter::write_line(self, text)
    }

    fn flush(&mut self) -> Result<(), Error> {
        TextWriter::flush(self)
    }

    fn finish(mut self: Box<Self>) -> Result<(), Error> {
        TextWriter::finish(&mut self)
    }
}
