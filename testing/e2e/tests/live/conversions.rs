//! Converts each column type into each other one. Each table must end equal or in doubt, and no
//! drainer may stop.

use anyhow::{Result, ensure};
use binlog_testkit::SqlClient;

use crate::generator::types::{TYPES, Type};
use crate::oracle::{Oracle, Verdict};
use crate::scenario::Scenario;
use crate::sessions::Sessions;
use crate::site::Site;

pub(crate) fn into_all_types(site: &mut Site, old: &Type) -> Result<()> {
    let oracle = Oracle::start(site)?;
    let fitting = fitting_values(site.source.client(), old)?;
    let targets = TYPES.iter().zip(&fitting).filter(|(new, _)| new.name != old.name);
    let scenarios =
        targets.map(|(new, fitting)| scenario(old, new, fitting)).collect::<Result<Vec<_>>>()?;
    let verdict = oracle.judge(site, &scenarios)?;
    eprintln!("{verdict}\n  in doubt, but equal: {}", equal_in_doubt(old, &verdict).join(", "));
    ensure!(verdict.faults.is_empty(), "{} faults", verdict.faults.len());
    Ok(())
}

/// The new types whose tables are in doubt, although no destination differs.
fn equal_in_doubt(old: &Type, verdict: &Verdict) -> Vec<&'static str> {
    let is_equal = |new: &&Type| {
        let database = database_of(old, new);
        let mut own =
            verdict.doubted.iter().filter(|(name, _)| name.contains(&database)).peekable();
        own.peek().is_some()
            && own.all(|(_, differs)| !differs)
            && !verdict.faults.iter().any(|fault| fault.contains(&database))
    };
    TYPES.iter().filter(is_equal).map(|new| new.name).collect()
}

fn database_of(old: &Type, new: &Type) -> String {
    format!("from_{}_to_{}_", old.name, new.name)
}

/// For each of [`TYPES`], the values of `old` that TiDB can store in it. One that it cannot would
/// fail the whole ALTER.
#[tokio::main(flavor = "current_thread")]
async fn fitting_values(source: SqlClient, old: &Type) -> Result<Vec<Vec<&'static str>>> {
    let columns: Vec<String> =
        TYPES.iter().map(|ty| format!("`{}` {} NULL", ty.name, ty.sql)).collect();
    let rows: Vec<String> =
        old.values.iter().enumerate().map(|(id, value)| format!("({id}, {value})")).collect();
    source.sql(&format!(
        "CREATE DATABASE probe; CREATE TABLE probe.old (id INT PRIMARY KEY, v {} NULL); CREATE \
         TABLE probe.new ({});
         INSERT INTO probe.old VALUES {}",
        old.sql,
        columns.join(", "),
        rows.join(", ")
    ))?;
    let mut sessions = Sessions::new(source);
    let mut fitting = Vec::new();
    ensure!(sessions.run(0, "BEGIN OPTIMISTIC").await?.is_ok());
    for new in &TYPES {
        let mut values = Vec::new();
        for (id, value) in old.values.iter().enumerate() {
            let insert = format!(
                "INSERT INTO probe.new (`{}`) SELECT v FROM probe.old WHERE id = {id}",
                new.name
            );
            values.extend(sessions.run(0, &insert).await?.is_ok().then_some(*value));
        }
        fitting.push(values);
    }
    sessions.close().await?;
    source.sql("DROP DATABASE probe")?;
    Ok(fitting)
}

/// Keyless tables, in which the column `a` keeps its NULL, and `b` becomes NOT NULL.
///
/// The table `fitting` has the values that fit. The table `every` has all, and is converted without
/// the strict mode.
fn scenario(old: &Type, new: &Type, fitting: &[&str]) -> Result<Scenario> {
    let database = database_of(old, new);
    let mut lines = vec![
        "-- into: mysql".to_owned(),
        format!("CREATE DATABASE {database}"),
        format!("USE {database}"),
    ];
    let mut tables = vec![("fitting", fitting, "DEFAULT")];
    if fitting.len() < old.values.len() {
        tables.push(("every", old.values, "''"));
    }
    for (table, values, sql_mode) in tables {
        let Some(first) = values.first() else { continue };
        let rows: Vec<String> = values
            .iter()
            .enumerate()
            .map(|(id, value)| format!("({id}, {value}, {value})"))
            .collect();
        // Without the strict mode, an ALTER may store a TIMESTAMP that TiDB then refuses to update.
        let attempt = if table == "every" { "-- try: " } else { "" };
        lines.extend([
            format!("-- may-doubt: {database}.{table}"),
            format!("CREATE TABLE {table} (n INT, a {0} NULL, b {0} NULL)", old.sql),
            "SET sql_mode = ''".to_owned(),
            format!("INSERT INTO {table} VALUES (-1, NULL, {first}), {}", rows.join(", ")),
            format!("SET sql_mode = {sql_mode}"),
            format!(
                "-- try: ALTER TABLE {table} MODIFY a {0} NULL, MODIFY b {0} NOT NULL",
                new.sql
            ),
            "SET sql_mode = ''".to_owned(),
            // The destination must find each row by its converted values.
            format!("{attempt}UPDATE {table} SET n = n + 100"),
            format!("{attempt}DELETE FROM {table} WHERE n = 99"),
        ]);
    }
    Scenario::parse(&database, &lines.join("\n"))
}
