//! `binlog-tools stat`: shows what each pump holds.

use std::path::PathBuf;

use binlog_archive::History;
use binlog_cli::text::counted;
use binlog_proto::store::{GapInfo, HelloResponse, StatsResponse};
use binlog_pump_client::PumpClient;
use binlog_range::{ClusterAccess, Pumps, RunningPumps, StoreDir};
use binlog_types::{Ts, utc};

use crate::stdout;

/// Prints a block for each pump.
///
/// # Errors
/// If no pump responds. If only some are unreachable, the output lists them.
pub async fn run(running: &RunningPumps, cluster: &ClusterAccess) -> anyhow::Result<()> {
    let source = Pumps::open(running, &[], cluster, true, &std::env::temp_dir()).await?;
    for pump in &source.running {
        let host = &pump.member.host;
        let client = PumpClient::connect(host).await?;
        let hello = client.hello().await?;
        let stats = client.stats().await?;
        stdout::print(&format_pump(&format!("at {host}: {}", hello.state), &hello, &stats))?;
    }
    for lost in &source.unreachable {
        stdout::print(&format!("pump at {}: NO ANSWER: {}\n\n", lost.host, lost.message))?;
    }
    for (id, _) in &source.offline {
        stdout::print(&format!("pump {id}: offline\n\n"))?;
    }
    Ok(())
}

/// Prints a block for the store of each stopped pump, and for each archive.
///
/// # Errors
/// If a store cannot be opened.
pub fn run_on_stores(stores: &[PathBuf]) -> anyhow::Result<()> {
    for path in stores {
        for dir in StoreDir::open_all(path)? {
            let (hello, stats) = describe(&dir.history);
            stdout::print(&format_pump(&format!("in {}", dir.path.display()), &hello, &stats))?;
        }
    }
    Ok(())
}

/// Describes a store with the messages that a running pump would send.
fn describe(history: &History) -> (HelloResponse, StatsResponse) {
    let store = history.store();
    let snapshot = history.snapshot();
    let hello = HelloResponse {
        captured_after: store.captured_after().map(|after| after.raw()),
        cluster_id: store.cluster_id().0,
        node_id: store.node_id().to_string(),
        store_uuid: store.uuid().0.to_vec().into(),
        incarnation: store.incarnation(),
        ..HelloResponse::default()
    };
    let stats = StatsResponse {
        watermark: store.watermark().raw(),
        safe_point: snapshot.safe_point().raw(),
        pending: store.unresolved_count() as u64,
        oldest_pending_ts: store.oldest_unresolved().map_or(0, |start_ts| start_ts.raw()),
        gaps: snapshot.gaps().iter().map(GapInfo::from).collect(),
        schema_version: store.schema_version().0,
        max_commit_ts: store.max_commit_ts().raw(),
        ..StatsResponse::default()
    };
    (hello, stats)
}

fn format_pump(place: &str, hello: &HelloResponse, stats: &StatsResponse) -> String {
    let mut lines = vec![format!("pump {} {place}, cluster {}", hello.node_id, hello.cluster_id)];
    let mut line = |name: &str, value: String| lines.push(format!("  {name:<28} {value}"));
    let uuid: String = hello.store_uuid.iter().map(|b| format!("{b:02x}")).collect();
    line("store", format!("{uuid}, opened {}", counted(hello.incarnation, "time")));
    line("watermark", format_tso(stats.watermark));
    line("newest commit", format_tso(stats.max_commit_ts));
    line("safe point", format_tso(stats.safe_point));
    line("schema version", stats.schema_version.to_string());
    let oldest = if stats.pending == 0 {
        String::new()
    } else {
        format!(", oldest from {}", format_tso(stats.oldest_pending_ts))
    };
    line("unresolved", format!("{}{oldest}", counted(stats.pending, "prewrite")));
    if !stats.poisoned.is_empty() {
        line("REFUSES WRITES", stats.poisoned.clone());
    }
    for gap in &stats.gaps {
        line("GAP", format!("({}, {}] {}", gap.after, gap.through, gap.reason));
    }
    for (name, number) in &stats.numbers {
        line(name, number.to_string());
    }
    lines.join("\n") + "\n\n"
}

fn format_tso(raw: u64) -> String {
    if raw == 0 { "none".to_owned() } else { format!("{raw} ({})", utc(Ts::new(raw))) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_names_what_is_wrong() {
        let hello = HelloResponse {
            node_id: "p1".into(),
            state: "online".into(),
            ..HelloResponse::default()
        };
        let healthy =
            StatsResponse { watermark: 405_367_742_791_680_000, ..StatsResponse::default() };
        let text = format_pump("at h:1", &hello, &healthy);
        assert!(
            text.contains("2019-01-01T15:07:00.000Z") && text.contains("0 prewrites"),
            "{text}"
        );
        assert!(!text.contains("REFUSES WRITES"), "{text}");
        let sick = StatsResponse {
            poisoned: "disk full".into(),
            pending: 2,
            oldest_pending_ts: 7,
            ..healthy
        };
        assert!(format_pump("at h:1", &hello, &sick).contains("disk full"));
    }
}
