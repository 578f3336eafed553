//! Lists the incidents of a range.
//!
//! `matching` applies `-where`, `earlier_drops` looks beyond the last day, and `deadline` says how
//! much time is left.

mod deadline;
mod earlier_drops;
mod matching;

use std::cmp::Reverse;
use std::collections::HashSet;
use std::fmt;

use anyhow::{Result, bail, ensure};
use binlog_accidents::Undone;
use binlog_accidents::incidents::{Incident, MAX_PAUSE_MILLIS, RESCUE_PREFIX, RescueState, Run};
use binlog_catalog::TableFilter;
use binlog_catalog::internals::{DDL_UNDO_FINISHED, QualifiedName};
use binlog_inspect::incidents::{
    SEARCH_MILLIS, details, incident_json, search, title, warning_of_swap,
};
use binlog_inspect::{Authorship, who_ran};
use binlog_range::saved::SavedCopies;
use binlog_range::{CheckedRange, RangeSettings, Source};
use binlog_task::Context;
use binlog_task::bookkeeping::own_tables::UNDO;
use binlog_task::output::masks::Masks;
use binlog_task::source_cluster::is_source;
use binlog_types::{CommitTs, Range, local_time};
use serde_json::{Value, json};

use self::deadline::Deadline;
use self::matching::Matches;
use crate::cluster::Cluster;
use crate::plans::Plans;

/// The text shows so many entries of one transaction, and so many others.
const MAX_SHOWN: usize = 20;

/// The incidents, newest first. With `-table`, the table's small changes follow them.
#[derive(Debug)]
pub struct Listing {
    entries: Vec<Entry>,
    range: Range,
    notes: Vec<String>,
    command: String,
    masks: Masks,
    copies: SavedCopies,
}

#[derive(Debug)]
struct Entry {
    incident: Incident,
    /// Its rescues so far.
    history: Vec<String>,
    /// Its tables that the user has not selected.
    left_out: Vec<String>,
    author: Option<String>,
    deadline: Option<Deadline>,
    command: String,
}

impl Listing {
    /// Searches the last day, or the range of the settings.
    ///
    /// # Errors
    /// If the changes cannot be read, or come from another cluster.
    pub async fn search(cluster: &mut Cluster, context: &Context) -> Result<Self> {
        Box::pin(Self::search_for(cluster, &[], context)).await
    }

