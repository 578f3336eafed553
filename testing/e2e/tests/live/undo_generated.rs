//! Takes mistakes back in tables with generated columns, in a TiDB that is not in UTC.

use anyhow::{Context as _, ensure};

use crate::site::Site;
use crate::undo::{WAYS, Way, mistake, undo};

const ZONE: &str = "SET time_zone = 'Europe/Berlin'";
const UTC: &str = "SET time_zone = '+00:00'";
/// In UTC, the first two visits are on one day.
const VISITS: &str = "INSERT INTO shop.t (id, user, at) VALUES (1, 1, '2026-01-01 12:00:00.5'), \
                      (2, 1, '2026-01-02 00:30'), (3, 2, '2026-07-02 00:30'), (4, 2, NULL)";
const ALL_KINDS: &str = "DELETE FROM shop.t WHERE id = 1; \
                         UPDATE shop.t SET at = at + INTERVAL 9 DAY WHERE id = 3; \
                         UPDATE shop.t SET id = id + 10 WHERE id <> 3";

pub(crate) fn in_the_zone_of_the_writer(site: &mut Site) -> anyhow::Result<()> {
    let client = site.source.client();
    client.sql("SET GLOBAL time_zone = 'Europe/Berlin'; CREATE DATABASE shop")?;
    let cases = [indexes, written_in_utc, repeated_hour, stale_value, taken_expression];
    let result = cases.into_iter().try_for_each(|case| case(site));
    client.sql("SET GLOBAL time_zone = 'SYSTEM'")?;
    result
}

fn indexes(site: &Site) -> anyhow::Result<()> {
    let rows = format!("{ZONE}; {VISITS}");
    for definition in [
        "day DATE AS (DATE(at)) STORED, UNIQUE (user, day), PRIMARY KEY (id)",
        "day DATE AS (DATE(at)), KEY (day)",
        "KEY ((LOWER(at))), PRIMARY KEY (id)",
    ] {
        let change = format!("{ZONE}; {ALL_KINDS}");
        Case { definition, rows: &rows, change: &change, ..Case::default() }.check(site)?;
    }
    Ok(())
}

fn written_in_utc(site: &Site) -> anyhow::Result<()> {
    Case {
        definition: "hour INT AS (HOUR(at)) STORED, PRIMARY KEY (id)",
        rows: &format!("{UTC}; {VISITS}"),
        change: &format!("{UTC}; UPDATE shop.t SET user = 0, at = at + INTERVAL id - 1 HOUR"),
        flag: Some("-by-column"),
        ..Case::default()
    }
    .check(site)
}

/// UTC gives such a row its date, but not its hour.
fn repeated_hour(site: &Site) -> anyhow::Result<()> {
    let rows = format!(
        "{ZONE}; {VISITS}; \
         SET time_zone = '+02:00'; INSERT INTO shop.t (id, at) VALUES (5, '2025-10-26 02:30'); \
         SET time_zone = '+01:00'; INSERT INTO shop.t (id, at) VALUES (6, '2025-10-26 02:30')"
    );
    // In a session with the repeated hour, TiDB would write one instant for both into its binlog.
    let change = "SET time_zone = '+02:00'; DELETE FROM shop.t";
    let case = Case { rows: &rows, change, ..Case::default() };
    Case { definition: "day DATE AS (DATE(at)), KEY (day)", ..case }.check(site)?;
    let left = Some("DELETE FROM shop.t WHERE id > 4");
    Case { definition: "hour INT AS (HOUR(at)) STORED", left, ..case }.check(site)
}

/// ON UPDATE leaves a generated value that no zone gives. The row must still come back.
fn stale_value(site: &Site) -> anyhow::Result<()> {
    let client = site.source.client();
    client.sql(
        "CREATE TABLE shop.stale (id INT, at TIMESTAMP NULL ON UPDATE NOW(), day DATE AS \
         (DATE(at)) STORED); INSERT INTO shop.stale (id, at) VALUES (1, '2020-01-01'); \
         UPDATE shop.stale SET id = 2",
    )?;
    let selection = mistake(site, "DELETE FROM shop.stale")?;
    let outcome = undo(site, client, Way::OneTransaction, &selection, &[])?;
    ensure!(outcome == "1 rows came back, 0 are left", "{outcome}");
    Ok(())
}

fn taken_expression(site: &Site) -> anyhow::Result<()> {
    let change = "UPDATE shop.t SET id = id + 10, name = CONCAT(name, 'x')";
    let later = "INSERT INTO shop.t (id, name) VALUES (50, 'A')";
    Case {
        definition: "name VARCHAR(9), UNIQUE ((LOWER(name))), PRIMARY KEY (id)",
        rows: "INSERT INTO shop.t (id, name) VALUES (1, 'a'), (2, 'b')",
        change,
        later,
        left: Some(&format!("{change} WHERE id = 1; {later}")),
        flag: None,
    }
    .check(site)
}

#[derive(Clone, Copy, Default)]
struct Case<'a> {
    /// The end of the table's definition.
    definition: &'a str,
    rows: &'a str,
    /// The mistake.
    change: &'a str,
    /// What happens between the mistake and its undo.
    later: &'a str,
    /// The changes that remain after the undo.
    left: Option<&'a str>,
    flag: Option<&'a str>,
}

impl Case<'_> {
    fn check(self, site: &Site) -> anyhow::Result<()> {
        let Case { definition, rows, .. } = self;
        let client = site.source.client();
        client.sql(&format!(
            "DROP TABLE IF EXISTS shop.t; \
             CREATE TABLE shop.t (id INT, user INT, at TIMESTAMP(3) NULL, {definition}); \
             {rows}; {}",
            self.left.unwrap_or_default()
        ))?;
        let contents =
            format!("{ZONE}; ADMIN CHECK TABLE shop.t; {UTC}; SELECT * FROM shop.t ORDER BY id");
        let wanted = client.sql(&contents)?;
        let flags: Vec<&str> = self.flag.into_iter().chain(["-leave-conflicts"]).collect();
        for way in WAYS {
            client.sql(&format!("{ZONE}; DELETE FROM shop.t; {rows}"))?;
            let selection = mistake(site, self.change)?;
            client.sql(&format!("{ZONE}; {}", self.later))?;
            let place = || format!("{definition}, {way:?}");
            let outcome = undo(site, client, way, &selection, &flags).with_context(place)?;
            let found = client.sql(&contents).with_context(place)?;
            ensure!(found == wanted, "{}: {outcome}\n{found}instead of\n{wanted}", place());
        }
        Ok(())
    }
}
