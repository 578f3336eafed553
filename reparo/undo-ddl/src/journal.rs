//! The journal table, in which a DDL undo persists its progress for each table.
//!
//! Each transaction of the undo increments the revision of its entry, which fences off any second
//! process. It also writes a marker row into the undo table, so that readers of the binlogs do not
//! report it as an accident.

use binlog_catalog::Ddl;
use binlog_catalog::undo_marks::DDL_UNDO_COPYING;
use binlog_catalog::undo_marks::DDL_UNDO_PREFIX;
use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_sink::BEGIN_SQL;
use binlog_snapshot::SCHEMA;
use binlog_sql_client::{OwnTable, literal};
use binlog_state_tables::own_tables::{UNDO, marker_row_upsert};
use binlog_types::{CommitTs, TableId};

use super::server::{Server, failed, parse, text_rows, unreadable};
use super::side_table::SideTable;

/// The journal. The suffix of the name is the format version of both the journal and the side
/// tables.
pub(super) const JOURNAL: OwnTable = OwnTable::new(
    SCHEMA,
    "undo_ddl_1",
    "job_id BIGINT, table_id BIGINT, stage VARCHAR(16) NOT NULL, revision BIGINT NOT NULL, \
     side_schema VARCHAR(64) NOT NULL, side_table VARCHAR(64) NOT NULL, definition LONGTEXT, \
     followed_ts BIGINT UNSIGNED NOT NULL DEFAULT 0, copied_rows BIGINT NOT NULL DEFAULT 0, \
     returned_rows BIGINT NOT NULL DEFAULT 0, needless_rows BIGINT NOT NULL DEFAULT 0, \
     reported_rows BIGINT NOT NULL DEFAULT 0, PRIMARY KEY (job_id, table_id)",
);

/// The row IDs that a rescue has replaced. The suffix of the name is the format version.
pub(super) const NEW_IDS: OwnTable = OwnTable::new(
    SCHEMA,
    "new_ids_1",
    "ddl_ts BIGINT UNSIGNED, table_name VARCHAR(270), old_id DECIMAL(20), new_id DECIMAL(20), \
     PRIMARY KEY (ddl_ts, table_name, new_id)",
)
.with_options("CHARACTER SET utf8mb4 COLLATE utf8mb4_bin");

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    /// The side table is missing or incomplete.
    #[default]
    Copying,
    /// The side table is still incomplete, but the old table is in the scratch database.
    Restored,
    /// The side table is complete, and the live table is untouched.
    Copied,
    /// The undo may have created the table, the partitions or the columns, and moved rows.
    Returning,
    Complete,
}

impl Stage {
    const ALL: [Stage; 5] =
        [Stage::Copying, Stage::Restored, Stage::Copied, Stage::Returning, Stage::Complete];

    fn text(self) -> &'static str {
        match self {
            Stage::Copying => "copying",
            Stage::Restored => "restored",
            Stage::Copied => "copied",
            Stage::Returning => "returning",
            Stage::Complete => "complete",
        }
    }
}

/// A row of the journal.
#[derive(Clone, Debug, Default)]
pub(super) struct Entry {
    commit_ts: CommitTs,
    job_id: i64,
    table_id: i64,
    /// Incremented by each write of the row. 0 if the row is not in the journal yet.
    revision: u64,
    pub(super) stage: Stage,
    pub(super) side: SideTable,
    /// SHOW CREATE TABLE from before the DDL. Empty if this view or sequence was missing from a
    /// backup.
    pub(super) definition: String,
    /// The side table has the keys that its rows had at this commit_ts.
    pub(super) followed: CommitTs,
    pub(super) copied_rows: u64,
    pub(super) returned_rows: u64,
    /// The rows that were removed from the side table because the live table does not need them.
    pub(super) needless_rows: u64,
    /// `returned_rows` at the end of the last run that was not interrupted.
    pub(super) reported_rows: u64,
}

