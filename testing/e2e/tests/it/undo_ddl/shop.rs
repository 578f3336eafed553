//! A database `shop` that runs each statement in a server, and sends its binlog to a pump.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use binlog_catalog::encode::{delete_row, insert_row, update_row};
use binlog_catalog::meta::{job_type, table_json};
use binlog_catalog::{ColumnType, Database, Row, Table, TableBuilder, Value};
use binlog_cluster::{EmbeddedCluster, NodeKind};
use binlog_e2e::{Source, printed_command, program};
use binlog_testkit::{Client, Mariadb, Process, SqlServer};
use binlog_types::{SchemaVersion, TableId};
use serde_json::{Value as Json, json};
use tempfile::TempDir;

use crate::support::start_pumps;

pub(super) struct Shop {
    server: SqlServer,
    source: Source,
    tables: BTreeMap<String, Table>,
    /// The ids and names of the partitions of the table in the next DDL.
    pub(super) partitions: Vec<(i64, &'static str)>,
    /// TiDB's number for the kind of these partitions.
    pub(super) partition_kind: u8,
    last_id: i64,
    _pumps: Vec<Process>,
    folder: TempDir,
}

/// What reparo has printed, and its exit code.
pub(super) struct Report {
    text: String,
    code: Option<i32>,
}

impl Report {
    #[track_caller]
    pub(super) fn ends(&self, code: i32, end: &str) -> &Self {
        assert!(self.code == Some(code) && self.text.trim_end().ends_with(end), "{}", self.text);
        self
    }

    #[track_caller]
    pub(super) fn has(&self, part: &str) -> &Self {
        assert!(self.text.contains(part), "{}", self.text);
        self
    }

