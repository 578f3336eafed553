//! The command line.

use std::path::PathBuf;
use std::time::Duration;

use binlog_types::parse_retention;
use clap::Parser;

use crate::payload::PayloadKind;

/// Measures the storage engine, pumps, the drainer and reparo, in the manner of db_bench.
///
/// Each benchmark prints one line:
///
/// - time and payload of an operation, and the percentiles if operations are timed one by one;
/// - CPU time of all threads, user and system;
/// - bytes that the process wrote, for each byte of payload;
/// - peak memory.
///
/// Some benchmarks are baselines: they do the same work without our code. The ratio to a baseline
/// is comparable between machines; the other figures are not.
#[derive(Clone, Debug, Parser)]
#[command(name = "binlog-bench", version, verbatim_doc_comment)]
pub(crate) struct Options {
    /// The benchmarks to run, in this order; listed below. The ones that read need an earlier one
    /// that writes, or its --db.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "fillsync,rawappend,readseq,rawiterate,readrange,reopen"
    )]
    pub(crate) benchmarks: Vec<String>,
    /// Number of transactions. Concurrent writers round it up to a multiple of --threads.
    #[arg(long, default_value_t = 200_000)]
    pub(crate) num: u64,
    /// Write for this long, instead of --num transactions: 30 (seconds), 5m.
    #[arg(long, value_parser = duration)]
    pub(crate) duration: Option<Duration>,
    /// How long fillgc keeps records: 20 (seconds), 5m.
    #[arg(long, default_value = "20", value_parser = duration)]
    pub(crate) retention: Duration,
    /// Uncompressed bytes of payload in a transaction, rounded to whole rows.
    #[arg(long, default_value_t = 1024)]
    pub(crate) value_size: usize,
    /// The rows in the payloads of the store and gRPC benchmarks.
    #[arg(long, value_enum, default_value = "sysbench")]
    pub(crate) payload: PayloadKind,
    /// Run the list of benchmarks this many times, and print the median and the range of each
    /// result. Without --db, each round starts with an empty directory.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rounds: u32,
    /// SST files and index files that `age` fabricates. The default corresponds to 2 TB.
    #[arg(long, default_value_t = 60_000)]
    pub(crate) old_files: u64,
    /// Let `age` really write and index its old files, with 64 MiB each.
    #[arg(long)]
    pub(crate) real_files: bool,
    /// Number of concurrent writers.
    #[arg(long, default_value_t = 64)]
    pub(crate) threads: usize,
    /// Number of connections that the grpc writers share, as the sessions of a TiDB server share
    /// one [default: one for each writer; soak has two]
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    pub(crate) connections: usize,
    /// Arrival rate in txn/s, for grpcwrite and soak. Latency is then measured from a write's
    /// scheduled start [default: grpcwrite sends at once; soak takes half of that]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) rate: Option<u64>,
    /// Seed of the random payloads and positions.
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
    /// Directory for the data, kept at the end [default: a temporary directory, deleted at the end]
    #[arg(long, value_parser = absolute_path)]
    pub(crate) db: Option<PathBuf>,
    /// Address of the pump that the grpc benchmarks measure: ours or the Go implementation.
    #[arg(long, default_value = "127.0.0.1:8250")]
    pub(crate) addr: String,
    /// Cluster id of that pump.
    #[arg(long, default_value_t = 0)]
    pub(crate) cluster_id: u64,
    /// Process id of that pump. The benchmarks then report its CPU, written bytes and memory, not
    /// those of the client.
    #[arg(long)]
    pub(crate) pid: Option<u32>,
    /// Start this pump program for the grpc and capture benchmarks, with its data in --db. Replaces
    /// --addr, --cluster-id and --pid.
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) pump: Option<PathBuf>,
    /// Print one JSON object for each benchmark, with per-second results.
    #[arg(long)]
    pub(crate) json: bool,
    /// Write plots as SVG files into this directory: the latencies of all benchmarks, and the rate
    /// and p99 of each over time.
    #[arg(long, value_name = "DIR")]
    pub(crate) plot: Option<PathBuf>,
    /// Directory of a capture of a real TiDB. drain-mysql, drain-sqlite and restore-mysql use it
    /// instead of generated rows, and compress compares the two.
    #[arg(long, value_name = "DIR")]
    pub(crate) fixture: Option<PathBuf>,
    /// Another build of the drainer. mysql-binlog compares how fast both write.
    #[arg(long, value_name = "PATH")]
    pub(crate) baseline_drainer: Option<PathBuf>,
    /// Another build of reparo. rescue compares the times of both.
    #[arg(long, value_name = "PATH")]
    pub(crate) baseline_reparo: Option<PathBuf>,
    /// Directory with the Go implementation's pump, drainer and reparo, for grpcoriginal, lag,
    /// catch-up and tpcc.
    #[arg(long, value_name = "DIR")]
    pub(crate) original: Option<PathBuf>,
    /// TiCDC's program cdc, for catch-up-ticdc and lag-ticdc.
    #[arg(long, value_name = "PATH")]
    pub(crate) ticdc: Option<PathBuf>,
    /// Round-trip times to the downstream in milliseconds, for tpcc, lag-far and far, or to the
    /// pump, for grpclarge. Ratios refer to the first one.
    #[arg(long, value_delimiter = ',', default_value = "0,20", value_parser = millis)]
    pub(crate) round_trip: Vec<Duration>,
    /// Rows in a statement of the drainer, reparo and the raw loader.
    #[arg(long, default_value_t = 500)]
    pub(crate) batch: usize,
    /// Run as the server that grpcbare measures.
    #[arg(long, hide = true)]
    pub(crate) serve_bare: bool,
}

/// Parses seconds, as db_bench takes them, or a number with a unit.
fn duration(text: &str) -> Result<Duration, String> {
    match text.parse() {
        Ok(seconds) => Ok(Duration::from_secs(seconds)),
        Err(_) => parse_retention(text).map_err(|error| error.to_string()),
    }
}

/// Child processes run in other working directories.
fn absolute_path(text: &str) -> std::io::Result<PathBuf> {
    std::path::absolute(text)
}

fn millis(text: &str) -> Result<Duration, std::num::ParseIntError> {
    text.parse().map(Duration::from_millis)
}

impl Options {
    /// The settings in one line.
    pub(crate) fn headline(&self) -> String {
        if self.benchmarks == ["soak"] {
            return format!("mixed sizes, {} writers, seed {}", self.writers(), self.seed);
        }
        let length = match self.duration {
            Some(duration) => format!("{} s", duration.as_secs_f64()),
            None => format!("{} transactions", self.num),
        };
        format!(
            "{length}, {} bytes each, {} writers, seed {}",
            self.value_size,
            self.writers(),
            self.seed
        )
    }

    /// Number of connections that the grpc writers share.
    pub(crate) fn connections(&self) -> usize {
        if self.connections == 0 { self.writers() } else { self.connections.min(self.writers()) }
    }

    /// Number of concurrent writers.
    pub(crate) fn writers(&self) -> usize {
        self.threads.max(1)
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_command_line_is_parsed() {
        Options::command().debug_assert();
        let options =
            Options::parse_from(["binlog-bench", "--benchmarks=gc,tail", "--duration=90s"]);
        assert_eq!(options.duration, Some(Duration::from_secs(90)));
        assert_eq!(duration("90"), Ok(Duration::from_secs(90)));
        assert_eq!(options.benchmarks, ["gc", "tail"]);
    }
}
