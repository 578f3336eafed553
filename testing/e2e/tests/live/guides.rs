//! Runs the commands of the guides for operators, in a cluster of their own.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::{Manual, program};
use binlog_testkit::{
    KafkaBroker, Process, S3Server, SqlClient, TidbCluster, TidbPart, free_port, wait_until,
};
use binlog_types::Ts;

use crate::node::Node;
use crate::site::{PATIENCE, Site, Target, drop_databases, reparo};

/// Other tests, such as `tests/it/guides.rs` and `upkeep.rs`, run the commands of these pages.
const OTHER_PAGES: [&str; 9] = [
    "README",
    "capture",
    "sharing",
    "tour",
    "first-replica",
    "dropped-databases",
    "finding",
    "undo-ddl",
    "rescue",
];
const ORDERS: &str = "SELECT * FROM shop.orders ORDER BY id";
const ALL_ORDERS: &str = "1\topen\n4711\topen\n";
const ONLINE: &str = "pump is online";

struct Reader {
    manual: Manual,
    source: TidbCluster,
    mysql: SqlClient,
    bucket: S3Server,
}

pub(crate) fn follow(site: &mut Site) -> Result<()> {
    let source = TidbCluster::without_tidb(&site.programs, true)?;
    let mysql = site.client(Target::Mysql);
    let mut reader = Reader { manual: Manual::read()?, source, mysql, bucket: S3Server::start() };
    let _pump = reader.start_cluster()?;
    reader.recover()?;
    reader.restore()?;
    reader.feed_other_destinations()?;
    reader.operate()?;
    let commands = reader.manual.commands();
    let left: Vec<_> = commands.filter(|left| !OTHER_PAGES.contains(&&*left.page)).collect();
    ensure!(left.is_empty(), "no test runs {left:#?}");
    Ok(())
}

