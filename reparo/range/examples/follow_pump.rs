//! A custom CDC consumer: follows one pump over gRPC, and prints each change as a line of JSON.
//!
//! ```console
//! $ cargo run -p binlog-range --example follow_pump -- 127.0.0.1:8250 [AFTER_TSO]
//! ```
//!
//! It starts after `AFTER_TSO`, or else at the pump's current watermark. The pump pushes records as
//! its watermark advances, so there is no polling. To resume, pass the last checkpoint that the
//! program wrote to stderr. Delivery is then at-least-once.
//!
//! In binlog mode, each pump has only some of the transactions, so this program sees all changes
//! only if the cluster has a single pump. It buffers each transaction in memory, and does not
//! reconnect or use TLS.

#![expect(clippy::print_stderr, reason = "an example reports its checkpoints")]

use std::io::stdout;

use anyhow::Context;
use binlog_catalog::{Event, Interpreted, Interpreter, Start, TableFilter};
use binlog_proto::PrewriteBody;
use binlog_proto::store::store_client::StoreClient;
use binlog_proto::store::{HelloRequest, ScanRequest, SchemaRequest};
use binlog_render::Format;
use binlog_types::{CommitTs, SchemaVersion, StartTs};
use prost::Message;

/// How long the pump may wait for a schema version or a DDL job that it does not have yet.
const SCHEMA_WAIT_MILLIS: u64 = 60_000;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let mut args = std::env::args().skip(1);
    let address = args.next().context("usage: follow_pump HOST:PORT [AFTER_TSO]")?;
    let after = args.next().map(|tso| tso.parse::<u64>()).transpose().context("invalid TSO")?;

    let client = StoreClient::connect(format!("http://{address}")).await?;
    let mut client = client.max_decoding_message_size(usize::MAX);
    let hello = client.hello(HelloRequest::default()).await?.into_inner();
    let cluster_id = hello.cluster_id;
    let mut checkpoint = after.unwrap_or(hello.watermark);

    // Rows contain only table and column IDs, so decoding them requires the schema history.
    let schema_client = client.clone();
    let fetch_schema = async |interpreter: &mut Interpreter, request: SchemaRequest| {
        let request = SchemaRequest { cluster_id, wait_millis: SCHEMA_WAIT_MILLIS, ..request };
        let mut responses = schema_client.clone().schema(request).await?.into_inner();
        let (mut objects, mut complete) = (Vec::new(), SchemaVersion(0));
        while let Some(response) = responses.message().await? {
            complete = complete.max(SchemaVersion(response.complete_version));
            objects.extend(response.objects);
            objects.extend(response.steps);
        }
        interpreter.add_schema_objects(objects, complete)?;
        anyhow::Ok(())
    };
    let mut interpreter = Interpreter::new(Start::At(CommitTs::new(checkpoint)));
    let tables = TableFilter::user_tables(&[], &[], &[], &[])?;
    interpreter.set_table_filter(move |database, table| tables.allows(database, table));
    let whole_history = SchemaRequest { after_version: -1, ..SchemaRequest::default() };
    fetch_schema(&mut interpreter, whole_history).await?;

    // The scan fails if it reaches a gap, or if GC has already purged its start.
    let request = ScanRequest {
        cluster_id,
        store_uuid: hello.store_uuid,
        after: checkpoint,
        follow: true,
        ..ScanRequest::default()
    };
    let mut responses = client.scan(request).await?.into_inner();
    let mut payload: Vec<u8> = Vec::new();
    while let Some(response) = responses.message().await? {
        for fragment in response.fragments {
            // A large record arrives as consecutive fragments, possibly in several responses.
            payload.extend_from_slice(&fragment.payload);
            if !fragment.last {
                continue;
            }
            let body = PrewriteBody::decode(payload.as_slice())?;
            payload.clear();
            let start_ts = StartTs::new(fragment.start_ts);
            let commit_ts = CommitTs::new(fragment.commit_ts);

            // The interpreter does no I/O. It says what it needs, and is then called again.
            loop {
                let after_version = interpreter.history().complete_version().0;
                let mut missing = SchemaRequest { after_version, ..SchemaRequest::default() };
                match interpreter.interpret(start_ts, commit_ts, &body)? {
                    Interpreted::Event(event) => {
                        consume(&event)?;
                        break;
                    }
                    Interpreted::Skipped(_) => break,
                    Interpreted::EarlyIndexDrop(ddl) => {
                        consume(&Event::Ddl(ddl))?;
                        continue;
                    }
                    Interpreted::NeedVersion(version) => missing.need_version = version.0,
                    Interpreted::NeedJob(job) => missing.need_job = job.0,
                }
                fetch_schema(&mut interpreter, missing).await?;
            }
        }
        for doubt in interpreter.take_remarks().doubts {
            eprintln!("{} may be inconsistent with the upstream: {}", doubt.name(), doubt.reason);
        }
        if response.complete_through > checkpoint {
            checkpoint = response.complete_through;
            eprintln!("checkpoint {checkpoint}");
        }
    }
    anyhow::bail!("the pump ended the stream; resume after {checkpoint}")
}

/// Replace this function with your own sink.
fn consume(event: &Event) -> std::io::Result<()> {
    Format::Json.write(&mut stdout(), event)
}
