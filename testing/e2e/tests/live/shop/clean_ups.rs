//! Purges and migrations of which only a part was a mistake.

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::fixtures::testdata_dir;

use super::case::Case;
use crate::site::Site;

/// The schema has no foreign keys, and the last batch was meant.
pub(super) fn too_wide_a_purge(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE riders (id INT PRIMARY KEY); INSERT riders $ROWS i FROM n;
        CREATE TABLE rides (id INT PRIMARY KEY, rider_id BIGINT); INSERT rides $ROWS -i, i FROM n;
        CREATE TABLE notes (owner INT); INSERT notes $ROWS i FROM n";
    let batch = |last: u32| {
        format!(
            "BEGIN; DELETE FROM rides WHERE rider_id <= {last};
             DELETE FROM notes WHERE owner <= {last}; DELETE FROM riders WHERE id <= {last};
             COMMIT;"
        )
    };
    let purge = format!("DO SLEEP(2); {}", [25, 50, 75, 100].map(batch).concat());
    let mut case = Case::new(site, tables, &purge)?;
    let rides = case.newest("-table shop.rides -where 'rider_id < 4'")?;
    case.run(&rides, 1, "seem to refer to 3 deleted rows of shop.riders")?;
    let rides = case.newest("-table shop.rides")?;
    case.run(&rides, 1, "seem to refer to 100 deleted rows of shop.riders")?;
    let riders = case.newest("-table shop.riders")?;
    case.run(&riders, 1, "shop.rides: 100 other changes of the incident")?;
    let command = case.newest("-table shop.riders -where 'id <= 60'")?;
    case.run(&command, 1, "shop.rides.rider_id has no foreign key")?;
    case.run(&format!("{command} -yes"), 0, "shop.notes: 100 other changes of the incident")?;
    case.expect("SELECT COUNT(*) FROM riders; SELECT SUM(rider_id) FROM rides", "60 1830")?;
    case.run(&case.user.first_command.clone(), 0, "(partly undone)")
}

pub(super) fn two_narrowed_columns(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE t (id INT PRIMARY KEY, a VARCHAR(9), b VARCHAR(9));
        INSERT t $ROWS i, 'old-a', 'old-b' FROM n";
    let accident = "SET sql_mode = ''; ALTER TABLE t MODIFY a VARCHAR(3), MODIFY b VARCHAR(3);
        UPDATE t SET a = UPPER(a) WHERE id < 3";
    let mut case = Case::new(site, tables, accident)?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 1, "98 rows came back in this run, and 2 are left")?;
    ensure!(!case.user.transcript.contains("-keep-newer shop.t.b"), case.user.transcript);
    let query = between(&case.user.transcript, "the newer one: ", "\n")?;
    case.expect(&format!("{query} WHERE l.id = 1"), "1 old-a OLD old-b old-b")?;
    let frozen = std::fs::read_to_string(testdata_dir().join("formats/undo-ddl-1-written.txt"))?;
    let side_table = between(query, " FROM ", " s JOIN ")?;
    case.expect(&format!("SELECT DISTINCT _reparo_written FROM {side_table}"), frozen.trim())?;

    case.sql("UPDATE t SET b = 'new' WHERE id = 2")?;
    case.run(&format!("{command} -keep-newer shop.t.a"), 0, "The incident is undone: 0 rows")?;
    case.expect("SHOW TABLES; SELECT a, b FROM t WHERE id < 4", "t OLD old-b OLD new old-a old-b")
}

pub(super) fn stale_copy(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE items (id INT PRIMARY KEY, stock INT, price INT, note INT);
        INSERT items VALUES (1, 50, 5, 0), (2, 50, 5, 0), (3, 50, 5, 0)";
    let migration = |meanwhile: &str| {
        format!(
            "CREATE TABLE items_new LIKE items; INSERT items_new SELECT * FROM items; {meanwhile};
             RENAME TABLE items TO items_old, items_new TO items; DROP TABLE items_old"
        )
    };
    let both = "BEGIN; UPDATE items SET note = 1; UPDATE items_new SET note = 1; COMMIT";
    let mut case = Case::new(site, tables, &migration(both))?;
    case.sql(&format!("ALTER TABLE items DROP note; {}", migration("DO 0")))?;
    let list = format!("{} -table shop.items", case.user.first_command);
    case.run(&list, 0, "the command leaves out shop.items_old")?;
    ensure!(!case.user.transcript.contains("WARNING"), case.user.transcript);

    case.sql(&migration(
        "UPDATE items SET stock = 40, price = 6; DELETE FROM items WHERE id = 3;
         INSERT items VALUES (4, 1, 1)",
    ))?;
    case.sql("UPDATE items SET stock = stock - 1, price = 7 WHERE id = 2")?;
    case.run(&list, 0, "WARNING: shop.items_new has replaced shop.items")?;
    let commit_ts = between(&case.user.transcript, "(commit_ts ", ")")?.to_owned();
    let activity = format!("reparo activity -from pd://{} -db shop", site.source.pd_address());
    case.run(
        &activity,
        0,
        &format!("(commit_ts {commit_ts}), and may be missing its last changes"),
    )?;
    let page = std::fs::read_to_string(testdata_dir().join("../docs/reference/undo-ddl.md"))?;
    let recipe = between(&page, "## A stale copy", "\n## ")?;
    let copy = between(recipe, "```text\n", "\n```")?
        .replace("mysql://root@tidb:4000", &case.client.url())
        .replace("COMMIT_TS", &commit_ts);
    case.run(&copy, 0, "")?;
    case.sql(&format!("{} COMMIT", between(recipe, "```sql", "```")?))?;
    case.sql("DROP DATABASE _reparo_swap")?;
    case.user.transcript.clear();
    case.user.list("")?;
    ensure!(!case.user.transcript.contains("_reparo_swap"), case.user.transcript);
    case.expect("SELECT * FROM items ORDER BY id", "1 40 6 2 39 7 4 1 1")
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Result<&'a str> {
    let found = text.split_once(start).and_then(|(_, rest)| rest.split_once(end));
    Ok(found.with_context(|| format!("no {start} in {text}"))?.0)
}
