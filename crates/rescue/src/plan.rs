//! What a rescue does about one incident, and the settings of its undos.

use std::path::PathBuf;

use anyhow::{Result, bail, ensure};
use binlog_accidents::damage::damaged_tables;
use binlog_accidents::incidents::{Effect, HarmfulDdl, History, Incident, PastUndo, Run, Verb};
use binlog_catalog::internals::{QualifiedName, REPARO_SCHEMA, SqlName as _};
use binlog_catalog::{TableFilter, TableRef};
use binlog_database::Grants;
use binlog_task::selection::transaction_id::TransactionId;
use binlog_task::{Context, RescueRules};
use binlog_types::{CommitTs, Range, RecordId};
use binlog_undo::UndoSettings;
use binlog_undo_ddl::parts;

use crate::cluster::Cluster;
use crate::listing::Listing;
use crate::narrowing::{self, Choice};
use crate::past;

/// The selected part of an incident.
#[derive(Debug)]
pub struct Plan {
    pub(crate) incident: Incident,
    /// These three describe the whole incident.
    pub(crate) id: String,
    pub(crate) first: CommitTs,
    pub(crate) may_have_grown: bool,
    /// Whether `-where` has chosen the transactions, and not the rows of an incident.
    pub(crate) is_chosen: bool,
    /// The command that runs this plan, without `-yes`.
    pub command: String,
    /// Describes what `-table` and `-where` select. `None`: the whole incident.
    pub(crate) part: Option<String>,
    chosen: Option<Choice>,
}

/// One call of an undo.
pub(crate) struct Undo {
    pub(crate) settings: UndoSettings,
    pub(crate) context: Context,
}

impl Plan {
    /// Selects an incident, and checks the user's flags. Changes nothing.
    ///
    /// # Errors
    /// If `listing` lacks the incident, or if the flags do not fit it.
    pub async fn new(
        cluster: &mut Cluster,
        listing: &Listing,
        id: &str,
        context: &Context,
    ) -> Result<Self> {
        let incident = listing.find(id)?.clone();
        let is_chosen = incident.run.choice.is_some();
        let mut plan = Plan {
            is_chosen,
            id: incident.id(),
            first: incident.first(),
            // Later transactions of the same kind may well be right.
            may_have_grown: !is_chosen && listing.may_lack_end_of(&incident),
            command: listing.command_for(&incident),
            incident,
            part: None,
            chosen: None,
        };
        ensure!(
            !cluster.session.is_sqlite() || plan.only_deletes(cluster),
            "in SQLite, a rescue brings back only deleted rows, and all of an incident. Nothing \
             was changed"
        );
        plan.check_answers(cluster)?;
        if !is_chosen {
            Box::pin(plan.narrow(cluster, context)).await?;
        }

        Ok(plan)
    }

    /// The smallest range with all selected members.
    pub fn range(&self) -> Range {
        self.incident.range()
    }

    /// What the user must know about the selected part.
    pub(crate) fn notes(&self) -> &[String] {
        self.chosen.as_ref().map_or(&[], |chosen| &chosen.notes)
    }

    fn only_deletes(&self, cluster: &Cluster) -> bool {
        let selected = &cluster.settings.range.tables;
        let is_selected_delete = |Effect { verb, table, .. }: &Effect| {
            *verb == Verb::Delete && selected.allows(&table.database, &table.table)
        };
        self.incident.ddls.is_empty()
            && cluster.settings.condition.is_none()
            && self.incident.run.rows.keys().all(is_selected_delete)
    }

    fn check_answers(&self, cluster: &Cluster) -> Result<()> {
        let selected = &cluster.settings.range.tables;
        let effects = self.incident.run.rows.keys().filter(|Effect { table, .. }| {
            self.is_chosen || selected.allows(&table.database, &table.table)
        });
        let columns = effects.flat_map(|effect| {
            effect.columns.iter().map(|column| format!("{}.{column}", effect.table))
        });
        for name in &cluster.settings.counters {
            ensure!(
                columns.clone().any(|column| column.is_same_name(name)),
                "-counters {name}: the incident has updated no such DB.TABLE.COLUMN, or -table \
                 leaves it out"
            );
        }
        for name in &cluster.settings.keep_newer {
            ensure!(
                columns.clone().any(|column| column.is_same_name(name))
                    || self.lost_columns(selected).iter().any(|column| column.is_same_name(name)),
                "-keep-newer {name}: the incident has changed no such DB.TABLE.COLUMN"
            );
            ensure!(
                !cluster.settings.counters.iter().any(|counter| counter.is_same_name(name)),
                "-counters and -keep-newer both name {name}: choose one"
            );
        }
        for name in &cluster.settings.new_ids {
            ensure!(
                self.may_give_new_ids(name),
                "-new-ids {name}: the incident has emptied no such DB.TABLE, has loaded rows \
                 into it, or has harmed its children, too"
            );
        }
        Ok(())
    }

