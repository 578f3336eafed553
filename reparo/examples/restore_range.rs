//! Restores a range of binlogs into a database: point-in-time recovery from your own program.
//!
//! ```console
//! $ cargo run -p binlog-reparo --example restore_range -- \
//!     pd://10.0.0.1:2379 470640823588618256 '2026-11-22 12:30 UTC' mysql://root@10.0.0.9:3306
//! ```
//!
//! The arguments are those of `reparo restore -from`, `-after-tso`, `-before` and `-into`. The
//! downstream must already contain the data as of the start of the range. After an interruption,
//! run the program again with the same arguments to resume.

#![expect(clippy::print_stdout, reason = "an example reports what it has restored")]

use std::ffi::OsString;

use anyhow::{anyhow, bail};
use binlog_reparo::{Command, Task, restore};
use binlog_types::{SystemClock, Ts};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [from, after, before, into] = args.as_slice() else {
        bail!("usage: restore_range FROM AFTER_TSO BEFORE INTO");
    };

    // `Task::load` parses and validates the URLs and times exactly as the command line does.
    let flags: [&str; 8] = ["-from", from, "-after-tso", after, "-before", before, "-into", into];
    let env = |name: &str| std::env::var(name).ok();
    let now = Ts::compose(SystemClock::handle().unix_millis(), 0);
    let (task, _log_settings) = Task::load(Command::Restore, flags.map(OsString::from), env, now)
        .map_err(|error| anyhow!("invalid arguments: {error:?}"))?;
    let Task::Restore(settings) = task else {
        bail!("the arguments do not describe a restore");
    };

    // On Ctrl-C, the restore stops at the next safe point, and returns an error.
    let shutdown = async {
        let _ = tokio::signal::ctrl_c().await;
    };
    // The restore fails if binlogs in the range are missing.
    let summary = Box::pin(restore(&settings, shutdown)).await?;

    let (transactions, ddls) = (summary.counts.transactions, summary.counts.ddls);
    let through = summary.range.through;
    println!("restored {transactions} transactions and {ddls} DDLs, through commit_ts {through}");
    for note in &summary.notes {
        println!("note: {note}");
    }
    Ok(())
}
