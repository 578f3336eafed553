//! Quarantines ("sets aside") a table when the downstream rejects one of its changes. See
//! docs/design/setting-aside.md.
//!
//! **Invariant:** the suspect flag is saved before the rejected change counts as done. No
//! checkpoint, intent or row progress can therefore pass an omitted row without a later run knowing
//! about it.

use binlog_catalog::{Ddl, SchemaChange, TableKind, TableRef, doubt_about};
use binlog_sql_client::error_class::server_code;
use binlog_types::{CommitTs, Doubt, DoubtCause};

use super::{Doubts, lock, names};
use crate::Error;
use crate::refusal::{is_missing_table, refuses_conversion, refuses_recovery};

impl Doubts {
    /// Whether this table is quarantined, so that its rows are not applied.
    pub fn is_quarantined(&self, database: &str, table: &str) -> bool {
        lock(&self.0.list).is_quarantined(database, table)
    }

    /// Whether any table is quarantined.
    pub fn has_quarantined_tables(&self) -> bool {
        lock(&self.0.list).has_quarantined_tables()
    }

    /// Ends a table's quarantine, after a table copy has made it consistent with the upstream at
    /// `position`. The sink must be idle, with its checkpoint at `position`.
    pub fn take_back(&self, database: &str, table: &str, position: CommitTs) {
        if let Some(doubt) = lock(&self.0.list).take_back(database, table, position) {
            tracing::info!(table = doubt.name(), %position, "a table is no longer set aside");
        }
    }

    /// Flags a quarantined table as left behind, because its name is no longer replicated at
    /// `position`.
    pub fn leave_behind(&self, database: &str, table: &str, position: CommitTs) {
        let mut list = lock(&self.0.list);
        if let Some(mut doubt) = list.take_back(database, table, position) {
            doubt.cause = DoubtCause::LeftBehind;
            doubt.reason = left_behind_reason("it was set aside, and is no longer replicated");
            list.add_refusal(doubt, position);
        }
    }

    /// Whether a table is quarantined, or the next events may quarantine one.
    pub(crate) fn may_leave_out_rows(&self) -> bool {
        self.0.policy.is_on || lock(&self.0.list).has_refusals()
    }

    /// Quarantines the table whose rows have caused `error`. Returns the error if that is not
    /// allowed. No transaction may be open.
    pub(crate) async fn quarantine_for_rows(&self, error: Error) -> Result<(), Error> {
        let policy = &self.0.policy;
        let Some(location) = error.refused_at() else { return Err(error) };
        let is_allowed = policy.is_on
            && policy.can_copy(&location.schema, &location.table)
            && !policy.is_about_own_table(&error)
            && !(policy.skips_missing_columns && error.is_unknown_column())
            && lock(&self.0.list).has_room_for_refusals();
        if !is_allowed {
            return Err(error);
        }
        tracing::warn!(%error, "the downstream rejected a change; other tables keep replicating");
        let name = (&*location.schema, location.table.as_str());
        let since = location.commit_ts;
        let doubt = Doubt::new(name, since, DoubtCause::SetAside, quarantine_reason(&error));
        self.add_refusal(doubt, since.ts().prev().into());
        self.save().await
    }

    /// Quarantines the table of `doubt`, if that is allowed. Its later changes might not fit its
    /// rows.
    pub(crate) async fn quarantine_for_missing_rows(&self, mut doubt: Doubt) -> Result<(), Error> {
        let policy = &self.0.policy;
        let is_allowed = policy.is_on
            && doubt.table != Doubt::ANY
            && policy.can_copy(&doubt.database, &doubt.table)
            && lock(&self.0.list).has_room_for_refusals();
        if is_allowed {
            doubt.cause = DoubtCause::SetAside;
            doubt.reason = format!("it is set aside until it is copied, because {}", doubt.reason);
            let followed_through = doubt.since.ts().prev().into();
            self.add_refusal(doubt, followed_through);
        }
        self.save().await
    }

