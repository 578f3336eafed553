//! `binlog-tools dump-range`: prints the records of a range, decoded or raw, from running pumps or from
//! stores.
//!
//! This file reads the range, and applies the limit. `binlog_render` formats decoded events, and
//! `raw` formats undecoded records.

mod raw;

use std::io::{self, BufWriter, Write};

use anyhow::Context as _;
use binlog_catalog::Event;
use binlog_pump_client::{MergedStream, Record};
use binlog_range::{RangeFeed, RangeReader, RangeSettings};
use binlog_render::Format;
use binlog_types::{Range, RecordId, utc};

/// How to print records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// As rows and statements.
    Decoded {
        /// As JSON, one object per line.
        json: bool,
    },
    /// As they are stored.
    Raw {
        /// As JSON, one object per line.
        json: bool,
    },
}

/// The settings of `binlog-tools dump-range`.
#[derive(Clone, Debug)]
pub struct DumpOptions {
    /// The range to read.
    pub range: RangeSettings,
    /// How to print records.
    pub style: Style,
    /// Stop after this many transactions.
    pub limit: Option<u64>,
}

/// Prints the records to stdout.
///
/// # Errors
/// If the range cannot be read or the output cannot be written. A broken pipe (`| head`) is not an
/// error.
pub async fn run(options: &DumpOptions) -> anyhow::Result<()> {
    let mut printer = Printer::new(BufWriter::new(io::stdout()), options.style, options.limit);
    let dumped = dump(options, &mut printer).await;
    let flushed = printer.out.flush().context("write to stdout");
    match dumped.and(flushed) {
        Err(error) if is_broken_pipe(&error) => Ok(()),
        other => other,
    }
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error.chain().any(|e| {
        e.downcast_ref::<io::Error>().is_some_and(|e| e.kind() == io::ErrorKind::BrokenPipe)
    })
}

async fn dump<W: Write>(options: &DumpOptions, printer: &mut Printer<W>) -> anyhow::Result<()> {
    let settings = &options.range;
    let bounds = &settings.bounds;
    for note in &bounds.notes {
        print_note(note);
    }
    let input = RangeFeed::open(settings).await?;
    let asked = Range {
        after: bounds.after,
        through: bounds.through.unwrap_or_else(|| input.newest_commit_ts()),
    };
    for note in input.notes(asked) {
        print_note(&note);
    }
    // Without a start, the user wants everything there is, so purged binlogs are not an error.
    let (range, gaps) = input.check(asked, settings.allow_gaps || bounds.after.raw() == 0)?;
    for gap in gaps {
        print_note(&format!("GAP: {gap}"));
    }
    if range.is_empty() {
        print_note(&format!(
            "nothing to show: the range {range} is empty, up to {}",
            utc(range.through.ts())
        ));
        return Ok(());
    }
    input.wait_for_watermark(range.through).await?;
    match (options.style, &input) {
        (Style::Decoded { .. }, input) => {
            print_decoded(input.open_reader(range, settings.tables.clone()).await?, printer).await
        }
        (Style::Raw { .. }, RangeFeed::Pumps(pumps)) => {
            print_raw(pumps.open_records(range), printer).await
        }
        (Style::Raw { .. }, RangeFeed::Files(_)) => anyhow::bail!("--raw cannot show binlog files"),
    }
}

/// Prints a note to stderr, so that stdout has only data.
fn print_note(note: &str) {
    let _ = writeln!(io::stderr(), "{note}");
}

async fn print_decoded<W: Write>(
    mut reading: RangeReader,
    printer: &mut Printer<W>,
) -> anyhow::Result<()> {
    loop {
        let batch = reading.next().await?;
        // An early index drop is not a record of its own: it comes before the record of its DDL.
        for event in batch
            .events
            .iter()
            .filter(|event| !matches!(event, Event::Ddl(ddl) if ddl.early_index_drop))
        {
            if printer.print_event(event)?.is_done() {
                return Ok(());
            }
        }
        if batch.is_last {
            return Ok(());
        }
    }
}

async fn print_raw<W: Write>(
    mut stream: MergedStream,
    printer: &mut Printer<W>,
) -> anyhow::Result<()> {
    loop {
        let batch = stream.next().await?;
        for record in &batch.records {
            if printer.print_record(record)?.is_done() {
                return Ok(());
            }
        }
        if batch.is_last {
            return Ok(());
        }
    }
}

/// Whether to continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flow {
    More,
    Done,
}

impl Flow {
    pub(crate) fn is_done(self) -> bool {
        self == Flow::Done
    }
}

/// Prints records in the chosen style, up to the limit.
pub(crate) struct Printer<W> {
    out: W,
    style: Style,
    /// How many more transactions the limit allows.
    left: Option<u64>,
    /// The last transaction, if more of its rows may follow.
    unfinished: Option<RecordId>,
}

impl<W: Write> Printer<W> {
    fn new(out: W, style: Style, limit: Option<u64>) -> Self {
        Printer { out, style, left: limit, unfinished: None }
    }

    fn count_towards_limit(&mut self) -> Flow {
        match &mut self.left {
            None => Flow::More,
            Some(left) => {
                *left = left.saturating_sub(1);
                if *left == 0 { Flow::Done } else { Flow::More }
            }
        }
    }

    /// Prints a record as it is stored.
    pub(crate) fn print_record(&mut self, record: &Record) -> anyhow::Result<Flow> {
        if matches!(self.style, Style::Raw { json: true }) {
            raw::write_json(&mut self.out, record)?;
        } else {
            raw::write_text(&mut self.out, record)?;
        }
        Ok(self.count_towards_limit())
    }

    /// Prints an event.
    pub(crate) fn print_event(&mut self, event: &Event) -> anyhow::Result<Flow> {
        let id = match event {
            Event::Transaction(txn) => {
                Some(RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts })
            }
            Event::Ddl(_) => None,
        };
        // The filter may remove a transaction's last chunk. In that case, count the transaction
        // when a different event arrives.
        let unfinished = self.unfinished.take();
        if unfinished.is_some() && unfinished != id && self.count_towards_limit().is_done() {
            return Ok(Flow::Done);
        }
        let (Style::Decoded { json } | Style::Raw { json }) = self.style;
        let format = if json { Format::Json } else { Format::Text };
        format.write(&mut self.out, event)?;
        match event {
            // More rows of this transaction follow in the next event.
            Event::Transaction(txn) if txn.chunk.through.is_some() => {
                self.unfinished = id;
                Ok(Flow::More)
            }
            _ => Ok(self.count_towards_limit()),
        }
    }
}

#[cfg(test)]
mod tests;
