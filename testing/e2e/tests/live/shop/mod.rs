//! The oracle of `reparo rescue`: accidents happen beside an application that never stops writing,
//! and its ledger judges the result. `cases` has what the seeds do not generate.

mod accidents;
mod application;
mod case;
mod cases;
mod clean_ups;
pub(crate) mod dead_ends;
mod findings;
mod ledger;
mod proposals;
mod repeats;
mod several;
mod strangers;
pub(crate) mod upgrade;
mod user;
mod whole_actions;

use std::collections::BTreeSet;
use std::ops::Range;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::{SqlClient, TidbPrograms};
use binlog_types::Ts;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use self::accidents::KINDS;
use self::application::Application;
use self::ledger::Ledger;
use self::user::User;
use crate::node::Node;
use crate::saving_site;
use crate::site::{Mode, Site, Target};

/// One for each kind of accident.
pub(crate) const SEEDS: Range<u64> = 0..KINDS.len() as u64;

type Test = fn(&mut Site) -> Result<()>;

pub(crate) const TESTS: [(&str, Test); 89] = [
    ("rescue_asks_before_it_overwrites_new_rows", proposals::rows_in_a_new_table),
    ("rescue_keeps_an_insert_before_a_truncate", proposals::insert_before_a_truncate),
    ("rescue_restores_the_newest_objects_of_a_database", proposals::newest_objects),
    ("rescue_repeats_no_id_inside_a_composite_key", proposals::composite_key),
    ("rescue_gives_new_ids_in_a_secondary_key", proposals::id_in_a_secondary_key),
    ("rescue_plans_the_blocked_rows_of_ddls", several::blocked_old_rows),
    ("rescue_finds_the_whole_accident", whole_actions::all),
    ("rescue_of_three_incidents_as_one", several::three_as_one),
    ("rescue_and_revert_of_a_busy_counter", several::busy_counter),
    ("rescue_of_a_late_load", several::late_load),
    ("rescue_notes_an_older_orphan", several::older_orphan),
    ("rescue_names_the_row_in_its_way", several::taken_path),
    ("rescue_returns_no_child_of_a_deleted_parent", several::children_of_a_deleted_parent),
    ("rescue_of_a_flush_and_a_drop", several::flush_and_drop),
    ("rescue_of_an_incident_before_a_left_row", several::older_than_a_left_row),
    ("rescue_asks_for_the_grants_of_a_view", several::grants_for_a_view),
    ("rescue_stops_one_that_has_lost_its_lock", several::lost_lock),
    ("rescue_of_too_wide_a_purge", clean_ups::too_wide_a_purge),
    ("rescue_of_another_part_after_a_wrong_one", repeats::wrong_part),
    ("rescue_counts_once_after_a_reversal", repeats::counter_after_a_reversal),
    ("rescue_of_a_ttl_after_a_reversal", repeats::ttl_after_a_reversal),
    ("rescue_of_a_load_after_a_revert", repeats::load_after_a_reversal),
    ("rescue_is_killed_after_a_reversal", repeats::kill_after_a_reversal),
    ("rescue_corrects_a_counter_that_is_partly_back", repeats::counter_partly_back),
    ("rescue_of_two_parts_without_a_key", repeats::parts_without_a_key),
    ("rescue_of_equal_rows_after_a_reversal", repeats::equal_rows_after_a_reversal),
    ("rescue_returns_no_used_row_twice", repeats::used_rows_without_a_key),
    ("rescue_undoes_no_equal_row_twice", repeats::hidden_rescue_without_a_key),
    ("rescue_of_a_keyless_update_is_reversed", repeats::reversal_of_an_update_without_a_key),
    ("rescue_of_two_narrowed_columns", clean_ups::two_narrowed_columns),
    ("rescue_warns_of_a_stale_copy", clean_ups::stale_copy),
    ("rescue_of_a_double_fee", cases::double_fee),
    ("rescue_keeps_newer_values", cases::newer_values),
    ("rescue_of_a_table_that_was_dropped_twice", cases::dropped_twice),
    ("rescue_keeps_the_ids_of_a_waiting_table", cases::ids_of_a_waiting_table),
    ("rescue_of_rows_and_then_their_columns", cases::rows_and_then_their_columns),
    ("rescue_of_columns_and_then_a_schema_load", cases::columns_and_then_a_schema_load),
    ("rescue_asks_about_the_doubtful_end_of_a_loop", cases::doubtful_end),
    ("rescue_of_a_shortened_ttl", cases::shortened_ttl),
    ("rescue_of_a_corrected_ttl", cases::corrected_ttl),
    ("rescue_of_a_column_and_then_its_table", cases::column_and_then_its_table),
    ("rescue_of_a_dump_without_a_key", cases::keyless_dump),
    ("rescue_by_the_guide", cases::by_the_guide),
    ("rescue_of_a_loop_that_goes_on", cases::second_day),
    ("rescue_of_an_older_dump", cases::older_dump),
    ("rescue_of_one_customer", cases::one_customer),
    ("rescue_of_a_required_column", cases::required_column),
    ("rescue_on_a_terminal", cases::terminal),
    ("rescue_keeps_its_formats", cases::formats),
    ("rescue_of_special_definitions", cases::special_definitions),
    ("rescue_after_a_swap", cases::swap),
    ("rescue_meets_a_truncate", strangers::truncate_meanwhile),
    ("rescue_keeps_a_counter_as_the_user_sees_it", several::two_answers),
    ("rescue_of_a_counter_that_became_null", several::both_answers),
    ("rescue_and_revert_of_large_rows", several::large_rows),
    ("rescue_of_rows_that_were_copied_out_and_back", strangers::reloaded_table),
    ("rescue_meets_an_open_delete_of_a_parent", strangers::open_delete),
    ("rescue_asks_about_a_counter_that_is_back_by_chance", several::chance),
    ("rescue_after_a_rotation", strangers::rotated_table),
    ("rescue_of_shifted_keys_that_are_in_use", strangers::shifted_keys),
    ("rescue_gives_no_child_to_a_newer_parent", strangers::newer_parent),
    ("rescue_follows_renamed_relatives", strangers::renamed_relatives),
    ("rescue_names_the_orphans_of_a_truncate", strangers::truncated_parent),
    ("rescue_of_the_whole_keeps_the_answer_of_a_part", several::answer_of_a_part),
    ("rescue_sees_a_child_in_another_database", findings::child_in_another_database),
    ("rescue_only_notes_an_unenforced_key", findings::unenforced_key),
    ("rescue_of_a_drop_and_a_narrowing_in_one_alter", findings::drop_and_narrowing),
    ("rescue_of_a_smaller_range_with_as_many_digits", findings::smaller_range),
    ("rescue_only_notes_a_wider_column", findings::wider_column),
    ("rescue_of_an_exchanged_partition", findings::exchanged_partition),
    ("rescue_takes_no_wider_update_for_an_undo", findings::wider_update),
    ("rescue_does_not_read_from_tiflash", findings::sessions_that_prefer_tiflash),
    ("rescue_keeps_waiting_rows_in_their_place", findings::placed_side_table),
    ("rescue_of_a_cancelled_ttl_job", findings::cancelled_ttl_job),
    ("rescue_of_a_ttl_without_a_history", findings::ttl_without_a_history),
    ("rescue_gives_new_ids_despite_a_comma", dead_ends::comma),
    ("rescue_of_a_keyless_update_is_reverted", dead_ends::keyless_revert),
    ("rescue_rebuilds_tables_after_the_gc", dead_ends::after_the_gc),
    ("rescue_lists_one_database_from_tikv", dead_ends::one_database_from_tikv),
    ("rescue_names_a_replaced_column", dead_ends::replaced_column),
    ("rescue_follows_a_flashback_after_a_truncate", dead_ends::flashback),
    ("rescue_prints_the_alter_for_a_narrowed_key", dead_ends::narrowed_key),
    ("rescue_applies_actions_that_missed_children", dead_ends::actions_that_missed_children),
    ("rescue_applies_actions_after_a_truncate", dead_ends::actions_after_a_truncate),
    ("rescue_moves_the_children_of_mistaken_keys", dead_ends::children_of_mistaken_keys),
    ("rescue_notices_a_later_shift_of_keys", dead_ends::later_shift_of_keys),
    ("rescue_reads_the_rows_that_need_no_write", dead_ends::write_without_a_binlog),
    ("a_stale_schema_gives_no_old_rows", dead_ends::stale_old_rows),
    ("a_stale_schema_gives_no_copy", cases::stale_schema),
];

