//! Lists the incidents in a range.
//!
//! `incidents` finds the anomalies, and `matching` applies `-where`. `groups` covers all other
//! transactions and the matches of `-find`. `earlier_drops` searches beyond the last day.
//! `deadline` computes how much time is left to undo an `entry`. `opening` decides what is read,
//! and `restores` recognizes reparo's own writes.

mod deadline;
mod earlier_drops;
mod entry;
mod groups;
mod incidents;
mod matching;
mod opening;
mod restores;

use std::collections::BTreeSet;
use std::fmt;

use anyhow::{Result, bail, ensure};
use binlog_anomaly::Undone;
use binlog_anomaly::incidents::{Finder, Incident, MAX_PAUSE_MILLIS, RESCUE_PREFIX, RescueState};
use binlog_catalog::undo_marks::DDL_UNDO_FINISHED;
use binlog_cli::text::{counted, counted_as};
use binlog_inspect::{Authorship, who_ran, without_secrets};
use binlog_range::Source;
use binlog_range::saved::SavedCopies;
use binlog_render::masks::Masks;
use binlog_runner::Context;
use binlog_runner::source_cluster::is_source;
use binlog_state_tables::own_tables::UNDO;
use binlog_txn_correlation::GroupId;
use binlog_types::{CommitTs, Range, RecordId, SourceGap, local_time};
use serde_json::{Value, json};

use self::deadline::Deadline;
use self::entry::Entry;
pub(crate) use self::entry::{title_of, warning_of_choice};
use self::groups::GroupReader;
use self::incidents::IncidentSearch;
use crate::cluster::Cluster;
use crate::plans::Plans;

/// The text output shows at most this many single-transaction entries, and as many other entries.
const MAX_SHOWN: usize = 20;
/// The default of `-groups`.
const SHOWN_GROUPS: usize = 10;

/// The incidents, newest first. With `-table`, the table's small changes follow them.
#[derive(Debug)]
pub struct Listing {
    /// With `-find`, the groups that contain the text.
    entries: Vec<Entry>,
    is_of_a_text: bool,
    /// The most suspicious groups among the other transactions, and the number of transactions in
    /// the remaining groups.
    groups: Vec<Entry>,
    unlisted_transactions: u64,
    range: Range,
    notes: Vec<String>,
    command: String,
    masks: Masks,
    copies: SavedCopies,
}

impl Listing {
    /// Searches the last day, or the range of the settings.
    ///
    /// # Errors
    /// If the changes cannot be read, or come from another cluster.
    pub async fn search(cluster: &mut Cluster, context: &Context) -> Result<Self> {
        Self::search_for(cluster, &[], context).await
    }

    /// Like [`Listing::search`], but may stop once it has found the incidents `ids`.
    ///
    /// # Errors
    /// The same as for `search`.
    pub async fn search_for(
        cluster: &mut Cluster,
        ids: &[String],
        context: &Context,
    ) -> Result<Self> {
        cluster.choose_source().await?;
        let mut source = opening::open_range(cluster).await?;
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
        let mut listing = Listing {
            entries: Vec::new(),
            is_of_a_text: context.find.is_some(),
            groups: Vec::new(),
            unlisted_transactions: 0,
            range: source.range,
            notes: source
                .gaps
                .iter()
                .map(note_on_gap)
                .chain(source.feed.notes_on_tables(source.range))
                .collect(),
            command: format!("{} -stop {}", settings.command, source.requested_range.through),
            masks: context.masks.clone(),
            copies: SavedCopies::of(&source.feed).await,
        };
        let problems = listing.copies.problems.iter();
        listing.notes.extend(problems.map(|why| format!("Saved copies may be missing: {why}")));

        let mut incidents = Vec::new();
        let mut finder = Finder::default();
        let other_ids = Vec::from_iter(ids.iter().filter(|id| GroupId::parse(id).is_none()));
        if !other_ids.is_empty() || ids.is_empty() && !listing.is_of_a_text {
            let notes = &mut listing.notes;
            let search =
                IncidentSearch { cluster, source: &source, ids: &other_ids, notes, context };
            let found;
            (incidents, found) = search.run().await?;
            listing.notes.extend(found.gaps.iter().map(note_on_gap));
            listing.unlisted_transactions = found.counted_transactions;
            finder = found.finder;
        }
        let reader = GroupReader { source: &source, settings: &cluster.settings, context };
        for id in ids.iter().filter_map(|id| GroupId::parse(id)) {
            incidents.extend(reader.find(&id).await?.map(Incident::of_run));
        }
        if !opening::only_databases(cluster).is_empty() {
            listing.notes.push(opening::NOTE_ON_DATABASES.to_owned());
            for incident in incidents.iter_mut().filter(|one| ids.contains(&one.id())) {
                opening::add_other_tables(cluster, incident, context).await?;
            }
        }
        let standing_out = incidents.len();
        if ids.is_empty() && cluster.settings.condition.is_none() {
            listing.add_groups(reader, &mut incidents).await?;
        }
        listing.add_entries(cluster, incidents, &finder, source.feed.is_captured()).await?;
        if !listing.is_of_a_text {
            listing.groups = listing.entries.split_off(standing_out);
        }
        Ok(listing)
    }