    /// Like [`Listing::search`], but may stop once it has the incidents `ids`.
    ///
    /// # Errors
    /// The same.
    pub async fn search_for(
        cluster: &mut Cluster,
        ids: &[String],
        context: &Context,
    ) -> Result<Self> {
        cluster.choose_source().await?;
        let mut source = Box::pin(open_range(cluster)).await?;
        let settings = &cluster.settings;
        let is_own =
            is_source(&mut cluster.session, source.feed.cluster(), &settings.range.cluster.tls)
                .await;
        ensure!(
            is_own != Some(false) || cluster.session.is_sqlite(),
            "-from and -live name different clusters"
        );
        ensure!(!source.range.is_empty(), "there are no changes in this range: check -start");
        source.allow_partial_counts();
        let found = Box::pin(search(&source, context)).await?;

        let gaps = source.gaps.iter().chain(&found.gaps).map(|gap| {
            let Range { after, through } = gap.gap.range;
            format!(
                "Not searched from {} to {}, in {}: {}",
                local_time(after.ts()),
                local_time(through.ts()),
                gap.holder,
                gap.gap.reason
            )
        });
        let mut notes: Vec<String> =
            gaps.chain(source.feed.notes_on_tables(source.range)).collect();
        let allows =
            |name: &QualifiedName| settings.range.tables.allows(&name.database, &name.table);
        let swaps = found.finder.stale_swaps().iter().rev().filter(|swap| allows(&swap.table));
        notes.extend(swaps.map(warning_of_swap));
        let is_selected = |incident: &Incident| incident.tables().iter().any(allows);
        let mut incidents = found.finder.incidents(source.range);
        incidents.retain(is_selected);
        if !settings.range.required_names.tables.is_empty() {
            let mut small = found.finder.small_changes();
            let is_listed = |one: &Incident| {
                incidents
                    .iter()
                    .any(|large| large.run.records.binary_search(&one.run.records[0]).is_ok())
            };
            small.retain(|one| is_selected(one) && !is_listed(one));
            if !small.is_empty() && settings.condition.is_none() {
                notes.push(format!(
                    "{} of the entries are small changes, which may well be your application's.",
                    small.len()
                ));
            }
            incidents.extend(small);
            if found.finder.has_counts() && settings.condition.is_none() {
                notes.push(
                    "So large a range may lack other small changes, too: give a later -start."
                        .to_owned(),
                );
            }
        }

        if settings.condition.is_none() {
            notes.push(
                "-table DB.TABLE lists small changes, too. To find those that look like the \
                 application's, also describe their rows with -where."
                    .to_owned(),
            );
        } else if ids.is_empty() || ids.iter().any(|id| incidents.iter().all(|one| one.id() != *id))
        {
            if let Some(mut matches) = Box::pin(Matches::find(&source, settings, context)).await? {
                incidents.retain(|incident| {
                    matches.may_include(incident) || ids.contains(&incident.id())
                });
                for incident in &mut incidents {
                    incident.run.matching_rows = matches.rows_of(incident);
                }
                // A small change is listed twice: with only these rows, and as a whole.
                let large = found.finder.incidents(source.range);
                large.iter().for_each(|one| matches.remove(one));
                let runs = matches.into_runs(&source, &mut cluster.session, &mut notes, context);
                incidents.extend(found.finder.chosen(Box::pin(runs).await?.into_iter()));
                let large: HashSet<String> = large.iter().map(Incident::id).collect();
                incidents.sort_by_key(|one| (!large.contains(&one.id()), Reverse(one.first())));
            } else {
                notes.push("-where matches too much to filter this list: give -start.".to_owned());
            }
        }
        let mut listing = Listing {
            entries: Vec::new(),
            range: source.range,
            notes,
            command: format!("{} -stop {}", settings.command, source.requested_range.through),
            masks: context.masks.clone(),
            copies: SavedCopies::of(&source.feed).await,
        };
        let problems = listing.copies.problems.iter();
        listing.notes.extend(problems.map(|why| format!("Saved copies may be missing: {why}")));
        let plans = Plans::read(&mut cluster.session).await.unwrap_or_else(|error| {
            listing.notes.push(format!("Earlier rescues may be missing from this list: {error:#}"));
            Plans::default()
        });
        for mut incident in incidents {
            let mut history = plans.history(incident.first());
            // The account may still lack the right to see the plans.
            if history.is_empty() {
                history.extend(found.finder.rescues_of(&incident).iter().map(history_line));
                history.dedup();
            }
            if plans.is_reverted(&incident.id()) {
                incident.undone = Undone::Partly;
            }
            let copies = incident.ddls.iter().flat_map(|one| listing.copies.of_job(one.ddl.job_id));
            let unusable =
                copies.filter(|copy| !copy.is_complete() && incident.undone != Undone::Yes);
            listing
                .notes
                .extend(unusable.take(MAX_SHOWN).map(|copy| format!("Note: {}.", copy.describe())));
            let has_ttl = incident.ddls.iter().any(|harmful| harmful.sets_ttl);
            let needs_tikv =
                settings.range.source == Source::Tikv || has_ttl && !source.feed.is_captured();
            let deadline = cluster.held.and_then(|held| {
                Deadline::of(&incident, &settings.range.tables, &listing.copies, held, needs_tikv)
            });
            let command = listing.command_for(&incident.id());
            let others = incident.tables().into_iter().filter(|name| !allows(name));
            let left_out = others.map(|name| name.to_string()).collect();
            listing.entries.push(Entry {
                incident,
                history,
                left_out,
                author: None,
                deadline,
                command,
            });
        }
        Ok(listing)
    }

