//! Copies tables as they were, without a backup. The live database must stay as it is.

use std::path::Path;
use std::process::Command;

use binlog_catalog::{ColumnType, TableBuilder, Value};
use binlog_e2e::{Shell, Source, StandIn, System, program};
use binlog_testkit::{
    Comparison, DatabaseContents, Mariadb, Replayer, SqlServer, TableContents, TidbSnapshots,
    assert_same, fixtures,
};
use binlog_types::Ts;

use crate::sqlite;
use crate::support::{dump, last_commit_ts, output_of, start_pumps};

pub(crate) async fn replayed(fixture: &str) -> System {
    let system = System::start(fixture, 1).unwrap();
    let replayer = Replayer::fixture(fixture, &system.hosts()).unwrap();
    replayer.run_all(Some(&system.cluster)).await.unwrap();
    system
}

pub(crate) fn point(fixture: &str, name: &str) -> Ts {
    fixtures::points(fixture).unwrap()[name].tso
}

/// Fills a live server with everything up to `through`. Its account `reader` can only read.
pub(crate) fn live_server(system: &System, through: Ts, options: &[&str]) -> SqlServer {
    let server = Mariadb::start().unwrap();
    system.restore(&server, through.raw()).unwrap();
    // The restore needs the real version.
    let server = if options.is_empty() { server } else { with_options(&server, options) };
    server
        .sql("CREATE USER reader@'127.0.0.1'; GRANT SELECT ON *.* TO reader@'127.0.0.1'")
        .unwrap();
    server
}

/// A copy of a server with other options.
fn with_options(server: &SqlServer, options: &[&str]) -> SqlServer {
    let copy = Mariadb::start_with(options).unwrap();
    let port = format!("--port={}", server.port());
    let databases = "SELECT schema_name FROM information_schema.schemata WHERE schema_name NOT IN \
                     ('mysql', 'sys', 'information_schema', 'performance_schema', \
                     'tidb_binlog_reparo')";
    let databases = server.sql(databases).unwrap();
    let dump = Command::new("mariadb-dump")
        .args(["--no-defaults", "--host=127.0.0.1", "--protocol=tcp", "--user=root", &port])
        .args(["--skip-add-locks", "--hex-blob", "--databases"])
        .args(databases.lines())
        .output()
        .unwrap();
    copy.sql(&output_of(dump).unwrap().0).unwrap();
    copy
}

struct LiveRestore<'a> {
    system: Option<&'a System>,
    live_port: u16,
    account: &'a str,
}

impl LiveRestore<'_> {
    /// Restores the state after `moment`.
    fn run(&self, moment: Ts, args: &[&str]) -> Result<String, String> {
        let mut command = Command::new(program("reparo"));
        command.args([
            "restore",
            "-live",
            &format!("mysql://{}@127.0.0.1:{}", self.account, self.live_port),
        ]);
        command.args(["-before", &moment.next().to_string()]).args(args);
        if let Some(system) = self.system {
            command.args(["-from", &system.cluster.url().replace("http://", "pd://")]);
        }
        output_of(command.output().unwrap()).map(|(out, err)| out + &err)
    }
}

pub(crate) fn selected(mut contents: DatabaseContents, schemas: &[&str]) -> DatabaseContents {
    contents.tables.retain(|(schema, _), _| schemas.contains(&schema.as_str()));
    contents
}

/// The contents with only the columns that the tables had earlier. A copy also has those that DDL
/// added since.
fn with_columns_of(expected: &DatabaseContents, mut actual: DatabaseContents) -> DatabaseContents {
    for (name, table) in &mut actual.tables {
        let Some(earlier) = expected.tables.get(name) else { continue };
        let offset =
            |column: &String| table.columns.iter().position(|c| c == column).expect("the column");
        let offsets: Vec<usize> = earlier.columns.iter().map(offset).collect();
        let rows = table
            .rows
            .iter()
            .map(|row| offsets.iter().map(|offset| row[*offset].clone()).collect());
        *table = TableContents::new(earlier.columns.clone(), rows.collect());
    }
    actual
}

