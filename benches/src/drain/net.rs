//! Measures how fast reparo restores a range: first with net changes, which write each row once,
//! and then change by change (`-replay`).

use anyhow::{Context as _, ensure};
use binlog_testkit::SqlServer;
use binlog_types::CommitTs;

use super::binlogs::Work;
use super::destination::Destination;
use super::site::Site;
use crate::process::{self, Usage};
use crate::report::Report;

/// Restores the bulk phase with both methods, each time on top of the rows of the earlier phases.
/// As in real use, reparo first checks that the downstream has no live data.
pub(crate) fn compare_with_replay(
    name: &'static str,
    work: Work,
    destination: &Destination,
) -> anyhow::Result<Report> {
    let Destination::Server(server) = destination else {
        anyhow::bail!("this benchmark needs a server")
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        let site = Site::start().await?;
        let size = work.size();
        let (ends, phases) =
            site.split_phases(work).await.context("send the schema to the pump")?;
        for phase in phases {
            site.write_phase(phase).await?;
        }
        site.wait_for_watermark(ends.end).await?;
        let measure = async |method: &[&str]| {
            for schema in ["sb", "tidb_binlog_reparo", "tidb_binlog_recycle_bin"] {
                server.sql(&format!("DROP DATABASE IF EXISTS {schema}"))?;
            }
            reparo("restore", &site, server, (CommitTs::ZERO, ends.small), &[]).await?;
            let server_pid = destination.server_pid()?;
            let server_cpu = process::cpu_seconds(server_pid)?;
            let usage = reparo("restore", &site, server, (ends.small, ends.end), method).await?;
            let server_cpu = process::cpu_seconds(server_pid)? - server_cpu;
            anyhow::Ok((usage, server_cpu, server.sql("CHECKSUM TABLE sb.bulk EXTENDED")?))
        };
        let (net, net_server_cpu, net_rows) = measure(&[]).await?;
        let (replay, replay_server_cpu, replay_rows) = measure(&["-replay"]).await?;
        ensure!(
            net_rows == replay_rows,
            "the results differ: {net_rows} by net changes, {replay_rows} by -replay"
        );
        Ok(Report::new(name, size.bulk_rows, size.bulk_bytes, &net)
            .with("server cpu s", net_server_cpu)
            .with("replay s", replay.elapsed.as_secs_f64())
            .with("replay cpu s", replay.cpu)
            .with("replay server cpu s", replay_server_cpu)
            .with("replay peak MB", replay.peak as f64 / 1e6)
            .with("speed/replay", replay.elapsed.as_secs_f64() / net.elapsed.as_secs_f64())
            .with_note("an op is a changed row; cpu and peak of reparo; both results are equal"))
    })
}

/// Runs a command of reparo for `(after, through]` into `server`, and returns what it used.
pub(super) async fn reparo(
    name: &str,
    site: &Site,
    server: &SqlServer,
    range: (CommitTs, CommitTs),
    flags: &[&str],
) -> anyhow::Result<Usage> {
    let mut command = site.reparo_command(name, range)?;
    command.args(["-into", &format!("mysql://root@127.0.0.1:{}", server.port())]).args(flags);
    crate::reparo::measure(&mut command).await
}
