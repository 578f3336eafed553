//! Remembers the tables whose rows a RENAME, EXCHANGE or FLASHBACK has moved to another name.
//!
//! An import is reported out of band, under the table's name at that time. If the report arrives
//! after the stream has moved the rows, a suspect flag for that name would miss them.

use std::collections::BTreeSet;

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Event, SchemaChange};
use binlog_types::{CommitTs, Doubt};
use serde::{Deserialize, Serialize};

/// The number of names to remember. A forgotten move can only flag more tables than necessary.
const MAX_NAMES: usize = 100;

/// The commit_ts of a DDL, and a name from or to which it has moved rows. `None`: the DDL does not
/// name the origin of the rows.
pub(crate) type TableMove = (CommitTs, Option<QualifiedName>);

/// Returns the moves of `event`.
pub(crate) fn moves_of(event: &Event) -> impl Iterator<Item = TableMove> {
    let changes = if let Event::Ddl(ddl) = event { &ddl.changes[..] } else { &[] };
    let names = changes.iter().flat_map(|change| match change {
        SchemaChange::RenameTable { .. } | SchemaChange::ExchangePartition { .. } => {
            change.tables().into_iter().map(|table| Some(QualifiedName::of(table))).collect()
        }
        SchemaChange::RecoverTable(_) => vec![None],
        _ => Vec::new(),
    });
    names.map(|name| (event.commit_ts(), name))
}

/// The latest moves.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct TableMoves {
    /// Any table may have moved up to this commit_ts.
    forgotten_through: CommitTs,
    recent: BTreeSet<TableMove>,
}

impl TableMoves {
    pub(crate) fn is_empty(&self) -> bool {
        self.recent.is_empty()
    }

    pub(crate) fn add(&mut self, moves: Vec<TableMove>) {
        self.recent.extend(moves);
        while self.recent.len() > MAX_NAMES
            && let Some((commit_ts, _)) = self.recent.pop_first()
        {
            self.forgotten_through = self.forgotten_through.max(commit_ts);
        }
    }

    /// Whether a table of `doubt` may have moved between the start of `doubt` and `position`. Later
    /// moves do not count: the stream replays them, and the flag then follows its rows.
    pub(crate) fn may_affect(&self, doubt: &Doubt, position: CommitTs) -> bool {
        let is_passed = |commit_ts| doubt.since < commit_ts && commit_ts <= position;
        let mut passed = self.recent.iter().filter(|(commit_ts, _)| is_passed(*commit_ts));
        is_passed(self.forgotten_through.min(position))
            || passed.any(|(_, name)| name.as_ref().is_none_or(|name| name.is_affected_by(doubt)))
    }
}

#[cfg(test)]
mod tests {
    use binlog_catalog::meta::job_type;
    use binlog_catalog::{Ddl, TableBuilder, TableRef};
    use binlog_types::{DoubtCause, JobId, SchemaVersion, StartTs, TableId};

    use super::*;

    fn moved(commit_ts: usize, table: &str) -> TableMove {
        (CommitTs::new(commit_ts as u64), Some(QualifiedName::new("d", table)))
    }

    fn affects(moves: &TableMoves, table: &str, since: u64, position: u64) -> bool {
        let doubt = Doubt::new(("d", table), CommitTs::new(since), DoubtCause::Import, "why");
        moves.may_affect(&doubt, CommitTs::new(position))
    }

    #[test]
    fn only_a_passed_move_of_the_same_table_counts() {
        let mut moves = TableMoves::default();
        moves.add(vec![moved(20, "Staging")]);
        assert!(affects(&moves, "staging", 19, 20) && affects(&moves, Doubt::ANY, 19, 20));
        assert!(!affects(&moves, "other", 19, 20));
        assert!(!affects(&moves, "staging", 20, 30), "the import came later");
        assert!(!affects(&moves, "staging", 10, 19), "the stream has yet to pass the move");
    }

    #[test]
    fn a_flashback_counts_for_every_table() {
        let table = TableBuilder::new(TableId(1), "new", SchemaVersion(1)).build();
        let table = TableRef { schema: "d".into(), table: table.into() };
        let flashback = Ddl {
            start_ts: StartTs::ZERO,
            commit_ts: CommitTs::new(20),
            job_id: JobId(1),
            job_type: job_type::RECOVER_TABLE,
            schema: "d".into(),
            schema_version: SchemaVersion(1),
            query: "FLASHBACK TABLE old TO new".to_owned(),
            user_query: String::new(),
            zone: None,
            changes: vec![SchemaChange::RecoverTable(table)],
            early_index_drop: false,
        };
        let mut moves = TableMoves::default();
        moves.add(moves_of(&Event::Ddl(flashback)).collect());
        assert!(affects(&moves, "old", 19, 20) && !affects(&moves, "old", 20, 30));
    }

    #[test]
    fn a_forgotten_move_counts_for_every_table() {
        let mut moves = TableMoves::default();
        moves.add(Vec::from_iter((0..MAX_NAMES).map(|number| moved(20 + number, "t"))));
        assert!(!affects(&moves, "other", 19, 1000));
        moves.add(vec![moved(999, "t")]);
        assert_eq!(moves.recent.len(), MAX_NAMES);
        assert!(affects(&moves, "other", 19, 1000) && !affects(&moves, "other", 20, 1000));
    }
}
