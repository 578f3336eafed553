//! What happened when. Shows it on standard error, and writes it to `report.txt`.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::Instant;

use anyhow::anyhow;
use binlog_types::{ClockHandle, SystemClock};
use jiff::Timestamp;
use parking_lot::Mutex;

use crate::part::Part;
use crate::plan::{Fault, Kind};

pub(crate) struct Journal {
    begun: Instant,
    clock: ClockHandle,
    file: File,
    faults: Mutex<BTreeMap<Kind, u64>>,
    /// How often a program has ended by itself, by reason.
    ends: Mutex<BTreeMap<(Part, &'static str), u64>>,
    failure: Mutex<Option<String>>,
}

impl Journal {
    pub(crate) fn create(folder: &Path) -> anyhow::Result<Self> {
        Ok(Journal {
            begun: Instant::now(),
            clock: SystemClock::handle(),
            file: File::create(folder.join("report.txt"))?,
            faults: Mutex::default(),
            ends: Mutex::default(),
            failure: Mutex::default(),
        })
    }

    /// Notes an event, with the time in UTC, as in the logs of the programs.
    pub(crate) fn note(&self, text: &str) {
        let now = Timestamp::from_millisecond(self.clock.unix_millis() as i64).unwrap_or_default();
        let line = format!("{} {text}\n", now.strftime("%H:%M:%S%.3f"));
        eprint!("{line}");
        let _ = (&self.file).write_all(line.as_bytes());
    }

    pub(crate) fn fault(&self, fault: &Fault) {
        *self.faults.lock().entry(fault.kind).or_default() += 1;
        self.note(&fault.to_string());
    }

    pub(crate) fn end(&self, part: Part, reason: &'static str) {
        *self.ends.lock().entry((part, reason)).or_default() += 1;
        self.note(&format!("  {part} has ended: {reason}"));
    }

    pub(crate) fn kills(&self) -> u64 {
        self.faults.lock().iter().filter(|(kind, _)| kind.is_kill()).map(|(_, count)| count).sum()
    }

    /// Keeps the first failure of any thread.
    pub(crate) fn fail(&self, error: &anyhow::Error) {
        self.failure.lock().get_or_insert_with(|| format!("{error:#}"));
    }

    /// Fails if any thread has failed.
    pub(crate) fn check(&self) -> anyhow::Result<()> {
        self.failure.lock().clone().map_or(Ok(()), |failure| Err(anyhow!(failure)))
    }

    /// Prints the counts, and then `result`.
    pub(crate) fn summarize(&self, result: &str) {
        let seconds = self.begun.elapsed().as_secs();
        let mut text = format!(
            "\nFaults in {} min {} s, {} of them kills:\n",
            seconds / 60,
            seconds % 60,
            self.kills()
        );
        text.extend(self.faults.lock().iter().map(|(kind, count)| format!("{count:>7}  {kind}\n")));
        let ends = self.ends.lock();
        if !ends.is_empty() {
            text += "Programs that ended for a reason in docs/operate/errors.md, and were started \
                     again:\n";
            text.extend(
                ends.iter()
                    .map(|((part, reason), count)| format!("{count:>7}  {part}: {reason}\n")),
            );
        }
        text += result;
        println!("{text}");
        let _ = writeln!(&self.file, "{text}");
    }
}
