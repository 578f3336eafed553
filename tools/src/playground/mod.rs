//! `binlog-tools playground`: runs a demo cluster on one machine, with an accident and a restore.
//!
//! 1. Two pumps store the binlogs of a synthetic banking workload. A drainer replicates them to
//!    SQLite.
//! 2. Somebody deletes all accounts, and `reparo` rescues them.
//! 3. Somebody drops the database, and `reparo` restores it. Row checksums verify each step.
//! 4. With `-keep`, a second accident happens, and the console starts, so that the user can undo
//!    it.
//!
//! The programs run as child processes. They are stopped when the playground exits, unless `-keep`
//! is given.
//!
//! `steps` is the script of the demo. It takes its files from `paths`, starts the programs through
//! `nodes`, and verifies the rows with `compare`.

mod compare;
mod nodes;
mod options;
mod paths;
mod steps;

use anyhow::anyhow;

use nodes::Nodes;
use paths::PlaygroundPaths;

pub use self::options::PlaygroundOptions;

/// Runs the demo, and stops all of its child processes at the end, even after an error or a signal.
///
/// # Errors
/// If a program fails, if a step takes too long, or if a restored table differs from the expected
/// rows.
pub async fn run(options: PlaygroundOptions) -> anyhow::Result<()> {
    let paths = PlaygroundPaths::prepare(&options)?;
    let mut nodes = Nodes::default();
    let play = async {
        steps::run(&paths, &options, &mut nodes).await?;
        if options.keep {
            steps::open_console(&paths, &options, &mut nodes).await.map(Some)
        } else {
            Ok(None)
        }
    };
    let played = tokio::select! {
        played = play => played,
        signal = binlog_cli::shutdown_signal() => Err(anyhow!("ended by signal {}", signal?)),
    };
    if let Ok(Some(console)) = &played {
        steps::print_next_steps(&paths, Some(&nodes.detach()))?;
        steps::print_console(console)
    } else {
        nodes.stop().await;
        match played {
            Ok(_) => steps::print_next_steps(&paths, None),
            Err(error) => Err(error.context(format!(
                "the playground's files and logs are in {}",
                paths.dir.display()
            ))),
        }
    }
}
