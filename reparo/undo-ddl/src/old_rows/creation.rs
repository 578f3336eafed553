//! Determines whether the binlogs reach back to the creation of the tables. If so, a DDL undo can
//! rebuild the removed rows from the binlogs alone, without a backup.

use std::collections::HashMap;

use binlog_catalog::meta::job_type;
use binlog_catalog::{Database, Ddl, Event, SchemaChange, TableRef};
use binlog_error::Error;
use binlog_range::{CheckedRange, Source};
use binlog_state_tables::own_tables::{UNDO, marker_row_upsert};
use binlog_types::{CommitTs, Range, TableId};

use super::last_writes::settings_of;
use crate::binlogs::Binlogs;
use crate::run::{Run, TableUndo};
use crate::server::failed;

/// The CREATE TABLE of the oldest table.
#[derive(Clone)]
pub(super) struct Creation {
    pub(super) commit_ts: CommitTs,
    table: TableRef,
}

impl Creation {
    /// Returns a database whose defaults make the same statements create the same tables.
    pub(super) fn database(&self, ddl: &Ddl) -> Database {
        if let Some(SchemaChange::DropDatabase { database, .. }) = ddl.changes.first() {
            return Database::clone(database);
        }
        let table = &self.table.table;
        Database {
            charset: table.charset.clone(),
            collate: table.collate.clone(),
            ..Database::default()
        }
    }
}

/// Returns `None` if a table with rows predates the binlogs, or a gap follows its creation.
pub(super) async fn find(run: &Run<'_>, tables: &[&TableUndo]) -> Result<Option<Creation>, Error> {
    if run.settings.range.source == Source::Tikv {
        return Ok(None);
    }
    let Some(creation) = search(run, tables).await? else { return Ok(None) };
    let since = Range { after: creation.commit_ts.ts().prev().into(), through: run.ddl.commit_ts };
    let checked = CheckedRange::open_with_gaps(&settings_of(run, tables, since)?).await?;
    Ok(checked.gaps.is_empty().then_some(creation))
}

async fn search(run: &Run<'_>, tables: &[&TableUndo]) -> Result<Option<Creation>, Error> {
    let range = Range { after: CommitTs::ZERO, through: run.ddl.commit_ts };
    let settings = settings_of(run, tables, range)?;
    let checked = CheckedRange::open_with_gaps(&settings).await?;
    let mut binlogs = Binlogs::from_range(checked, &settings.tables).await?;
    let with_rows = tables.iter().filter(|table| table.has_side_table());
    let wanted = Vec::from_iter(with_rows.map(|table| table.before.table.id));
    let mut created = HashMap::new();
    while let Some(batch) = binlogs.next().await? {
        for event in &batch.events {
            match event {
                Event::Ddl(ddl) => follow(ddl, &mut created),
                Event::Transaction(txn) => {
                    let mut written = txn.changes.iter().map(|change| change.table.table.id);
                    if written.any(|id| !created.contains_key(&id) && wanted.contains(&id)) {
                        return Ok(None);
                    }
                }
            }
        }
        if let Some(all) = wanted.iter().map(|id| created.get(id)).collect::<Option<Vec<_>>>() {
            return Ok(all.into_iter().min_by_key(|creation| creation.commit_ts).cloned());
        }
    }
    Ok(None)
}

fn follow(ddl: &Ddl, created: &mut HashMap<TableId, Creation>) {
    for change in &ddl.changes {
        match change {
            // Other jobs also look like a creation if the reader did not know the table before.
            SchemaChange::CreateTable(table) if job_type::creates(ddl.job_type) => {
                created.insert(
                    table.table.id,
                    Creation { commit_ts: ddl.commit_ts, table: table.clone() },
                );
            }
            SchemaChange::TruncateTable { before, after }
            | SchemaChange::AlterTable { before, after } => {
                let creation = created.get(&before.table.id).cloned();
                created.extend(creation.map(|creation| (after.table.id, creation)));
            }
            _ => {}
        }
    }
}

/// Warns the user about what may be missing from this source.
pub(super) fn note(run: &mut Run<'_>) {
    let text = "NOTE: the old rows are rebuilt from the binlogs since the CREATE TABLE. They do \
                not include any change by a physical import or by BR. Without capture, they also \
                omit those by a TTL, with sql_log_bin = 0, or through a TiDB that sent no binlogs";
    run.report.warn(text.to_owned());
}

fn mark_id(run: &Run<'_>) -> String {
    format!("rebuilt-{}", run.ddl.commit_ts)
}

/// Writes a marker row for [`repeat_note`], because the journal does not record the source.
pub(super) async fn remember(run: &mut Run<'_>) -> Result<(), Error> {
    let id = mark_id(run);
    let mark = marker_row_upsert(&run.server.session, &id, "ddl", &id, run.ddl.commit_ts);
    run.server.execute(&mark).await.map(drop)
}

/// Repeats the warning in a later run that finds the side tables already filled.
pub(super) async fn repeat_note(run: &mut Run<'_>) -> Result<(), Error> {
    let condition = format!("WHERE id = '{}'", mark_id(run));
    let marks = UNDO.select_column(&mut run.server.session, "id", &condition).await;
    if !marks.map_err(failed)?.is_empty() {
        note(run);
    }
    Ok(())
}