    /// Adds the likeliest groups to `incidents`, and counts the rest.
    async fn add_groups(
        &mut self,
        reader: GroupReader<'_>,
        incidents: &mut Vec<Incident>,
    ) -> Result<()> {
        let shown = reader.settings.shown_groups;
        if !self.is_of_a_text && shown.is_none() {
            if !reader.settings.has_selection {
                self.notes.push(
                    "Only unusual activity is listed. -find TEXT finds any change by a value, \
                     such as a name. With -db, -table or -start, the list has all transactions."
                        .to_owned(),
                );
                return Ok(());
            }
            if let counted @ 1.. = self.unlisted_transactions {
                self.notes.push(format!(
                    "This range is large: the pumps have only counted {counted} of its transactions. \
                     Give a shorter one, or read them all: {} -groups {SHOWN_GROUPS}",
                    self.command
                ));
                return Ok(());
            }
        }
        let listed = incidents.iter().flat_map(Incident::members).collect();
        let groups = reader.list(shown.unwrap_or(SHOWN_GROUPS), &listed).await?;
        self.notes.extend(groups.gaps.iter().filter(|_| self.is_of_a_text).map(note_on_gap));
        self.unlisted_transactions = groups.other_transactions;
        if let more @ 1.. = groups.other_groups {
            self.notes.push(format!(
                "{} {}. To see them: {} -groups {}",
                counted_as(more, "more group has", "more groups have"),
                counted(groups.other_transactions, "transaction"),
                self.command,
                groups.shown.len() + more
            ));
        }
        if let Some((count, oldest)) = groups.forgotten {
            self.unlisted_transactions += count;
            self.notes.push(format!(
                "{count} transactions before {} do not fit into this list. To see them: {} -stop \
                 {oldest} -groups {SHOWN_GROUPS}",
                local_time(oldest.ts()),
                reader.settings.command
            ));
        }
        incidents.extend(groups.shown.into_iter().map(Incident::of_run));
        Ok(())
    }

