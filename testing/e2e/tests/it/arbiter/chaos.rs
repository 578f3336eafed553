//! Writes random rows and DDL, while the broker, a MariaDB, the drainer and two arbiters are killed
//! again and again. In the end, a MariaDB and a SQLite file must have the same rows as the source.
//!
//! `BINLOG_SEED` repeats a run. `BINLOG_CHAOS_SECONDS` sets how long it takes at least.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use binlog_catalog::{ColumnType, TableBuilder};
use binlog_e2e::Source;
use binlog_testkit::{Comparison, KafkaBroker, Mariadb, Process, assert_same};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use super::setup::{Destination, TIMEOUT, Topic};
use crate::chaos::{duration, seed};
use crate::support::{start_drainer, start_pumps};

/// The source writes at most this many steps between two kills, so that the rest is short on a slow
/// machine.
const MAX_STEPS: usize = 25;

fn drainer(folder: &Path, broker: &KafkaBroker, topic: &Topic) -> Process {
    let to = format!("kafka-addrs = \"{}\"\ntopic-name = \"{}\"", broker.address(), topic.name);
    let mut drainer = start_drainer(folder, "kafka", &to, &["-detect-interval=1"]);
    drainer.wait_for_output("drainer starts", TIMEOUT).unwrap();
    drainer
}

fn arbiter(destination: &Destination, topic: &Topic) -> Process {
    let mut arbiter = destination.start_arbiter(topic, &["-down.extra-unique-keys=relax"]);
    arbiter.wait_for_output("reading the topic", TIMEOUT).unwrap();
    arbiter
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn the_destinations_equal_the_source_whatever_is_killed() {
    let seed = seed();
    let folder = tempfile::tempdir().unwrap();
    let mut rng = SmallRng::seed_from_u64(seed ^ 0xa4b1);
    let _pumps = start_pumps(folder.path(), 2);
    let mut broker = KafkaBroker::start(&[]).unwrap();
    let topic = Topic::new(&broker, "chaos");
    // This creates the topic. It is a transaction without rows at commit_ts 1.
    topic.send(&[[0x08, 0, 0x10, 1]]);
    let server = Destination::Server(Box::new(Mariadb::start().unwrap()));
    let mut destinations = [server, Destination::File(folder.path().join("copy.db"))];
    let mut source =
        Source::connect(&folder.path().join("cluster"), seed).await.unwrap().with_real_ddl_texts();
    let mut running_drainer = drainer(folder.path(), &broker, &topic);
    let mut arbiters = destinations.each_ref().map(|destination| arbiter(destination, &topic));

    let begun = Instant::now();
    let mut round = 0;
    while round < 8 || begun.elapsed() < duration() {
        // While the broker is down, the source goes on.
        let broker_is_down = round % 8 == 4;
        if broker_is_down {
            broker.kill9();
        }
        for _ in 0..rng.random_range(5..MAX_STEPS) {
            source.step().await.unwrap();
        }
        if broker_is_down {
            broker.restart().unwrap();
        }
        thread::sleep(Duration::from_millis(rng.random_range(0..1200)));
        for process in arbiters.iter_mut().chain([&mut running_drainer]) {
            assert!(process.is_running(), "a program ended by itself:\n{}", process.output());
        }
        if round % 4 == 2 || rng.random_bool(0.1) {
            running_drainer.kill9();
            running_drainer = drainer(folder.path(), &broker, &topic);
        }
        for (running, destination) in arbiters.iter_mut().zip(&destinations) {
            if round % 3 == 0 || rng.random_bool(0.4) {
                running.kill9();
                *running = arbiter(destination, &topic);
            }
        }
        round += 1;
    }
    // The arbiter must notice the restart, and continue by itself.
    if let Destination::Server(server) = &mut destinations[0] {
        server.restart().unwrap();
    }
    // A cancelled DDL has no message, so end with one that has.
    let last =
        |id, version| TableBuilder::new(id, "last", version).column("v", ColumnType::int()).build();
    source.create(last).await.unwrap();
    println!("{round} rounds; transactions and DDLs: {:?}", source.counts());
    for (running, destination) in arbiters.iter_mut().zip(&destinations) {
        destination.wait_for(running, &topic, source.last_commit());
        assert_same(&source.contents(), &destination.contents().await, &Comparison::exact());
    }
}