fn local(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

fn expect_orders(server: SqlClient) -> Result<()> {
    let is_complete = || server.sql(ORDERS).is_ok_and(|rows| rows == ALL_ORDERS);
    ensure!(wait_until(PATIENCE / 10, is_complete), "{:?}", server.sql(ORDERS));
    Ok(())
}

fn wait_for_files(drainer: &Process, data_dir: &Path, end: Ts) -> Result<()> {
    let saved = || {
        let text = std::fs::read_to_string(data_dir.join("savepoint")).ok()?;
        text.lines().find_map(|line| line.strip_prefix("commitTS = ")?.parse().ok())
    };
    ensure!(wait_until(PATIENCE / 10, || saved() >= Some(end.raw())), "{}", drainer.output());
    Ok(())
}

fn stop(mut process: Process) -> Result<()> {
    ensure!(process.stop(PATIENCE)?.success(), "{}", process.output());
    Ok(())
}

impl Reader {
    fn start_cluster(&mut self) -> Result<Process> {
        let Reader { manual, source, mysql, bucket } = self;
        for (names, address) in [
            (&["10.0.0.1:2379", "pd:2379"][..], source.pd_address()),
            (&["10.0.0.5:4000"], local(source.client().port())),
            (&["10.0.0.9:3306", "10.0.0.9:4000", "db2:3306"], local(mysql.port())),
            (&["0.0.0.0:8250", "10.0.0.5:8250"], local(free_port())),
            (&["10.0.0.6:8249", "0.0.0.0:3309"], local(free_port())),
            (&["s3://backups/binlog?region=eu-west-1"], bucket.url("archive")),
            (&["s3://backups/binlog?key-file="], bucket.url("encrypted") + "&key-file=."),
            (&["s3://backup/binlog"], format!("'{}'", bucket.url("files"))),
        ] {
            names.iter().for_each(|name| manual.replace(name, &address));
        }
        manual
            .write("etc/tidb-binlog/pump.toml", include_str!("../../../../packaging/pump.toml"))?;
        manual.run("install", "-config-check", "")?;
        // The doctor would warn of a test machine's disk that nears the default reserve.
        manual.write("small-disk.toml", "storage.stop-write-at-available-space = '1 MiB'")?;
        manual.replace(
            "-gc 7",
            format!(
                "-gc 7 -config small-disk.toml -archive '{}' -archive-interval 1s",
                bucket.url("archive")
            ),
        );
        let pump = manual.start("running", "pump -addr", ONLINE)?;
        source.start(TidbPart::Tidb)?;
        manual.replace("2026-11-22 12:00 Europe/Berlin", source.now()?);
        source.client().sql(
            "CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY, state TEXT);
             INSERT INTO shop.orders VALUES (1, 'open'), (4711, 'open')",
        )?;
        std::fs::create_dir(manual.path("backups"))?;
        manual.run("backups", "reparo backup", "")?;
        Ok(pump)
    }

    /// Deletes the orders, and lets the commands name that mistake.
    fn make_mistake(&mut self) -> Result<String> {
        self.manual.replace("2026-11-22 12:29 Europe/Berlin", self.source.now()?);
        let sql =
            "DELETE FROM shop.orders; SELECT JSON_EXTRACT(@@tidb_last_txn_info, '$.commit_ts')";
        let commit_ts = self.source.client().sql(sql)?.trim().to_owned();
        for name in ["470641433747128323", "COMMIT_TS", "2026-11-22 12:30 Europe/Berlin"] {
            self.manual.replace(name, &commit_ts);
        }
        self.manual.replace("2026-11-22 12:31 Europe/Berlin", self.source.now()?);
        Ok(commit_ts)
    }

    fn recover(&mut self) -> Result<()> {
        let commit_ts = self.make_mistake()?;
        let tidb = self.source.client();
        for (page, part, expected) in [
            ("by-hand", "hold", "No pump deletes binlogs"),
            ("console", "hold", "No pump deletes binlogs"),
            ("by-hand", "activity", &commit_ts),
            ("by-hand", "look", "DELETE"),
            ("by-hand", "diff", "4711"),
            ("output", "look", &commit_ts),
            ("output", "activity", "shop.orders"),
            ("parquet", "look", ""),
        ] {
            self.manual.run(page, part, expected)?;
        }
        stop(self.manual.start("console", "binlogctl console", "?token=")?)?;
        self.manual.run("undo", "exit code", "exit code 0")?;
        self.manual.replace("2026-11-23 00:00 UTC", self.source.now()?);
        for (round, part) in ["-txn", "-where", "-by-column", "-batch"].into_iter().enumerate() {
            if round > 0 {
                self.make_mistake()?;
            }
            self.manual.run("undo", part, "")?;
            if round < 2 {
                tidb.sql(&std::fs::read_to_string(self.manual.path("undo.sql"))?)?;
            }
            expect_orders(tidb).context(part)?;
        }
        self.manual.replace("2026-11-24 00:00 UTC", self.source.now()?);
        self.manual.run("parquet", "-start", "")?;
        self.manual.run("commands", "reparo actions", "-by-column")?;
        self.manual.run("by-hand", "release", "Pump GC has resumed")?;
        self.manual.run("commands", "binlogctl actions", "hold").map(drop)
    }

    fn restore(&mut self) -> Result<()> {
        let Reader { manual, source, mysql, bucket } = self;
        std::fs::create_dir_all(manual.path("var/lib/node_exporter"))?;
        manual.run("backups", "drill", "")?;
        manual.run("backups", "window", "monday")?;
        manual.run("restore", "-into mysql://root@10.0.0.9", "")?;
        expect_orders(*mysql)?;
        manual.run("restore", "check", "the destination is as it should be")?;
        manual.run("output", "check", "true")?;
        drop_databases(mysql)?;

        let archive = bucket.url("archive");
        let now = source.now()?.to_string();
        ensure!(
            wait_until(PATIENCE, || reparo(&["look", "-from", &archive, "-stop", &now]).is_ok())
        );
        manual.replace("-full-backup DIR", "-full-backup backups/monday");
        ["window", "-before latest", "verify"]
            .iter()
            .try_for_each(|part| manual.run("restore", part, "").map(drop))?;
        expect_orders(*mysql)?;
        for _ in 0..2 {
            manual.run("restore", "-rename", "")?;
            let copy = source
                .client()
                .sql("SELECT * FROM shop_restored.orders; DROP DATABASE shop_restored")?;
            ensure!(copy == ALL_ORDERS, "{copy}");
        }
        drop_databases(mysql)
    }

    fn feed_other_destinations(&mut self) -> Result<()> {
        let Reader { manual, source, mysql, .. } = self;
        let tidb = source.client();
        tidb.sql("DROP DATABASE shop; CREATE USER reader; GRANT ALL ON *.* TO reader")?;
        let start = source.now()?;
        tidb.sql(
            "CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY, state TEXT);
                  INSERT INTO shop.orders VALUES (1, 'open'), (4711, 'open')",
        )?;
        let end = source.now()?;
        let first = format!("initial-commit-ts = {start}\nnode-id = 'old-drainer'\n");
        manual.write("files.toml", &format!("{first}[syncer.to]\nobject-age = '1s'"))?;
        manual.replace("-dest-db-type file", "-dest-db-type file -config files.toml");
        for _ in ["directory", "bucket"] {
            let drainer = manual.start("running", "-dest-db-type file", "replicating")?;
            wait_for_files(&drainer, &manual.path("data/drainer"), end)?;
            stop(drainer)?;
            manual.run("running", "reparo look", "4711")?;
            std::fs::remove_dir_all(manual.path("data/drainer"))?;
        }
        manual.write(
            "full-backup.sql",
            &format!("CHANGE MASTER TO MASTER_LOG_FILE='tidb-binlog', MASTER_LOG_POS={start};\n"),
        )?;
        manual.replace("-from /data/drainer", "-from backup/binlog");
        manual.run("restore", "-archive-timezone", "")?;
        expect_orders(*mysql)?;
        drop_databases(mysql)?;

        manual.write(
            "drainer.toml",
            &format!("{first}[syncer.to]\nuser = 'repl'\npassword = 'secret'"),
        )?;
        let drainer = manual.start("mysql-binlog", "drainer", "replicating")?;
        manual.replace("binlog-1 -at '2026-12-27 09:30:00'", format!("old-drainer -at {end}"));
        wait_for_files(&drainer, &manual.path("data.drainer"), end)?;
        // This node id has run before, so the number of its first file depends on the time.
        let located = manual.run("mysql-binlog", "locate", "position: ")?;
        let position = located.lines().find_map(|line| line.strip_prefix("position: "));
        let (file, _) = position.and_then(|text| text.split_once(':')).context("no position")?;
        ensure!(manual.path("data/binlog").join(file).is_file(), "{located}");
        stop(drainer)?;

        std::fs::remove_dir_all(manual.path("data.drainer"))?;

        let kafka = KafkaBroker::start(&[])?;
        let to = format!(
            "[syncer]\ndb-type = 'kafka'\n[syncer.to]\ntopic-name = '6789_obinlog'\nkafka-addrs = \
             '{}'",
            kafka.address()
        );
        let mut drainer = Node::start("drainer", &source.pd_url(), &(first + &to))?;
        drainer.process.wait_for_output("replicating", PATIENCE)?;
        manual.replace("kafka:9092", kafka.address());
        manual.write(
            "arbiter.toml",
            &format!("[down]\nhost = '127.0.0.1'\nport = {}", mysql.port()),
        )?;
        let arbiters =
            [manual.start("kafka", "arbiter.toml", "")?, manual.start("kafka", "copy.db", "")?];
        expect_orders(*mysql).with_context(|| arbiters[0].output())?;
        let from = format!("pd://{}", source.pd_address());
        let into = format!("sqlite:{}", manual.path("copy.db").display());
        let check = [
            "check",
            "-from",
            &from,
            "-into",
            &into,
            "-start",
            &start.to_string(),
            "-stop",
            &end.to_string(),
        ];
        ensure!(
            wait_until(PATIENCE / 10, || reparo(&check).is_ok()),
            "{:?}\n{}",
            reparo(&check),
            arbiters[1].output()
        );
        arbiters.into_iter().try_for_each(stop)?;
        let offline =
            ["offline-drainer", "-from", &from, "-node-id", &format!("drainer-{}", drainer.port())];
        ensure!(Process::start(program("binlogctl"), offline)?.wait(PATIENCE)?.success());
        drainer.process.wait(PATIENCE)?;
        manual.run("moving", "drainers", "paused")?;
        manual.run("moving", "update-drainer", "")?;
        drop_databases(mysql)
    }

    fn operate(&mut self) -> Result<()> {
        let Reader { manual, source, mysql, .. } = self;
        let pd = source.pd_url();
        let port = mysql.port();
        let syncer = format!(
            "replicate-do-db = ['shop']\nrelay.log-dir = 'relay'\nto = {{ host = '127.0.0.1', port \
             = {port} }}"
        );
        manual.write(
            "drainer.toml",
            &format!("node-id = 'drainer-1'\npd-urls = '{pd}'\n[syncer]\n{syncer}"),
        )?;
        source.client().sql("DELETE FROM shop.orders WHERE id = 1")?;
        manual.run("replicas", "backup", "")?;
        manual.run("replicas", "restore", "")?;
        // Only a drainer that goes on where the restore has ended gets this row.
        source.client().sql("INSERT INTO shop.orders VALUES (1, 'open')")?;
        let mut drainer = manual.start("replicas", "drainer.toml", "replicating")?;
        expect_orders(*mysql)?;
        source.client().sql(
            "RENAME TABLE shop.orders TO shop.old; CREATE DATABASE other; CREATE TABLE other.t \
             LIKE shop.old;
                             RENAME TABLE other.t TO shop.orders",
        )?;
        drainer.wait_for_output("a table is in doubt", PATIENCE)?;
        manual.run("replicas", "trust", "")?;
        let mut cancel = manual.start("replicas", "cancel", "")?;
        let code = cancel.wait(PATIENCE)?.code();
        ensure!(code == Some(1), "there is no request to cancel: {}", cancel.output());
        manual.run("moving", "pause-drainer", "")?;
        ensure!(drainer.wait(PATIENCE)?.success());
        let mut drainer = manual.start("running", "drainer -addr", "replicating")?;
        manual.run("running", "binlogctl pumps", "online")?;
        manual.run("moving", "binlogctl pumps", "online")?;
        manual.run("doctor", "doctor", "0 problems, 0 warnings")?;

        for file in ["etc/binlog-token", "etc/binlog/archive.key"] {
            manual.write(file, &"5a".repeat(32))?;
        }
        let flags = |id: &str| format!("-pd-urls {pd} -node-id {id} -data-dir {id}");
        for page in ["running", "object-storage"] {
            manual.replace("…", flags(page));
            manual.replace("pump-1", page);
            let mut pump = manual.start(page, "…", ONLINE)?;
            manual.run(if page == "running" { page } else { "install" }, "offline-pump", "")?;
            ensure!(pump.wait(PATIENCE)?.success(), "{}", pump.output());
        }
        let mut pump = Node::start("pump", &pd, "")?;
        manual.replace("pump-1", format!("pump-{}", pump.port()));
        manual.run("moving", "offline-pump", "")?;
        ensure!(pump.process.wait(PATIENCE)?.success());

        drainer.kill9();
        source.kill9(TidbPart::Pd);
        let mut drainer = manual.start("relay-log", "drainer", "the upstream cluster is gone")?;
        ensure!(drainer.wait(PATIENCE)?.code() == Some(3), "{}", drainer.output());
        Ok(())
    }
}
