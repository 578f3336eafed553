//! The summary of a range that was read: positions, sources, gaps and counts.

use std::fmt;
use std::time::Duration;

use binlog_cli::text::counted;
use binlog_range::CheckedRange;
use binlog_sink::Doubts;
use binlog_sql_client::literal::without_backslashes;
use binlog_types::{CommitTs, Doubt, DoubtCause, Range, SourceGap, local_time};

use crate::counts::Counts;

/// What a command has read of a range.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// The range. Everything in it was read, except the gaps.
    pub range: Range,
    /// The sources, such as `pump p1`.
    pub sources: Vec<String>,
    /// Notes on whether the sources and the result are complete. See also
    /// [`Summary::tables_in_doubt`].
    pub notes: Vec<String>,
    /// Gaps that were accepted.
    pub gaps: Vec<SourceGap>,
    /// Gaps of earlier restores that this one continues.
    pub earlier_gaps: Vec<String>,
    /// The position after which an interrupted restore resumed. `counts` excludes earlier events.
    pub resumed_after: Option<CommitTs>,
    /// The DDL before which the restore stopped (`-until-next-ddl`).
    pub next_ddl: Option<(CommitTs, String)>,
    /// Transactions, DDL statements and rows.
    pub counts: Counts,
    /// How long it took.
    pub elapsed: Duration,
}

/// The prefix of a note about a suspect table.
const IN_DOUBT: &str = "IN DOUBT: ";
/// The prefix of a relay log's name in `Summary::sources`.
const RELAY_LOG: &str = "the relay log in ";

impl Summary {
    /// The suspect tables, which may be inconsistent with the upstream, each as `DATABASE.TABLE,
    /// since …: reason`.
    pub fn tables_in_doubt(&self) -> impl Iterator<Item = &str> {
        self.notes.iter().filter_map(|note| note.strip_prefix(IN_DOUBT))
    }

    /// Adds notes for the suspect tables, and for objects that are missing downstream. If the user
    /// asked to skip a change, its table is labeled SKIPPED and does not count as suspect.
    #[doc(hidden)]
    pub fn add_doubts(&mut self, doubts: &Doubts) {
        let label =
            |doubt: &Doubt| if doubt.cause == DoubtCause::Skip { "SKIPPED: " } else { IN_DOUBT };
        let tables = doubts.list().into_iter().map(|doubt| format!("{}{doubt}", label(&doubt)));
        for note in
            tables.chain(doubts.omissions().into_iter().map(|text| format!("LEFT OUT: {text}")))
        {
            if !self.notes.contains(&note) {
                self.notes.push(note);
            }
        }
    }

    #[doc(hidden)]
    pub fn new(range: &CheckedRange) -> Self {
        Summary {
            range: range.range,
            sources: range.feed.part_names(),
            notes: range.feed.notes(range.range),
            gaps: range.gaps.clone(),
            ..Summary::default()
        }
    }

    /// Sets `earlier_gaps` to the gaps persisted downstream, excluding this restore's own gaps.
    #[doc(hidden)]
    pub fn set_earlier_gaps(&mut self, saved_gaps: Vec<String>) {
        let own_gaps: Vec<String> =
            self.gaps.iter().map(|gap| without_backslashes(&gap.to_string())).collect();
        self.earlier_gaps = saved_gaps.into_iter().filter(|gap| !own_gaps.contains(gap)).collect();
    }

    fn is_of_relay_log(&self) -> bool {
        self.sources.iter().any(|source| source.starts_with(RELAY_LOG))
    }

    /// Returns the range as times and as TSOs.
    #[doc(hidden)]
    pub fn range_text(&self) -> String {
        let after = self.range.after;
        let through = self.range.through;
        let from =
            if after.raw() == 0 { "the beginning".to_owned() } else { local_time(after.ts()) };
        let to = local_time(through.ts());
        format!("from {from} to {to} (commit_ts above {after}, up to {through})")
    }

    /// Writes where the restore resumed, and which DDL comes next.
    #[doc(hidden)]
    pub fn write_next(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(position) = self.resumed_after {
            let time = local_time(position.ts());
            writeln!(f, "everything up to {position} ({time}) was restored by an earlier run")?;
        }
        if let Some((commit_ts, query)) = &self.next_ddl {
            let time = local_time(commit_ts.ts());
            writeln!(f, "next: the DDL at {commit_ts} ({time}): {query}; -continue applies it")?;
        }
        Ok(())
    }

    /// Writes the notes and the gaps.
    #[doc(hidden)]
    pub fn write_remarks(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for note in &self.notes {
            writeln!(f, "{note}")?;
        }
        for gap in &self.gaps {
            writeln!(f, "GAP: {gap}")?;
        }
        for gap in &self.earlier_gaps {
            writeln!(f, "GAP, accepted by an earlier restore: {gap}")?;
        }
        match self.gaps.len() + self.earlier_gaps.len() {
            0 if self.is_of_relay_log() => writeln!(
                f,
                "a relay log has what this drainer applied: nothing that it filtered or skipped, \
                 and no record of suspect tables"
            ),
            0 => writeln!(f, "no gaps"),
            gaps => writeln!(f, "{}", counted(gaps, "gap")),
        }
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = if self.is_of_relay_log() { "what this drainer applied" } else { "all changes" };
        writeln!(f, "restored {what} {}", self.range_text())?;
        writeln!(f, "read from {}", self.sources.join(", "))?;
        self.write_remarks(f)?;
        self.write_next(f)?;
        let counts = &self.counts;
        let seconds = self.elapsed.as_secs_f64();
        write!(f, "{counts}, {} skipped, in {seconds:.1} s", counts.skipped)
    }
}
