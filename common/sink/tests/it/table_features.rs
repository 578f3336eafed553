//! Replays the DDL jobs and the SHOW CREATE TABLE texts that TiDB 8.5.3 produced for each table
//! feature. The live test `record_table_features` has recorded them.

use binlog_catalog::meta::{job_type, parse_table};
use binlog_catalog::{Ddl, Event, SchemaChange, TableRef};
use binlog_sink::{Sink, TableMapper};
use binlog_sql_client::shown_literals::with_executable_literals;
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{Mariadb, Mysql, SqlServer};
use binlog_types::SchemaVersion;
use serde::Deserialize;

use crate::support::{created, ddl, destination_of, in_db, options, text_ddl};

#[derive(Deserialize)]
struct Feature {
    name: String,
    /// SHOW CREATE TABLE after the first job.
    shown: String,
    /// The columns that all tables have, after the first job.
    rows: String,
    /// All columns after the last job, if there are several jobs.
    altered_rows: Option<String>,
    jobs: Vec<Job>,
}

#[derive(Deserialize)]
struct Job {
    #[serde(rename = "type")]
    job_type: u8,
    query: String,
    table: serde_json::Value,
}

impl Job {
    fn table(&self) -> TableRef {
        in_db(parse_table(&self.table.to_string().into(), SchemaVersion(1)).unwrap())
    }

    fn event(&self, commit_ts: u64, before: TableRef) -> Event {
        let after = self.table();
        let change = match self.job_type {
            job_type::DROP_TABLE_PARTITION | job_type::TRUNCATE_TABLE_PARTITION => {
                SchemaChange::DropPartitions { before, after }
            }
            _ => SchemaChange::AlterTable { before, after },
        };
        let Event::Ddl(alter) = ddl(commit_ts, &self.query, vec![change]) else { unreachable!() };
        Event::Ddl(Ddl { job_type: self.job_type, ..alter })
    }
}

/// The definitions of all tables in a database, without their counters.
fn definitions(server: &SqlServer, database: &str, features: &[Feature]) -> Vec<String> {
    let show = |feature: &Feature| format!("SHOW CREATE TABLE {database}.{};", feature.name);
    let shown = server.sql(&String::from_iter(features.iter().map(show))).unwrap();
    let without_counter = |line: &str| {
        Vec::from_iter(line.split(' ').filter(|word| !word.starts_with("AUTO_INCREMENT=")))
            .join(" ")
    };
    shown.lines().map(without_counter).collect()
}

async fn replay(server: &SqlServer) {
    let recorded = std::fs::read_to_string(testdata_dir().join("table-features/recorded.jsonl"));
    let features: Vec<Feature> =
        recorded.unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let destination = destination_of(server);
    let mut sink = Sink::open(&destination, options()).await.unwrap();
    let tables = Vec::from_iter(features.iter().map(|feature| feature.jobs[0].table()));
    sink.apply(vec![created(10, &Vec::from_iter(&tables))]).await.unwrap();

    // A backup has only the text, and must give the same table.
    server.sql("CREATE DATABASE restored").unwrap();
    let mapper = TableMapper::open(&destination, false).await.unwrap();
    let mut mapper = mapper.translating_tables(false);
    for feature in &features {
        let text = with_executable_literals(&feature.shown);
        mapper.run_ddl(&text_ddl("restored", &text), false).await.unwrap();
    }
    let streamed = definitions(server, "d", &features);
    for (restored, streamed) in definitions(server, "restored", &features).iter().zip(&streamed) {
        assert_eq!(restored, streamed);
    }

    let (mut inserts, mut alters, mut queries) = (String::new(), Vec::new(), String::new());
    for Feature { name, rows, jobs, .. } in features.iter().filter(|one| one.jobs.len() > 1) {
        let rows = rows.trim_end_matches('\n').replace('\t', "','").replace('\n', "'), ('");
        inserts += &format!("INSERT INTO d.{name} (id, k, at, s) VALUES ('{rows}');");
        for pair in jobs.windows(2) {
            alters.push(pair[1].event(200 + 10 * alters.len() as u64, pair[0].table()));
        }
        queries += &format!("SELECT * FROM d.{name} ORDER BY id; SELECT '---';");
    }
    server.sql(&inserts).unwrap();
    sink.apply(alters).await.unwrap();
    let found = server.sql(&queries).unwrap();
    let altered = features.iter().filter_map(|one| Some((&one.name, one.altered_rows.as_ref()?)));
    for ((name, expected), found) in altered.zip(found.split("---\n")) {
        assert_eq!(found, expected, "{name}");
    }
    assert_eq!(sink.doubts().list(), []);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn mysql_gets_the_same_tables_from_jobs_and_from_backups() {
    replay(&Mysql::start().unwrap()).await;
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn mariadb_gets_the_same_tables_from_jobs_and_from_backups() {
    let server = Mariadb::start().unwrap();
    replay(&server).await;

    // Before the DDL of the Go implementation's files, only a refused text is translated.
    let mut mapper = TableMapper::open(&destination_of(&server), false).await.unwrap();
    for text in [
        "CREATE TABLE kept (k INT) PARTITION BY LIST (k) (PARTITION p VALUES IN (1))",
        "CREATE TABLE refused (k INT, v VECTOR(2)) PARTITION BY LIST (k) (PARTITION p DEFAULT)",
    ] {
        mapper.run_ddl(&text_ddl("d", text), false).await.unwrap();
    }
    server.sql("ALTER TABLE d.kept TRUNCATE PARTITION p; SELECT v FROM d.refused").unwrap();
}
