//! Fills the side tables from the copies that pumps have saved. These copies already include what
//! was committed during the DDL.

use std::collections::HashMap;

use binlog_catalog::row::StoredRows;
use binlog_catalog::{ChangeKind, Column, Row};
use binlog_cli::Progress;
use binlog_error::Error;
use binlog_range::CheckedRange;
use binlog_range::saved::{FoundCopy, SavedCopies};
use binlog_saved_copies::{State, rows_of};
use binlog_types::{CommitTs, Range, TableId};

use super::fill::{self, SideWriter, inexact};
use super::job_steps::changes_of;
use super::last_writes::{settings_of, transactions};
use super::replay::Replay;
use crate::binlogs::Binlogs;
use crate::described::describe;
use crate::run::{Run, TableUndo};

/// The saved copies for one DDL. If the tables are split across pumps, each pump has only some
/// tables of a dropped database.
#[derive(Default)]
pub(crate) struct SavedSource {
    tables: HashMap<TableId, SavedTable>,
    /// Why other copies cannot be used.
    pub(super) problems: Vec<String>,
    /// Whether a later run may find a usable copy.
    pub(super) may_improve: bool,
}

struct SavedTable {
    copy: FoundCopy,
    pages: std::ops::RangeInclusive<u64>,
    rows: u64,
    next_id: u64,
}

impl SavedSource {
    /// Finds the copies of the DDL, and checks all their pages.
    pub(super) async fn open(run: &mut Run<'_>, tables: &[&TableUndo]) -> Result<Self, Error> {
        let checked = CheckedRange::open(&settings_of(run, tables, run.report.range)?).await?;
        let copies = SavedCopies::of(&checked.feed).await;
        let mut source =
            SavedSource { problems: copies.problems.clone(), ..SavedSource::default() };
        source.may_improve = !copies.problems.is_empty();
        for copy in copies.of_job(run.ddl.job_id) {
            if source.lacks(tables).is_none() {
                break;
            }
            source.may_improve |= matches!(copy.header.state(), State::Copying | State::Complete);
            if !copy.is_complete() {
                source.problems.push(copy.describe());
                continue;
            }
            match tables_in(copy).await {
                Ok(found) => {
                    source.tables.extend(found);
                    run.report.say(copy.describe());
                }
                Err(error) => {
                    source.problems.push(format!("{} cannot be used: {error}", copy.name()))
                }
            }
        }
        if let Some(table) = source.lacks(tables).filter(|_| !source.is_empty()) {
            source
                .problems
                .push(format!("no saved copy has {}, which -table can leave out", table.name()));
        }
        Ok(source)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }

    /// Returns a table whose values are not in any copy.
    pub(super) fn lacks<'a>(&self, tables: &[&'a TableUndo]) -> Option<&'a TableUndo> {
        let has = |table: &TableUndo| {
            let Some(saved) = self.tables.get(&table.before.table.id) else { return false };
            table.saved_columns().iter().all(|old| saved.has(old) || table.can_do_without(old))
        };
        tables.iter().copied().find(|table| table.has_side_table() && !has(table))
    }

    pub(super) fn count(&self, table: &TableUndo) -> Option<u64> {
        self.tables.get(&table.before.table.id).map(|saved| saved.rows)
    }

    /// Returns false if no copy has all saved columns.
    pub(super) async fn read(
        &self,
        table: &TableUndo,
        mut each: impl FnMut(Row) -> Result<(), Error>,
    ) -> Result<bool, Error> {
        let columns: Vec<Column> = table.saved_columns().into_iter().cloned().collect();
        let saved = self.tables.get(&table.before.table.id);
        let Some(saved) = saved.filter(|saved| columns.iter().all(|old| saved.has(old))) else {
            return Ok(false);
        };
        for page in saved.pages.clone() {
            saved.read(page, table, &columns).await?.into_iter().try_for_each(&mut each)?;
        }
        Ok(true)
    }

    pub(super) async fn copy(
        self,
        run: &mut Run<'_>,
        tables: Vec<&mut TableUndo>,
    ) -> Result<(), Error> {
        for table in tables {
            let saved = self.tables.get(&table.before.table.id);
            let described = describe(&table.before, saved.map_or(0, |saved| saved.next_id));
            table.entry.definition = described.statement;
            let mut moment = run.ddl.commit_ts;
            if let Some(saved) = saved {
                table.leave_narrow(|old| !saved.has(old));
                if table.widens() && !table.dropped_columns().is_empty() {
                    run.report.warn(format!(
                        "ASSUMED: no transaction on {} was open during the DDL. The copy is \
                         missing what such a transaction wrote into the dropped columns",
                        table.name()
                    ));
                }
                moment = CommitTs::new(saved.copy.header.snapshot_ts);
                saved.fill(run, table).await?;
                let hidden =
                    Range { after: CommitTs::new(saved.copy.header.visible_ts), through: moment };
                keep_defaults(run, table, hidden).await?;
            }
            fill::finish(run, table, moment).await?;
        }
        Ok(())
    }
}

