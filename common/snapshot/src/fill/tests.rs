//! Fills from a MariaDB that stands in for TiDB.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use binlog_sql_client::{Destination, MySqlDestination, Session};
use binlog_testkit::{Mariadb, SqlServer, TidbSnapshots};
use binlog_types::{CommitTs, TableId, Ts};

use super::Fill;
use crate::error::Error;
use crate::reader::SnapshotReader;
use crate::table_pair::TablePair;
use crate::throttle::Pace;

/// `numbers` has four lanes. In `texts`, equal values of `a` have different bytes.
const TABLES: &str = "CREATE DATABASE d; USE d;
    CREATE TABLE numbers (id BIGINT PRIMARY KEY, e ENUM('', 'x'), s SET('', 'x'), v LONGBLOB);
    CREATE TABLE texts (a CHAR(1) COLLATE utf8mb4_general_ci, b INT, PRIMARY KEY (a, b));";
const ROWS: &str = "USE d; SET sql_mode = '';
    INSERT INTO numbers SELECT seq * 10000, seq % 3, seq % 4, '' FROM seq_1_to_1000;
    INSERT INTO texts SELECT ELT(1 + seq % 3, 'a', 'A', 'b'), seq FROM seq_1_to_1000;";
const CONTENTS: &str = "SELECT id, e + 0, s + 0, MD5(v) FROM d.numbers; SELECT * FROM d.texts";

struct Servers {
    source: SqlServer,
    replica: SqlServer,
    fill: Fill,
    tables: Vec<TablePair>,
}

fn address(port: u16) -> MySqlDestination {
    let host = "127.0.0.1".into();
    MySqlDestination { host, port, user: "root".into(), ..MySqlDestination::default() }
}

impl Servers {
    async fn start() -> Self {
        let source = Mariadb::start_with(&[TidbSnapshots::VERSION]).unwrap();
        let replica = Mariadb::start().unwrap();
        source.sql(&format!("{TABLES}{ROWS}")).unwrap();
        replica.sql(TABLES).unwrap();
        let snapshot = CommitTs::new(5);
        let moments = &[(Ts::MAX, &source)];
        let tidb = TidbSnapshots { moments, present: snapshot.ts(), safe_point: Ts::ZERO };
        let fill = Fill {
            id: snapshot,
            source: address(tidb.serve().unwrap()),
            snapshot,
            destination: Destination::MySql(address(replica.port())),
            own_schema: "d".to_owned(),
            writers: 4,
            shares_destination: false,
            skip_missing_columns: false,
            pace: Pace::default(),
            max_bytes: None,
            rows: Arc::default(),
        };
        let mut reader = SnapshotReader::connect(&address(source.port())).await.unwrap();
        let mut tables = Vec::new();
        for (id, name) in [(1, "numbers"), (2, "texts")] {
            let mut table = reader.describe("d", name).await.unwrap().unwrap();
            let definition = Arc::make_mut(&mut table.table);
            definition.id = TableId(id);
            definition.is_common_handle = true;
            tables.push(TablePair::new(&table, "d", name));
        }
        Servers { source, replica, fill, tables }
    }

    async fn run(&self) -> Result<(), Error> {
        self.fill.run(&self.tables).await.map(drop)
    }

    async fn finish(&self) {
        self.run().await.unwrap();
        assert!(self.replica.sql(CONTENTS).unwrap() == self.source.sql(CONTENTS).unwrap());
        assert_eq!(self.fill.rows.load(Ordering::Relaxed), 2000);
    }