    /// The columns that the incident has dropped or narrowed, as `DB.TABLE.COLUMN`.
    fn lost_columns(&self, selected: &TableFilter) -> Vec<String> {
        let mut names = Vec::new();
        for lost in self.incident.ddls.iter().flat_map(|one| damaged_tables(&one.ddl, selected)) {
            let table = QualifiedName::of(&lost.before);
            names.extend(lost.damage.columns().iter().map(|old| format!("{table}.{}", old.name)));
        }
        names
    }

    /// A loaded row with the same id is the same row. And children that return need the old ids.
    pub(crate) fn may_give_new_ids(&self, name: &str) -> bool {
        let ddls = self.incident.ddls.iter();
        let mut emptied = ddls
            .clone()
            .filter(|harmful| harmful.load.records.is_empty())
            .flat_map(|harmful| &harmful.tables);
        let mut parents =
            ddls.flat_map(|harmful| &harmful.tables).flat_map(|child| parts::parents(&child.table));
        emptied.any(|table| has_name(table, name))
            && !parents.any(|parent| parent.is_same_name(name))
    }

    async fn narrow(&mut self, cluster: &mut Cluster, context: &Context) -> Result<()> {
        let selected = cluster.settings.range.tables.clone();
        let is_selected = |name: &QualifiedName| selected.allows(&name.database, &name.table);
        let tables = self.incident.tables();
        let condition =
            cluster.settings.condition.as_ref().map(|one| format!(" where {}", one.text()));
        if condition.is_none() && tables.iter().all(is_selected) {
            return Ok(());
        }
        ensure!(
            condition.is_none() || self.incident.ddls.is_empty(),
            "-where cannot choose among the rows of a DDL. `reparo restore -live` copies the \
             old table"
        );
        let names =
            Vec::from_iter(tables.iter().filter(|name| is_selected(name)).map(ToString::to_string));
        self.part = Some(names.join(",") + &condition.unwrap_or_default());
        if self.incident.ddls.is_empty() {
            let range = cluster.range(self.incident.range(), filter_of(tables)?);
            let chosen = narrowing::choose(cluster, &self.incident.run, &range, context).await?;
            self.chosen = Some(chosen);
        }
        for harmful in &mut self.incident.ddls {
            harmful.tables.retain(|table| is_selected(&QualifiedName::of(table)));
            harmful.lost_parts.retain(|part| is_selected(&QualifiedName::of(&part.table)));
            ensure!(
                harmful.tables.is_empty()
                    || harmful.load.rows.keys().all(|effect| is_selected(&effect.table)),
                "-table cannot divide a database that was dropped and loaded again"
            );
        }
        self.incident.ddls.retain(|harmful| !harmful.tables.is_empty());
        Ok(())
    }

    /// Checks that the account may run the plan.
    ///
    /// # Errors
    /// With the missing grants.
    pub async fn check_grants(&self, cluster: &mut Cluster) -> Result<()> {
        const ROWS: [&str; 4] = ["SELECT", "INSERT", "UPDATE", "DELETE"];
        let mut grants = Grants::of(&mut cluster.session).await?;
        grants.require(&[&ROWS[..], &["CREATE", "DROP"]].concat(), REPARO_SCHEMA, None);
        for name in self.incident.tables() {
            if self.incident.ddls.is_empty() {
                grants.require(&ROWS, &name.database, Some(&name.table));
                continue;
            }
            grants.require(
                &[&ROWS[..], &["CREATE", "DROP", "ALTER", "INDEX", "REFERENCES"]].concat(),
                &name.database,
                None,
            );
            grants.require(&["SELECT"], "mysql", Some("tidb_ddl_job"));
        }
        if self.incident.ddls.iter().any(|harmful| harmful.sets_ttl)
            && crate::ttl::has_job_history(cluster).await
        {
            grants.require(&["SELECT"], "mysql", Some("tidb_ttl_job_history"));
        }
        let missing = grants.missing();
        ensure!(
            missing.is_empty(),
            "the account lacks privileges, so nothing was changed. Run:\n{}",
            missing.join("\n")
        );
        Ok(())
    }