    /// Adds an entry for each incident, with its status according to the plans, the saved copies
    /// and TiKV's GC.
    async fn add_entries(
        &mut self,
        cluster: &mut Cluster,
        incidents: Vec<Incident>,
        finder: &Finder,
        is_captured: bool,
    ) -> Result<()> {
        let Cluster { session, settings, held } = cluster;
        let tables = &settings.range.tables;
        let mut plans = Plans::read(session).await.unwrap_or_else(|error| {
            self.notes.push(format!("Earlier rescues may be missing from this list: {error:#}"));
            Plans::default()
        });
        let undone =
            plans.mistakes_since(session, self.range.after, |plan| plan.is_complete).await?;
        for mut incident in incidents {
            let id = incident.id();
            let mut history = plans.history(incident.first());
            // The account may not yet have the privilege to read the plans.
            if history.is_empty() {
                history.extend(finder.rescues_of(&incident).iter().map(history_line));
                history.dedup();
            }
            if plans.is_reverted(&id) {
                incident.undone = Undone::Partly;
            } else if plans.is_finished(&id) || incident.members().all(|one| undone.contains(&one))
            {
                incident.undone = Undone::Yes;
            }
            let copies = incident.ddls.iter().flat_map(|one| self.copies.of_job(one.ddl.job_id));
            let unusable =
                copies.filter(|copy| !copy.is_complete() && incident.undone != Undone::Yes);
            self.notes
                .extend(unusable.take(MAX_SHOWN).map(|copy| format!("Note: {}.", copy.describe())));
            let has_ttl = incident.ddls.iter().any(|harmful| harmful.sets_ttl);
            let needs_tikv = settings.range.source == Source::Tikv || has_ttl && !is_captured;
            let deadline = held
                .and_then(|held| Deadline::of(&incident, tables, &self.copies, held, needs_tikv));
            let others = incident
                .tables()
                .into_iter()
                .filter(|name| !tables.allows(&name.database, &name.table));
            let left_out = others.map(|name| name.to_string()).collect();
            let command = self.command_for(&id);
            self.entries.push(Entry {
                is_dismissed: incident.undone == Undone::Yes && plans.is_dismissed(&id),
                incident,
                history,
                left_out,
                author: None,
                deadline,
                command,
            });
        }
        Ok(())
    }

