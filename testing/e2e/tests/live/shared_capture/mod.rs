//! Three pumps share a cluster, while they are killed and tables move between them. Readers must
//! get from them what they get from a pump that captures everything.
//!
//! That pump is the site's. It is down while the three run, so no reader can take anything from it.

pub(crate) mod hung_pump;
mod plan;
mod pumps;
mod streams;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::program;
use binlog_testkit::{BinlogServer, TidbCluster};
use binlog_types::{Range, Ts};

use self::plan::{FIRST_SELECTIONS, MOVES, TABLES};
use self::pumps::Pumps;
use self::streams::{Follower, Stream};
use crate::bank::Bank;
use crate::generator;
use crate::node::Node;
use crate::scenario::Outcome;
use crate::site::{Mode, Site, reparo};

/// Above this size, drainer and reparo keep a transaction in a file.
const LARGE_BYTES: usize = 4 << 20;

pub(crate) fn equals_one_pump(site: &mut Site) -> Result<()> {
    site.pumps.iter_mut().for_each(|pump| pump.process.kill9());
    let source = &site.source;
    let mut pumps = Pumps::start(source.pd_url(), &FIRST_SELECTIONS)?;
    let shared = read_shared(source, &mut pumps).with_context(|| pumps.logs())?;
    let range = shared.range;
    pumps.take_offline()?;

    eprintln!("reading {range} from a pump that captures everything");
    site.pumps.iter_mut().try_for_each(Node::restart)?;
    let whole = streams::read(&site.pumps[..1], range)?;
    streams::expect_equal(&shared.followed, &whole).context("the reader that has followed")?;
    streams::expect_equal(&shared.read_later, &whole).context("the reader that came later")?;
    expect_joins_and_moves(source, &shared.parts, &whole)?;
    let binlog = groups(&start_drainer(source, range.after.ts())?, range.through.ts())?;
    expect_same_lines(&shared.binlog, &binlog).context("MySQL's binlog")?;
    let changes = look(&[format!("-from=pd://{}", source.pd_address())], range)?;
    expect_same_lines(&shared.changes, &changes).context("reparo, from the pumps")?;
    let from = |pump: &Node| format!("-from={}", pump.data_dir().display());
    let directories: Vec<String> = pumps.nodes.iter().map(from).collect();
    expect_same_lines(&look(&directories, range)?, &changes).context("reparo, from directories")
}

/// What readers have got from the sharing pumps.
struct Shared {
    range: Range,
    followed: Stream,
    read_later: Stream,
    /// The stream of each pump alone.
    parts: Vec<Stream>,
    /// From a drainer that has followed.
    binlog: String,
    /// From `reparo look`.
    changes: String,
}

fn read_shared(source: &TidbCluster, pumps: &mut Pumps) -> Result<Shared> {
    let start = source.now()?;
    let follower = Follower::start(&pumps.nodes, start.into())?;
    let drainer = start_drainer(source, start)?;
    source.client().sql(TABLES)?;
    let bank = Bank::open(source.client())?;
    under_the_generator(source, || {
        for step in &MOVES {
            eprintln!("moving {} from pump {} to pump {}", step.table, step.from, step.to);
            bank.work()?;
            // Both pumps are behind when their selections change.
            pumps.kill9(step.from)?;
            pumps.kill9(step.to)?;
            source.client().sql(step.meanwhile)?;
            pumps.restart(step.to, step.taker_selects)?;
            pumps.restart(step.from, step.giver_selects)?;
            // It may not have reached its new selection yet.
            pumps.kill9(step.to)?;
            pumps.restart(step.to, step.taker_selects)?;
            source.client().sql(step.afterwards)?;
            follower.wait_for(source.now()?.into())?;
        }
        bank.work()
    })?;
    bank.close()?;
    let range = Range { after: start.into(), through: source.now()?.into() };
    let alone = |pump| streams::read_part(pump, range);
    Ok(Shared {
        range,
        followed: follower.finish(range.through)?,
        read_later: streams::read(&pumps.nodes, range)?,
        parts: pumps.nodes.iter().map(alone).collect::<Result<_>>()?,
        binlog: groups(&drainer, range.through.ts())?,
        changes: look(&[format!("-from=pd://{}", source.pd_address())], range)?,
    })
}