    /// Changes the replica, finishes the fill, and returns how many rows that has written.
    async fn rows_written_after(&self, damage: &str) -> u64 {
        let counter = "CREATE OR REPLACE TABLE seen (n INT);
            CREATE OR REPLACE TRIGGER n AFTER INSERT ON numbers FOR EACH ROW INSERT seen SET n = 1;
            CREATE OR REPLACE TRIGGER t AFTER INSERT ON texts FOR EACH ROW INSERT seen SET n = 1";
        self.replica.sql(&format!("USE d; {damage}; {counter}")).unwrap();
        self.finish().await;
        self.replica.sql("SELECT COUNT(*) FROM d.seen").unwrap().trim().parse().unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_fill_writes_only_what_is_missing() {
    const UNMARK: &str = "DELETE FROM fill2_5 WHERE lane = -1";
    let mut servers = Servers::start().await;
    servers.fill.pace = Pace::new(NonZeroU32::new(400));
    for rows in [200, 700] {
        let has_rows = async {
            while servers.fill.rows.load(Ordering::Relaxed) < rows {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::select! {
            ended = servers.run() => panic!("{ended:?}"),
            () = has_rows => {}
        }
    }
    servers.fill.pace = Pace::default();
    servers.finish().await;
    let lanes = "SELECT COUNT(DISTINCT lane) FROM d.fill2_5 WHERE part = 1 AND lane > 0";
    assert_eq!(servers.replica.sql(lanes).unwrap(), "4\n");

    let lost_row = format!("{UNMARK}; DELETE FROM texts LIMIT 1");
    assert_eq!(servers.rows_written_after(&lost_row).await, 1000);
    let lost_commit = format!(
        "{UNMARK} OR part = 2 AND first_row = 0; DELETE FROM texts ORDER BY a, b LIMIT 256"
    );
    assert_eq!(servers.rows_written_after(&lost_commit).await, 256);

    servers.replica.sql("TRUNCATE d.texts").unwrap();
    let mut session = Session::open(&servers.fill.destination).await.unwrap();
    let finished = Fill::finished_tables(&mut session, "d", servers.fill.id).await.unwrap();
    assert_eq!(Vec::from_iter(finished.iter().map(|table| &table.table)), ["numbers"]);
    servers.finish().await;

    servers.replica.sql(&format!("USE d; {UNMARK}; INSERT INTO texts VALUES ('z', 1)")).unwrap();
    assert!(matches!(servers.run().await, Err(Error::ForeignRows { found: 1001, .. })));
    assert_eq!(servers.rows_written_after("DELETE FROM texts WHERE a = 'z'").await, 0);

    let format_1 = "DROP TABLE fill2_5;
        CREATE TABLE fill1_5 (part BIGINT, first_row BIGINT, row_count BIGINT,
            last_handle VARCHAR(20), is_last INT, warning TEXT);
        INSERT INTO fill1_5 VALUES
            (1, 0, 100, '1000000', 0, NULL), (1, 150, 50, '2000000', 0, NULL),
            (2, 0, 200, '', 0, NULL), (2, 200, 100, '', 0, NULL), (2, 700, 300, '', 1, NULL);
        DELETE FROM numbers WHERE id > 1000000 AND id <= 1500000 OR id > 2000000;
        DELETE texts FROM texts NATURAL JOIN (SELECT * FROM texts ORDER BY a, b LIMIT 300, 400) g";
    assert_eq!(servers.rows_written_after(format_1).await, 850 + 400);
    Fill::forget(&mut session, "d", servers.fill.id).await.unwrap();
    assert_eq!(servers.replica.sql("SHOW TABLES FROM d LIKE 'fill%'").unwrap(), "");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_fill_keeps_to_the_limits_of_its_size_and_of_a_packet() {
    let mut servers = Servers::start().await;
    let grow = "UPDATE d.numbers SET v = REPEAT(0xFF, IF(id = 2000000, 60000, 1000))";
    servers.source.sql(grow).unwrap();
    servers.replica.sql("SET GLOBAL max_allowed_packet = 65536").unwrap();
    let error = servers.run().await.unwrap_err();
    assert!(error.cause().is_none(), "{error}");
    assert!(error.to_string().contains("`d`.`numbers`, commit_ts 5: a row needs"), "{error}");

    servers.replica.sql("SET GLOBAL max_allowed_packet = 131072").unwrap();
    servers.fill.max_bytes = Some(1_050_000);
    for _ in 0..3 {
        assert!(matches!(servers.run().await, Err(Error::CopyTooLarge { .. })));
    }
    servers.fill.max_bytes = Some(1_100_000);
    servers.finish().await;
}