/// Returns the tables that the copy contains in full.
async fn tables_in(copy: &FoundCopy) -> anyhow::Result<HashMap<TableId, SavedTable>> {
    let mut tables = HashMap::new();
    let mut progress = Progress::start(0, copy.header.pages);
    let mut first = 0;
    let mut rows = 0;
    let mut all_rows = 0;
    let mut table_id = None;
    for number in 0..copy.header.pages {
        let page = copy.page(number).await?;
        if table_id.replace(page.table_id) != Some(page.table_id) {
            first = number;
            rows = 0;
        }
        rows += page.row_count;
        all_rows += page.row_count;
        if page.ends_table {
            let saved = SavedTable {
                copy: copy.clone(),
                pages: first..=number,
                rows,
                next_id: page.next_id,
            };
            tables.insert(TableId(page.table_id), saved);
        }
        let text = || format!("{all_rows} rows of {} are checked", copy.name());
        if let Some(time_left) = progress.update(number, text) {
            tracing::info!("{}{time_left}", text());
        }
    }
    anyhow::ensure!(all_rows == copy.header.rows, "it has {all_rows} of {} rows", copy.header.rows);
    Ok(tables)
}

impl SavedTable {
    fn has(&self, column: &Column) -> bool {
        let ids = &self.copy.header.columns;
        ids.is_empty() || ids.contains(&column.id)
    }

    async fn fill(&self, run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
        let columns: Vec<Column> = table.saved_columns().into_iter().cloned().collect();
        fill::create_side_table(run, table, &columns, false).await?;
        let mut writer = SideWriter::new(table, columns.clone(), Progress::start(0, self.rows));
        for number in self.pages.clone() {
            for row in self.read(number, table, &columns).await? {
                writer.add(run, table, row).await?;
            }
        }
        writer.flush(run, table).await
    }

    async fn read(
        &self,
        page: u64,
        table: &TableUndo,
        columns: &[Column],
    ) -> Result<Vec<Row>, Error> {
        let rows = self.decode(page, table, columns).await;
        rows.map_err(|error| inexact(table, format!("{}: {error:#}", self.copy.name())))
    }

    async fn decode(
        &self,
        page: u64,
        table: &TableUndo,
        columns: &[Column],
    ) -> anyhow::Result<Vec<Row>> {
        let ids = Vec::from_iter(columns.iter().map(|column| column.id));
        let mut decoder = StoredRows::new(&table.before.table, &ids)?;
        let mut rows = Vec::new();
        for stored in rows_of(&self.copy.page(page).await?)? {
            let mut whole = decoder.decode(&stored.handle, &stored.value)?;
            let row = Row::from_iter(columns.iter().map(|column| whole[column.offset].take()));
            anyhow::ensure!(row.iter().all(Option::is_some), "a row is missing a value");
            rows.push(row);
        }
        Ok(rows)
    }
}

/// A row that was inserted while its column was `hidden` has NULL in the copy. It must get the
/// default instead, like all later rows.
async fn keep_defaults(
    run: &mut Run<'_>,
    table: &mut TableUndo,
    hidden: Range,
) -> Result<(), Error> {
    if table.damage.columns().is_empty() || table.lineage.key.is_empty() || hidden.is_empty() {
        return Ok(());
    }
    let mut binlogs = Binlogs::open(&settings_of(run, &[table], hidden)?).await?;
    let mut replay = Replay::new(&mut run.server, table, hidden.after);
    // Its inserts may be old rows with new keys.
    let mut last_deleter = None;
    while let Some(batch) = binlogs.next().await? {
        replay.table.entry.begin(replay.server).await?;
        for txn in transactions(&batch.events)
            .into_iter()
            .filter(|txn| txn.start_ts.ts() > hidden.after.ts())
        {
            for change in changes_of(txn, replay.table) {
                match &change.kind {
                    ChangeKind::Delete(_) => last_deleter = Some(txn.start_ts),
                    ChangeKind::Insert(row) if last_deleter != Some(txn.start_ts) => {
                        replay.mark_unseen(change, row).await?
                    }
                    _ => {}
                }
            }
        }
        replay.table.entry.commit(replay.server).await?;
    }
    Ok(())
}