    /// Without `-start`, adds the open incidents before the range whose data a pump has saved.
    pub async fn add_earlier_drops(&mut self, cluster: &mut Cluster, context: &Context) {
        if cluster.settings.range.bounds.after != CommitTs::ZERO || self.copies.all.is_empty() {
            return;
        }
        // The account may still lack the right to read the marks.
        let is_finished =
            format!("WHERE state IN ('{DDL_UNDO_FINISHED}', '{}')", RescueState::Finished.text());
        let finished =
            UNDO.select_column(&mut cluster.session, "id", &is_finished).await.unwrap_or_default();
        let chosen = earlier_drops::choose(
            &self.copies,
            &cluster.settings.range.tables,
            self.range.after,
            &finished,
        );
        if chosen.omitted > 0 {
            self.notes.push(format!(
                "{} smaller saved drops of earlier days are not listed. Give -table or -start.",
                chosen.omitted
            ));
        }
        for period in chosen.periods {
            let mut settings = cluster.settings.clone();
            settings.range.bounds.after = period.after;
            settings.range.bounds.through = Some(period.through);
            settings.range.required_names = Default::default();
            settings.condition = None;
            settings.command += &format!(" -start {}", period.after.ts().next());
            let asked = std::mem::replace(&mut cluster.settings, settings);
            let earlier = Box::pin(Listing::search(cluster, context)).await;
            cluster.settings = asked;
            let entries = earlier.map(|listing| listing.entries).unwrap_or_else(|error| {
                let time = local_time(period.after.ts());
                self.notes.push(format!("Not searched for a saved drop after {time}: {error:#}"));
                Vec::new()
            });
            self.entries.extend(entries.into_iter().filter(|Entry { incident, .. }| {
                incident.first() <= self.range.after
                    && incident.ddls.iter().any(|harmful| harmful.loses_data)
                    && !finished.contains(&format!("{RESCUE_PREFIX}{}", incident.id()))
            }));
        }
    }

    /// Asks TiDB's slow log who ran the open incidents.
    pub async fn find_authors(&mut self, context: &Context) {
        for entry in self.entries.iter_mut().take(MAX_SHOWN).filter(|entry| entry.is_open()) {
            let first = entry.incident.members().next().unwrap_or_default();
            if let Authorship::Logged(statements) = Box::pin(who_ran(first, context)).await {
                entry.author = statements
                    .first()
                    .map(|one| format!("{}@{}: {}", one.user, one.host, one.statement));
            }
        }
    }

    /// The id of the incident that has a member with this commit_ts.
    pub fn id_with_member(&self, commit_ts: CommitTs) -> Option<String> {
        let mut incidents = self.entries.iter().map(|entry| &entry.incident);
        incidents.find(|incident| incident.has_member(commit_ts)).map(Incident::id)
    }

    pub(crate) fn find(&self, id: &str) -> Result<&Incident> {
        match self.entries.iter().find(|entry| entry.incident.id() == id) {
            Some(entry) => Ok(&entry.incident),
            None => bail!(
                "there is no incident {id} {}, or it has other members now. Nothing was \
                 changed. Run the command without -incident and -stop, and take the line that \
                 it prints",
                self.range_text()
            ),
        }
    }

    /// Whether the search has ended too early to know the end of an incident.
    pub(crate) fn may_lack_end_of(&self, incident: &Incident) -> bool {
        self.range.through.ts().minus_millis(MAX_PAUSE_MILLIS) < incident.range().through.ts()
    }

    /// Searches up to the present. Returns the new command for an incident that has got another id.
    pub(crate) async fn sequel(
        cluster: &mut Cluster,
        first: CommitTs,
        id: &str,
        context: &Context,
    ) -> Result<Option<String>> {
        cluster.settings.range.bounds.through = None;
        cluster.settings.condition = None;
        let listing = Listing::search(cluster, context).await?;
        let mut open =
            listing.entries.iter().filter(|entry| entry.is_open()).map(|entry| &entry.incident);
        Ok(open
            .find(|one| one.first() == first && one.id() != id)
            .map(|one| listing.command_for(&one.id())))
    }

    pub(crate) fn command_for(&self, ids: &str) -> String {
        format!("{} -incident {ids}", self.command)
    }

    /// Neither single changes nor runs can crowd the others out.
    fn shown(&self) -> impl Iterator<Item = &Entry> {
        let mut single = 0;
        let mut others = 0;
        self.entries.iter().filter(move |entry| {
            let seen =
                if entry.incident.run.records.len() == 1 { &mut single } else { &mut others };
            *seen += 1;
            *seen <= MAX_SHOWN
        })
    }

