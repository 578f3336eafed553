//! The state that all steps of a DDL undo (`reparo undo -with-ddl`) share. A *side table* is the
//! staging table that holds the old rows until they are restored.

use std::collections::BTreeSet;

use binlog_anomaly::damage::{Damage, DamagedTable, damaged_tables};
use binlog_anomaly::narrows;
use binlog_catalog::ddl::{Statement, StatementEffect};
use binlog_catalog::meta::job_type;
use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::marker;
use binlog_catalog::{Column, Ddl, Event, TableFilter, TableRef};
use binlog_cli::text::counted;
use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_hints::flashback::full_name;
use binlog_range::RangeSettings;
use binlog_runner::Context;
use binlog_selection::request::undo_options::UndoOptions;
use binlog_types::{CommitTs, local_time};
use binlog_undo::UndoSettings;

use super::binlogs::{Binlogs, StoppedPump, range_of};
use super::definition::Definition;
use super::journal::{Entry, Stage};
use super::lineage::Lineage;
use super::report::DdlUndoReport;
use super::rescue_step::RescueStep;
use super::search::FoundDdl;
use super::server::{Server, quoted};
use super::side_table::SideTable;

pub(crate) struct Run<'a> {
    pub(super) settings: &'a UndoSettings,
    pub(super) options: UndoOptions,
    pub(super) context: &'a Context,
    pub(super) rescue: Option<&'a RescueStep>,
    pub(super) server: Server,
    pub(super) ddl: Ddl,
    pub(super) report: DdlUndoReport,
    /// Set if the directory of a stopped pump ends before the present.
    pub(super) binlogs_end: Option<CommitTs>,
}

/// The undo of one table, view or sequence.
pub(crate) struct TableUndo {
    pub(super) before: TableRef,
    pub(super) damage: Damage,
    pub(super) lineage: Lineage,
    /// Its progress, as stored in the journal table.
    pub(super) entry: Entry,
    /// What this run could not restore, apart from individual rows.
    pub(super) problems: Vec<String>,
    /// Whether one of the problems keeps all rows in the side table.
    pub(super) is_blocked: bool,
}

impl TableUndo {
    pub(super) fn new(
        DamagedTable { before, damage }: DamagedTable,
        ddl: &Ddl,
        entry: Entry,
    ) -> Self {
        let lineage = Lineage::new(&before, ddl, damage.columns());
        let key = Vec::from_iter(lineage.key_columns().iter().map(|column| column.old.id));
        let mut table =
            TableUndo { before, damage, lineage, entry, problems: Vec::new(), is_blocked: false };
        table.leave_narrow(|old| key.contains(&old.id));
        table
    }

    pub(super) fn is_narrowed(&self, old: &Column) -> bool {
        self.lineage.narrowed.contains(old)
    }

    /// Whether this undo restores a narrowed column.
    pub(super) fn widens(&self) -> bool {
        self.damage.columns().iter().any(|old| self.is_narrowed(old))
    }

    pub(super) fn dropped_columns(&self) -> Vec<&Column> {
        self.damage.columns().iter().filter(|old| !self.is_narrowed(old)).collect()
    }

    /// Whether `old` may be omitted from the undo. A narrowed column that cannot be restored must
    /// not block the columns that the same ALTER dropped.
    pub(super) fn can_do_without(&self, old: &Column) -> bool {
        self.is_narrowed(old) && !self.dropped_columns().is_empty()
    }

    /// Removes such columns from the undo if they cannot be restored. The verdict lists them.
    pub(super) fn leave_narrow(&mut self, cannot_return: impl Fn(&Column) -> bool) {
        if let Damage::Columns(all) = &self.damage {
            let kept = all.iter().filter(|old| !(self.can_do_without(old) && cannot_return(old)));
            self.damage = Damage::Columns(kept.cloned().collect());
        }
    }

    /// Returns the current name, for display.
    pub(super) fn name(&self) -> String {
        full_name(&self.lineage.table.schema, &self.lineage.table.table.name)
    }

    pub(super) fn block(&mut self, why: String) {
        self.problems.push(why);
        self.is_blocked = true;
    }

    /// Whether the DDL has removed stored values.
    pub(super) fn has_side_table(&self) -> bool {
        self.damage.has_values(&self.before.table)
    }

