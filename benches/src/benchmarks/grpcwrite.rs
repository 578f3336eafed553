//! Writers that send binlogs to a pump: ours or the Go implementation's.

use crate::compression;
use crate::report::Report;
use crate::rpc;
use crate::session::{Session, Written};

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let target = session.connect_pump()?;
    let calls = rpc::write(&session.options, &target)?;
    let after = calls.after;
    // Stop the pump if this program started it, so that the results include the final flush.
    let stopped = session.stop_pump(&calls.meter)?;
    let mut report = calls
        .report("grpcwrite", stopped)
        .with_write_amplification(compression::ratio(&session.options)?);
    session.written = Some(Written { after, transactions: report.operations });
    if let Some(bare) = session.report("grpcbare") {
        let above = report.cpu_micros_per_op - bare.cpu_micros_per_op;
        report = report.with("cpu us/op above bare", above);
    }
    Ok(report)
}