impl Entry {
    /// Reads an entry, or creates a new one in memory with the side table `side`.
    pub(super) async fn open(
        server: &mut Server,
        ddl: &Ddl,
        table: TableId,
        side: SideTable,
    ) -> Result<Self, Error> {
        const COLUMNS: &str = "stage, revision, side_schema, side_table, definition, followed_ts, \
            copied_rows, returned_rows, needless_rows, reported_rows";
        let new = Entry {
            commit_ts: ddl.commit_ts,
            job_id: ddl.job_id.0,
            table_id: table.0,
            side,
            ..Entry::default()
        };
        let rows = JOURNAL.select(&mut server.session, COLUMNS, &new.where_key()).await;
        let Some(row) = text_rows::<10>(rows.map_err(failed)?)?.pop() else { return Ok(new) };
        let [stage, revision, schema, name, definition, followed, counts @ ..] = row;
        let [copied, returned, needless, reported] = counts;
        let known_stage = Stage::ALL.into_iter().find(|known| known.text() == stage);
        Ok(Entry {
            revision: parse(&revision)?,
            stage: known_stage.ok_or_else(|| unreadable(stage))?,
            side: SideTable { schema, name },
            definition,
            followed: CommitTs::new(parse(&followed)?),
            copied_rows: parse(&copied)?,
            returned_rows: parse(&returned)?,
            needless_rows: parse(&needless)?,
            reported_rows: parse(&reported)?,
            ..new
        })
    }

    pub(super) fn is_new(&self) -> bool {
        self.revision == 0
    }

    /// The number of rows that the side table should have.
    pub(super) fn unsettled_rows(&self) -> u64 {
        self.copied_rows.saturating_sub(self.returned_rows + self.needless_rows)
    }

    fn where_key(&self) -> String {
        format!("WHERE job_id = {} AND table_id = {}", self.job_id, self.table_id)
    }

    /// Adds a new entry to the journal, or takes over an existing one.
    pub(super) async fn insert(&mut self, server: &mut Server) -> Result<(), Error> {
        if !self.is_new() {
            return self.save(server).await;
        }
        let sql = format!(
            "INSERT INTO {} (job_id, table_id, stage, revision, side_schema, side_table) VALUES \
             ({}, {}, '{}', 1, {}, {})",
            JOURNAL.quoted(&server.session),
            self.job_id,
            self.table_id,
            self.stage.text(),
            literal::text(&self.side.schema),
            literal::text(&self.side.name)
        );
        server.execute(&sql).await?;
        self.revision = 1;
        Ok(())
    }

    /// Writes the entry. Fails if another process has written it since this one did.
    pub(super) async fn save(&mut self, server: &mut Server) -> Result<(), Error> {
        let Entry { followed, copied_rows, returned_rows, needless_rows, reported_rows, .. } =
            *self;
        let sql = format!(
            "UPDATE {} SET revision = revision + 1, stage = '{}', definition = {}, followed_ts = \
             {followed}, copied_rows = {copied_rows}, returned_rows = {returned_rows}, \
             needless_rows = {needless_rows}, reported_rows = {reported_rows} {} AND revision = {}",
            JOURNAL.quoted(&server.session),
            self.stage.text(),
            literal::text(&self.definition),
            self.where_key(),
            self.revision
        );
        if server.execute(&sql).await? != 1 {
            return Err(DdlUndoError::Running.into());
        }
        self.revision += 1;
        Ok(())
    }

    pub(super) async fn set_stage(&mut self, server: &mut Server, to: Stage) -> Result<(), Error> {
        self.stage = to;
        self.save(server).await
    }

    pub(super) async fn begin(&mut self, server: &mut Server) -> Result<(), Error> {
        server.execute(BEGIN_SQL).await?;
        let state = if self.stage < Stage::Copied { DDL_UNDO_COPYING } else { "ddl" };
        write_mark(server, self.commit_ts, state).await
    }

    pub(super) async fn commit(&mut self, server: &mut Server) -> Result<(), Error> {
        self.save(server).await?;
        server.execute("COMMIT").await.map(drop)
    }
}

pub(super) async fn create_tables(server: &mut Server) -> Result<(), Error> {
    for table in [UNDO, JOURNAL] {
        table.create(&mut server.session).await.map_err(failed)?;
    }
    Ok(())
}

/// Updates the marker row for the undo of the DDL at `ddl`. Other undos ignore these states.
pub(super) async fn write_mark(
    server: &mut Server,
    ddl: CommitTs,
    state: &str,
) -> Result<(), Error> {
    let sql = marker_row_upsert(
        &server.session,
        &format!("{DDL_UNDO_PREFIX}{ddl}"),
        state,
        &format!("DDL {ddl}"),
        ddl,
    );
    server.execute(&sql).await.map(drop)
}