/// The rescue reads from TiKV. That needs a cluster without the pumps of the site.
pub(crate) fn seeds_without_a_pump(
    programs: &TidbPrograms,
    mode: Mode,
    seeds: Range<u64>,
) -> Result<()> {
    judge_seeds(&mut Site::with_pumps(programs, mode, 0)?, seeds)
}

/// Runs for `BINLOG_SHOP_MINUTES`, or one minute. Neither the list nor a pump's alert has anything.
/// The pumps are new, because older ones take a job that they have not seen before for a loop.
pub(crate) fn without_accidents(programs: &TidbPrograms, mode: Mode) -> Result<()> {
    let site = &Site::start(programs, mode)?;
    let minutes: u32 = std::env::var("BINLOG_SHOP_MINUTES").map_or(Ok(1), |text| text.parse())?;
    let client = site.source.client();
    let start = site.source.now()?;
    let mut user = User::new(site, start)?;
    let mut shop = Application::install(&client, 1)?;
    shop.beside(client, || {
        for minute in 1..=minutes {
            client.sql(&format!("ALTER TABLE shop.sessions ADD innocent{minute} INT"))?;
            sleep(Duration::from_mins(1));
            for pump in &site.pumps {
                expect_no_alert(pump, start)?;
            }
            if minute.is_power_of_two() || minute == minutes {
                ensure!(user.list("")?.is_empty(), user.transcript.clone());
            }
        }
        Ok(())
    })?;
    eprintln!(
        "no incident in {minutes} minutes, with {} rows in the log",
        shop.ledger.tables["log"].len()
    );
    check_rows(&client, &shop.ledger, "").map(drop)
}

