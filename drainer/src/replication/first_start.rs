//! Finds the start position of a drainer without a checkpoint, if reparo has restored its
//! downstream.

use std::collections::BTreeSet;

use binlog_catalog::FilterLists;
use binlog_sink::{Checkpoint, Doubts, Sink};
use binlog_sql_client::{Destination, OwnTable, Session};
use binlog_types::{ClusterId, SchemaVersion};

use crate::Error;
use crate::settings::checked::Settings;

/// The schema in which reparo keeps its state. docs/design/restoring.md describes its tables.
const SCHEMA: &str = "tidb_binlog_reparo";

/// Saves the end of the last restore as the checkpoint, and inherits the restore's suspect tables,
/// provided that the restore is complete and covers the drainer's tables. Starting at the current
/// time would lose the changes made since the restore.
pub(crate) async fn continue_restore(
    sink: &mut Sink,
    destination: &Destination,
    cluster: ClusterId,
    settings: &Settings,
) -> Result<Option<Checkpoint>, Error> {
    let restored =
        read_restore(destination, cluster).await.map_err(Error::DestinationUnavailable)?;
    let Some((identity, checkpoint)) = restored else { return Ok(None) };
    let renames = settings.routes.pairs().iter().map(|(from, to)| format!("{from}:{to}")).collect();
    let end = if settings.follows_restore {
        match checkpoint {
            None => Err("it has read another cluster, or files"),
            Some(Checkpoint { consistent: false, .. }) => Err("it is not complete"),
            Some(_)
                if !has_tables(&identity, settings.event_filter.table_filter.lists(), renames) =>
            {
                Err("it has other tables or other names")
            }
            Some(checkpoint) => Ok(checkpoint.commit_ts),
        }
    } else {
        Err("-initial-commit-ts is -1")
    };
    let through = match end {
        Ok(through) => through,
        Err(why) => {
            tracing::warn!(
                restore = identity,
                "starting at the present, and not where the restore into the downstream has \
                 ended: {why}. The changes in between will be missing"
            );
            return Ok(None);
        }
    };
    tracing::info!(%through, "starting where the restore into the downstream has ended");
    let checkpoint =
        Checkpoint { commit_ts: through, schema_version: SchemaVersion(0), consistent: true };
    let take_over = async {
        let doubts = Doubts::of_checkpoint(destination, SCHEMA, "checkpoint", cluster).await?;
        for doubt in doubts.list() {
            sink.doubts().add(doubt);
        }
        sink.save_checkpoint(checkpoint).await
    };
    take_over.await.map_err(Error::DestinationUnavailable)?;
    Ok(Some(checkpoint))
}

/// Returns the description of the last restore, and its checkpoint for this cluster.
async fn read_restore(
    destination: &Destination,
    cluster: ClusterId,
) -> Result<Option<(String, Option<Checkpoint>)>, binlog_sink::Error> {
    let mut session = Session::open(destination).await?;
    let identity = OwnTable::new(SCHEMA, "restore", "")
        .select_column(&mut session, "identity", "")
        .await?
        .pop();
    let of_cluster = format!("WHERE clusterID = '{cluster}'");
    let text = OwnTable::new(SCHEMA, "checkpoint", "")
        .select_column(&mut session, "checkPoint", &of_cluster)
        .await?
        .pop();
    session.close().await;
    let checkpoint =
        text.map(|text| binlog_sink::checkpoint_of_row(cluster.0, &text)).transpose()?.flatten();
    Ok(identity.map(|identity| (identity, checkpoint)))
}

/// Whether the restore that `identity` describes covers all tables of a filter, under the same
/// names. Patterns are compared as strings, so false negatives are possible.
fn has_tables(identity: &str, filter: &FilterLists, renames: Vec<String>) -> bool {
    let set = |names: Vec<String>| -> BTreeSet<String> {
        names.iter().map(|name| name.to_lowercase().replace('\\', "/")).collect()
    };
    let listed = |label: &str| {
        let list =
            identity.split(", ").find_map(|part| part.strip_prefix(label)).unwrap_or_default();
        set(list.split_whitespace().map(str::to_owned).collect())
    };
    let joined = |tables: &[(String, String)]| {
        set(tables.iter().map(|(database, table)| format!("{database}.{table}")).collect())
    };
    let databases = listed("databases ");
    let tables = listed("tables ");
    let has_table = |name: &String| {
        tables.contains(name)
            || name.split_once('.').is_some_and(|(database, _)| databases.contains(database))
    };
    let has_selected = (!filter.do_dbs.is_empty() || !filter.do_tables.is_empty())
        && set(filter.do_dbs.clone()).is_subset(&databases)
        && joined(&filter.do_tables).iter().all(has_table);
    let has_everything = databases.is_empty() && tables.is_empty();
    (has_everything || has_selected)
        && listed("without databases ").is_subset(&set(filter.ignore_dbs.clone()))
        && listed("without tables ").is_subset(&joined(&filter.ignore_tables))
        && listed("renamed ") == set(renames)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_must_have_all_tables_of_the_drainer() {
        let all = FilterLists::default();
        let shop = FilterLists { do_dbs: vec!["Shop".into()], ..FilterLists::default() };
        let orders = FilterLists {
            do_tables: vec![("shop".into(), "orders".into())],
            ..FilterLists::default()
        };
        for (restored, expected) in [
            (", change by change", [true, true, true]),
            (", databases crm shop", [false, true, true]),
            (", tables shop.orders", [false, false, true]),
            (", without tables shop.orders", [false; 3]),
            (", renamed shop:store", [false; 3]),
        ] {
            let identity = format!("cluster 1, after 0, through 9{restored}");
            assert_eq!(
                [&all, &shop, &orders].map(|filter| has_tables(&identity, filter, Vec::new())),
                expected,
                "{restored}"
            );
        }
        assert!(has_tables("cluster 1, renamed shop:store", &all, vec!["shop:store".into()]));
    }
}
