//! Compares four pumps that each capture a quarter of the tables with one pump that captures all of
//! them, by CPU time and read throughput.

use std::ffi::OsStr;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::{Duration, Instant};

use anyhow::ensure;
use binlog_catalog::{ChangeKind, Event, Start, TableFilter, Transaction};
use binlog_pump_client::{EventStream, Member, StreamOptions};
use binlog_types::{NodeId, Range};

use super::capture::{ROUND, ROW_BYTES, ROWS_PER_TRANSACTION, wait_for_watermark};
use crate::change_feed::{Feed, table_name};
use crate::child::Pump;
use crate::process::{self, Meter, Usage};
use crate::report::Report;
use crate::rpc;
use crate::session::Session;

const SHARES: u64 = 4;
/// Adjacent tables belong to different pumps.
const TABLES: u64 = 4 * SHARES;
/// How many times each reader is timed, alternating with the other.
const READS: usize = 5;
/// Longer than the pause of a pump's indexer.
const IDLE_TIME: Duration = Duration::from_millis(1200);
/// A pump that uses fewer CPU seconds in that time is idle.
const IDLE_CPU: f64 = 0.05;

struct Comparison {
    /// What the pump with all tables has used.
    whole: Usage,
    /// The CPU time of the busiest other pump, divided by that.
    cpu_ratio: f64,
    /// The median throughput of the reader that merges the shares, relative to the reader of one
    /// pump.
    speed_ratio: f64,
}

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let within = compare(session, 1)?;
    let spanning = compare(session, SHARES)?;
    let rows = session.options.num * ROWS_PER_TRANSACTION;
    Ok(Report::new("capture-shared", rows, rows * 2 * ROW_BYTES as u64, &within.whole)
        .with("cpu/one pump", within.cpu_ratio)
        .with("cpu/one pump, spanning", spanning.cpu_ratio)
        .with("reader speed/one pump", within.speed_ratio)
        .with("reader speed/one pump, spanning", spanning.speed_ratio)
        .with_note(
            "an op is an updated row; cpu and peak of the pump with all tables, which runs beside \
             the four; a spanning transaction has rows in each of the four",
        ))
}

fn compare(session: &Session, tables_per_transaction: u64) -> anyhow::Result<Comparison> {
    let transactions = session.options.num;
    let mut feed = Feed::with_tables(TABLES, ROW_BYTES, session.options.seed)?;
    let name = format!("shared-{}", feed.last_ts());
    let pumps = start_pumps(session, &feed, &name)?;
    let after = feed.now().into();
    let meters = pumps.iter().map(|pump| Meter::start(pump.target().pid));
    let meters = meters.collect::<anyhow::Result<Vec<_>>>()?;
    let rounds = (0..transactions).step_by(ROUND as usize).flat_map(|first| {
        let count = ROUND.min(transactions - first);
        feed.updates_across(tables_per_transaction, count, ROWS_PER_TRANSACTION)
    });
    let messages = rounds.collect();
    feed.send(messages);
    // A pump with fewer rows could leave a greater part of its work for later. So count the index
    // and the last flush, too.
    wait_until_idle(&pumps, &feed)?;
    // A process that has exited no longer reports its memory.
    let peak = meters[0].usage()?.peak;
    let usages = pumps.into_iter().zip(&meters).map(|(pump, meter)| pump.stop_metered(meter));
    let usages = usages.collect::<anyhow::Result<Vec<_>>>()?;
    let whole = Usage { peak, ..usages[0] };
    let cpu_ratio = usages[1..].iter().map(|usage| usage.cpu / whole.cpu).fold(0.0, f64::max);

    let pumps = start_pumps(session, &feed, &name)?;
    let range = Range { after, through: feed.last_ts().into() };
    let speed_ratio = compare_readers(&pumps, range, transactions * ROWS_PER_TRANSACTION)?;
    pumps.into_iter().try_for_each(Pump::stop)?;
    Ok(Comparison { whole, cpu_ratio, speed_ratio })
}

