//! The steps of the demo, and the text that explains them.

use std::io::Write as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail};
use binlog_cli::shell_word;
use binlog_cluster::{EmbeddedCluster, NodeKind, NodeState};
use binlog_workload::{Limit, Options, Progress, Snapshot, Workload};
use indicatif::{ProgressBar, ProgressStyle};
use tokio::process::Command;
use tokio::time::Instant;

use super::PlaygroundOptions;
use super::compare::{Comparison, compare};
use super::nodes::Nodes;
use super::paths::PlaygroundPaths;

const PUMPS: usize = 2;
/// Each program binds a free port and registers it. A port chosen in advance could be taken by
/// another process before the program starts.
const ADDRESS: &str = "127.0.0.1:0";
const DATABASE: &str = "bank";
const BRANCH: &str = "branch";
const BRANCH_ACCOUNTS: u32 = 2000;
const START_TIMEOUT: Duration = Duration::from_secs(30);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(40);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

fn say(text: &str) -> anyhow::Result<()> {
    writeln!(std::io::stdout().lock(), "{text}").context("write to stdout")
}

/// Plays all steps. Returns Ok only if the restored database has exactly the rows that it should
/// have.
pub(crate) async fn run(
    paths: &PlaygroundPaths,
    options: &PlaygroundOptions,
    nodes: &mut Nodes,
) -> anyhow::Result<()> {
    say(
        "A bank loses its accounts, and gets them back. The demo writes the binlogs in place of TiDB.",
    )?;
    say(&format!("It runs the commands that start with a $ in {}", paths.dir.display()))?;

    say("\n1. Write: two pumps store each transaction")?;
    start_pumps(paths, nodes).await?;
    let cluster = EmbeddedCluster::open(&paths.cluster())?;
    let settings =
        Options { seed: options.seed, database: DATABASE.to_owned(), ..Options::default() };
    let mut bank = Workload::connect(&cluster, settings).await?;
    bank.create_schema().await?;
    let opening = bank.snapshot().await?.ts;
    let before = move_money(&mut bank, options).await?;

    say("\n2. See the records: they lie in RocksDB, in the order of their commit_ts")?;
    let dump =
        format!("dump-range -from cluster -table {DATABASE}.accounts -start {opening} -limit 1");
    show_output(&run_command(paths, &dump).await?.stdout)?;

    say("\n3. Replicate: a drainer applies them to a SQLite file")?;
    start_drainer(paths, nodes)?;
    let replica = paths.replica();
    wait_for_rows(nodes, &replica, &before, "the replica to be complete", Comparison::is_equal)
        .await?;
    say(&format!("   The replica has the same {} rows as the bank.", before.rows()))?;

    say("\n4. Delete: somebody forgets a WHERE")?;
    let mistake = bank.delete_all("accounts").await?;
    say(&format!("   DELETE FROM {DATABASE}.accounts;    -- {} rows", mistake.rows))?;
    let after = bank.snapshot().await?;
    wait_for_rows(nodes, &replica, &after, "the replica to lose the rows", Comparison::is_equal)
        .await?;
    say("   A replica is no backup. It has lost the rows, too.")?;

    say(
        "\n5. Rescue: reparo finds the mistake, and reverts it. The SQLite file stands in for TiDB",
    )?;
    rescue(paths, &mistake.commit_ts.to_string()).await?;
    let rescued = compare(&replica, &before).await?;
    if !rescued.is_equal() {
        bail!("after the rescue, the rows differ from those that were written:\n{rescued}");
    }

    say(
        "\n6. Drop and restore: reparo rebuilds the bank from the pumps, as it was before the DELETE",
    )?;
    bank.drop_database().await?;
    say(&format!("   DROP DATABASE {DATABASE};"))?;
    wait_for_rows(nodes, &replica, &before, "the replica to lose the tables", Comparison::is_gone)
        .await?;
    let restore = format!(
        "reparo -from-pump -cluster-dir cluster -before {} -into sqlite:restored.sqlite",
        mistake.commit_ts
    );
    show_output(&run_command(paths, &restore).await?.stderr)?;

    say("\n7. The proof: a checksum over all values of each table")?;
    let restored = compare(&paths.file("restored.sqlite"), &before).await?;
    say(&restored.to_string())?;
    nodes.ensure_running()?;
    if !restored.is_equal() {
        bail!("the rows of a restored table differ from those that were written");
    }
    say("\nDone. The restored database has exactly the rows that were written before the accident.")
}

/// Lets the clients write. Returns the rows that they leave.
async fn move_money(bank: &mut Workload, options: &PlaygroundOptions) -> anyhow::Result<Snapshot> {
    say(&format!(
        "   {} clients move money between accounts for {}.",
        options.sessions,
        length_text(options)
    ))?;
    let done = run_workload(bank, options).await?;
    say(&format!(
        "   They committed {} transactions, and changed {} rows.",
        done.committed, done.rows
    ))?;
    if bank.total_cents() != bank.expected_cents() {
        bail!(
            "the accounts hold {} cents in total, not {}",
            bank.total_cents(),
            bank.expected_cents()
        );
    }
    Ok(bank.snapshot().await?)
}