    /// Returns the old columns that the side table has.
    pub(super) fn saved_columns(&self) -> Vec<&Column> {
        let dropped = self.damage.columns();
        let key = self.lineage.key_columns();
        let needs_all = dropped.is_empty() || key.is_empty();
        let is_saved = |column: &&Column| {
            needs_all || dropped.contains(column) || key.iter().any(|part| part.old == **column)
        };
        self.before.table.columns.iter().filter(|c| c.is_writable()).filter(is_saved).collect()
    }

    /// Reports the defaults that are missing from the saved definition because a backup did not
    /// include their sequence.
    pub(super) fn check_defaults(&mut self) -> Result<(), Error> {
        let columns = match &self.damage {
            Damage::Dropped => &self.before.table.columns,
            damage => damage.columns(),
        };
        for column in columns.iter().filter(|column| column.default_is_expr) {
            let definition = Definition::parse(&self.entry.definition)?;
            let line = definition.column(&column.name)?;
            if !line.contains(" DEFAULT ") || line.contains(" DEFAULT NULL") {
                self.problems.push(format!("the column {} is missing its default", column.name));
            }
        }
        Ok(())
    }
}

impl<'a> Run<'a> {
    pub(super) fn new(
        settings: &'a UndoSettings,
        options: UndoOptions,
        context: &'a Context,
        server: Server,
        found: FoundDdl,
    ) -> Self {
        let report = DdlUndoReport::new(&found.ddl, settings.dry_run);
        Run {
            settings,
            options,
            context,
            rescue: None,
            server,
            ddl: found.ddl,
            report,
            binlogs_end: None,
        }
    }

    /// Returns the tables that still need an undo. Changes nothing.
    pub(super) async fn open_tables(&mut self) -> Result<Vec<TableUndo>, Error> {
        let damaged = damaged_tables(&self.ddl, &self.settings.range.tables);
        if damaged.is_empty() {
            self.report.say("by the binlogs, the database had no selected table".to_owned());
        }
        self.note_other_tables();
        let mut tables = Vec::new();
        for one in damaged {
            let side = SideTable::beside(&one.before, self.ddl.commit_ts);
            let entry = Entry::open(&mut self.server, &self.ddl, one.before.table.id, side).await?;
            let mut table = TableUndo::new(one, &self.ddl, entry);
            table.lineage.adopts = self.rescue.is_some();
            tables.push(table);
        }
        for table in tables.extract_if(.., |table| table.entry.stage == Stage::Complete) {
            let name = table.name();
            self.report.say(match table.entry.unsettled_rows() {
                0 => format!("{name}: an earlier run has brought it back"),
                rows => format!("{name}: nothing to do, as the last {rows} old rows were removed"),
            });
        }
        self.catch_up(&mut tables).await?;
        let is_needless = |table: &mut TableUndo| {
            table.lineage.is_recovered && !table.lineage.is_dropped_later() && table.entry.is_new()
        };
        for table in tables.extract_if(.., is_needless) {
            self.report.say(format!("{}: RECOVER or FLASHBACK has brought it back", table.name()));
        }
        for table in &mut tables {
            self.place_side_table(table).await?;
        }
        Ok(tables)
    }

    /// An earlier run may have copied only the dropped columns, as 0.3.0 always does.
    async fn leave_uncopied_columns(&mut self, table: &mut TableUndo) -> Result<(), Error> {
        if !table.widens() {
            return Ok(());
        }
        if table.entry.stage < Stage::Copied {
            // Only the binlogs show which values are newer.
            table.leave_narrow(|_| self.binlogs_end.is_some());
            return Ok(());
        }
        let side = table.entry.side.describe(&mut self.server).await?;
        let lineage = table.lineage.clone();
        table.leave_narrow(|old| {
            let is_wide = lineage.column(&old.name).is_some_and(|c| !narrows(&old.ty, &c.now.ty));
            let is_back = side.columns.is_empty() && is_wide;
            !is_back && side.column(&old.name).is_none()
        });
        Ok(())
    }

    async fn place_side_table(&mut self, table: &mut TableUndo) -> Result<(), Error> {
        if !table.entry.is_new() {
            return Ok(());
        }
        let side = &mut table.entry.side;
        side.schema = table.lineage.table.schema.to_string();
        if side.exists(&mut self.server).await? {
            return Err(DdlUndoError::SideTableExists { table: side.to_string() }.into());
        }
        Ok(())
    }

    /// Counts the tables of the DDL that the user has not selected.
    pub(super) fn unselected_tables(&self) -> usize {
        let selected = damaged_tables(&self.ddl, &self.settings.range.tables);
        damaged_tables(&self.ddl, &TableFilter::default()).len() - selected.len()
    }