    /// Whether a refusal of `ddl` quarantines its tables. An already quarantined table must not
    /// stop the others, whatever the options say.
    pub(crate) fn may_pass(&self, ddl: &Ddl) -> bool {
        self.may_pass_if(self.0.policy.is_on, ddl)
    }

    fn may_pass_if(&self, is_wanted: bool, ddl: &Ddl) -> bool {
        let policy = &self.0.policy;
        let drops_database = |change: &_| matches!(change, SchemaChange::DropDatabase { .. });
        let mut tables: Vec<&TableRef> =
            ddl.changes.iter().flat_map(SchemaChange::tables).collect();
        tables.retain(|table| table.table.kind == TableKind::Table);
        let list = lock(&self.0.list);
        tables.iter().any(|table| is_wanted || list.has_refusal_of(table))
            && tables.iter().all(|table| policy.can_copy(&table.schema, &table.table.name))
            && !ddl.changes.iter().any(drops_database)
            && list.has_room_for_refusals()
    }

    /// Quarantines all tables of a DDL, which may be half done. Returns the error if that is not
    /// allowed. No transaction may be open.
    pub(crate) async fn quarantine_for_ddl(&self, ddl: &Ddl, error: Error) -> Result<(), Error> {
        let is_refusal = error.refused_at().is_some()
            || error.statement_error().is_some_and(|cause| refuses_recovery(ddl, cause));
        // Nothing but a copy helps then, so `-source` is enough.
        let needs_copy = self.expects_repairs()
            && error.statement_error().is_some_and(|cause| refuses_conversion(ddl, cause));
        let may_pass = self.may_pass_if(self.0.policy.is_on || needs_copy, ddl);
        if !is_refusal || !may_pass || self.0.policy.is_about_own_table(&error) {
            return Err(error);
        }
        tracing::warn!(%error, "the downstream rejected a change; other tables keep replicating");
        let followed_through =
            if ddl.early_index_drop { ddl.commit_ts.ts().prev().into() } else { ddl.commit_ts };
        self.move_refusals(ddl);
        for doubt in doubts_after_refusal(ddl, &error) {
            self.add_refusal(doubt, followed_through);
        }
        self.save().await
    }

    /// Lets the quarantined tables follow a DDL. Call this before their next rows are due.
    pub(crate) fn move_refusals(&self, ddl: &Ddl) {
        lock(&self.0.list).move_refusals(ddl);
    }

    fn add_refusal(&self, doubt: Doubt, followed_through: CommitTs) {
        lock(&self.0.list).add_refusal(doubt, followed_through);
    }
}

fn doubts_after_refusal(ddl: &Ddl, error: &Error) -> Vec<Doubt> {
    let mut doubts = Vec::new();
    let mut add = |table, cause, reason: String| {
        doubts.push(doubt_about(table, ddl.commit_ts, cause, reason));
    };
    for table in names::remaining(ddl) {
        match table.table.kind {
            TableKind::Table => add(table, DoubtCause::SetAside, quarantine_reason(error)),
            TableKind::View => add(table, DoubtCause::View, describe(error)),
            TableKind::Sequence => add(table, DoubtCause::Other, describe(error)),
        }
    }
    let is_gone = ddl.changes.len() == 1 && error.statement_error().is_some_and(is_missing_table);
    if !is_gone {
        for table in names::removed(ddl) {
            let why = format!("the upstream has dropped or renamed it, but {}", describe(error));
            add(table, DoubtCause::LeftBehind, left_behind_reason(&why));
        }
    }
    doubts
}

/// Names only the error's code. Its text may have values of rows, and anybody can read the suspect
/// flags.
fn describe(error: &Error) -> String {
    match error.statement_error().and_then(server_code) {
        Some(code) => format!("the downstream has refused a change (error {code}; see the log)"),
        None => "the downstream has refused a change (see the log)".to_owned(),
    }
}

fn quarantine_reason(error: &Error) -> String {
    format!("it is set aside until it is copied, because {}", describe(error))
}

fn left_behind_reason(why: &str) -> String {
    format!("{why}. Drop it in the downstream if it is still there, and run `binlogctl trust`")
}
