//! A baseline of grpcwrite: the same calls to the Go implementation's pump, in a fake cluster.

use std::time::Duration;

use anyhow::Context as _;
use binlog_testkit::{FakeCluster, Process, free_port};

use crate::compression;
use crate::report::Report;
use crate::rpc::{self, Target};
use crate::session::Session;

const START_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let programs = session.options.original.as_ref().context("this benchmark needs --original")?;
    let cluster = FakeCluster::start()?;
    let dir = tempfile::tempdir_in(session.create_dir("original")?)?;
    let addr = format!("127.0.0.1:{}", free_port());
    let flags = [
        format!("-pd-urls={}", cluster.url()),
        format!("-addr={addr}"),
        format!("-advertise-addr={addr}"),
        format!("-data-dir={}", dir.path().display()),
    ];
    let mut pump = Process::start(std::path::absolute(programs.join("pump"))?, flags)?;
    pump.wait_for_output("start to server request", START_TIMEOUT)?;
    let target = Target { addr, cluster_id: cluster.cluster_id().0, pid: Some(pump.pid()) };
    let mut report = rpc::write(&session.options, &target)?
        .report("grpcoriginal", None)
        .with_write_amplification(compression::ratio(&session.options)?);
    if let Some(ours) = session.report("grpcwrite") {
        let ratio = ours.cpu_micros_per_op / report.cpu_micros_per_op;
        report = report.with("cpu of grpcwrite/this", ratio);
    }
    Ok(report)
}
