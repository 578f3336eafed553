//! Measures throughput from a pump to a downstream database, through the drainer or reparo. As a
//! baseline, a raw loader then inserts the same rows into the same database with prebuilt multi-row
//! INSERTs.
//!
//! The binlogs come in three phases, as in a sysbench run:
//!
//! 1. DDL, which is not measured.
//! 2. Small transactions, which insert, update and delete rows in four tables.
//! 3. The bulk phase: large transactions, which only insert rows into a fifth table.
//!
//! `--fixture` replaces them with a recording from a real TiDB.

mod bare_producer;
mod binlogs;
mod click;
mod destination;
mod mysql_binlog;
mod net;
mod raw;
mod site;
mod undo;
mod writer;

use std::time::{Duration, Instant};

use anyhow::Context as _;
use binlog_types::CommitTs;

use crate::process::{self, Usage};
use crate::report::Report;

pub(crate) use binlogs::Work;
pub(crate) use click::find_and_plan;
pub(crate) use destination::{Destination, durable_mariadb};
pub(crate) use mysql_binlog::write_and_serve;
pub(crate) use net::compare_with_replay;
pub(crate) use undo::undo_beside_writer;

use binlogs::PhaseEnds;
use site::{PHASE_LIMIT, Phase, Site};

/// What was measured.
#[derive(Debug)]
pub(crate) struct Outcome {
    bulk: PhaseUsage,
    bulk_rows: u64,
    bulk_bytes: u64,
    raw_rows_per_second: f64,
    small_transactions_per_second: f64,
    small_rows_per_second: f64,
}

impl Outcome {
    /// The report. An operation is a row of the bulk phase.
    pub(crate) fn report(&self, name: &'static str) -> Report {
        let usage = Usage { elapsed: self.bulk.elapsed, cpu: self.bulk.cpu, written: 0, peak: 0 };
        let rows_per_second = self.bulk_rows as f64 / self.bulk.seconds();
        Report::new(name, self.bulk_rows, self.bulk_bytes, &usage)
            .with("raw loader rows/s", self.raw_rows_per_second)
            .with("speed/raw loader", rows_per_second / self.raw_rows_per_second.max(1e-9))
            .with("small transactions/s", self.small_transactions_per_second)
            .with("small rows/s", self.small_rows_per_second)
            .with("server cpu s", self.bulk.server_cpu)
            .with_note(
                "an op is a row of the bulk phase; cpu of the pump and of the drainer or reparo",
            )
    }
}

/// Time and CPU seconds of one phase.
#[derive(Clone, Copy, Debug, Default)]
struct PhaseUsage {
    elapsed: Duration,
    /// Of this process: the pump, and the drainer or reparo.
    cpu: f64,
    server_cpu: f64,
    /// How much the binlog files have grown.
    file_bytes: u64,
}

impl PhaseUsage {
    fn seconds(&self) -> f64 {
        self.elapsed.as_secs_f64().max(1e-9)
    }
}

/// Measures one phase from its start to a call of [`PhaseMeter::usage`].
struct PhaseMeter {
    begun: Instant,
    cpu: f64,
    server_cpu: f64,
    server: Option<u32>,
}

impl PhaseMeter {
    fn start(server: Option<u32>) -> anyhow::Result<Self> {
        let (cpu, server_cpu) = Self::cpu(server)?;
        Ok(PhaseMeter { begun: Instant::now(), cpu, server_cpu, server })
    }

    fn usage(&self) -> anyhow::Result<PhaseUsage> {
        let elapsed = self.begun.elapsed();
        let (cpu, server_cpu) = Self::cpu(self.server)?;
        Ok(PhaseUsage {
            elapsed,
            cpu: cpu - self.cpu,
            server_cpu: server_cpu - self.server_cpu,
            file_bytes: 0,
        })
    }

    fn cpu(server: Option<u32>) -> anyhow::Result<(f64, f64)> {
        let server = server.map_or(Ok(0.0), |pid| process::cpu_seconds(Some(pid)))?;
        Ok((process::cpu_seconds(None)?, server))
    }
}

/// Lets a drainer replicate the binlogs while the pump receives them.
pub(crate) fn replicate(
    work: Work,
    batch: usize,
    destination: &Destination,
) -> anyhow::Result<Outcome> {
    measure(work, batch, destination, async |site, ends, phases| {
        let drainer = binlog_drainer::Drainer::start(site.drainer(destination, batch)).await?;
        let mut usages = [PhaseUsage::default(); 3];
        for ((end, phase), usage) in ends.each().into_iter().zip(phases).zip(&mut usages) {
            let bytes_before = destination.file_bytes()?;
            site.write_phase(phase).await?;
            let meter = PhaseMeter::start(destination.server_pid()?)?;
            while drainer.applied_through() < end {
                anyhow::ensure!(
                    meter.begun.elapsed() < PHASE_LIMIT,
                    "stuck: {}",
                    drainer.waits_for()
                );
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
            destination.sync_files()?;
            *usage = PhaseUsage {
                file_bytes: destination.file_bytes()? - bytes_before,
                ..meter.usage()?
            };
        }
        drainer.run_until(std::future::ready(())).await?;
        Ok(usages)
    })
}

/// Lets reparo restore the binlogs after the pump has received all of them, with one run for each
/// phase.
pub(crate) fn restore(
    work: Work,
    batch: usize,
    destination: &Destination,
) -> anyhow::Result<Outcome> {
    measure(work, batch, destination, async |site, ends, phases| {
        for phase in phases {
            site.write_phase(phase).await?;
        }
        let mut usages = [PhaseUsage::default(); 3];
        let mut after = CommitTs::ZERO;
        for (end, usage) in ends.each().into_iter().zip(&mut usages) {
            let settings = site.reparo(destination, batch, (after, end))?;
            let meter = PhaseMeter::start(destination.server_pid()?)?;
            binlog_reparo::restore(&settings, std::future::pending()).await?;
            *usage = meter.usage()?;
            after = end;
        }
        Ok(usages)
    })
}

/// Starts a pump, runs `apply`, then the raw loader.
fn measure(
    work: Work,
    batch: usize,
    destination: &Destination,
    apply: impl AsyncFnOnce(&Site, PhaseEnds, [Phase; 3]) -> anyhow::Result<[PhaseUsage; 3]>,
) -> anyhow::Result<Outcome> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        let site = Site::start().await?;
        let size = work.size();
        let (ends, phases) =
            site.split_phases(work).await.context("send the schema to the pump")?;
        let [_, small_end, _] = ends.each();
        let [_, small, bulk] = apply(&site, ends, phases).await?;
        let mut bulk_bytes = if bulk.file_bytes > 0 { bulk.file_bytes } else { size.bulk_bytes };
        let raw_rows_per_second = match destination {
            Destination::Server(server) => {
                raw::mysql(server, batch, destination::CONNECTIONS).await?
            }
            Destination::File(path) => raw::sqlite(path, batch).await?,
            Destination::BinlogFiles(dir) => {
                size.bulk_rows as f64 / raw::file(dir, bulk.file_bytes)?.as_secs_f64()
            }
            Destination::Kafka(broker) => {
                let elapsed;
                (elapsed, bulk_bytes) = bare_producer::copy(broker, small_end)?;
                size.bulk_rows as f64 / elapsed.as_secs_f64()
            }
        };
        Ok(Outcome {
            bulk,
            bulk_rows: size.bulk_rows,
            bulk_bytes,
            raw_rows_per_second,
            small_transactions_per_second: size.small_transactions as f64 / small.seconds(),
            small_rows_per_second: size.small_rows as f64 / small.seconds(),
        })
    })
}