/// Starts the pump with all tables, and then those with a share.
fn start_pumps(session: &Session, feed: &Feed, name: &str) -> anyhow::Result<Vec<Pump>> {
    let pd_url = feed.pd_url();
    let start = |node_id: &str, selection: &[&str]| {
        let dir = session.create_dir(&format!("{name}/{node_id}"))?;
        let flags = [&["-capture", "-pd-urls", pd_url.as_str()][..], selection].concat();
        let flags: Vec<&OsStr> = flags.into_iter().map(OsStr::new).collect();
        Pump::start_as(node_id, &session.program("pump")?, &dir, &flags)
    };
    feed.wait_for_subscribers(0)?;
    let mut pumps = vec![start("all", &[])?];
    let tables_of = |is_wanted: &dyn Fn(u64) -> bool| {
        let tables = (0..TABLES).filter(|table| is_wanted(table % SHARES));
        tables.map(|table| format!("bench.{}", table_name(table))).collect::<Vec<_>>().join(",")
    };
    // A reader of all tables needs a pump that would capture a new table.
    pumps.push(start("share-0", &["-except", &tables_of(&|holder| holder != 0)])?);
    for share in 1..SHARES {
        let tables = tables_of(&|holder| holder == share);
        pumps.push(start(&format!("share-{share}"), &["-table", &tables])?);
    }
    feed.wait_for_subscribers(2)?;
    Ok(pumps)
}

fn wait_until_idle(pumps: &[Pump], feed: &Feed) -> anyhow::Result<()> {
    for pump in pumps {
        rpc::runtime()?.block_on(wait_for_watermark(&pump.target(), feed.last_ts()))?;
    }
    let cpu = || -> anyhow::Result<Vec<f64>> {
        pumps.iter().map(|pump| process::cpu_seconds(pump.target().pid)).collect()
    };
    loop {
        let before = cpu()?;
        std::thread::sleep(IDLE_TIME);
        if cpu()?.iter().zip(before).all(|(after, before)| after - before < IDLE_CPU) {
            return Ok(());
        }
    }
}

/// Checks that the first pump and the others give the same rows. Returns the ratio of the speeds.
fn compare_readers(pumps: &[Pump], range: Range, rows: u64) -> anyhow::Result<f64> {
    let (whole, shares) = pumps.split_at(1);
    let fingerprint = |pumps: &[Pump]| {
        let mut hasher = DefaultHasher::new();
        read(pumps, range, rows, |transaction| hash(transaction, &mut hasher))?;
        anyhow::Ok(hasher.finish())
    };
    ensure!(fingerprint(whole)? == fingerprint(shares)?, "the readers got different rows");
    let mut ratios = Vec::new();
    for _ in 0..READS {
        let of_whole = read(whole, range, rows, |_| {})?;
        ratios.push(of_whole.div_duration_f64(read(shares, range, rows, |_| {})?));
    }
    ratios.sort_by(f64::total_cmp);
    Ok(ratios[READS / 2])
}

/// Reads decoded events, as the drainer and reparo do. Returns how long that took.
fn read(
    pumps: &[Pump],
    range: Range,
    expected_rows: u64,
    mut each: impl FnMut(&Transaction),
) -> anyhow::Result<Duration> {
    let member = |pump: &Pump| {
        let id = NodeId::new(pump.node_id())?;
        anyhow::Ok(Member { id, host: pump.target().addr, is_replica: true })
    };
    let members = pumps.iter().map(member).collect::<anyhow::Result<_>>()?;
    let Range { after, through } = range;
    let options = StreamOptions { after, through: Some(through), ..StreamOptions::default() };
    tokio::runtime::Runtime::new()?.block_on(async {
        let begun = Instant::now();
        let mut stream =
            EventStream::open(options, members, Start::At(after), TableFilter::default());
        let mut rows = 0;
        loop {
            let batch = stream.next().await?;
            for event in &batch.events {
                if let Event::Transaction(transaction) = event {
                    rows += transaction.changes.len() as u64;
                    each(transaction);
                }
            }
            if batch.is_last {
                ensure!(rows == expected_rows, "a reader got {rows} of {expected_rows} rows");
                return Ok(begun.elapsed());
            }
        }
    })
}

fn hash(transaction: &Transaction, hasher: &mut DefaultHasher) {
    (transaction.commit_ts.raw(), transaction.start_ts.raw()).hash(hasher);
    for change in &transaction.changes {
        let table = &change.table.table;
        (table.id, std::mem::discriminant(&change.kind)).hash(hasher);
        let images = match &change.kind {
            ChangeKind::Insert(row) | ChangeKind::Delete(row) => vec![row],
            ChangeKind::Update { before, after } => vec![before, after],
        };
        for (value, column) in images.into_iter().flat_map(|row| row.iter().zip(&table.columns)) {
            value.as_ref().map(|value| value.to_text(column)).hash(hasher);
        }
    }
}