    /// The undo of the incident's own run, of a load, or of the deletes of a TTL. It sees all that
    /// has committed so far.
    pub(crate) async fn undo_of_run(
        &self,
        cluster: &mut Cluster,
        run: &Run,
        context: &Context,
    ) -> Result<Undo> {
        let tables = run.rows.keys().map(|effect| effect.table.clone());
        let mut settings = undo_settings(cluster, &run.records, filter_of(tables)?);
        settings.conflicts_through = Some(cluster.now().await?);
        settings.selection_text += run.choice.as_deref().unwrap_or_default();
        if self.incident.ddls.iter().any(|harmful| harmful.load.records == run.records) {
            return Ok(Undo { settings, context: context.for_rescue(RescueRules::default()) });
        }
        let past = past::read(&mut cluster.session).await?;
        let history = past.of(&self.id, &self.incident);
        // No undo runs twice, so this must be another one.
        if let Some(reversal) = history.last_reversal() {
            settings.selection_text += &format!("{}{}", PastUndo::SINCE, reversal.id);
        }
        if let Some((part, chosen)) = self.part.as_ref().zip(self.chosen.as_ref()) {
            settings.selection_text += &format!("{}{part}", PastUndo::ONLY);
            // An undo refuses a transaction of which it selects nothing.
            settings.transactions =
                chosen.records.iter().copied().map(TransactionId::Both).collect();
        }
        let related = past.related_to(&self.incident, run);
        let rules = RescueRules {
            chosen: self.chosen.as_ref().map(|chosen| chosen.changes.clone()),
            reversals: related.reversals(),
            other_rescues: related.rescues_besides(&settings.selection_text),
            ..RescueRules::default()
        };
        Ok(Undo { settings, context: context.for_rescue(rules) })
    }

    /// An undo that is only planned, to list what these transactions have changed.
    pub(crate) fn changes_of(
        &self,
        cluster: &Cluster,
        records: &[RecordId],
        context: &Context,
    ) -> Result<Undo> {
        let mut settings = undo_settings(cluster, records, filter_of(self.incident.tables())?);
        settings.conflicts_through = settings.range.bounds.through;
        Ok(Undo { settings, context: context.for_rescue(RescueRules::default()) })
    }
}

/// Refuses to delete a load again, because the old rows may be among its rows by now.
pub(crate) fn check_reversals(history: &History<'_>) -> Result<()> {
    let Some(command) = history.command_against_load() else { return Ok(()) };
    bail!(
        "somebody has taken a rescue of this incident back, so nothing was changed. First repeat \
         that rescue:\n    {command}"
    )
}

pub(crate) fn undo_of_ddl(
    cluster: &Cluster,
    harmful: &HarmfulDdl,
    context: &Context,
) -> Result<Undo> {
    let record = RecordId { commit_ts: harmful.ddl.commit_ts, start_ts: harmful.ddl.start_ts };
    let mut settings =
        undo_settings(cluster, &[record], filter_of(harmful.tables.iter().map(QualifiedName::of))?);
    settings.transactions = vec![TransactionId::Either(record.commit_ts.raw())];
    let rules = RescueRules {
        new_ids: cluster.settings.new_ids.clone(),
        keep_newer: cluster.settings.keep_newer.clone(),
        ..RescueRules::default()
    };
    Ok(Undo { settings, context: context.for_rescue(rules) })
}

fn has_name(table: &TableRef, name: &str) -> bool {
    QualifiedName::of(table).to_string().is_same_name(name)
}

pub(crate) fn filter_of(tables: impl IntoIterator<Item = QualifiedName>) -> Result<TableFilter> {
    let patterns: Vec<_> = tables.into_iter().flat_map(|name| name.lists().do_tables).collect();
    Ok(TableFilter::new(&[], &patterns, &[], &[])?)
}

/// `records` must be in order, and not empty.
fn undo_settings(cluster: &Cluster, records: &[RecordId], tables: TableFilter) -> UndoSettings {
    let range = Range {
        after: records[0].commit_ts.ts().prev().into(),
        through: records[records.len() - 1].commit_ts,
    };
    UndoSettings {
        range: cluster.range(range, tables),
        transactions: records.iter().copied().map(TransactionId::Both).collect(),
        condition: None,
        database: Some(cluster.settings.live.clone()),
        script_path: PathBuf::new(),
        dry_run: false,
        overwrite_conflicts: false,
        skip_conflicts: true,
        conflicts_through: None,
        batch_rows: Some(cluster.settings.batch_rows),
        restart: false,
        undo_id: None,
        // The database stores this text to recognise the undo, so its format must not change.
        selection_text: format!(
            "after {}, through {}, a rescue of {} transactions",
            range.after,
            range.through,
            records.len()
        ),
        memory: cluster.settings.memory.clone(),
    }
}