    /// The first printed command that has this beginning and contains `part`.
    #[track_caller]
    pub(super) fn command(&self, beginning: &str, part: &str) -> &str {
        printed_command(&self.text, beginning, part).unwrap()
    }
}

impl Shop {
    pub(super) async fn open() -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("backup")).unwrap();
        let pumps = start_pumps(folder.path(), 1);
        let mut shop = Shop {
            server: Mariadb::start().unwrap(),
            source: Source::connect(&folder.path().join("cluster"), 0).await.unwrap(),
            tables: BTreeMap::new(),
            partitions: Vec::new(),
            partition_kind: 1,
            last_id: 1000,
            _pumps: pumps,
            folder,
        };
        let create = "CREATE DATABASE shop COLLATE utf8mb4_bin";
        shop.on_database(job_type::CREATE_SCHEMA, create).await;
        shop.save("shop-schema-create.sql", create);
        shop
    }

    /// Runs statements without a binlog. Returns the rows, as in `1 a,2 b`.
    #[track_caller]
    pub(super) fn sql(&self, sql: &str) -> String {
        let rows = self.server.sql(&format!("USE shop; {sql}")).unwrap();
        rows.trim_end().replace('\t', " ").replace('\n', ",")
    }

    fn save(&self, file: &str, statement: &str) {
        fs::write(self.folder.path().join("backup").join(file), format!("{statement};\n")).unwrap();
    }

    async fn send(&mut self, kind: u8, table: Option<(TableId, &Table)>, sql: &str) -> u64 {
        let database = Database {
            id: 5,
            name: "shop".to_owned(),
            charset: "utf8mb4".to_owned(),
            collate: "utf8mb4_bin".to_owned(),
            ..Database::default()
        };
        self.source.run_untracked(kind, &database, table, sql).await.unwrap();
        self.source.last_commit()
    }

    pub(super) async fn on_database(&mut self, kind: u8, sql: &str) -> u64 {
        self.server.sql(sql).unwrap();
        self.send(kind, None, sql).await
    }

    /// Creates a table. For the binlogs, all columns are integers, and `id` is the primary key.
    pub(super) async fn create(&mut self, name: &str, definition: &str) {
        self.create_as(job_type::CREATE_TABLE, name, definition).await;
    }

    pub(super) async fn create_as(&mut self, kind: u8, name: &str, definition: &str) {
        let sql = format!("CREATE TABLE `{name}` {definition}");
        self.sql(&sql);
        self.last_id += 1;
        let mut table = TableBuilder::new(TableId(self.last_id), name, SchemaVersion(0));
        let columns = self.server.sql(&format!("SHOW COLUMNS FROM shop.`{name}`")).unwrap();
        for line in columns.lines() {
            let column = line.split('\t').next().unwrap();
            let mut ty = ColumnType::int();
            if line.contains("auto_increment") {
                ty.flag |= binlog_catalog::flag::AUTO_INCREMENT;
            }
            table = table.column(column, ty);
            if column == "id" {
                table = table.primary_key(&["id"]);
            }
        }
        self.publish(kind, TableId(self.last_id), table.build(), &sql).await;
    }

    /// Creates a table with rows, and moves the full backup to this moment.
    pub(super) async fn create_with_backup(&mut self, name: &str, definition: &str, rows: &str) {
        self.create(name, definition).await;
        let insert = format!("INSERT INTO `{name}` VALUES {rows}");
        self.sql(&insert);
        self.save(
            &format!("shop.{name}-schema.sql"),
            &format!("CREATE TABLE `{name}` {definition}"),
        );
        self.save(&format!("shop.{name}.0.sql"), &insert);
        let metadata = format!(
            "Started dump at: 2026-01-01 00:00:00\nSHOW MASTER STATUS:\n\tLog: tidb-binlog\n\tPos: \
             {}\n\tGTID:\n\nFinished dump at: 2026-01-01 00:00:01\n",
            self.source.last_commit()
        );
        fs::write(self.folder.path().join("backup/metadata"), metadata).unwrap();
    }

    /// Runs a DDL on the table `name`, whose effect `change` repeats. Returns its commit_ts.
    pub(super) async fn ddl(
        &mut self,
        kind: u8,
        name: &str,
        sql: &str,
        change: impl FnOnce(&mut Table),
    ) -> u64 {
        self.sql(&format!("SET foreign_key_checks = 0; {sql}"));
        let mut table = self.tables.remove(name).unwrap();
        let id = table.id;
        change(&mut table);
        self.publish(kind, id, table, sql).await
    }

    async fn publish(&mut self, kind: u8, id: TableId, mut table: Table, sql: &str) -> u64 {
        for (offset, column) in table.columns.iter_mut().enumerate() {
            column.offset = offset;
        }
        let mut json: Json = serde_json::from_slice(&table_json(&table)).unwrap();
        let partition = |(id, name)| json!({"id": id, "name": {"O": name, "L": name}});
        let definitions: Vec<Json> = self.partitions.drain(..).map(partition).collect();
        if !definitions.is_empty() {
            let kind = self.partition_kind;
            json["partition"] =
                json!({"type": kind, "enable": true, "expr": "`id`", "definitions": definitions});
        }
        table.json = json.to_string().into();
        let commit_ts = self.send(kind, Some((id, &table)), sql).await;
        self.tables.insert(table.name.clone(), table);
        commit_ts
    }

    pub(super) async fn truncate(&mut self, name: &str) -> u64 {
        self.last_id += 1;
        let id = TableId(self.last_id);
        self.ddl(job_type::TRUNCATE_TABLE, name, &format!("TRUNCATE `{name}`"), |t| t.id = id).await
    }

    pub(super) async fn rename(&mut self, from: &str, to: &str) {
        let sql = format!("RENAME TABLE `{from}` TO `{to}`");
        self.ddl(job_type::RENAME_TABLE, from, &sql, |table| table.name = to.to_owned()).await;
    }

    pub(super) async fn drop_column(&mut self, name: &str, column: &str) -> u64 {
        let sql = format!("ALTER TABLE `{name}` DROP COLUMN `{column}`");
        self.ddl(job_type::DROP_COLUMN, name, &sql, |t| t.columns.retain(|c| c.name != column))
            .await
    }

    /// Commits changes such as `1,5>1,6`. An insert has nothing before the `>`, and a delete has
    /// nothing after it.
    pub(super) async fn write(&mut self, name: &str, changes: &str) {
        let table = self.tables[name].clone();
        let row = |text: &str| -> Row {
            text.split(',').map(|value| Some(Value::Int(value.parse().unwrap()))).collect()
        };
        let mut mutations = Vec::new();
        for (old, new) in changes.split(' ').map(|change| change.split_once('>').unwrap()) {
            if let Some((id, _)) = old.split_once(',') {
                self.sql(&format!("DELETE FROM `{name}` WHERE id = {id}"));
            }
            if !new.is_empty() {
                self.sql(&format!("INSERT INTO `{name}` VALUES ({new})"));
            }
            let row_id = binlog_e2e::new_row_id();
            let mutation = match (old, new) {
                ("", new) => insert_row(&table, row_id, &row(new)),
                (old, "") => delete_row(&table, row_id, &row(old)),
                (old, new) => update_row(&table, row_id, &row(old), &row(new)),
            };
            mutations.push(mutation.unwrap());
        }
        self.source.commit_untracked(&table, mutations).await.unwrap();
    }

    pub(super) async fn make_gap(&self) {
        let cluster = EmbeddedCluster::open(&self.folder.path().join("cluster")).unwrap();
        let pumps = cluster.registry().list_readable(NodeKind::Pump).await.unwrap();
        let mut client = Client::connect(&pumps[0].host).await;
        let now = client.timestamps(2).await;
        client.lose_a_prewrite(now).await;
    }

    /// Returns the arguments of an undo. The last one names the backup.
    pub(super) fn arguments(&self, account: &str, ddl: u64, flags: &[&str]) -> Vec<String> {
        let folder = self.folder.path().display();
        let words = ["undo", "-with-ddl"].iter().chain(flags).map(ToString::to_string);
        let more = [
            format!("-from={folder}/cluster"),
            format!("-into={}", self.server.url().replace("root", account)),
            format!("-txn={ddl}"),
            format!("-full-backup={folder}/backup"),
        ];
        words.chain(more).collect()
    }

    pub(super) fn undo(&self, ddl: u64, flags: &[&str]) -> Report {
        reparo(&self.arguments("root", ddl, flags))
    }

    /// Starts an undo that takes a second for every ten rows.
    pub(super) fn start_slow_undo(&self, ddl: u64) -> Process {
        let arguments = self.arguments("root", ddl, &["-batch=2", "-rate=10"]);
        Process::start(program("reparo"), arguments).unwrap()
    }
}

pub(super) fn reparo(arguments: &[String]) -> Report {
    let output = Command::new(program("reparo")).args(arguments).output().unwrap();
    Report { text: String::from_utf8(output.stderr).unwrap(), code: output.status.code() }
}
