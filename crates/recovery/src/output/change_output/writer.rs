//! What every output of `look` and `diff` can do.

use binlog_catalog::Event;

use crate::error::Error;
use crate::output::text::TextWriter;

/// What the rows of an output mean.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rows {
    Changes,
    NetChanges,
}

pub(crate) trait ChangeWriter: Send {
    /// Writes an event, and hides its masked values.
    fn write(&mut self, event: Event) -> Result<(), Error>;

    /// Writes a line for people. Only text has such lines.
    fn write_line(&mut self, _text: &str) -> Result<(), Error> {
        Ok(())
    }

    /// Lets a waiting user see what was written, if the format allows this.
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