fn expect_no_alert(pump: &Node, since: Ts) -> Result<()> {
    let metrics = pump.get("metrics")?;
    for line in metrics.lines().filter(|line| line.contains("{accident=")) {
        let seconds: u64 = line.rsplit(' ').next().unwrap_or_default().parse()?;
        ensure!(seconds <= since.physical() / 1000, "a false alert: {line}");
    }
    Ok(())
}

pub(crate) fn judge_seeds(site: &mut Site, seeds: Range<u64>) -> Result<()> {
    let mut faults = Vec::new();
    let mut not_right = 0;
    for seed in seeds.clone() {
        let mut rng = SmallRng::seed_from_u64(seed);
        let mut kinds = vec![KINDS[seed as usize % KINDS.len()]];
        if rng.random_bool(0.25) {
            kinds.push(KINDS[rng.random_range(0..KINDS.len())]);
        }
        let (names, templates): (Vec<&str>, Vec<&str>) = kinds.into_iter().unzip();
        let result = judge(site, &templates, &mut rng);
        not_right += usize::from(!matches!(result, Ok(0)));
        match result {
            Ok(rows) => eprintln!("seed {seed}, {names:?}: {rows} rows differ"),
            Err(error) => {
                eprintln!("seed {seed}, {names:?}: FAULT: {error:#}");
                faults.push(seed);
            }
        }
        site.clear()?;
    }
    eprintln!("{not_right} of {} seeds do not end with the ledger's rows", seeds.count());
    ensure!(faults.is_empty(), "these seeds have faults: {faults:?}");
    Ok(())
}

/// What the user has ended with.
#[derive(Default)]
struct Ending {
    commands: Vec<String>,
    /// The verdicts with exit code 1.
    complaints: String,
}