/// Lists the incidents, and runs the command that reparo prints for the mistake.
async fn rescue(paths: &PlaygroundPaths, mistake_ts: &str) -> anyhow::Result<()> {
    let list =
        run_command(paths, "reparo rescue -from cluster -live sqlite:replica.sqlite").await?.stdout;
    let flag = format!("-incident {mistake_ts}");
    let entry = list.split("\n\n").find(|entry| entry.contains(&flag));
    let lines = Vec::from_iter(entry.unwrap_or_default().lines());
    let [title, damage, .., command] = lines[..] else {
        bail!("reparo has not found the mistake:\n{list}");
    };
    show_output(&format!("{title}\n{damage}\n  …"))?;
    show_output(&run_command(paths, &format!("{command} -except others -yes")).await?.stdout)
}

/// Causes a second accident in a new database, for the user to undo. Starts the console, and
/// returns its address.
pub(crate) async fn open_console(
    paths: &PlaygroundPaths,
    options: &PlaygroundOptions,
    nodes: &mut Nodes,
) -> anyhow::Result<String> {
    say("\n8. Your turn")?;
    say(&format!(
        "   A branch of the bank opens. After {}, somebody makes a mistake there.",
        length_text(options)
    ))?;
    let cluster = EmbeddedCluster::open(&paths.cluster())?;
    let settings =
        Options { seed: options.seed, database: BRANCH.to_owned(), accounts: BRANCH_ACCOUNTS };
    let mut branch = Workload::connect(&cluster, settings).await?;
    branch.create_schema().await?;
    run_workload(&mut branch, options).await?;
    branch.delete_all("accounts").await?;
    let after = branch.snapshot().await?;
    wait_for_rows(
        nodes,
        &paths.replica(),
        &after,
        "the replica to lose the rows",
        Comparison::is_equal,
    )
    .await?;

    let args = ["binlogctl", "console", "-from", "cluster"];
    show_command(&args)?;
    let pid = nodes.start("console", &paths.executable, &args, &paths.dir)?;
    std::fs::write(paths.file("console.pid"), format!("{pid}\n"))?;
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        nodes.ensure_running()?;
        let log = std::fs::read_to_string(paths.file("console.log"))?;
        let mut whole_lines =
            log.split_inclusive('\n').filter(|line| line.ends_with('\n')).map(str::trim);
        if let Some(address) = whole_lines.find(|line| line.starts_with("http://")) {
            return Ok(address.to_owned());
        }
        if Instant::now() >= deadline {
            bail!("the console has printed no address after {} s", START_TIMEOUT.as_secs());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn start_pumps(paths: &PlaygroundPaths, nodes: &mut Nodes) -> anyhow::Result<()> {
    // The demo writes little, so it may run on a nearly full disk.
    let config = "gc = \"1\"\n[storage]\nstop-write-at-available-space = \"256 MiB\"\n";
    std::fs::write(paths.file("pump.toml"), config)?;
    for number in 1..=PUMPS {
        let name = format!("pump-{number}");
        let flags = ["-data-dir", &name, "-cluster-dir", "cluster", "-config", "pump.toml"];
        let args = [&["pump", "-node-id", &name, "-addr", ADDRESS], &flags[..]].concat();
        show_command(&args)?;
        nodes.start(&name, &paths.executable, &args, &paths.dir)?;
        // The first pump hands out the timestamps, so it must be online before the second starts.
        wait_online(paths, nodes, number).await?;
    }
    Ok(())
}

async fn wait_online(
    paths: &PlaygroundPaths,
    nodes: &mut Nodes,
    count: usize,
) -> anyhow::Result<()> {
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        nodes.ensure_running()?;
        if let Ok(cluster) = EmbeddedCluster::open(&paths.cluster())
            && let Ok(list) = cluster.registry().list_readable(NodeKind::Pump).await
            && list.iter().filter(|node| node.state == NodeState::Online).count() >= count
            && cluster.oracle_host()?.is_some()
        {
            return Ok(());
        }
        if Instant::now() >= deadline {
            bail!("pump {count} of {PUMPS} was not online after {} s", START_TIMEOUT.as_secs());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn start_drainer(paths: &PlaygroundPaths, nodes: &mut Nodes) -> anyhow::Result<()> {
    let flags = ["-data-dir", "drainer", "-cluster-dir", "cluster", "-initial-commit-ts", "0"];
    let destination = ["-dest-db-type", "sqlite", "-dest-path", "replica.sqlite"];
    let args = [&["drainer", "-node-id", "drainer-1", "-addr", ADDRESS], &flags[..], &destination]
        .concat();
    show_command(&args)?;
    nodes.start("drainer", &paths.executable, &args, &paths.dir).map(drop)
}

/// Shows a command with the name of the program as a package installs it.
fn show_command(args: &[&str]) -> anyhow::Result<()> {
    let tools = if args.starts_with(&["dump-range"]) { "binlog-tools " } else { "" };
    say(&format!("   $ {tools}{}", args.join(" ")))
}

fn show_output(output: &str) -> anyhow::Result<()> {
    output.lines().try_for_each(|line| say(&format!("     {line}")))
}

/// What a command has printed.
struct Printed {
    stdout: String,
    stderr: String,
}

/// Shows a command, and runs it to its end.
async fn run_command(paths: &PlaygroundPaths, words: &str) -> anyhow::Result<Printed> {
    let args = Vec::from_iter(words.split_whitespace());
    show_command(&args)?;
    let command = Command::new(&paths.executable)
        .args(&args)
        .current_dir(&paths.dir)
        // Hide reparo's info logs. A rescue has no log by default.
        .envs((!args.contains(&"rescue")).then_some(("Reparo_L", "warn")))
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let output = command.await.context("start a program")?;
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    if !output.status.success() {
        bail!("{} ended with {}:\n{stdout}{stderr}", args.join(" "), output.status);
    }
    Ok(Printed { stdout, stderr })
}

/// Says how long the clients write.
fn length_text(options: &PlaygroundOptions) -> String {
    match options.transactions {
        Some(count) => format!("{count} transactions each"),
        None => format!("{} seconds", options.seconds),
    }
}

/// Runs the workload.
async fn run_workload(
    bank: &mut Workload,
    options: &PlaygroundOptions,
) -> anyhow::Result<Progress> {
    let time = Duration::from_secs(options.seconds);
    let limit = options.transactions.map_or(Limit::Time(time), Limit::Transactions);
    let bar = ProgressBar::new(match limit {
        Limit::Time(time) => time.as_millis() as u64,
        Limit::Transactions(count) => count.saturating_mul(options.sessions as u64),
    });
    let style = ProgressStyle::with_template("   [{bar:30}] {msg}")
        .unwrap_or_else(|_| ProgressStyle::default_bar());
    bar.set_style(style);
    let started = Instant::now();
    let done = bank
        .run(options.sessions, limit, |progress| {
            bar.set_position(match limit {
                Limit::Time(_) => started.elapsed().as_millis() as u64,
                Limit::Transactions(_) => progress.committed + progress.rolled_back,
            });
            bar.set_message(format!("{} transactions, {} rows", progress.committed, progress.rows));
        })
        .await;
    bar.finish_and_clear();
    Ok(done?)
}

/// Compares the database in `path` with `snapshot` until `is_expected` accepts the result. `what`
/// describes that result in the timeout error.
async fn wait_for_rows(
    nodes: &mut Nodes,
    path: &Path,
    snapshot: &Snapshot,
    what: &str,
    is_expected: impl Fn(&Comparison) -> bool,
) -> anyhow::Result<Comparison> {
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    loop {
        nodes.ensure_running()?;
        // The drainer creates the file with its first write.
        let seen = if path.exists() {
            compare(path, snapshot).await
        } else {
            Err(anyhow::anyhow!("{} does not exist", path.display()))
        };
        match seen {
            Ok(comparison) if is_expected(&comparison) => return Ok(comparison),
            _ if Instant::now() < deadline => tokio::time::sleep(POLL_INTERVAL).await,
            Ok(comparison) => {
                bail!("waited {} s for {what}; it has:\n{comparison}", CATCH_UP_TIMEOUT.as_secs())
            }
            Err(error) => {
                return Err(
                    error.context(format!("waited {} s for {what}", CATCH_UP_TIMEOUT.as_secs()))
                );
            }
        }
    }
}

/// Prints where the files are, and a command to try next. `running`: the ids of the processes that
/// `--keep` left running.
pub(crate) fn print_next_steps(
    paths: &PlaygroundPaths,
    running: Option<&[u32]>,
) -> anyhow::Result<()> {
    let tools = shell_word(&paths.executable.to_string_lossy());
    let dir = shell_word(&paths.dir.to_string_lossy());
    let source = match running {
        Some(_) => "-from cluster",
        None => "-from pump-1,pump-2",
    };
    say(&format!("\nLook around: cd {dir} && {tools} dump-range {source} -limit 20"))?;
    if let Some(ids) = running {
        let ids: Vec<String> = ids.iter().map(u32::to_string).collect();
        say(&format!(
            "The pumps, the drainer and the console still run. To stop them: kill {}",
            ids.join(" ")
        ))?;
    }
    say(&format!("To delete all files of the demo: rm -r {dir}"))
}

/// Invites the user to the console at `address`.
pub(crate) fn print_console(address: &str) -> anyhow::Result<()> {
    say(&format!(
        "\nFind the mistake in the branch, and revert it. This address works once:\n  {address}"
    ))
}
