//! Recognizes the writes of `reparo restore` into this cluster. A restore replays the DROPs and the
//! bulk changes of its range, which look like new incidents in the restored copy.

use std::collections::HashMap;
use std::ops::RangeInclusive;

use binlog_anomaly::incidents::Incident;
use binlog_catalog::names::QualifiedName;
use binlog_sql_client::Session;
use binlog_state_tables::own_tables::ACTIONS;
use binlog_types::{ActionEntry, CommitTs};

/// The action log has a resolution of one second, and uses another machine's clock.
const SLACK_MILLIS: u64 = 1000;

/// The finished restores, as their time spans in Unix milliseconds and their command lines.
pub(super) struct Restores(Vec<(RangeInclusive<u64>, String)>);

impl Restores {
    /// Returns no restores if the account cannot read the action log.
    pub(super) async fn read(session: &mut Session) -> Self {
        let rows = ACTIONS.select_column(session, "action", "").await.unwrap_or_default();
        let entries = rows.iter().filter_map(|text| serde_json::from_str(text).ok());
        let period = |ActionEntry { time, seconds, command, .. }| {
            let is_restore = !matches!(command.split(' ').nth(1), Some("rescue" | "undo"));
            let end = time.physical() + 1000 * seconds.filter(|_| is_restore)?;
            Some((time.physical().saturating_sub(SLACK_MILLIS)..=end + SLACK_MILLIS, command))
        };
        Restores(entries.filter_map(period).collect())
    }

    /// Whether the incident and the creation of all its tables fall within one restore whose
    /// command line names their databases.
    pub(super) fn have_written(
        &self,
        incident: &Incident,
        created: &HashMap<QualifiedName, CommitTs>,
    ) -> bool {
        self.0.iter().any(|(period, command)| {
            let is_named = |name: &QualifiedName| {
                command.split([' ', ':', ',', '=', '.', '\'']).any(|word| word == name.database)
            };
            let is_during = |at: &CommitTs| period.contains(&at.ts().physical());
            incident.members().all(|member| is_during(&member.commit_ts))
                && incident
                    .tables()
                    .iter()
                    .all(|name| is_named(name) && created.get(name).is_some_and(is_during))
        })
    }
}
