//! Finds the start position of a drainer without a checkpoint, if reparo has restored its
//! downstream.

use binlog_sink::{Checkpoint, Doubts, RestoredTables, Sink};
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
    let routes = settings.routes.pairs();
    let renames = Vec::from_iter(routes.iter().map(|(from, to)| format!("{from}:{to}")));
    let filter = settings.event_filter.table_filter.lists();
    let own_tables = RestoredTables::of_filter(filter, &renames);
    let end = if settings.follows_restore {
        match checkpoint {
            None => Err("it has read another cluster, or files"),
            Some(Checkpoint { consistent: false, .. }) => Err("it is not complete"),
            Some(_) if !RestoredTables::parse(&identity).covers(&own_tables) => {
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
