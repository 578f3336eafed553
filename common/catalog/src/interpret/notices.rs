//! Collects [`Remarks`], the information that the interpreter reports in addition to events, such
//! as suspect tables (*doubts*) and the values of sequences. They come from DDLs and from
//! *notices*: records in which a pump in capture mode reports changes that no row carries.

use binlog_types::{CommitTs, Doubt, DoubtCause, JobId, TableId};

use crate::history::ttl::has_ttl;
use crate::interpret::Interpreter;
use crate::interpret::remarks::{Remarks, SequenceValue, doubt_about};
use crate::meta::{Job, Notice, is_being_imported, job_type};
use crate::names::SqlName as _;
use crate::{SchemaChange, TableKind, TableRef};

const IMPORTED: &str = "the source has imported rows as files, which no binlog has";

impl Interpreter {
    /// Returns the remarks about the selected tables since the last call.
    pub fn take_remarks(&mut self) -> Remarks {
        self.doubts_before_ddl = 0;
        std::mem::take(&mut self.remarks)
    }

    /// Adds to the remarks the selected tables that have newly acquired a TTL. This is not needed
    /// in capture mode.
    #[doc(hidden)]
    pub fn remark_on_ttls(&mut self) {
        let version = self.state.as_ref().map(|state| state.version);
        if std::mem::replace(&mut self.ttls_checked_at, version) == version {
            return;
        }
        let new: Vec<TableId> =
            self.history.once_had_ttl().filter(|id| !self.remarked_ttls.contains(id)).collect();
        for id in new {
            if let Some(table) = self.selected_table(id.0)
                && has_ttl(&table.table.json)
            {
                self.remarked_ttls.insert(id);
                self.remarks.tables_with_ttl.push(table);
            }
        }
    }

    /// Whether the table filter selects a table.
    pub fn selects(&mut self, table: &TableRef) -> bool {
        self.selection.includes(table)
    }

    /// Flags a table as suspect, unless the flag duplicates a recent one. Duplicates would
    /// accumulate if the caller never takes the remarks.
    pub(super) fn add_doubt(&mut self, doubt: Doubt) {
        const RECENT: usize = 8;
        let is_same = |known: &Doubt| {
            known.cause == doubt.cause
                && known.after_job == doubt.after_job
                && (&known.database, &known.table) == (&doubt.database, &doubt.table)
        };
        // Compare only with flags since the last DDL, which may have given the name to another
        // table.
        let since_ddl = self.remarks.doubts.get(self.doubts_before_ddl..).unwrap_or_default();
        if !since_ddl.iter().rev().take(RECENT).any(is_same) {
            self.remarks.doubts.push(doubt);
        }
    }

    /// Records what a sink needs to know about a DDL, but cannot learn from its filtered changes.
    pub(super) fn remark_on_ddl(
        &mut self,
        job: &Job,
        changes: &[SchemaChange],
        commit_ts: CommitTs,
    ) {
        if self.early.after.is_some_and(|after| (1..=after.raw()).contains(&job.run_start_ts)) {
            self.remarks.jobs_across_start.push(JobId(job.id));
        }
        for change in changes {
            if let SchemaChange::RenameTable { before, after } = change
                && before.table.kind == TableKind::Table
                && !self.early.is_skipping
                && self.selection.includes_name(&before.schema, &before.table.name)
                && !self.selection.includes_name(&after.schema, &after.table.name)
            {
                let reason = "the source has renamed it to a name that the filter excludes. Drop \
                              it in the downstream, and run `binlogctl trust`";
                // Date the flag just before the DDL, which may give the name to another table.
                let since = commit_ts.ts().prev().into();
                let doubt = doubt_about(before, since, DoubtCause::Outdated, reason);
                self.remarks.replica_doubts.push(doubt);
            }
        }
    }

    fn selected_table(&mut self, id: i64) -> Option<TableRef> {
        self.state.as_ref()?.table(TableId(id)).filter(|table| self.selection.includes(table))
    }

