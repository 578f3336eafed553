//! The programs work in a fake cluster with many tables of ten columns. Each table has the job that
//! has created it.

use std::ffi::OsStr;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::ensure;
use binlog_catalog::encode::{insert_row, prewrite_value};
use binlog_catalog::meta::{self, JobSpec, job_type};
use binlog_catalog::{ColumnType, Database, Table, TableBuilder, Value};
use binlog_proto::binlog::pump_client::PumpClient;
use binlog_proto::binlog::{Binlog, BinlogType, WriteBinlogReq};
use binlog_testkit::{FakeCluster, Process, free_port, wait_until};
use binlog_types::{JobId, SchemaVersion, TableId, Ts};
use prost::Message as _;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions as _};

use super::regions::wait_until_captured;
use crate::child::Pump;
use crate::process::Meter;
use crate::rpc;
use crate::session::Session;

const TABLES_PER_DATABASE: u64 = 100;
const DDLS: u64 = 20;
const LIMIT: Duration = Duration::from_secs(900);

pub(super) fn measure(session: &Session, tables: u64) -> anyhow::Result<Vec<(&'static str, f64)>> {
    let cluster = FakeCluster::with_one_region()?;
    (0..tables).for_each(|number| _ = create(&cluster, number, Ts::new(number + 1)));
    let mut costs = with_binlogs(session, &cluster, tables)?;
    drop(cluster);

    let cluster = FakeCluster::with_one_region()?;
    (0..tables).for_each(|number| _ = create(&cluster, number, Ts::new(number + 1)));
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
        let (table, ddl) = create(cluster, number, cluster.now());
        let row = insert_row(&table, 7, &vec![Some(Value::Int(7)); 10])?;
        let prewrite_value = Some(prewrite_value(table.version, vec![(table.id, vec![row])]));
        commit(cluster, &pump, [ddl, Binlog { prewrite_value, ..Binlog::default() }])?;
        let query =
            format!(r#"SELECT id FROM "db{}.{}""#, number / TABLES_PER_DATABASE, table.name);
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

    let table = format!("-table=db{}.table{tables}", tables / TABLES_PER_DATABASE);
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

/// Writes what TiDB writes into TiKV for a CREATE TABLE. Returns the table, and the DDL's binlog.
fn create(cluster: &FakeCluster, number: u64, at: Ts) -> (Table, Binlog) {
    let id = 100 + 2 * number as i64;
    let version = SchemaVersion(number as i64 + 1);
    let database = |index: u64| Database {
        id: (1 << 40) + index as i64,
        name: format!("db{index}"),
        ..Database::default()
    };
    let [database, next] = [0, 1].map(|step| database(number / TABLES_PER_DATABASE + step));
    // The database of the measured DDLs must exist at the start.
    for database in
        [&database, &next].into_iter().filter(|_| number.is_multiple_of(TABLES_PER_DATABASE))
    {
        cluster.put(meta::database_key(database.id), at, Some(&meta::database_json(database)));
    }
    let table = TableBuilder::new(TableId(id), format!("table{number}"), version)
        .column("id", ColumnType::bigint());
    let table =
        (1..10).fold(table, |table, at| table.column(format!("column_{at}"), ColumnType::int()));
    let table = table.primary_key(&["id"]).build();
    let query = format!("CREATE TABLE {} (…)", table.name);
    let job = JobSpec {
        id: id + 1,
        job_type: job_type::CREATE_TABLE,
        schema_id: database.id,
        schema_name: &database.name,
        table_id: id,
        query: &query,
        schema_version: version.0,
        start_ts: at.raw(),
        finished_ts: at.raw(),
        database: None,
        table: Some(&table),
    };
    let diff = serde_json::json!({
        "version": version.0, "type": job.job_type, "schema_id": database.id, "table_id": id,
    });
    cluster.put(meta::table_key(database.id, table.id), at, Some(&table.json));
    cluster.put(meta::job_key(JobId(job.id)), at, Some(&meta::job_json(&job)));
    cluster.put(meta::diff_key(version), at, Some(diff.to_string().as_bytes()));
    cluster.put(meta::schema_version_key(), at, Some(version.to_string().as_bytes()));
    (
        table,
        Binlog {
            ddl_query: Some(query.into()),
            ddl_job_id: id + 1,
            ddl_schema_state: 5,
            ..Binlog::default()
        },
    )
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
