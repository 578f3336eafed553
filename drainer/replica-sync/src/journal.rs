//! Records the running copies in a table next to the checkpoint, so that a restarted drainer can
//! resume them or clean up.
//!
//! **Invariant:** the journal is written ahead. It records a table before a copy creates or fills
//! it, and a swap before it starts.

mod cleanup;
mod entry;
pub(super) mod first;
mod format;
mod selection;

use std::sync::Arc;

use binlog_catalog::names::QualifiedName;
use binlog_sql_client::{Destination, OwnTable, Session};
use binlog_upstream::{Failure, Lease};
use parking_lot::Mutex;

use self::first::FirstCopy;
use self::format::Contents;
use crate::context::Context;

pub(super) use self::entry::{Stage, TableCopy};
pub(super) use self::selection::Selection;

#[derive(Debug)]
pub(crate) struct Journal {
    context: Arc<Context>,
    destination: Destination,
    table: QualifiedName,
    /// Its lock also puts the changes in order.
    session: tokio::sync::Mutex<Session>,
    contents: Mutex<Contents>,
    kept_binlogs: Mutex<Option<Lease>>,
    /// Lets one swap at a time into the DDL queue of a TiDB destination.
    pub(super) ddl_turn: tokio::sync::Mutex<()>,
}

fn own_table(name: &QualifiedName) -> OwnTable<'_> {
    OwnTable::new(
        &name.database,
        &name.table,
        "clusterID VARCHAR(20) PRIMARY KEY, journal LONGTEXT NOT NULL",
    )
}

impl Journal {
    pub(super) async fn open(
        context: &Arc<Context>,
        destination: &Destination,
    ) -> Result<Self, Failure> {
        let table = QualifiedName::new(
            &context.settings.sink.checkpoint_schema,
            &format!("{}_copy", context.settings.sink.checkpoint_table),
        );
        let mut session = Session::open(destination).await?;
        let of_cluster = format!("WHERE clusterID = '{}'", context.settings.sink.cluster_id);
        let text =
            own_table(&table).select_column(&mut session, "journal", &of_cluster).await?.pop();
        let contents = text
            .map_or(Ok(Contents::default()), |text| Contents::parse(&text))
            .map_err(|why| Failure::Permanent(format!("cannot read the table {table}: {why}")))?;
        let journal = Journal {
            context: Arc::clone(context),
            destination: destination.clone(),
            table,
            session: session.into(),
            contents: Mutex::default(),
            kept_binlogs: Mutex::default(),
            ddl_turn: tokio::sync::Mutex::default(),
        };
        journal.adopt(contents);
        Ok(journal)
    }

    /// Takes over what is saved, and makes the pumps keep the binlogs for it.
    fn adopt(&self, contents: Contents) {
        let after = contents.needs_binlogs_after();
        *self.kept_binlogs.lock() = after.map(|after| self.context.kept_binlogs.take(after));
        *self.contents.lock() = contents;
    }

    async fn change(&self, edit: impl FnOnce(&mut Contents)) -> Result<(), Failure> {
        let mut session = self.session.lock().await;
        let mut contents = self.contents.lock().clone();
        edit(&mut contents);
        let text = contents.to_text().map_err(|error| Failure::Permanent(error.to_string()))?;
        let values =
            format!("'{}', {}", self.context.settings.sink.cluster_id, session.text_literal(&text));
        let table = own_table(&self.table);
        table.create(&mut session).await?;
        table.replace(&mut session, &values).await?;
        self.adopt(contents);
        Ok(())
    }

    pub(super) fn selection(&self) -> Option<Selection> {
        self.contents.lock().selection.clone()
    }

    pub(super) async fn save_selection(&self, selection: Selection) -> Result<(), Failure> {
        self.change(|contents| contents.selection = Some(selection)).await
    }

    pub(super) fn first_copy(&self) -> Option<FirstCopy> {
        self.contents.lock().first_copy.clone()
    }

    pub(super) async fn save_first_copy(&self, first: Option<FirstCopy>) -> Result<(), Failure> {
        self.change(|contents| contents.first_copy = first).await
    }

    pub(super) fn copies(&self) -> Vec<TableCopy> {
        self.contents.lock().copies.clone()
    }

    /// Returns the copy of the source's table `name`.
    pub(super) fn copy_of(&self, name: &QualifiedName) -> Option<TableCopy> {
        self.contents
            .lock()
            .copies
            .iter()
            .find(|copy| copy.table.folded() == name.folded())
            .cloned()
    }

    pub(super) async fn save(&self, copy: &TableCopy) -> Result<(), Failure> {
        self.change(|contents| {
            contents.copies.retain(|other| other.id != copy.id);
            contents.copies.push(copy.clone());
        })
        .await
    }

    /// Removes all that the copy of `name` has written. If it has replaced its table, completes the
    /// swap instead, and returns what could not be kept.
    pub(super) async fn end(&self, name: &QualifiedName) -> Result<Vec<String>, Failure> {
        let Some(copy) = self.copy_of(name) else { return Ok(Vec::new()) };
        let problems = cleanup::run(&self.context, &self.destination, &copy).await?;
        self.change(|contents| contents.copies.retain(|other| other.id != copy.id)).await?;
        Ok(problems)
    }

    /// Like [`Journal::end`], but drops the problems. The cleanup has saved them as a suspect flag.
    pub(super) async fn discard(&self, name: &QualifiedName) -> Result<(), Failure> {
        self.end(name).await.map(drop)
    }

    pub(super) async fn discard_copies(&self) -> Result<(), Failure> {
        for copy in self.copies() {
            self.discard(&copy.table).await?;
        }
        Ok(())
    }

    pub(super) async fn close(self) {
        self.session.into_inner().close().await;
    }
}