    fn note_other_tables(&mut self) {
        let others = self.unselected_tables();
        if others > 0 {
            self.report.say(format!("-table leaves out {} of this DDL", counted(others, "table")));
        }
        if self.ddl.job_type == job_type::MULTI_SCHEMA_CHANGE {
            let text = "only the dropped and narrowed columns and their indexes return: other \
                        parts of this ALTER stay in effect";
            self.report.say(text.to_owned());
        }
        let effects = Statement::parse(&self.ddl.query).effects();
        if effects.iter().filter(|effect| matches!(effect, StatementEffect::Drop(_))).count() > 1 {
            let text = "each table of this statement has a commit_ts of its own, and needs its own \
                        undo: see `reparo activity`";
            self.report.say(text.to_owned());
        }
    }

    /// Follows the tables through all DDLs up to now.
    pub(super) async fn catch_up(&mut self, tables: &mut [TableUndo]) -> Result<(), Error> {
        let Some(after) = tables.iter().map(|table| table.lineage.position).min() else {
            return Ok(());
        };
        let names: BTreeSet<QualifiedName> =
            tables.iter().flat_map(|table| table.lineage.names.clone()).collect();
        let now = self.server.now().await?;
        // Begin one tick earlier, so that the range is never empty.
        let mut range = range_of(&self.settings.range, &names, after.ts().prev().into(), now)?;
        if let Some(end) = self.early_end(&range).await? {
            range.bounds.through = Some(end);
        }
        let (mut binlogs, gap) = Binlogs::across_gaps(&range).await?;
        if let Some(gap) = gap {
            self.warn_once(format!(
                "ASSUMED: the missing binlogs have no DDL on these tables, and no change of a row \
                 with the key of an old one: {gap}"
            ));
            for table in tables.iter_mut() {
                table.lineage.lose_track("binlogs are missing, in which keys may have changed");
            }
        }
        while let Some(batch) = binlogs.next().await? {
            for event in &batch.events {
                if let Event::Ddl(ddl) = event {
                    tables.iter_mut().for_each(|table| table.lineage.add_ddl(ddl));
                }
            }
            for doubt in &batch.remarks.doubts {
                tables.iter_mut().for_each(|table| table.lineage.add_doubt(doubt));
            }
        }
        for table in tables {
            table.lineage.position = table.lineage.position.max(binlogs.checked.range.through);
            self.leave_uncopied_columns(table).await?;
            let lineage = &mut table.lineage;
            let is_live =
                |old: &Column| lineage.column(&old.name).is_some_and(|c| c.dropped_by.is_none());
            if self.binlogs_end.is_some() && table.damage.columns().iter().any(is_live) {
                lineage.lose_track("they might overwrite newer ones. Start the pump again");
            }
        }
        Ok(())
    }

    /// Returns where the binlogs end if a pump has stopped. The only pump with a saved copy may no
    /// longer be running.
    async fn early_end(&mut self, range: &RangeSettings) -> Result<Option<CommitTs>, Error> {
        if self.binlogs_end.is_none()
            && let Some(stopped) = StoppedPump::find(range).await?
        {
            let time = local_time(stopped.end.ts());
            let mut warning = format!("ASSUMED: the stopped pump has got no binlogs after {time}");
            if !stopped.is_replaced {
                self.binlogs_end = Some(stopped.end);
                warning = format!(
                    "ASSUMED: since the binlogs end at {time}, no DDL has changed these tables, \
                     and no row has got the key of an old one"
                );
            }
            self.warn_once(warning);
        }
        Ok(self.binlogs_end)
    }

    fn warn_once(&mut self, warning: String) {
        if !self.report.warnings.contains(&warning) {
            self.report.warn(warning);
        }
    }

    /// Alters the live table. Returns the server's message if it rejects the statement.
    pub(super) async fn alter(
        &mut self,
        table: &TableUndo,
        clause: &str,
    ) -> Result<Option<String>, Error> {
        let live = &table.lineage.table;
        let sql = format!("ALTER TABLE {} {} {clause}", quoted(live), marker(self.ddl.job_id));
        let refusal = self.server.try_ddl(&live.schema, &sql).await?;
        if refusal.is_none() {
            self.report.say(format!("{}: {clause}", table.name()));
        }
        Ok(refusal)
    }
}
