//! Queries a pump for the existing tables. Every pump of this implementation has the full schema.

use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::{SYSTEM_SCHEMAS, SchemaHistory};
use binlog_pump_client::{ConnectOptions, Member, SchemaFetcher, SchemaStart};
use binlog_types::{ClusterId, SchemaVersion};

use super::server::Asker;
use crate::health::failure::Failure;
use crate::health::state::{Answer, ExistingTables, State};

/// How long an answer is used again. A schema can be large, and the console asks every few seconds.
const MAX_AGE: Duration = Duration::from_secs(60);

/// Asks only if the pumps get binlogs or have selections, and `earlier` is too old.
pub(super) async fn ask(asker: &Asker, state: &State, earlier: ExistingTables) -> ExistingTables {
    let has_selections = state.pumps.iter().any(|pump| pump.entry.captured_tables().is_some());
    let furthest = state
        .answering_pumps()
        .filter(|(entry, _)| entry.owner().is_some())
        .max_by_key(|(_, pump)| pump.watermark);
    let Some((entry, pump)) = furthest.filter(|_| has_selections || !state.captures()) else {
        return ExistingTables::default();
    };
    if state.age(earlier.asked_at) < MAX_AGE {
        return earlier;
    }
    let member = Member {
        id: entry.node_id.clone(),
        host: entry.host.clone(),
        is_replica: state.captures(),
    };
    let options = ConnectOptions { tls: asker.http.tls.clone(), ..ConnectOptions::default() };
    let start = SchemaStart { ts: pump.watermark, ..SchemaStart::default() };
    let fetcher = SchemaFetcher::new(pump.cluster.unwrap_or(ClusterId(0)), vec![member]);
    let list = if has_selections {
        SchemaHistory::existing_tables
    } else {
        SchemaHistory::tables_with_ttl
    };
    let names = user_tables(fetcher.with_options(options, start, None), list);
    let names = Answer::from(asker.deadline.limit(names).await);
    let none = ExistingTables { asked_at: state.now, ..ExistingTables::default() };
    if has_selections {
        ExistingTables { names, ..none }
    } else {
        ExistingTables { with_ttl: names, ..none }
    }
}

async fn user_tables(
    mut fetcher: SchemaFetcher,
    list: fn(&SchemaHistory) -> Vec<(String, String)>,
) -> Result<Arc<[(String, String)]>, Failure> {
    // The caller's deadline ends the wait.
    let schema = fetcher.versions(SchemaVersion(-1), SchemaVersion(0), MAX_AGE).await;
    let (objects, version) = schema.map_err(Failure::other)?;
    let parse = move || {
        let mut history = SchemaHistory::default();
        for object in objects {
            history.insert(object).map_err(Failure::other)?;
        }
        history.complete_to(version);
        let mut names = list(&history);
        names.retain(|(database, _)| !SYSTEM_SCHEMAS.contains(&database.to_lowercase().as_str()));
        Ok(names.into())
    };
    tokio::task::spawn_blocking(parse).await.map_err(Failure::other)?
}