    fn range_text(&self) -> String {
        format!(
            "from {} to {}",
            local_time(self.range.after.ts().next()),
            local_time(self.range.through.ts())
        )
    }

    /// The report for scripts. It has all incidents.
    pub fn to_json(&self) -> Value {
        let incidents = self.entries.iter().map(|entry| {
            let mut object = incident_json(&entry.incident, &self.masks);

            object["history"] = json!(entry.history);
            object["author"] = json!(entry.author);
            object["rescue"] = json!(entry.is_open().then_some(&entry.command));
            object["undoable_until"] = json!(entry.deadline.and_then(Deadline::time));
            object
        });
        json!({
            "after": self.range.after.to_string(),
            "through": self.range.through.to_string(),
            "notes": self.notes,
            "incidents": Vec::from_iter(incidents),
        })
    }
}

impl Entry {
    fn is_open(&self) -> bool {
        self.incident.undone != Undone::Yes
    }
}

fn history_line(state: &RescueState) -> String {
    format!(
        "a rescue of it {}",
        if *state == RescueState::Reverted { "was taken back" } else { "has run" }
    )
}

/// Warns that the rescue of chosen transactions goes beyond the rows of `-where`.
pub(crate) fn warning_of_choice(run: &Run) -> Option<String> {
    run.choice.as_ref()?;
    Some(format!(
        "only -where has chosen these transactions, by {} of their {} changed rows. The rescue \
         takes back ALL their changes",
        run.matching_rows,
        run.rows.values().sum::<u64>()
    ))
}

/// Opens the range with all tables, because a cascade may leave the selected ones.
async fn open_range(cluster: &Cluster) -> Result<CheckedRange> {
    let asked = &cluster.settings.range;
    let now = cluster.now().await?;
    let through = asked.bounds.through.map_or(now, |stop| stop.min(now));
    let after = match asked.bounds.after {
        CommitTs::ZERO => through.ts().minus_millis(SEARCH_MILLIS).into(),
        after => after,
    };
    let all = TableFilter::user_tables(&[], &[], &[], &[])?.with_undo_marks();
    let settings = RangeSettings {
        required_names: asked.required_names.clone(),
        ..cluster.range(Range { after, through }, all)
    };
    Ok(CheckedRange::open_with_gaps(&settings).await?)
}

impl fmt::Display for Listing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for entry in self.shown() {
            writeln!(f, "{}", title(&entry.incident))?;
            if entry.is_open() {
                for line in details(&entry.incident, &self.masks) {
                    writeln!(f, "  {line}")?;
                }
                if let Some(warning) = warning_of_choice(&entry.incident.run) {
                    writeln!(f, "  {warning}")?;
                } else if let rows @ 1.. = entry.incident.run.matching_rows {
                    writeln!(f, "  -where selects {rows} of its changed rows")?;
                }
                if !entry.incident.ddls.is_empty() && !entry.left_out.is_empty() {
                    writeln!(f, "  the command leaves out {}", entry.left_out.join(", "))?;
                }
                entry.history.iter().try_for_each(|line| writeln!(f, "  {line}"))?;
                if let Some(author) = &entry.author {
                    writeln!(f, "  run by {author}")?;
                }
                if let Some(deadline) = entry.deadline {
                    writeln!(f, "  {deadline}")?;
                }
                writeln!(f, "    {}", entry.command)?;
            }
            writeln!(f)?;
        }
        if let more @ 1.. = self.entries.len() - self.shown().count() {
            writeln!(f, "{more} more are not shown. Give -stop, -table or -format json.")?;
        }
        self.notes.iter().try_for_each(|note| writeln!(f, "{note}"))?;
        let mut range = self.range_text();
        if self.entries.iter().any(|entry| entry.incident.first() <= self.range.after) {
            range += ", or earlier";
        }
        match self.entries.iter().filter(|entry| entry.is_open()).count() {
            0 => write!(f, "No open incident {range}. An earlier -start searches further back."),
            open => write!(
                f,
                "{open} open incident(s) {range}. Each command shows its plan, and asks. Any \
                 order works, and so do several ids with commas. -db and -table choose a part."
            ),
        }
    }
}
