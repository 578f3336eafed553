//! Reads binlogs from a pump with the Go implementation's protocol.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use binlog_proto::binlog::pump_client::PumpClient;
use binlog_proto::binlog::{Pos, PullBinlogReq};
use bytes::Bytes;

/// Pulls from the beginning until the stream reaches `until`. Returns the payloads, without fake
/// binlogs.
///
/// # Errors
/// When the pump ends the stream, or does not reach `until` within `limit`.
pub async fn pull_all(
    port: u16,
    cluster_id: u64,
    until: i64,
    limit: Duration,
) -> anyhow::Result<Vec<Bytes>> {
    let client = PumpClient::connect(format!("http://127.0.0.1:{port}")).await?;
    let mut client = client.max_decoding_message_size(usize::MAX);
    let request = PullBinlogReq { cluster_id, start_from: Some(Pos { suffix: 0, offset: 0 }) };
    let mut stream = client.pull_binlogs(request).await?.into_inner();
    let mut payloads = Vec::new();
    let mut last = 0;
    tokio::time::timeout(limit, async {
        loop {
            let response = stream.message().await?.context("the pump ended the stream")?;
            let entity = response.entity.context("an answer without an entity")?;
            let meta = entity.meta.context("an entity without meta")?;
            ensure!(meta.commit_ts > last, "commit_ts {} follows {last}", meta.commit_ts);
            last = meta.commit_ts;
            if meta.start_ts != meta.commit_ts {
                payloads.push(entity.payload);
            }
            if last >= until {
                return Ok(payloads);
            }
        }
    })
    .await
    .with_context(|| {
        format!("the pump did not reach {until} within {limit:?}; the last commit_ts was {last}")
    })?
}
