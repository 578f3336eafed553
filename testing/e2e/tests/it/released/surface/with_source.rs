//! What a drainer shows that has `-source`, or that serves MySQL's binlog.

use anyhow::Result;
use binlog_e2e::program;
use binlog_testkit::BinlogServer;

use super::running::metric_names;
use super::{Facts, assert_kept, freeze_facts, json_fields};
use crate::upkeep::{Source, TWO_TABLES};

const NAME: &str = "with-source";

async fn observe() -> Result<Facts> {
    let source = Source::start().await?;
    let mut facts = Facts::new();

    let mut replica = source.replica(None, TWO_TABLES)?;
    replica.start(&["-copy", "-compare-every=24h"])?;
    replica.ctl("copy-table -table types.ints", 0)?;
    replica.ctl("compare", 0)?;
    facts.extend(metric_names("replica", &replica.http("GET", "/metrics")?));
    for route in [
        "GET /status",
        "GET /tables",
        "PUT /compare",
        "PUT /compare/types.ints",
        "PUT /copy/types.nopk",
        "PUT /cancel",
    ] {
        let (method, path) = route.split_once(' ').unwrap();
        let fields = json_fields(&format!("replica {route}"), &replica.http(method, path)?);
        // These have a value only while the drainer works on a table.
        let passing = ["activity:", "awaits_comparison:", "/cancel .data[]"];
        let is_passing = |fact: &String| passing.iter().any(|part| fact.contains(part));
        facts.extend(fields.into_iter().filter(|fact| !is_passing(fact)));
    }
    for path in ["/health", "/ready"] {
        facts.insert(format!("replica GET {path} answers {}", replica.http("GET", path)?.trim()));
    }

    let mut server =
        BinlogServer::new(&program("drainer"), &source.system.cluster.url(), &source.url)?;
    server.start(&["-initial-commit-ts=0"])?;
    let now = source.system.cluster.now();
    server.gtids_after(now)?;
    let place = server.drainer.http("GET", &format!("/locate/{now}"))?;
    facts.extend(json_fields("mysql-binlog GET /locate/{ts}", &place));
    Ok(facts)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "./dev freeze"]
async fn freeze() -> Result<()> {
    freeze_facts(NAME, &observe().await?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn routes_and_metrics_of_upkeep_stay() -> Result<()> {
    assert_kept(NAME, &observe().await?);
    Ok(())
}