/// Returns how many rows differ from the ledger.
fn judge(site: &mut Site, templates: &[&str], rng: &mut SmallRng) -> Result<usize> {
    let client = site.source.client();
    if !site.pumps.is_empty() {
        site.start_drainers(&[Target::Mysql], site.source.now()?)?;
    }
    let mut shop = Application::install(&client, rng.random())?;
    let before = definitions(&client, &shop.ledger)?;
    let scripts: Vec<String> =
        templates.iter().map(|one| accidents::script(one, &client, rng)).collect::<Result<_>>()?;
    let mut user = User::new(site, site.source.now()?)?;
    let ending = shop.beside(client, || {
        have_accidents(&client, &scripts, rng)?;
        let commands = user.list("")?;
        rescue_all(&mut user, commands, rng)
    });
    if let Some((_, rest)) = user.transcript.split_once("The groups below were left.") {
        eprintln!("the next seed has a question:{}", rest.split("-also").next().unwrap_or(rest));
    }
    let result =
        ending.and_then(|ending| check_ending(site, &shop.ledger, &before, &mut user, &ending));
    result.with_context(|| format!("\n{}", user.transcript))
}

/// `before` has the definitions before the accidents.
fn check_ending(
    site: &mut Site,
    ledger: &Ledger,
    before: &BTreeSet<String>,
    user: &mut User,
    ending: &Ending,
) -> Result<usize> {
    let client = site.source.client();
    let rows = check_rows(&client, ledger, &ending.complaints)?;
    for line in before.symmetric_difference(&definitions(&client, ledger)?) {
        let name = line.split('`').nth(1).unwrap_or(line);
        ensure!(ending.complaints.contains(name), "a definition differs in silence: {line}");
    }
    let first = ledger.differences(&client)?;
    for command in &ending.commands {
        user.run(&format!("{command} -yes"))?;
    }
    ensure!(ledger.differences(&client)? == first, "a second run changes rows");
    site.expect_replicas()?;
    Ok(rows)
}

pub(crate) fn ddl_accidents() -> Vec<(&'static str, &'static str)> {
    let removes_data = |(_, text): &(&str, &str)| {
        ["TRUNCATE", "DROP TABLE", "DROP COLUMN", "MODIFY", "$DUMP", "$FILE"]
            .iter()
            .any(|word| text.contains(word))
    };
    KINDS.into_iter().filter(removes_data).collect()
}

/// Each seed has one of the DDL accidents on a Friday, in a new cluster. The rescue comes after GC.
pub(crate) fn saved_seeds(programs: &TidbPrograms, mode: Mode, seeds: Range<u64>) -> Result<()> {
    let kinds = ddl_accidents();
    let mut faults = Vec::new();
    for seed in seeds {
        let (name, template) = kinds[seed as usize % kinds.len()];
        let result = saving_site::run(programs, mode, |site| {
            let rows = judge_on_monday(site, template, &mut SmallRng::seed_from_u64(seed));
            let rows = rows.context(format!("seed {seed}, {name}: FAULT"))?;
            eprintln!("seed {seed}, {name}: {rows} rows differ");
            Ok(())
        });
        faults.extend(result.is_err().then_some(seed));
    }
    ensure!(faults.is_empty(), "these seeds have faults: {faults:?}");
    Ok(())
}

fn judge_on_monday(site: &mut Site, template: &str, rng: &mut SmallRng) -> Result<usize> {
    let client = site.source.client();
    let mut shop = Application::install(&client, rng.random())?;
    let before = definitions(&client, &shop.ledger)?;
    let script = accidents::script(template, &client, rng)?;
    site.begin_saving("save-dropped = '1GiB'\nsave-dropped-rate = '1KB'")?;
    shop.beside(client, || have_accidents(&client, &[script], rng))?;
    site.wait_for_copies(|list| {
        list.lines().any(|copy| copy.contains("so far") && !copy.contains(" 0 rows"))
    })?;
    site.pumps[0].restart_with(&saving_site::config(site.mode, "save-dropped = '1GiB'"))?;
    // The pump takes the DDLs in order, so it knows all others once it has this one.
    client.sql("CREATE TABLE test.last (id INT); DROP TABLE test.last")?;
    site.wait_for_copies(|list| {
        list.contains("test.last") && list.lines().all(|copy| copy.ends_with(" rows"))
    })?;
    site.pass_a_weekend()?;

    let mut user = User::new(site, Ts::ZERO)?;
    user.first_command = format!("reparo rescue -live {}", client.url());
    let result = user.list("").and_then(|commands| {
        ensure!(user.transcript.contains("from a saved copy"), "the list has no deadline");
        let ending = shop.beside(client, || rescue_all(&mut user, commands, rng))?;
        check_ending(site, &shop.ledger, &before, &mut user, &ending)
    });
    result.with_context(|| format!("\n{}", user.transcript))
}

