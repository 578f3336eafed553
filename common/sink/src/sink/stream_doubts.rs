//! Adds the suspect flags that can be derived from the stream itself, before its events are applied
//! downstream. Such a flag, a *doubt*, says that a table may be inconsistent with the upstream.

use binlog_catalog::{Ddl, Event, Remarks, TableRef, doubt_about};
use binlog_types::DoubtCause;

use super::{Backend, Sink};
use crate::ddl::conversion_doubts::conversion_doubts;
use crate::ddl::dialect::Dialect;
use crate::ddl::doubts::{UncheckedExchange, unknown_rows};
use crate::{Error, position};

impl Sink {
    /// Adds the suspect flags and sequence values that records carry in addition to their events.
    /// Call this before the checkpoint passes those records.
    pub fn add_remarks(&mut self, remarks: Remarks) {
        if self.starts_afresh {
            self.doubts.inherit(remarks.jobs_across_start);
        }
        if self.writes_database() {
            // These matter only to a database that keeps applying upstream DDLs. An outdated table
            // was renamed upstream, but still has its old name downstream.
            for doubt in remarks.replica_doubts {
                if doubt.cause == DoubtCause::Outdated {
                    self.doubts.mark_outdated(doubt);
                }
            }
        }
        for doubt in remarks.doubts {
            if self.doubts.is_kept_on_purpose(&doubt) {
                continue;
            }
            if let Backend::Files(sink) = &mut self.backend {
                sink.doubts.add(doubt.clone());
            }
            if doubt.cause == DoubtCause::MissingRows {
                self.undecodable.push(doubt.clone());
            }
            self.doubts.add(doubt);
        }
        for TableRef { schema, table } in remarks.tables_with_ttl {
            let text = format!(
                "{schema}.{} has a TTL, and binlogs omit its deletes, so the downstream keeps \
                 expired rows. Pumps with -capture record them",
                table.name
            );
            tracing::warn!("{text}");
            self.doubts.add_omission(text);
        }
        for new in remarks.sequences {
            self.sequences.retain(|old| old.sequence.table.id != new.sequence.table.id);
            self.sequences.push(new);
        }
    }

    /// Flags the tables that resume a partly applied transaction from an unreliable row count. The
    /// count was saved under a different filter, so rows may be skipped or applied twice.
    pub(super) async fn doubt_miscounted_tables(&self, events: &[Event]) -> Result<(), Error> {
        const REASON: &str = "the filter was changed in the middle of a transaction";
        // A server gets all rows of a table with a key again.
        let counts_all_rows = matches!(self.backend, Backend::Sqlite(_));
        for event in
            events.iter().filter(|event| Some(position::record_of(event)) == self.miscounted)
        {
            let Event::Transaction(txn) = event else { continue };
            for rows in txn.changes.chunk_by(|a, b| a.table.table.id == b.table.table.id) {
                let table = &rows[0].table;
                if counts_all_rows || table.table.key_columns().is_none() {
                    self.doubts.add(doubt_about(table, txn.commit_ts, DoubtCause::Other, REASON));
                }
            }
            self.doubts.save().await?;
        }
        Ok(())
    }

    /// Adds the suspect flags that follow from the DDL alone, whatever the destination contains.
    pub(super) fn add_doubts_of(&mut self, ddl: &Ddl) {
        if matches!(&self.backend, Backend::Files(sink) if sink.is_mysql_binlog()) {
            for doubt in crate::mysql_binlog::doubts_about_replicas(ddl) {
                self.doubts.add(doubt);
            }
        }
        if !self.writes_database() {
            return;
        }
        let dialect = match &self.backend {
            Backend::MySql(sink) => sink.dialect(),
            _ => &Dialect::sqlite(),
        };
        if self.doubts.expects_repairs() {
            for doubt in unknown_rows(ddl, dialect) {
                self.doubts.add(doubt);
            }
        }
        for doubt in conversion_doubts(ddl, dialect.kind) {
            self.doubts.add(doubt);
        }
        if let Some(UncheckedExchange { partitioned, query: None }) =
            UncheckedExchange::of(ddl, dialect)
        {
            self.doubts.add_misplaced_rows(&partitioned, ddl.commit_ts);
        }
        self.doubts.ddl_submitted(ddl);
    }

    fn writes_database(&self) -> bool {
        !matches!(self.backend, Backend::Files(_) | Backend::Topic(_))
    }
}
