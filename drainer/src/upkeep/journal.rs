//! Records the running copy in a table beside the checkpoint, so that a restart can resume it or
//! clean up.
//!
//! **Invariant:** the journal names a table before a copy creates or fills it, and a swap before it
//! begins.

use binlog_catalog::{FilterLists, TableFilter};
use binlog_database::{Destination, OwnTable, Session};
use binlog_snapshot::{Fill, Swap};
use binlog_types::{CommitTs, Doubt};
use serde::{Deserialize, Serialize};

use crate::context::Context;
use crate::selection::routes::Routes;
use crate::selection::table_name::Name;
use crate::settings::checked::Settings;
use crate::source::failure::Failure;
use crate::table_states::{CopyOrder, VERSION, parse_versioned};

/// The filter and the routes that the destination's tables follow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Selection {
    databases: Vec<String>,
    tables: Vec<(String, String)>,
    ignored_databases: Vec<String>,
    ignored_tables: Vec<(String, String)>,
    routes: Vec<(Name, Name)>,
}

impl Selection {
    pub(super) fn of(settings: &Settings) -> Self {
        let FilterLists { do_dbs, do_tables, ignore_dbs, ignore_tables } =
            settings.event_filter.table_filter.lists().clone();
        Selection {
            databases: do_dbs,
            tables: do_tables,
            ignored_databases: ignore_dbs,
            ignored_tables: ignore_tables,
            routes: settings.routes.pairs(),
        }
    }

    pub(super) fn parse(&self) -> Option<(TableFilter, Routes)> {
        let filter = TableFilter::new(
            &self.databases,
            &self.tables,
            &self.ignored_databases,
            &self.ignored_tables,
        );
        filter.ok().zip(Routes::new(self.routes.clone()).ok())
    }
}

/// The running copy.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Work {
    /// The first copy of all tables.
    First {
        snapshot: CommitTs,
        /// The statements that roll the copy back: they drop or empty its tables.
        undo: Vec<String>,
        /// Whether the fill can resume: all tables exist, and their rows match the progress table.
        has_tables: bool,
    },
    /// A new copy of one table.
    Again(Box<TableCopy>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct TableCopy {
    pub(super) snapshot: CommitTs,
    /// The table's name in the source.
    pub(super) table: Name,
    /// The table's name in the destination.
    pub(super) target: Name,
    pub(super) order: CopyOrder,
    pub(super) stage: Stage,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Stage {
    Creating,
    Filling,
    /// This stage saves no progress, so the copy starts over after a crash.
    CatchingUp,
    Swapping {
        position: CommitTs,
        swap: Swap,
        doubts: Vec<Doubt>,
    },
}

impl TableCopy {
    /// Returns the name of the copy until the swap. The name contains the snapshot, so that a late
    /// statement of a killed run cannot write to a newer copy.
    pub(super) fn temporary_name(&self) -> Name {
        Name::new(&self.target.database, &format!("_binlog_copy_{}", self.snapshot))
    }

    /// Returns the journal entry for this copy at `stage`.
    pub(super) fn at_stage(&self, stage: Stage) -> Work {
        Work::Again(Box::new(TableCopy { stage, ..self.clone() }))
    }
}

impl Work {
    pub(super) fn snapshot(&self) -> CommitTs {
        match self {
            Work::First { snapshot, .. } => *snapshot,
            Work::Again(copy) => copy.snapshot,
        }
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Saved {
    version: u32,
    selection: Option<Selection>,
    work: Option<Work>,
}

#[derive(Debug)]
pub(super) struct Journal {
    pub(super) selection: Option<Selection>,
    pub(super) work: Option<Work>,
    session: Session,
    table: Name,
}

fn own_table(name: &Name) -> OwnTable<'_> {
    OwnTable::new(
        &name.database,
        &name.table,
        "clusterID VARCHAR(20) PRIMARY KEY, journal LONGTEXT NOT NULL",
    )
}

impl Journal {
    pub(super) async fn open(
        context: &Context,
        destination: &Destination,
    ) -> Result<Self, Failure> {
        let table = Name::new(
            &context.settings.checkpoint_schema,
            &format!("{}_copy", context.settings.checkpoint_table),
        );
        let mut session = Session::open(destination).await?;
        let of_cluster = format!("WHERE clusterID = '{}'", context.cluster.id);
        let text =
            own_table(&table).select_column(&mut session, "journal", &of_cluster).await?.pop();
        let saved = text.map_or(Ok(Saved::default()), |text| parse_versioned(&text));
        let Saved { selection, work, .. } = saved
            .map_err(|why| Failure::Permanent(format!("cannot read the table {table}: {why}")))?;
        context.keep_binlogs_after(work.as_ref().map(Work::snapshot));
        Ok(Journal { selection, work, session, table })
    }

    /// Saves `work` and the selection. Makes the pumps keep the binlogs after the snapshot of
    /// `work`.
    pub(super) async fn save(
        &mut self,
        context: &Context,
        work: Option<Work>,
    ) -> Result<(), Failure> {
        let saved = Saved { version: VERSION, selection: self.selection.clone(), work };
        let text =
            serde_json::to_string(&saved).map_err(|error| Failure::Permanent(error.to_string()))?;
        let values = format!("'{}', {}", context.cluster.id, self.session.text_literal(&text));
        own_table(&self.table).create(&mut self.session).await?;
        own_table(&self.table).replace(&mut self.session, &values).await?;
        self.work = saved.work;
        context.keep_binlogs_after(self.work.as_ref().map(Work::snapshot));
        Ok(())
    }

    /// Drops the progress table of the running copy. The copied rows stay.
    pub(super) async fn forget_progress(&mut self) -> Result<(), Failure> {
        let Some(work) = &self.work else { return Ok(()) };
        Ok(Fill::forget(&mut self.session, &self.table.database, work.snapshot()).await?)
    }

    /// Removes all that the running copy has written.
    pub(super) async fn discard(&mut self, context: &Context) -> Result<(), Failure> {
        match self.work.clone() {
            None => return Ok(()),
            Some(Work::First { snapshot, undo, .. }) => {
                // From here on, a run after a crash must not resume this copy.
                let abandoned = Work::First { snapshot, undo: undo.clone(), has_tables: false };
                self.save(context, Some(abandoned)).await?;
                self.forget_progress().await?;
                for sql in undo {
                    self.session.execute_ddl(None, &sql, true).await?;
                }
            }
            // Drop the copy before saving the journal, because the disk may be full.
            Some(Work::Again(copy)) => {
                own_table(&copy.temporary_name()).remove(&mut self.session).await?;
                self.forget_progress().await?;
            }
        }
        self.save(context, None).await
    }

    pub(super) async fn close(self) {
        self.session.close().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_opens_whole() {
        let file = binlog_testkit::fixtures::testdata_dir().join("formats/copy-journal-1.jsonl");
        for line in std::fs::read_to_string(file).unwrap().lines() {
            assert_eq!(
                serde_json::to_string(&parse_versioned::<Saved>(line).unwrap()).unwrap(),
                line
            );
        }
    }
}