fn into_file(file: &Path) -> String {
    format!("sqlite:{}", file.display())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn tables_are_copied_as_they_were() {
    let system = replayed("txn").await;
    let live = live_server(&system, Ts::new(last_commit_ts("txn")), &[]);
    let before = live.dump_all().unwrap();
    let other = Mariadb::start().unwrap();
    let databases = ["bank", "churn"];
    // churn.hist has no key, and its columns change later. churn.bigtxn is created later.
    let tables = "-table=bank.*,churn.t0,churn.bigtxn";
    // A later ALTER narrows bank.orders.payload, although it cuts no value.
    let accept = "-allow-doubts";
    let mut expected = selected(fixtures::contents("txn", "t006").unwrap(), &databases);
    expected.tables.retain(|(schema, table), _| schema == "bank" || table == "t0");
    let restore = LiveRestore { system: Some(&system), live_port: live.port(), account: "reader" };
    let into = format!("mysql://root@127.0.0.1:{}", other.port());

    let planned =
        restore.run(point("txn", "t006"), &[tables, accept, "-into", &into, "-dry-run"]).unwrap();
    assert!(planned.contains("nothing was written"), "{planned}");
    assert_eq!(planned.matches(" is not copied").count(), 1, "{planned}");
    assert!(planned.contains("churn.bigtxn is not copied"), "{planned}");
    assert!(!other.sql("SHOW DATABASES").unwrap().contains("bank"));

    // Into another server, although a killed run has left an incomplete copy there.
    let name = expected.tables.keys().next().unwrap();
    let incomplete = format!("{}._reparo_incomplete_{}", name.0, name.1);
    other.sql(&format!("CREATE DATABASE {}; CREATE TABLE {incomplete} (x INT)", name.0)).unwrap();
    let report = restore.run(point("txn", "t006"), &[tables, accept, "-into", &into]).unwrap();
    assert!(
        report.contains("later row changes") && report.contains("imports leave no binlogs"),
        "{report}"
    );
    let copied = with_columns_of(&expected, other.dump(&databases).unwrap());
    assert_same(&expected, &copied, &Comparison::exact());
    let keyless =
        restore.run(point("txn", "t006"), &["-table=churn.hist", "-into", &into, "-dry-run"]);
    assert!(keyless.unwrap_err().contains("churn.hist has no key"));
    let again = restore.run(point("txn", "t006"), &[tables, accept, "-into", &into]).unwrap_err();
    assert!(again.contains("already has the table"), "{again}");

    // Into a file.
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("copy.db");
    restore.run(point("txn", "t006"), &[tables, accept, "-into", &into_file(&file)]).unwrap();
    let copied = selected(sqlite::contents(&file).await, &databases);
    assert_same(&expected, &with_columns_of(&expected, copied), &sqlite::comparison());

    // Into another database of the same server. The live tables stay as they are.
    let same = LiveRestore { account: "root", ..restore };
    let refused = same.run(
        point("txn", "t012"),
        &["-db=bank", "-into", &format!("mysql://root@127.0.0.1:{}", live.port())],
    );
    assert!(refused.unwrap_err().contains("already has the table bank."));
    same.run(point("txn", "t012"), &["-table=bank.accounts", "-rename=bank:bank_restored"])
        .unwrap();
    let accounts = |contents: &DatabaseContents, schema: &str| {
        contents.tables[&(schema.to_owned(), "accounts".to_owned())].clone()
    };
    let restored = live.dump(&["bank_restored"]).unwrap();
    let earlier = fixtures::contents("txn", "t012").unwrap();
    assert_eq!(accounts(&restored, "bank_restored").to_tsv(), accounts(&earlier, "bank").to_tsv());
    let mut after = live.dump_all().unwrap();
    after.tables.retain(|(schema, _), _| {
        !["bank_restored", "tidb_binlog_reparo"].contains(&schema.as_str())
    });
    let mut before = before;
    before.tables.retain(|(schema, _), _| schema != "tidb_binlog_reparo");
    assert_same(&before, &after, &Comparison::exact());

    // The copy has the rows of a later import.
    let tls = binlog_types::TlsConfig::default();
    let registry = binlog_cluster::Registry::etcd(&[system.cluster.url()], &tls).await.unwrap();
    let task = Vec::from_iter(binlog_cluster::ImportTask::registered("lightning/a"));
    let imported_at = point("txn", "t012").next().into();
    registry.note_imports(task, imported_at, imported_at).await.unwrap();
    let flags = ["-table=bank.accounts", "-rename=bank:again", "-dry-run"];
    let flagged = same.run(point("txn", "t012"), &flags).unwrap_err();
    assert!(flagged.contains("the rows of a later import"), "{flagged}");

    // Somebody changes a row without a binlog.
    live.sql("UPDATE bank.accounts SET owner = 'import' WHERE id = 1").unwrap();
    let file = folder.path().join("changed.db");
    let refused =
        restore.run(point("txn", "loaded"), &["-table=bank.accounts", "-into", &into_file(&file)]);
    let refused = refused.unwrap_err();
    assert!(
        refused.contains("bank.accounts (id = 1)") && refused.contains("without binlogs"),
        "{refused}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_dropped_table_needs_another_way() {
    let system = replayed("seed").await;
    let live = live_server(&system, Ts::new(last_commit_ts("seed")), &[]);
    let restore = LiveRestore { system: Some(&system), live_port: live.port(), account: "reader" };
    let table = "-table=full_backup_point_recover_1.jan_test_1";
    let folder = tempfile::tempdir().unwrap();
    let file = into_file(&folder.path().join("copy.db"));
    let refused =
        restore.run(point("seed", "before_delete"), &[table, "-into", &file]).unwrap_err();
    assert!(refused.contains("was dropped with its database at"), "{refused}");
    assert!(refused.contains("FLASHBACK DATABASE"), "{refused}");
    system.cluster.set_gc_safe_point(Ts::new(last_commit_ts("seed")).next());
    let refused =
        restore.run(point("seed", "before_delete"), &[table, "-into", &file]).unwrap_err();
    assert!(refused.contains("reparo restore -full-backup"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn tidb_reads_the_moment_itself_while_it_can() {
    let system = replayed("txn").await;
    // The live tables are older than the last binlogs, as if those were written meanwhile.
    let moment = point("txn", "t006");
    let present = point("txn", "t012");
    let [then, live] =
        [moment, present].map(|at| live_server(&system, at, &[TidbSnapshots::VERSION]));
    let moments = &[(moment, &then), (present, &live)];
    let folder = tempfile::tempdir().unwrap();
    let copied = async |port, system, name: &str| {
        let restore = LiveRestore { system, live_port: port, account: "reader" };
        let file = folder.path().join(name);
        let report = restore.run(moment, &["-db=bank", "-into", &into_file(&file)])?;
        Ok::<_, String>((report, selected(sqlite::contents(&file).await, &["bank"])))
    };

    // Without binlogs.
    let port = TidbSnapshots { moments, present, safe_point: moment }.serve().unwrap();
    let (report, contents) = copied(port, None, "read.db").await.unwrap();
    assert!(report.contains("TiDB still has these rows"), "{report}");
    let expected = |name| selected(fixtures::contents("txn", name).unwrap(), &["bank"]);
    assert_same(&expected("t006"), &contents, &sqlite::comparison());

    // GC has deleted the rows of the moment.
    let port = TidbSnapshots { moments, present, safe_point: moment.next() }.serve().unwrap();
    let refused = copied(port, None, "refused.db").await.unwrap_err();
    assert!(
        refused.contains("no longer has its rows") && refused.contains("-from pd://"),
        "{refused}"
    );
    let (report, contents) = copied(port, Some(&system), "back.db").await.unwrap();
    assert!(report.contains("later row changes"), "{report}");
    assert_same(&expected("t006"), &contents, &sqlite::comparison());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn values_of_all_types_survive() {
    let system = replayed("types").await;
    let live = live_server(&system, Ts::new(last_commit_ts("types")), &[]);
    let restore = LiveRestore { system: Some(&system), live_port: live.port(), account: "reader" };
    let other = Mariadb::start().unwrap();
    let into = format!("mysql://root@127.0.0.1:{}", other.port());
    restore.run(Ts::new(last_commit_ts("types")), &["-db=types,types_v1", "-into", &into]).unwrap();
    let databases = ["types".to_owned(), "types_v1".to_owned()];
    assert_same(&dump(&live, &databases), &dump(&other, &databases), &Comparison::exact());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn long_rows_are_copied_and_gaps_are_reported() {
    let folder = tempfile::tempdir().unwrap();
    let _pumps = start_pumps(folder.path(), 1);
    let cluster = folder.path().join("cluster");
    let mut source = Source::connect(&cluster, 1).await.unwrap();
    let build = |id, version| {
        let table = TableBuilder::new(id, "long", version).column("id", ColumnType::bigint());
        table.column("d", ColumnType::text()).primary_key(&["id"]).build()
    };
    source.create(build).await.unwrap();
    let rows = |letter: u8| {
        let row = |id| vec![Some(Value::Int(id)), Some(Value::Text(vec![letter; 60_000].into()))];
        (1..=100).map(|id| (id, Some(row(id)))).collect()
    };
    source.put("long", rows(b'a')).await.unwrap();
    let earlier = source.contents();
    let moment = source.last_commit();
    source.put("long", rows(b'b')).await.unwrap();

    // MariaDB's default. A query with the values of all rows would be longer.
    let live = Mariadb::start_with(&["--max-allowed-packet=16M"]).unwrap();
    let into = format!("mysql://root@127.0.0.1:{}", live.port());
    let restore = |stop: u64, args: &[&str]| {
        let mut command = Command::new(program("reparo"));
        command.arg("restore").arg("-from").arg(&cluster).arg(format!("-stop={stop}")).args(args);
        output_of(command.output().unwrap()).map(|(_, report)| report)
    };
    restore(source.last_commit(), &["-into", &into]).unwrap();
    let schema = earlier.tables.keys().next().unwrap().0.clone();
    let long = format!("-table={schema}.long");
    let file = folder.path().join("copy.db");
    restore(moment, &["-live", &into, &long, "-into", &into_file(&file)]).unwrap();
    assert_same(
        &earlier,
        &selected(sqlite::contents(&file).await, &[&schema]),
        &Comparison::exact(),
    );

    // The pump does not have all binlogs since this moment.
    live.sql("CREATE DATABASE early; CREATE TABLE early.t (id INT PRIMARY KEY)").unwrap();
    let into_early = into_file(&folder.path().join("early.db"));
    let restore_early = |table: &str, args: &[&str]| {
        let moment = Ts::compose(1_600_000_000_000, 0).raw();
        restore(moment, &[&["-live", &into, table, "-into", &into_early], args].concat())
    };
    assert!(restore_early("-table=early.t", &[]).unwrap_err().contains("-allow-gaps"));
    let report = restore_early("-table=early.t", &["-allow-gaps"]).unwrap();
    assert!(report.contains("GAP: "), "{report}");
    let refused = restore_early(&long, &["-allow-gaps"]).unwrap_err();
    assert!(refused.contains("created after 2020-09-13"), "{refused}");
}

/// Without the privilege PROCESS, TiDB does not name its PD.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn the_pd_of_from_keeps_the_old_versions() {
    let system = replayed("seed").await;
    let present = point("seed", "before_drop");
    let live = live_server(&system, present, &[TidbSnapshots::VERSION]);
    let port = TidbSnapshots { moments: &[(present, &live)], present, safe_point: Ts::ZERO }
        .serve()
        .unwrap();
    let folder = tempfile::tempdir().unwrap();
    let flags = [
        format!("-live=mysql://reader@127.0.0.1:{port}"),
        format!("-before={}", present.next()),
        "-db=test234".to_owned(),
        format!("-into={}", into_file(&folder.path().join("copy.db"))),
    ];
    let (_, log) = output_of(system.reparo(Some("restore"), &flags).unwrap()).unwrap();
    let holds = system.cluster.service_safe_points();
    assert!(holds.keys().any(|service| service.starts_with("reparo-")), "{holds:?}\n{log}");
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_copy_from_before_a_column_was_narrowed_is_no_success() -> anyhow::Result<()> {
    let tidb = StandIn::with_pump_flags(1, &[])?;
    let live = Mariadb::start()?;
    let create = "CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY, n DECIMAL(5,2));
                  INSERT INTO shop.t VALUES (1, 1.49)";
    let narrow = "ALTER TABLE shop.t MODIFY n DECIMAL(5,1)";
    tidb.sql(create)?;
    let moment = tidb.now();
    tidb.sql(narrow)?;
    live.sql(&format!("{create}; {narrow}"))?;

    let shell = Shell::new()?;
    let pd = tidb.pd_url().replace("http", "pd");
    let copy = format!("reparo restore -from {pd} -live {} -db shop -before {moment}", live.url());
    let output = shell.run(&format!("{copy} -rename shop:first"), 1)?;
    assert!(output.contains("may have rounded or cut shop.t.n"), "{output}");
    assert_eq!(live.sql("SELECT n FROM first.t")?, "1.5\n");
    shell.run(&format!("{copy} -rename shop:second -allow-doubts"), 0)?;
    Ok(())
}