/// Runs the generator's seeds, and further ones until `work` has ended.
fn under_the_generator(source: &TidbCluster, work: impl FnOnce() -> Result<()>) -> Result<()> {
    let seeds = generator::seeds(0..4)?;
    let next = AtomicU64::new(seeds.start);
    let has_ended = AtomicBool::new(false);
    let generate = || {
        let mut total = Outcome::default();
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= seeds.end && has_ended.load(Ordering::Relaxed) {
                return anyhow::Ok(total);
            }
            eprintln!("the generator runs seed {seed}");
            total.add(&generator::scenario(seed, Mode::Capture)?.run_and_count(source)?.1);
        }
    };
    std::thread::scope(|threads| {
        let generators = [(); 2].map(|()| threads.spawn(generate));
        let result = work();
        has_ended.store(true, Ordering::Relaxed);
        result?;
        let mut total = Outcome::default();
        for thread in generators {
            total.add(&thread.join().ok().context("a scenario has panicked")??);
        }
        ensure!(total.refused < total.accepted, "TiDB has refused too much: {total:?}");
        Ok(())
    })
}

/// Equal streams would prove nothing if one of the pumps had everything.
fn expect_joins_and_moves(source: &TidbCluster, parts: &[Stream], whole: &Stream) -> Result<()> {
    let joined: Vec<_> = whole
        .iter()
        .filter(|(id, record)| parts.iter().all(|part| part.get(id) != Some(record)))
        .map(|(_, record)| record.payload.len())
        .collect();
    eprintln!("{} records are equal, and no pump had {} of them whole", whole.len(), joined.len());
    ensure!(joined.len() >= 100, "too few transactions were joined");
    ensure!(joined.iter().any(|bytes| *bytes > LARGE_BYTES), "no large transaction was joined");
    for step in &MOVES {
        let query = format!(
            "SELECT tidb_table_id FROM information_schema.tables WHERE CONCAT(table_schema, '.', \
             table_name) = '{}'",
            step.table
        );
        let table: i64 = source.client().sql(&query)?.trim().parse()?;
        let mut holders = whole.keys().filter_map(|id| {
            let has_rows =
                |pump: &usize| parts[*pump].get(id).is_some_and(|own| own.tables.contains(&table));
            let pumps: Vec<usize> = (0..parts.len()).filter(has_rows).collect();
            (!pumps.is_empty()).then_some(pumps)
        });
        let first = holders.next();
        let last = holders.next_back();
        ensure!(
            first == Some(vec![step.from]) && last == Some(vec![step.to]),
            "{} has moved from the pumps {first:?} to {last:?}",
            step.table
        );
    }
    Ok(())
}

/// Starts a drainer that writes MySQL's binlog. It would halt at a gap or a doubt, so it leaves out
/// the generator's tables, which may be in doubt with any pump.
fn start_drainer(source: &TidbCluster, after: Ts) -> Result<BinlogServer> {
    let mut server = BinlogServer::new(&program("drainer"), &source.pd_url(), "")?;
    server.drainer.syncer += "replicate-do-db = ['bank', 'east', 'west', 'north', 'late']";
    server.start(&[&format!("-initial-commit-ts={after}")]).map(|()| server)
}

/// Each GTID with its rows, as `mysqlbinlog` shows them.
fn groups(server: &BinlogServer, through: Ts) -> Result<String> {
    let gtids = server.gtids_after(through)?;
    let status: serde_json::Value = serde_json::from_str(&server.drainer.http("GET", "/status")?)?;
    ensure!(status["TablesInDoubt"][0].is_null(), "the drainer has a doubt: {status}");
    let file = server.dir().join("tidb-bin.000001").display().to_string();
    let events = server.run("mysqlbinlog", &["-v", "--base64-output=decode-rows", &file])?;
    ensure!(events.contains("### INSERT INTO `late`.`t`"), "the binlog lacks the last table");
    let lines = events.lines().filter(|line| line.starts_with("###") || line.contains("GTID_NEXT"));
    Ok(lines.chain([gtids.as_str()]).collect::<Vec<_>>().join("\n"))
}

fn look(from: &[String], range: Range) -> Result<String> {
    let after = format!("-after-tso={}", range.after);
    let stop = format!("-stop={}", range.through);
    let mut args = vec!["look", "-format=json", "-limit=0", &after, &stop];
    args.extend(from.iter().map(String::as_str));
    reparo(&args)
}

fn expect_same_lines(found: &str, expected: &str) -> Result<()> {
    for ((found, expected), number) in found.lines().zip(expected.lines()).zip(1..) {
        ensure!(found == expected, "line {number} is\n{found:.500}\nand not\n{expected:.500}");
    }
    let [found, expected] = [found, expected].map(|text| text.lines().count());
    ensure!(found == expected && found > 0, "it has {found} lines, and {expected} from one pump");
    Ok(())
}
