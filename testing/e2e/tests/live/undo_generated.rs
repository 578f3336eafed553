//! Takes mistakes back in tables with generated columns, in a TiDB that is not in UTC.

use anyhow::{Context as _, ensure};

use crate::site::{Mode, Site};
use crate::undo::{WAYS, Way, mistake, undo};

const ZONE: &str = "SET time_zone = 'Europe/Berlin'";
const UTC: &str = "SET time_zone = '+00:00'";
const VIRTUAL_DAY: &str = "day DATE AS (DATE(at)), KEY (day)";
const NOON: &str = "FROM_UNIXTIME(1767268800)";
/// In Berlin. In UTC, it is still the day before.
const MIDNIGHT: &str = "FROM_UNIXTIME(1767308400)";
/// In UTC, the first two visits are on one day.
const VISITS: &str = "INSERT INTO shop.t (id, user, at) VALUES (1, 1, '2026-01-01 12:00:00.5'), \
                      (2, 1, '2026-01-02 00:30'), (3, 2, '2026-07-02 00:30'), (4, 2, NULL)";
const ALL_KINDS: &str = "DELETE FROM shop.t WHERE id = 1; \
                         UPDATE shop.t SET at = at + INTERVAL 9 DAY WHERE id = 3; \
                         UPDATE shop.t SET id = id + 10 WHERE id <> 3";

pub(crate) fn in_the_zone_of_the_writer(site: &mut Site) -> anyhow::Result<()> {
    let client = site.source.client();
    client.sql("SET GLOBAL time_zone = 'Europe/Berlin'; CREATE DATABASE shop")?;
    let cases = [
        indexes,
        unknown_zone,
        no_guess,
        written_in_utc,
        repeated_hour,
        stale_value,
        taken_expression,
    ];
    let result = cases.into_iter().try_for_each(|case| case(site));
    client.sql("SET GLOBAL time_zone = 'SYSTEM'")?;
    result
}

fn indexes(site: &Site) -> anyhow::Result<()> {
    let stored = "day DATE AS (DATE(at)) STORED, UNIQUE (user, day), PRIMARY KEY (id)";
    let expression = "KEY ((LOWER(at))), PRIMARY KEY (id)";
    for (definition, zone, flag) in [
        (stored, ZONE, None),
        (VIRTUAL_DAY, ZONE, Some("-app-zone=server")),
        (VIRTUAL_DAY, UTC, Some("-app-zone=utc")),
        (expression, ZONE, Some("-app-zone=server")),
        (expression, UTC, Some("-app-zone=utc")),
    ] {
        let rows = &format!("{zone}; {VISITS}");
        let change = &format!("{zone}; {ALL_KINDS}");
        Case { definition, rows, change, flag, zone: Some(zone), ..Case::default() }.check(site)?;
    }
    Ok(())
}

/// Without `-app-zone`, only the row whose entry depends on the zone is left.
fn unknown_zone(site: &Site) -> anyhow::Result<()> {
    for zone in [ZONE, UTC] {
        Case {
            definition: &format!("{VIRTUAL_DAY}, PRIMARY KEY (id)"),
            rows: &format!(
                "{zone}; INSERT INTO shop.t (id, at) VALUES (1, {NOON}), (2, {MIDNIGHT}), \
                 (3, {MIDNIGHT}), (4, NULL)"
            ),
            change: &format!(
                "{zone}; DELETE FROM shop.t WHERE id <> 3; UPDATE shop.t SET user = 1"
            ),
            left: Some("DELETE FROM shop.t WHERE id = 2"),
            zone: Some(zone),
            ..Case::default()
        }
        .check(site)?;
    }
    Ok(())
}

/// The undo stops and names the flag. With it, a second run brings the rows back.
fn no_guess(site: &Site) -> anyhow::Result<()> {
    let client = site.source.client();
    client.sql(&format!(
        "CREATE TABLE shop.asked (at TIMESTAMP NULL, {VIRTUAL_DAY}); \
         {UTC}; INSERT INTO shop.asked (at) VALUES ({NOON}), ({MIDNIGHT})"
    ))?;
    let count = format!("{UTC}; ADMIN CHECK TABLE shop.asked; SELECT COUNT(*) FROM shop.asked");
    for way in WAYS {
        let selection = mistake(site, &format!("{UTC}; DELETE FROM shop.asked"))?;
        let error = undo(site, client, way, &selection, &[]).err().context("it has guessed")?;
        let advice = if way == Way::Script { "Nothing was changed" } else { "name it with -app" };
        ensure!(format!("{error:#}").contains(advice), "{way:?}: {error:#}");
        ensure!(client.sql(&count)? == "0\n", "{way:?} has changed rows");
        let outcome = undo(site, client, way, &selection, &["-app-zone=utc"])?;
        ensure!(client.sql(&count)? == "2\n", "{way:?}: {outcome}");
    }
    let undos = client.sql("SELECT * FROM tidb_binlog_reparo.undo")?;
    ensure!(undos.contains("-app-zone utc"), "the way back lacks the zone: {undos}");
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
    Case { definition: VIRTUAL_DAY, flag: Some("-app-zone=server"), ..case }.check(site)?;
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
    let outcome = undo(site, client, Way::OneTransaction, &selection, &["-app-zone=server"])?;
    ensure!(outcome == "1 rows came back, 0 are left", "{outcome}");
    Ok(())
}

fn taken_expression(site: &Site) -> anyhow::Result<()> {
    let change = "UPDATE shop.t SET id = id + 10, name = CONCAT(name, 'x')";
    let later = "INSERT INTO shop.t (id, name) VALUES (50, 'A')";
    let unit = match site.mode {
        Mode::Binlogs => "id = 1",
        // Capture does not tell which delete belongs to which insert, so both rows are one unit.
        Mode::Capture => "id IN (1, 2)",
    };
    Case {
        definition: "name VARCHAR(9), UNIQUE ((LOWER(name))), PRIMARY KEY (id)",
        rows: "INSERT INTO shop.t (id, name) VALUES (1, 'a'), (2, 'b')",
        change,
        later,
        left: Some(&format!("{change} WHERE {unit}; {later}")),
        ..Case::default()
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
    /// Sets the application's zone. `None`: [`ZONE`].
    zone: Option<&'a str>,
}

impl Case<'_> {
    fn check(self, site: &Site) -> anyhow::Result<()> {
        let Case { definition, rows, .. } = self;
        let zone = self.zone.unwrap_or(ZONE);
        let client = site.source.client();
        client.sql(&format!(
            "DROP TABLE IF EXISTS shop.t; \
             CREATE TABLE shop.t (id INT, user INT, at TIMESTAMP(3) NULL, {definition}); \
             {rows}; {}",
            self.left.unwrap_or_default()
        ))?;
        let contents =
            format!("{zone}; ADMIN CHECK TABLE shop.t; {UTC}; SELECT * FROM shop.t ORDER BY id");
        let wanted = client.sql(&contents)?;
        let flags: Vec<&str> = self.flag.into_iter().chain(["-leave-conflicts"]).collect();
        for way in WAYS {
            client.sql(&format!("{zone}; DELETE FROM shop.t; {rows}"))?;
            let selection = mistake(site, self.change)?;
            client.sql(&format!("{zone}; {}", self.later))?;
            let place = || format!("{definition}, {way:?}");
            let outcome = undo(site, client, way, &selection, &flags).with_context(place)?;
            let found = client.sql(&contents).with_context(place)?;
            ensure!(found == wanted, "{}: {outcome}\n{found}instead of\n{wanted}", place());
        }
        Ok(())
    }
}
