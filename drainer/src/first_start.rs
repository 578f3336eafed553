//! Finds where a drainer without a checkpoint starts, if reparo has restored its destination.

use binlog_database::{Destination, Session};
use binlog_sink::{Checkpoint, Doubts, Sink};
use binlog_types::{ClusterId, CommitTs, SchemaVersion};

use crate::Error;

/// The schema in which reparo keeps its state. docs/design/restoring.md describes its tables.
const SCHEMA: &str = "tidb_binlog_reparo";

/// If the last restore into the destination has made a copy of this cluster, saves its end as the checkpoint, with its
/// doubts. A start at the present would lose the changes since then.
///
/// # Errors
/// If that restore is not complete.
pub(crate) async fn continue_restore(
    sink: &mut Sink,
    destination: &Destination,
    cluster: ClusterId,
) -> Result<Option<Checkpoint>, Error> {
    let restored = read_restore(destination, cluster).await.map_err(Error::DestinationUnavailable)?;
    let Some((through, is_complete)) = restored else { return Ok(None) };
    if !is_complete {
        return Err(Error::Config(format!(
            "a restore into the destination has stopped at commit_ts {through}, and is not complete. Run it again, or set -initial-commit-ts"
        )));
    }
    tracing::info!(%through, "starting where the restore into the destination has ended");
    let checkpoint = Checkpoint { commit_ts: through, schema_version: SchemaVersion(0), consistent: true };
    let take_over = async {
        let doubts = Doubts::of_checkpoint(destination, SCHEMA, "checkpoint", cluster).await?;
        doubts.list().into_iter().for_each(|doubt| sink.doubts().add(doubt));
        sink.save_checkpoint(checkpoint).await
    };
    take_over.await.map_err(Error::DestinationUnavailable)?;
    Ok(Some(checkpoint))
}

/// Returns the position of the last restore of this cluster, and whether it is complete. Ignores one under other names.
async fn read_restore(
    destination: &Destination,
    cluster: ClusterId,
) -> Result<Option<(CommitTs, bool)>, binlog_sink::Error> {
    let mut session = Session::open(destination).await?;
    let mut text = None;
    if session.has_table(SCHEMA, "restore").await? && session.has_table(SCHEMA, "checkpoint").await? {
        let [restore, checkpoint] =
            ["restore", "checkpoint"].map(|table| session.quoted_table_name(SCHEMA, table));
        let sql = format!(
            "SELECT checkPoint FROM {checkpoint}, {restore} WHERE clusterID = '{cluster}' AND identity NOT LIKE '%, renamed %'"
        );
        text = session.fetch_texts(&sql).await?.into_iter().flatten().flatten().next();
    }
    session.close().await;
    let checkpoint = text.map(|text| binlog_sink::checkpoint_of_row(cluster.0, &text)).transpose()?.flatten();
    Ok(checkpoint.map(|checkpoint| (checkpoint.commit_ts, checkpoint.consistent)))
}
