//! `binlog-bench`: measures the storage engine, pumps, the drainer and reparo. `benchmarks/` holds
//! one function for each benchmark, and the table that names them.

mod bare;
mod benchmarks;
mod change_feed;
mod child;
mod compression;
mod drain;
mod fill;
mod latency;
mod live_source;
mod load;
mod options;
mod payload;
mod plot;
mod process;
mod reparo;
mod report;
mod rpc;
mod schedule;
mod session;
mod store;
mod summary;

use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _};

use options::Options;
use session::Session;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            report::print_error(&format!("binlog-bench: {error:#}"));
            ExitCode::FAILURE
        }
    }
}

fn run() -> anyhow::Result<()> {
    let command = Options::command().after_help(benchmarks::help());
    let options = Options::from_arg_matches(&command.get_matches())?;
    if options.serve_bare {
        return bare::serve();
    }
    let benchmarks = benchmarks::select(&options.benchmarks)?;
    // A store in this process gets its memory as in a pump.
    binlog_server::internals::keep_freed_pages();
    let mut rounds = Vec::new();
    for _ in 0..options.rounds {
        let mut session = Session::new(options.clone());
        session.print(&options.headline());
        for benchmark in &benchmarks {
            let report = (benchmark.run)(&mut session)
                .map_err(|error| error.context(format!("benchmark {}", benchmark.name)))?;
            session.add_report(report.with_baseline(benchmark.baseline))?;
        }
        rounds.push(session.finish()?);
    }
    if rounds.len() > 1 {
        for summary in summary::summarize(&rounds) {
            let json = serde_json::to_string(&summary)?;
            report::print(&if options.json { json } else { summary.to_string() });
        }
    }
    Ok(())
}