    pub(super) fn read_notice(&mut self, notice: Notice, commit_ts: CommitTs) {
        for id in notice.imported_tables {
            let Some(table) = self.selected_table(id) else { continue };
            self.add_doubt(doubt_about(&table, commit_ts, DoubtCause::Import, IMPORTED));
        }
        // Ignore IDs that once existed: a transaction may still commit after its table or partition
        // was dropped.
        for id in notice.unknown_tables {
            if self.omitted.has_table(id) || self.history.knows_table_or_partition(id) {
                continue;
            }
            let reason =
                format!("the capture got rows of the table id {id}, which no DDL has created");
            self.add_doubt(Doubt::about_all(commit_ts, DoubtCause::Import, reason));
        }
        for (id, value) in notice.sequences {
            let Some(sequence) = self.selected_table(id) else { continue };
            self.set_sequence(SequenceValue { sequence, value, commit_ts });
        }
    }

    /// Handles the binlog `SELECT SETVAL(database.name, value)`.
    pub(super) fn read_setval(&mut self, query: &str, commit_ts: CommitTs) {
        let Some((database, name, value)) = crate::ddl_text::parse_setval(query) else { return };
        let named = self.state.iter().flat_map(|state| state.tables_named(&name));
        let mut sequences = named.filter(|table| table.table.kind == TableKind::Sequence);
        let sequence = sequences.find(|table| table.schema.is_same_name(&database));
        drop(sequences);
        if let Some(sequence) = sequence.filter(|sequence| self.selection.includes(sequence)) {
            self.set_sequence(SequenceValue { sequence, value, commit_ts });
        }
    }

    fn set_sequence(&mut self, new: SequenceValue) {
        self.remarks.sequences.retain(|old| old.sequence.table.id != new.sequence.table.id);
        self.remarks.sequences.push(new);
    }

    /// Flags as suspect each selected table that the job describes and has not dropped.
    pub(super) fn add_doubts_for_job(
        &mut self,
        job: &Job,
        commit_ts: CommitTs,
        cause: DoubtCause,
        reason: &str,
    ) {
        for id in job.remaining_tables() {
            let Some(table) =
                self.selected_table(id.0).filter(|t| t.table.kind == TableKind::Table)
            else {
                continue;
            };
            self.add_doubt(doubt_about(&table, commit_ts, cause, reason));
        }
    }

    /// Flags as suspect the tables that a job prepares for an import, whose rows bypass the binlog.
    pub(super) fn add_import_doubts(&mut self, job: &Job, query: &str, commit_ts: CommitTs) {
        // A restore creates its tables first, normally within this time. A slower restore is
        // covered by the pumps' list of imports.
        const CREATION_MILLIS: u64 = 3_600_000;
        let started_after = commit_ts.ts().minus_millis(CREATION_MILLIS);
        let is_restored = [query, &job.query]
            .iter()
            .any(|text| self.history.is_created_by_restore(job, text, started_after));
        let is_importing =
            |id| self.history.table_at(id, job.version).is_some_and(|t| is_being_imported(&t.json));
        let reason = match job.job_type {
            _ if is_restored => "BR has restored the table upstream, and no binlog has its rows",
            job_type::ALTER_TABLE_MODE if job.remaining_tables().any(is_importing) => IMPORTED,
            _ => return,
        };
        self.add_doubts_for_job(job, commit_ts, DoubtCause::Import, reason);
    }

    /// Flags the table of a `REFRESH_META` job as suspect. BR runs such a job after it has written
    /// a table into TiKV without a DDL.
    pub(super) fn add_refresh_doubt(&mut self, job: &Job, commit_ts: CommitTs) {
        let own = (job.schema_name.clone(), job.table_name.clone());
        let (database, table) = job.involved_names.first().cloned().unwrap_or(own);
        let reason = "BR has restored the table from a log backup, and no binlog has its rows";
        if database.is_empty() {
            self.add_doubt(Doubt::about_all(commit_ts, DoubtCause::Import, reason));
        } else if !matches!(table.as_str(), "" | Doubt::ANY)
            && self.selection.includes_name(&database, &table)
        {
            self.add_doubt(Doubt::new((&database, &table), commit_ts, DoubtCause::Import, reason));
        }
    }
}
