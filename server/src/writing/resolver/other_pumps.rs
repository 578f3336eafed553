//! Finds out whether another pump has a transaction whose prewrite arrived at this pump too late.
//!
//! If a prewrite is delayed, TiDB sends it to another pump and commits there. The delayed prewrite
//! may still arrive here after readers have passed the commit_ts. This pump can no longer serve the
//! transaction, but readers merge all pumps and get it from the other pump.

use std::time::Duration;

use binlog_cluster::{NodeKind, NodeState};
use binlog_pump_client::{ConnectOptions, Error, Member, MergedStream, StreamOptions};
use binlog_types::{CommitTs, NodeId, StartTs};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::context::SharedContext;

/// How long another pump may take to answer. It answers once its watermark has reached the
/// commit_ts, which takes an idle pump a few seconds.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// The memory budget for records from one pump.
const RECORD_BUDGET_BYTES: usize = 1 << 20;

/// Whether another pump has the transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Location {
    /// The named pump has it.
    In(NodeId),
    /// No pump has it.
    Nowhere,
    /// Not every pump has answered.
    Unknown,
}

/// Asks all other pumps that are not offline for the transaction.
pub(super) async fn find_transaction(
    context: &SharedContext,
    start_ts: StartTs,
    commit_ts: CommitTs,
) -> Location {
    let pumps = match context.registry.list_readable(NodeKind::Pump).await {
        Ok(pumps) => pumps,
        Err(error) => {
            tracing::warn!(%error, "cannot list the other pumps, to ask them for a transaction; \
                trying again");
            return Location::Unknown;
        }
    };
    let mut lookups = JoinSet::new();
    for pump in pumps {
        if pump.node_id == *context.node.id() || pump.state == NodeState::Offline {
            continue;
        }
        let member = Member { id: pump.node_id.clone(), host: pump.host, is_replica: false };
        let lookup = pump_has(stream_options(context, commit_ts), member, start_ts);
        lookups.spawn(async move { (pump.node_id, timeout(ANSWER_TIMEOUT, lookup).await) });
    }
    let mut location = Location::Nowhere;
    while let Some(result) = lookups.join_next().await {
        match result {
            Ok((pump, Ok(Ok(true)))) => return Location::In(pump),
            Ok((_, Ok(Ok(false)))) => {}
            // The stream fails if that pump is missing the binlogs at this commit_ts. Treat that as
            // "not found".
            Ok((pump, Ok(Err(error)))) => {
                tracing::info!(%pump, %error, "cannot read the transaction from another pump, so \
                    it counts as missing there")
            }
            Ok((_, Err(_))) | Err(_) => location = Location::Unknown,
        }
    }
    location
}

/// Selects only the records at `commit_ts`.
fn stream_options(context: &SharedContext, commit_ts: CommitTs) -> StreamOptions {
    StreamOptions {
        connect: ConnectOptions { tls: context.settings.security.clone(), gzip: false },
        cluster: context.cluster,
        after: CommitTs::from(commit_ts.ts().prev()),
        through: Some(commit_ts),
        memory_budget: RECORD_BUDGET_BYTES,
        ..StreamOptions::default()
    }
}

async fn pump_has(options: StreamOptions, pump: Member, start_ts: StartTs) -> Result<bool, Error> {
    let mut stream = MergedStream::new(options, vec![pump]);
    loop {
        let batch = stream.next().await?;
        if batch.records.iter().any(|record| record.start_ts == start_ts) {
            return Ok(true);
        }
        if batch.is_last {
            return Ok(false);
        }
    }
}
