//! Runs the components against a fake cluster with many ten-column tables, each with the DDL job
//! that created it.

use std::ffi::OsStr;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::ensure;
use binlog_catalog::Value;
use binlog_catalog::encode::{insert_row, prewrite_value};
use binlog_proto::binlog::pump_client::PumpClient;
use binlog_proto::binlog::{Binlog, BinlogType, WriteBinlogReq};
use binlog_testkit::{FakeCluster, Process, free_port, wait_until};
use prost::Message as _;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions as _};

use super::regions::wait_until_captured;
use super::schema::{self, CreateTable};
use crate::child::Pump;
use crate::process::Meter;
use crate::rpc;
use crate::session::Session;

const DDLS: u64 = 20;
const LIMIT: Duration = Duration::from_secs(900);

pub(super) fn measure(session: &Session, tables: u64) -> anyhow::Result<Vec<(&'static str, f64)>> {
    let cluster = FakeCluster::with_one_region()?;
    schema::create_tables(&cluster, tables);
    let mut costs = with_binlogs(session, &cluster, tables)?;
    drop(cluster);

    let cluster = FakeCluster::with_one_region()?;
    schema::create_tables(&cluster, tables);
    let dir = session.create_dir(&format!("tables-captured-{tables}"))?;
    let pump = Pump::start_capturing(&session.program("pump")?, &dir, &cluster.url())?;
    let meter = Meter::start(pump.target().pid)?;
    wait_until_captured(&cluster, &pump)?;
    costs.push(("capturing pump MB", meter.usage()?.peak as f64 / 1e6));
    Ok(costs)
}

fn with_binlogs(
    session: &Session,
    cluster: &FakeCluster,
    tables: u64,
) -> anyhow::Result<Vec<(&'static str, f64)>> {
    let dir = session.create_dir(&format!("tables-{tables}"))?;
    let url = cluster.url();
    let pump =
        Pump::start_with(&session.program("pump")?, &dir, &["-pd-urls", &url].map(OsStr::new))?;
    let flags = [
        format!("-pd-urls={url}"),
        format!("-addr=127.0.0.1:{}", free_port()),
        format!("-data-dir={}", dir.join("drainer").display()),
        format!("-initial-commit-ts={}", cluster.now()),
        "-dest-db-type=sqlite".to_owned(),
        format!("-dest-path={}", dir.join("replica.db").display()),
    ];
    let mut drainer = Process::start(session.program("drainer")?, flags)?;
    let pids = [pump.target().pid, Some(drainer.pid())];
    let meters = [Meter::start(pids[0])?, Meter::start(pids[1])?];
    let mut replicate = |number: u64| {
        let CreateTable { table, job_id, query, .. } =
            schema::create_table(cluster, number, cluster.now());
        let ddl_query = Some(query.into());
        let ddl =
            Binlog { ddl_query, ddl_job_id: job_id, ddl_schema_state: 5, ..Binlog::default() };
        let row = insert_row(&table, 7, &vec![Some(Value::Int(7)); schema::COLUMNS.into()])?;
        let prewrite_value = Some(prewrite_value(table.version, vec![(table.id, vec![row])]));
        commit(cluster, &pump, [ddl, Binlog { prewrite_value, ..Binlog::default() }])?;
        let query = format!(r#"SELECT id FROM "{}""#, schema::table_name(number));
        let runtime = rpc::runtime()?;
        let replica = SqliteConnectOptions::new().filename(dir.join("replica.db")).read_only(true);
        let read = async || {
            sqlx::raw_sql(AssertSqlSafe(query.clone()))
                .fetch_one(&mut replica.connect().await?)
                .await
        };
        let has_ended =
            wait_until(LIMIT, || runtime.block_on(read()).is_ok() || !drainer.is_running());
        ensure!(
            has_ended && drainer.is_running(),
            "the row does not arrive:\n{}",
            drainer.output()
        );
        Ok(())
    };
    replicate(tables)?;
    let start = [meters[0].usage()?, meters[1].usage()?];
    (1..=DDLS).try_for_each(|number| replicate(tables + number))?;
    let end = [meters[0].usage()?, meters[1].usage()?];

    let table = format!("-table={}", schema::table_name(tables));
    let from = url.replace("http://", "-from=pd://");
    let mut look_seconds = [0.0; 5];
    for seconds in &mut look_seconds {
        let begun = Instant::now();
        let look = Command::new(session.program("reparo")?)
            .args(["look", &from, &table, "-key=7"])
            .output()?;
        *seconds = begun.elapsed().as_secs_f64();
        ensure!(
            String::from_utf8_lossy(&look.stdout).contains("INSERT"),
            "reparo has not found the row: {look:?}"
        );
    }
    look_seconds.sort_by(f64::total_cmp);
    let ddl_millis = |at: usize| (end[at].cpu - start[at].cpu) * 1e3 / DDLS as f64;
    Ok(vec![
        ("first start s", start[0].elapsed.as_secs_f64()),
        ("pump cpu ms a DDL", ddl_millis(0)),
        ("drainer cpu ms a DDL", ddl_millis(1)),
        ("pump MB", meters[0].usage()?.peak as f64 / 1e6),
        ("drainer MB", end[1].peak as f64 / 1e6),
        ("median look s", look_seconds[2]),
        ("slowest look s", look_seconds[4]),
    ])
}

fn commit(cluster: &FakeCluster, pump: &Pump, binlogs: [Binlog; 2]) -> anyhow::Result<()> {
    rpc::runtime()?.block_on(async {
        let mut client = PumpClient::new(rpc::connect(&pump.target().addr).await?);
        let request = |binlog: &Binlog| WriteBinlogReq {
            cluster_id: cluster.cluster_id().0,
            payload: binlog.encode_to_vec().into(),
        };
        for binlog in binlogs {
            let prewrite = Binlog {
                start_ts: cluster.now().raw() as i64,
                prewrite_key: Some("k".into()),
                ..binlog
            };
            client.write_binlog(request(&prewrite)).await?;
            let tp = BinlogType::Commit as i32;
            let commit_ts = cluster.now().raw() as i64;
            client
                .write_binlog(request(&Binlog { tp, commit_ts, prewrite_value: None, ..prewrite }))
                .await?;
        }
        Ok(())
    })
}
