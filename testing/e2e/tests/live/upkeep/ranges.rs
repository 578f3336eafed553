//! Copies and comparisons walk every kind of key in TiDB, and keep the types of the values.

use anyhow::{Result, ensure};
use binlog_e2e::program;
use binlog_testkit::{Replica, SqlClient, wait_until};

use crate::site::{PATIENCE, Site, Target};

const CLUSTERED: &str = "PRIMARY KEY (a, b) CLUSTERED)";
const PARTITIONED: &str = "PRIMARY KEY (a, b) CLUSTERED) PARTITION BY HASH (b) PARTITIONS 2";
const TEXT: &str = "VARCHAR(20) COLLATE utf8mb4_general_ci";
const TEXTS: &str = "ELT(1 + i % 5, 'a', 'A', 'á', 'it''s', 'B')";

/// The type of the column `a`, its value in the row `i`, and the end of the definition.
const TABLES: &[[&str; 3]] = &[
    [TEXT, TEXTS, CLUSTERED],
    [TEXT, TEXTS, PARTITIONED],
    [TEXT, TEXTS, "PRIMARY KEY (a, b) NONCLUSTERED)"],
    [TEXT, TEXTS, "UNIQUE (a, b)) SHARD_ROW_ID_BITS 4 PARTITION BY HASH (b) PARTITIONS 2"],
    [TEXT, TEXTS, "KEY (a))"],
    [TEXT, "MD5(i)", "PRIMARY KEY (a(2), b) CLUSTERED)"],
    ["ENUM('z', '', 'a')", "i % 4", CLUSTERED],
    ["ENUM('z', '', 'a')", "i % 4", PARTITIONED],
    ["SET('', 'z', 'a')", "i % 8", CLUSTERED],
    ["VARCHAR(9) CHARSET gbk", "ELT(1 + i % 4, '啊', '中', 'a', 'A')", CLUSTERED],
    ["FLOAT", "i % 7 / 10", PARTITIONED],
    ["BIT(9)", "i % 7", PARTITIONED],
    ["DATETIME(2)", "IF(i % 3, '0000-00-00', '2026-01-01 0:0:0.01')", PARTITIONED],
    ["BIGINT UNSIGNED", "i << 54", "PRIMARY KEY (a) CLUSTERED)"],
    [
        "BIGINT UNSIGNED",
        "i << 54",
        "PRIMARY KEY (a) CLUSTERED) PARTITION BY RANGE (a) (PARTITION p VALUES LESS THAN MAXVALUE)",
    ],
];

fn create_tables(source: &SqlClient) -> Result<()> {
    let members = Vec::from_iter((1..=60).map(|member| format!("'m{member}'"))).join(",");
    let mut script = format!(
        "CREATE DATABASE walk; USE walk; SET sql_mode = '';
         CREATE TABLE typed (s SET({members}), doc JSON);
         INSERT INTO typed VALUES
             ('m1,m60', JSON_OBJECT('it''s', JSON_ARRAY(EXP(39), 86593400423993740))),
             ('m2', JSON_OBJECT('it''s', JSON_ARRAY(86593400423993740, EXP(39))));"
    );
    for (number, [ty, value, end]) in TABLES.iter().enumerate() {
        script += &format!(
            "CREATE TABLE t{number} (a {ty} NOT NULL, b INT NOT NULL, {end};
             INSERT INTO t{number} WITH RECURSIVE r (i) AS
                 (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 900) SELECT {value}, i FROM r;"
        );
    }
    source.sql(&script).map(drop)
}

fn contents(server: &SqlClient) -> Result<String> {
    let mut script = "USE walk; SELECT s, JSON_TYPE(doc->'$.\"it''s\"[0]') = 'DOUBLE',
        JSON_TYPE(doc->'$.\"it''s\"[1]') = 'DOUBLE' FROM typed ORDER BY LENGTH(s);"
        .to_owned();
    for (number, [ty, ..]) in TABLES.iter().enumerate() {
        let is_number = ["ENUM", "SET", "BIT"].iter().any(|name| ty.starts_with(name));
        let value = if is_number { "a + 0" } else { "a" };
        script += &format!("SELECT {value}, b FROM t{number} ORDER BY b;");
    }
    server.sql(&script)
}

/// TiDB may only pick the highest of a limited number of keys, and must seek to a lower bound. For
/// the two rows of `typed`, its optimizer prefers a scan.
fn check_plans(source: &SqlClient) -> Result<()> {
    let plans = source.sql(
        "SELECT REPLACE(CONCAT(query_sample_text, plan), '\n', ' ')
         FROM information_schema.statements_summary_history
         WHERE query_sample_text LIKE 'SELECT % FROM `walk`.% LIMIT %'
         AND table_names LIKE 'walk%' AND table_names != 'walk.typed'",
    )?;
    ensure!(plans.lines().count() >= 2 * TABLES.len(), "{plans}");
    for plan in plans.lines() {
        ensure!(!plan.contains("Sort_") && !plan.contains("OFFSET"), "{plan}");
        if let Some((_, below)) = plan.rsplit_once("TopN_") {
            ensure!(below.contains("Limit_") && plan.contains("DESC LIMIT 1"), "{plan}");
        }
        let has_set_key = plan.contains("`t8`");
        let has_lower_bound = plan.contains("` >") || plan.contains("_tidb_rowid > ");
        ensure!(has_set_key || !has_lower_bound || !plan.contains("FullScan"), "{plan}");
    }
    Ok(())
}

pub(crate) fn any_key(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    create_tables(&source)?;
    let wanted = contents(&source)?;
    for server in [Target::Mysql, Target::Tidb].map(|target| site.client(target)) {
        let mut replica =
            Replica::new(&program("drainer"), &site.source.pd_url(), &source.url(), Some(server))?;
        replica.launch(&["-copy", "-copy-rate=300"])?;
        let any_row = (0..TABLES.len()).map(|number| format!("SELECT b FROM walk.t{number}"));
        let any_row = Vec::from_iter(any_row).join(" UNION ALL ") + " LIMIT 500, 1";
        let has_begun = || server.sql(&any_row).is_ok_and(|row| !row.is_empty());
        ensure!(wait_until(PATIENCE, has_begun), "{}", replica.log());
        replica.kill9();
        replica.start(&["-copy"])?;
        ensure!(replica.log().contains("continuing the initial load"), "{}", replica.log());
        let found = contents(&server)?;
        let difference = wanted.lines().zip(found.lines()).find(|(wanted, found)| wanted != found);
        ensure!(found == wanted, "{difference:?}");
        replica.ctl("compare", 0)?;
    }
    check_plans(&source)
}
