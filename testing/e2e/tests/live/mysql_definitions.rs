//! The MySQL port describes unusual tables of a real TiDB as a MySQL 8.0 does that has run the
//! binlog, or the answers to SHOW CREATE TABLE.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use binlog_e2e::program;
use binlog_e2e::raw_client::RawClient;
use binlog_testkit::{BinlogServer, ServerKind};

use crate::site::Site;

const SESSION: &str = "USE unusual; SET NAMES utf8mb4, time_zone = '+08:00'";
/// The two servers put spaces and parentheses into an expression in different places.
const COLUMNS: &str = "COLUMN_NAME, ORDINAL_POSITION, COLUMN_DEFAULT, IS_NULLABLE, DATA_TYPE,
    CHARACTER_MAXIMUM_LENGTH, CHARACTER_OCTET_LENGTH, NUMERIC_PRECISION, NUMERIC_SCALE,
    DATETIME_PRECISION, CHARACTER_SET_NAME, COLLATION_NAME, COLUMN_TYPE, COLUMN_KEY, EXTRA,
    COLUMN_COMMENT, REPLACE(REPLACE(REPLACE(GENERATION_EXPRESSION, ' ', ''), '(', ''), ')', '')";
const VIEWS: [(&str, &str); 6] = [
    ("TABLES", "TABLE_TYPE, ENGINE, TABLE_COLLATION, CREATE_OPTIONS, TABLE_COMMENT"),
    ("PARTITIONS", "PARTITION_NAME, PARTITION_METHOD"),
    ("COLUMNS", COLUMNS),
    (
        "STATISTICS",
        "INDEX_NAME, NON_UNIQUE, SEQ_IN_INDEX, COLUMN_NAME, SUB_PART, NULLABLE, INDEX_COMMENT,
         IS_VISIBLE, EXPRESSION",
    ),
    ("KEY_COLUMN_USAGE", "CONSTRAINT_NAME, COLUMN_NAME, ORDINAL_POSITION"),
    ("TABLE_CONSTRAINTS", "CONSTRAINT_NAME, CONSTRAINT_TYPE"),
];

fn quoted_tables(client: &mut RawClient) -> Result<Vec<String>> {
    let names = client.sql("SHOW TABLES")?;
    Ok(names.lines().map(|name| format!("`{}`", name.replace('`', "``"))).collect())
}

/// Returns what a server says about the tables, with a line for each fact.
fn facts(client: &mut RawClient) -> Result<BTreeSet<String>> {
    let mut facts = BTreeSet::new();
    for (view, columns) in VIEWS {
        let rows = client.sql(&format!(
            "SELECT '{view}', TABLE_NAME, {columns} FROM information_schema.{view}
             WHERE TABLE_SCHEMA = 'unusual'"
        ))?;
        ensure!(!rows.is_empty(), "{view} is empty");
        facts.extend(rows.lines().map(str::to_owned));
    }
    for table in quoted_tables(client)? {
        let indexes = client.sql(&format!("SHOW INDEX FROM {table}"))?;
        let order = Vec::from_iter(indexes.lines().filter_map(|row| row.split('\t').nth(2)));
        facts.insert(format!("the indexes of {table} are {order:?}"));
        for charset in ["NULL", "utf8mb4"] {
            let sql = format!("SET character_set_results = {charset}; SELECT * FROM {table}");
            for answer in client.query(sql)? {
                facts.extend(answer?.columns.iter().map(|column| format!("{charset} {column:?}")));
            }
        }
    }
    Ok(facts)
}

fn expect_facts(mysql: &mut RawClient, of_port: &BTreeSet<String>, made_by: &str) -> Result<()> {
    let of_mysql = facts(mysql)?;
    ensure!(
        of_mysql == *of_port,
        "after {made_by}, only MySQL says {:#?}, and only the port says {:#?}",
        Vec::from_iter(of_mysql.difference(of_port)),
        Vec::from_iter(of_port.difference(&of_mysql))
    );
    Ok(())
}

/// The oracle of the port, with a real TiDB behind the drainer.
pub(crate) fn recorded_statements(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let mut server = BinlogServer::new(&program("drainer"), &site.source.pd_url(), &source.url())?;
    server.drainer.syncer.push_str("replicate-do-db = ['shop']\n");
    server.start(&[])?;
    source.sql(&binlog_e2e::sql_oracle::schema()?)?;
    binlog_e2e::sql_oracle::judge(server.port)
}

pub(crate) fn judge(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let mut server = BinlogServer::new(&program("drainer"), &site.source.pd_url(), &source.url())?;
    server.start(&[])?;
    source.sql(include_str!("mysql_definitions.sql"))?;
    let replica = ServerKind::Mysql80.start(&["--gtid-mode=ON", "--enforce-gtid-consistency"])?;
    replica.sql(
        "CREATE USER judge IDENTIFIED WITH mysql_native_password; GRANT ALL ON *.* TO judge",
    )?;
    server.lead(&replica)?;
    server.wait_for(&replica, site.source.now()?)?;

    let mut port = RawClient::connect(server.port, "repl", "secret")?;
    let mut mysql = RawClient::connect(replica.port(), "judge", "")?;
    for client in [&mut port, &mut mysql] {
        client.sql(SESSION)?;
    }
    let of_port = facts(&mut port)?;
    expect_facts(&mut mysql, &of_port, "the binlog")?;

    for table in quoted_tables(&mut port)? {
        let row = port.sql(&format!("SHOW CREATE TABLE {table}"))?;
        let (_, statement) = row.split_once('\t').unwrap_or_default();
        // COLUMN_DEFAULT has a TIMESTAMP in the time zone of the table's last DDL.
        mysql.sql(&format!(
            "DROP TABLE {table}; {statement};
             SET time_zone = '+00:00'; ALTER TABLE {table} FORCE; {SESSION}"
        ))?;
    }
    expect_facts(&mut mysql, &of_port, "SHOW CREATE TABLE")
}
