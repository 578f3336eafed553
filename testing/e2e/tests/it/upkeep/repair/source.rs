//! What a repair needs from the source, and what does not concern it.

use anyhow::Result;
use binlog_catalog::meta;
use binlog_e2e::{StandIn, program};
use binlog_testkit::{Mariadb, Replica, TidbSnapshots};
use binlog_types::{TableId, Ts};
use serde_json::json;

const TABLE: &str = "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY)";
const OTHER_ID: i64 = 99_999;

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn other_databases_do_not_disturb_a_table() -> Result<()> {
    let source = StandIn::start()?;
    source.sql(TABLE)?;
    let mut replica = source.replica(None)?;
    replica.start(&["-copy", "-repair"])?;
    replica.ctl("compare", 0)?;

    let begin_truncate_in = |database: &str| {
        let job = json!({
            "id": 7, "type": 11, "state": 1, "table_id": OTHER_ID,
            "schema_name": database, "table_name": "t",
        });
        source.client().sql(&format!("INSERT INTO mysql.tidb_ddl_job VALUES ('{job}')"))
    };
    begin_truncate_in("other")?;
    replica.ctl("compare", 0)?;

    // The filter leaves `sys` out. Whoever reads its table fails.
    let now = source.now();
    let sys = json!({ "id": OTHER_ID, "db_name": { "O": "sys", "L": "sys" }, "state": 5 });
    source.cluster().put(meta::database_key(OTHER_ID), now, Some(sys.to_string().as_bytes()));
    source.cluster().put(meta::table_key(OTHER_ID, TableId(OTHER_ID)), now, Some(b"no JSON"));
    replica.ctl("compare", 0)?;

    begin_truncate_in("D")?;
    replica.http("PUT", "/compare/d.t")?;
    replica.wait_for("a DDL is changing d.t")
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_tidb_whose_gc_has_never_run_is_named_with_advice() -> Result<()> {
    const REFUSAL: &str = "SIGNAL SQLSTATE 'HY000' \
        SET MYSQL_ERRNO = 1105, MESSAGE_TEXT = 'can not get ''tikv_gc_safe_point'''";
    let source = StandIn::start()?;
    source.sql(TABLE)?;
    let server = Mariadb::start_with(&[TidbSnapshots::VERSION])?;
    let id = source.cluster().cluster_id();
    server.sql(&format!(
        "CREATE TABLE mysql.tidb SELECT 'cluster_id' VARIABLE_NAME, '{id}' VARIABLE_VALUE"
    ))?;
    let moments = &[(Ts::MAX, &server)];
    let tidb = TidbSnapshots { moments, present: Ts::ZERO, safe_point: Ts::ZERO };
    let port = tidb.serve_with(|_, _| REFUSAL.to_owned())?;
    let url = format!("mysql://root@127.0.0.1:{port}");
    let mut replica = Replica::new(&program("drainer"), &source.pd_url(), &url, None)?;
    replica.launch(&["-copy"])?;
    replica.wait_for(&format!("{port} opens no snapshot until its GC has run once. Check"))
}
