//! Accidents of which the list shows only a part, too much, or nothing. Each has a database of its
//! own, so that they share the quiet time before them.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::user::User;
use crate::site::Site;

const TABLE: &str = "(id INT PRIMARY KEY AUTO_INCREMENT, v INT)";
const ROWS: &str =
    "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) SELECT";

#[derive(Default)]
struct Action {
    name: &'static str,
    /// Besides `t`, which has 1000 rows with `v = 0`.
    tables: String,
    statements: String,
    /// The sample of each group that is no mistake has this text.
    innocent: Option<&'static str>,
    /// Besides the count and the sum of `t`.
    query: &'static str,
    expected: &'static str,
    is_in_the_plain_list: bool,
}

fn each(count: u32, statement: impl Fn(u32) -> String) -> String {
    (1..=count).map(statement).collect()
}

fn copies_of_t(names: &[&str]) -> String {
    names
        .iter()
        .map(|name| format!("CREATE TABLE {name} LIKE t; INSERT {name} SELECT * FROM t;"))
        .collect()
}

fn actions() -> Vec<Action> {
    let action =
        |name, statements| Action { name, statements, expected: "1000 0", ..Action::default() };
    let bag = format!("CREATE TABLE bag (v INT); INSERT bag {ROWS} i FROM n LIMIT 200");
    vec![
        action("uneven_loop", [100, 100, 3, 100, 3, 100].map(|rows| format!("DELETE FROM t LIMIT {rows};")).concat()),
        Action {
            tables: format!("CREATE TABLE c {TABLE}; INSERT c {ROWS} i, i DIV 22 * 2 + IF(i % 22 < 2, 1, 2) FROM n"),
            query: "SELECT COUNT(*) FROM c",
            expected: "1000 0 1000",
            ..action("uneven_families", each(10, |id| format!("BEGIN; DELETE FROM c WHERE v = {id}; DELETE FROM t WHERE id = {id}; COMMIT;")))
        },
        Action {
            innocent: Some("'7'"),
            expected: "1000 7",
            ..action("other_client", "UPDATE t SET v = 1 WHERE v = 0 LIMIT 100;".repeat(5) + "UPDATE t SET v = 7 WHERE id = 900")
        },
        Action {
            innocent: Some("INSERT"),
            expected: "1010 70",
            ..action("no_load", format!("DROP TABLE t; CREATE TABLE t {TABLE}; INSERT t (v) {ROWS} 7 FROM n LIMIT 10"))
        },
        action("dump", format!("DROP TABLE t; CREATE TABLE t {TABLE}; INSERT t {ROWS} i, i < 9 FROM n")),
        Action {
            tables: bag.clone(),
            query: "SELECT COUNT(*) FROM bag",
            expected: "1000 0 200",
            ..action("dump_of_single_rows", "DROP TABLE bag; CREATE TABLE bag (v INT);".to_owned() + &each(200, |v| format!("INSERT bag VALUES ({v});")))
        },
        Action {
            tables: copies_of_t(&["a", "b", "c"]),
            query: "SELECT SUM(a.v + b.v + c.v) FROM a JOIN b USING (id) JOIN c USING (id)",
            expected: "1000 0 0",
            ..action("script", [("a", 2), ("t", 300), ("b", 120), ("c", 30)].map(|(name, rows)| format!("UPDATE {name} SET v = 1 LIMIT {rows};")).concat())
        },
        Action {
            tables: "CREATE TABLE s LIKE t; INSERT s SELECT * FROM t LIMIT 30".to_owned(),
            query: "SELECT COUNT(*) FROM s",
            expected: "1000 0 30",
            is_in_the_plain_list: true,
            ..action("small_table", "DELETE FROM s".to_owned())
        },
        action("second_import", format!("INSERT t (v) {ROWS} 0 FROM n")),
        Action {
            tables: "CREATE TABLE archive LIKE t".to_owned(),
            query: "SELECT COUNT(*) FROM archive",
            expected: "1000 0 0",
            ..action("archiving", each(200, |id| format!("BEGIN; INSERT archive VALUES ({id}, 0); DELETE FROM t WHERE id = {id}; COMMIT;")))
        },
        action("single_deletes", "DELETE FROM t LIMIT 1;".repeat(20)),
        action("fixtures", "TRUNCATE t; INSERT t (v) VALUES (5), (6), (7)".to_owned()),
        action("slow_loop", "DELETE FROM t LIMIT 1; DO SLEEP(2.1);".repeat(6)),
        Action {
            tables: "CREATE TABLE version (v INT PRIMARY KEY); INSERT version VALUES (9);".to_owned() + &bag,
            query: "SELECT v FROM version; SELECT COUNT(*) FROM bag",
            expected: "1000 0 9 200",
            ..action("downgrade", "DROP TABLE bag; UPDATE version SET v = 8; ALTER TABLE t DROP v; UPDATE version SET v = 7".to_owned())
        },
        action("hot_row", "UPDATE t SET v = v + 1 WHERE id = 1;".repeat(60)),
    ]
}

pub(super) fn all(site: &mut Site) -> Result<()> {
    for Action { name, tables, .. } in actions() {
        site.source.client().sql(&format!(
            "CREATE DATABASE {name}; USE {name}; CREATE TABLE t {TABLE}; INSERT t {ROWS} i, 0 FROM n; {tables}"
        ))?;
    }
    std::thread::sleep(Duration::from_secs(33));
    let mut faults = String::new();
    for action in actions() {
        let mut user = User::new(site, site.source.now()?)?;
        if let Err(error) = rescue(site, &action, &mut user) {
            faults += &format!("{}{}: {error:#}\n\n", user.transcript, action.name);
        }
    }
    ensure!(faults.is_empty(), faults);
    Ok(())
}

fn json(user: &mut User, command: &str) -> Result<Value> {
    let text = user.run(&format!("{command} -format json"))?.text;
    Ok(serde_json::from_str(text.lines().find(|line| line.starts_with('{')).context("no JSON")?)?)
}

/// Runs the first command of the list without answers, and then with them.
fn rescue(site: &Site, action: &Action, user: &mut User) -> Result<()> {
    let client = site.source.client();
    let Action { name, statements, query, expected, .. } = action;
    let state = || -> Result<String> {
        let text = client.sql(&format!("USE {name}; SELECT COUNT(*), SUM(v) FROM t; {query}"))?;
        Ok(text.trim().replace(['\t', '\n'], " "))
    };
    client.run_script(&format!("USE {name}; {statements}"))?;
    let listing = format!("{} -db {name}", user.first_command);
    let list = json(user, &listing)?;
    let incident = list["incidents"][0]["rescue"].as_str();
    ensure!(incident.is_some() || !action.is_in_the_plain_list, "it does not stand out");
    let command = incident.or(list["groups"][0]["rescue"].as_str()).context("nothing is listed")?;
    let mut command = command.replace(" -format json", "");
    if user.run(&format!("{command} -yes"))?.code != Some(0) {
        let plan = json(user, &command)?;
        for group in
            plan["groups"].as_array().into_iter().flatten().filter(|one| one["label"] == "question")
        {
            let is_innocent =
                action.innocent.is_some_and(|text| group["sample"].to_string().contains(text));
            command +=
                &format!(" -{} {}", if is_innocent { "except" } else { "also" }, group["id"]);
        }
        ensure!(user.confirm(&mut command, None)?.code == Some(0), "the answers do not help");
    }
    ensure!(state()? == *expected, "the data is {}, not {expected}", state()?);
    ensure!(user.list(&format!("-db {name}"))?.is_empty(), "an incident is still open");
    Ok(())
}