    /// Without `-start`, adds the open incidents before the range for which a pump has a saved
    /// copy.
    pub async fn add_earlier_drops(&mut self, cluster: &mut Cluster, context: &Context) {
        if cluster.settings.range.bounds.after != CommitTs::ZERO
            || self.is_of_a_text
            || self.copies.all.is_empty()
        {
            return;
        }
        // The account may not yet have the privilege to read the marker rows.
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
            settings.has_selection = false;
            settings.shown_groups = None;
            settings.command += &format!(" -start {}", period.after.ts().next());
            let asked = std::mem::replace(&mut cluster.settings, settings);
            let earlier = Listing::search(cluster, context).await;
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

    /// Looks up in TiDB's slow log who ran the open incidents.
    pub async fn find_authors(&mut self, context: &Context) {
        for entry in self.entries.iter_mut().take(MAX_SHOWN).filter(|entry| entry.is_open()) {
            let first = entry.incident.members().next().unwrap_or_default();
            if let Authorship::Logged(statements) = who_ran(first, context).await {
                entry.author = statements.first().map(|one| {
                    format!("{}@{}: {}", one.user, one.host, without_secrets(&one.statement))
                });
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

    /// Whether the search range ends too early to be sure that it contains the end of an incident.
    pub(crate) fn may_lack_end_of(&self, incident: &Incident) -> bool {
        self.range.through.ts().minus_millis(MAX_PAUSE_MILLIS) < incident.range().through.ts()
    }

    /// Searches up to the present. If the incident has grown and now has a different ID, returns
    /// its new command, unless the user has already `decided` on all of its members.
    pub(crate) async fn command_for_grown_incident(
        cluster: &mut Cluster,
        id: &str,
        decided: &BTreeSet<RecordId>,
        context: &Context,
    ) -> Result<Option<String>> {
        cluster.settings.range.bounds.through = None;
        cluster.settings.condition = None;
        let listing = Listing::search_for(cluster, &[id.to_owned()], context).await?;
        let mut open =
            listing.entries.iter().filter(|entry| entry.is_open()).map(|entry| &entry.incident);
        // A migration that has continued may now be listed per database.
        let continues = |one: &Incident| {
            Some(one.first()) == Incident::first_in_id(id)
                || !one.ddls.is_empty() && one.members().any(|member| decided.contains(&member))
        };
        let grown = open.find(|one| {
            continues(one)
                && one.id() != id
                && !one.members().all(|member| decided.contains(&member))
        });
        Ok(grown.map(|one| listing.command_for(&one.id())))
    }

    /// The incidents, and then the groups.
    pub fn incidents(&self) -> impl Iterator<Item = &Incident> {
        self.shown().chain(&self.groups).map(|entry| &entry.incident)
    }

    /// Like [`Listing::incidents`], each with the title that the list gives it.
    pub fn titled_incidents(&self) -> impl Iterator<Item = (String, &Incident)> {
        self.shown().chain(&self.groups).map(|entry| (entry.title(), &entry.incident))
    }

    pub(crate) fn dismissed_ids(&self) -> Vec<String> {
        self.entries
            .iter()
            .filter(|entry| entry.is_dismissed)
            .map(|entry| entry.incident.id())
            .collect()
    }

    /// Notes on what may be missing from the list.
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    /// The range that was searched.
    pub fn range(&self) -> Range {
        self.range
    }

    pub(crate) fn command_for(&self, ids: &str) -> String {
        format!("{} -incident {ids}", self.command)
    }

    /// The entries to show. Single changes and runs have separate limits, so neither crowds out the
    /// other.
    fn shown(&self) -> impl Iterator<Item = &Entry> {
        let mut single = 0;
        let mut others = 0;
        self.entries.iter().filter(move |entry| {
            let seen =
                if entry.incident.run.records.len() == 1 { &mut single } else { &mut others };
            *seen += 1;
            *seen <= MAX_SHOWN || self.is_of_a_text
        })
    }

    fn range_text(&self) -> String {
        format!(
            "from {} to {}",
            local_time(self.range.after.ts().next()),
            local_time(self.range.through.ts())
        )
    }

    /// The report for scripts, which includes all incidents.
    pub fn to_json(&self) -> Value {
        let objects =
            |entries: &[Entry]| Vec::from_iter(entries.iter().map(|one| one.to_json(&self.masks)));
        json!({
            "after": self.range.after.to_string(),
            "through": self.range.through.to_string(),
            "notes": self.notes,
            "incidents": objects(&self.entries),
            "groups": objects(&self.groups),
            "unlisted_transactions": self.unlisted_transactions,
        })
    }
}

fn note_on_gap(SourceGap { holder, gap }: &SourceGap) -> String {
    let [after, through] = [gap.range.after, gap.range.through].map(|at| local_time(at.ts()));
    format!("Not searched from {after} to {through}, in {holder}: {}", gap.reason)
}

/// The JSON field `history` has this text, so it stays as released.
fn history_line(state: &RescueState) -> String {
    format!(
        "a rescue of it {}",
        if *state == RescueState::Reverted { "was taken back" } else { "has run" }
    )
}

impl fmt::Display for Listing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.shown().try_for_each(|entry| entry.write(f, false, &self.masks))?;
        if let more @ 1.. = self.entries.len() - self.shown().count() {
            writeln!(f, "{more} more are not shown. Give -stop, -table or -format json.")?;
        }
        if !self.groups.is_empty() {
            writeln!(f, "The other transactions, with the likeliest mistakes first:\n")?;
        }

        self.groups.iter().try_for_each(|entry| entry.write(f, true, &self.masks))?;
        self.notes.iter().try_for_each(|note| writeln!(f, "{note}"))?;
        let mut range = self.range_text();
        if self.entries.iter().any(|entry| entry.incident.first() <= self.range.after) {
            range += ", or earlier";
        }
        match self.entries.iter().filter(|entry| entry.is_open()).count() {
            0 if self.is_of_a_text => write!(
                f,
                "No open change with this text {range}. An earlier -start searches further back. \
                 Masked columns and the rows of a DROP or a TRUNCATE are not searched."
            ),
            open if self.is_of_a_text => write!(
                f,
                "{} with this text {range}, newest first. Each command shows its plan and asks \
                 for confirmation.",
                counted(open, "change")
            ),
            0 if self.groups.iter().any(Entry::is_open) => write!(
                f,
                "No open incident {range} stands out, but you can rescue any of these groups."
            ),
            0 => write!(f, "No open incident {range}. An earlier -start searches further back."),
            open => write!(
                f,
                "{} {range}. Each command shows its plan and asks for \
                 confirmation. Run them in any order, or join their IDs with commas. -db and -table \
                 select a part.",
                counted(open, "open incident")
            ),
        }
    }
}
