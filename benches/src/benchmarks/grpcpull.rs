//! Reads from a pump with PullBinlogs, the protocol of the Go implementation.

use binlog_proto::binlog::pump_client::PumpClient;
use binlog_proto::binlog::{Pos, PullBinlogReq};

use crate::process::Meter;
use crate::report::Report;
use crate::rpc;
use crate::session::Session;

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let target = session.connect_pump()?;
    let range = session.range_to_read();
    rpc::runtime()?.block_on(async {
        let channel = rpc::connect(&target.addr).await?;
        let mut client = PumpClient::new(channel).max_decoding_message_size(usize::MAX);
        let meter = Meter::start(target.pid)?;
        let start_from = Some(Pos { suffix: 0, offset: range.after.cast_signed() });
        let request = PullBinlogReq { cluster_id: target.cluster_id, start_from };
        let mut stream = client.pull_binlogs(request).await?.into_inner();
        let mut records = 0;
        let mut bytes = 0;
        while records < range.transactions {
            let Some(response) = stream.message().await? else { break };
            let entity = response.entity.unwrap_or_default();
            let meta = entity.meta.unwrap_or_default();
            let is_fake = meta.start_ts == meta.commit_ts;
            if is_fake {
                range.ensure_more_after(meta.commit_ts.cast_unsigned(), records)?;
            } else {
                records += 1;
                bytes += entity.payload.len() as u64;
            }
        }
        let mut usage = meter.usage()?;
        usage.written = 0;
        let whose = if target.pid.is_some() { "server" } else { "client" };
        Ok(Report::new("grpcpull", records, bytes, &usage)
            .with_note(format!("cpu and memory of the {whose}")))
    })
}