fn have_accidents(client: &SqlClient, scripts: &[String], rng: &mut SmallRng) -> Result<()> {
    // A plan learns from this time what is usual.
    sleep(Duration::from_secs(10));
    client.sql("ALTER TABLE shop.sessions ADD innocent INT")?;
    for (position, script) in scripts.iter().enumerate() {
        let result = client.run_script(&format!("USE shop;\n{script}"));
        // A second accident may lack its table, and any may lose a race with the application.
        if let Err(error) = result {
            let text = format!("{error:#}");
            ensure!(
                position > 0 || text.contains("Deadlock") || text.contains("Duplicate entry"),
                error
            );
        } else if script.contains(" TTL = ") {
            accidents::run_ttl_job(client, "products")?;
        }
        sleep(Duration::from_millis(rng.random_range(200..2000)));
    }
    Ok(())
}

/// The second round is for an incident that had to wait for an older one.
fn rescue_all(user: &mut User, commands: Vec<String>, rng: &mut SmallRng) -> Result<Ending> {
    let mut ending = Ending { commands, ..Ending::default() };
    let is_job = |line: &str| line.contains("transaction") && line.contains("shop.sessions");
    let mut incidents =
        user.transcript.lines().take_while(|line| !line.starts_with("The other transactions"));
    ensure!(!incidents.any(is_job), "an innocent job is listed");
    ensure!(!user.transcript.contains("ADD innocent"), "an innocent ALTER is listed");
    for _ in 0..ending.commands.len().min(2) {
        ending.complaints.clear();
        for command in &mut ending.commands {
            let kill_after = rng.random_bool(0.3).then(|| rng.random_range(0.2..2.5));
            let answer = user.confirm(command, kill_after)?;
            if answer.code != Some(0) {
                ending.complaints += &answer.text;
            }
        }
    }
    Ok(ending)
}

/// Each row that differs must be in a table that a verdict names, or in the result of its query.
fn check_rows(client: &SqlClient, ledger: &Ledger, complaints: &str) -> Result<usize> {
    let mut saved = String::new();
    for line in complaints.lines().filter(|line| line.starts_with("NOT UNDONE")) {
        if let Some(start) = line.find("SELECT * FROM") {
            saved += &client.sql(&line[start..])?;
        } else if let Some((table, _)) =
            line.split_once(" are in ").and_then(|(_, rest)| rest.split_once(':'))
        {
            saved += &client.sql(&format!("SELECT * FROM {table}"))?;
        }
    }
    let differences = ledger.differences(client)?;
    let silent: Vec<_> = differences.iter().filter(|one| !saved.contains(&one.token)).collect();
    ensure!(
        silent.is_empty(),
        "{} rows differ in silence: {:?}",
        silent.len(),
        &silent[..silent.len().min(4)]
    );
    if !differences.is_empty() {
        eprintln!("{complaints}such as {:?}", Vec::from_iter(differences.iter().take(6)));
    }
    Ok(differences.len())
}

/// The columns, indexes and constraints, in any order.
fn definitions(client: &SqlClient, ledger: &Ledger) -> Result<BTreeSet<String>> {
    let mut parts = BTreeSet::new();
    for table in ledger.tables.keys().filter(|table| **table != "sessions") {
        let text = client.sql(&format!("SHOW CREATE TABLE shop.{table}"))?.replace("\\n", "\n");
        let lines = text.lines().filter(|line| line.starts_with("  "));
        parts.extend(lines.map(|line| format!("{table}{}", line.trim_end_matches(','))));
    }
    Ok(parts)
}
