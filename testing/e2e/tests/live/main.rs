//! Runs the programs beside a real TiDB, PD and TiKV: `./dev test --cluster DIR`.
//! docs/design/tests.md describes it.
//!
//! Each file in `testdata/scenarios` is a test, with binlogs and with capture. A cluster takes long
//! to start, so the tests share it, and run one after the other. The tests `recorded::…` replay
//! recordings of scenarios, and need no cluster.

#![expect(clippy::print_stderr, reason = "a test harness shows its progress")]

mod backups;
mod balancers;
mod bank;
mod consistency;
mod console;
mod conversions;
mod ddl_steps;
mod doubts;
mod every_type;
mod finding;
mod generator;
mod guides;
mod imports;
mod killed_ddl;
mod main_job;
mod mysql_binlog;
mod mysql_clients;
mod mysql_definitions;
mod mysql_guarded_reads;
mod mysql_moments;
mod mysql_replicas;
mod node;
mod oracle;
mod parts;
mod pipelined;
mod printed_commands;
mod quick_start;
mod recipe;
mod record;
mod replay;
mod replicate;
mod rescue_oracle;
mod results;
mod runner;
mod saving_site;
mod scenario;
mod schema_oracle;
mod sessions;
mod shared_capture;
mod shop;
mod site;
mod staged;
mod table_features;
mod three_stores;
mod two_servers;
mod under_writes;
mod undo;
mod undo_ddl;
mod undo_generated;
mod undo_later_ddl;
mod undo_oracle;
mod upkeep;
mod upkeep_oracle;
mod whole_accident;

use std::process::ExitCode;

use anyhow::Context as _;
use binlog_testkit::{TidbPrograms, TidbVersion};
use libtest_mimic::{Arguments, Trial};

use crate::runner::{FOREIGN_KEYS, Live, NEEDS_CLUSTER, Needs, failure, short_set};
use crate::scenario::Scenario;
use crate::site::Mode;

fn main() -> anyhow::Result<ExitCode> {
    let programs = TidbPrograms::given()?;
    if let Ok(name) = std::env::var("BINLOG_RECORD") {
        generator::save_if_seed(&name)?;
        record::record(&programs.context(NEEDS_CLUSTER)?, &Scenario::named(&name)?)?;
        return Ok(ExitCode::SUCCESS);
    }
    let scenarios = Scenario::all()?;
    let live = Live::new(programs);
    let repeats = || generator::seeds_repeat_and_differ().map_err(failure);
    let mut trials = vec![Trial::test("generator::seeds_repeat_and_differ", repeats)];
    let resumes = || results::only_a_later_run_repeats_a_failure().map_err(failure);
    trials.push(Trial::test("results::only_a_later_run_repeats_a_failure", resumes));
    trials.extend(rescue_oracle::trials_without_a_cluster()?);
    trials.extend(undo_oracle::trials_without_a_cluster()?);
    trials.extend(upkeep_oracle::trials_without_a_cluster());
    for mode in Mode::ALL {
        for scenario in &scenarios {
            if mode.has_recording(&scenario.name) {
                let name = format!("recorded::{mode}::{}", scenario.name);
                let scenario = scenario.clone();
                trials.push(trial_with_servers(name, move || replay::replay(mode, &scenario)));
            }
            let needs = Needs { version: scenario.needs, program: None };
            let own = scenario.clone();
            trials.push(
                live.trial(mode, &scenario.name, needs, move |site| replicate::check(site, &own)),
            );
            if !scenario.name.starts_with("undo-") {
                let name = format!("upkeep_of_{}", scenario.name);
                let own = scenario.clone();
                trials
                    .push(live.trial(mode, &name, needs, move |site| upkeep::scenario(site, &own)));
            }
        }
        trials.push(match mode {
            Mode::Binlogs => {
                live.trial(mode, "commands_of_the_guides", Needs::default(), guides::follow)
            }
            Mode::Capture => {
                live.trial(mode, "selected_tables", Needs::default(), under_writes::selected_tables)
            }
        });
        if mode == Mode::Capture {
            trials.push(live.trial(
                mode,
                "sharing_pumps",
                FOREIGN_KEYS,
                shared_capture::equals_one_pump,
            ));
            let test = pipelined::across_new_subscriptions;
            trials.push(live.trial(mode, "pipelined_dml", pipelined::NEEDS, test));
            let test = shared_capture::hung_pump::holds_up_no_copy;
            trials.push(live.trial(mode, "hung_pump", Needs::default(), test));
            let needs = Needs { version: TidbVersion(8, 5), program: None };
            trials.extend([
                live.trial(mode, "table_features", needs, table_features::through_all_paths),
                live.alone(mode, "record_table_features", needs, table_features::record),
            ]);
            trials.push(live.alone(mode, "quick_start", Needs::default(), quick_start::follow));
            let test = three_stores::capture_follows_the_regions;
            trials.push(live.with_own_cluster(mode, "three_stores", test));
        }
        if mode == Mode::Binlogs {
            trials.extend(
                doubts::overtaken::TESTS
                    .map(|(name, test)| live.trial(mode, name, FOREIGN_KEYS, test)),
            );
        }
        let needs = Needs { version: TidbVersion(7, 5), program: None };
        trials.push(live.trial(mode, "main_job", needs, main_job::under_sysbench));
        let tool = |name| Needs { program: Some(name), ..Needs::default() };
        for (name, test) in console::tests(mode) {
            trials.push(live.trial(mode, name, FOREIGN_KEYS, test));
        }
        for import in imports::ALL {
            trials
                .push(live.trial(mode, import.name, import.needs, move |site| import.check(site)));
        }
        for (name, test) in mysql_clients::TESTS {
            trials.push(live.trial(mode, name, Needs::default(), test));
        }
        for (name, test) in undo_ddl::TESTS.into_iter().chain(shop::TESTS) {
            trials.push(live.trial(mode, name, FOREIGN_KEYS, test));
        }
        let test = shop::without_accidents;
        trials.push(live.with_own_cluster(mode, "rescue_finds_nothing_in_a_quiet_shop", test));
        for release in shop::upgrade::RELEASES {
            let name = format!("upgrade_from_{}", release.commit);
            trials.push(live.with_own_cluster(mode, &name, move |programs, mode| {
                shop::upgrade::under_writes(programs, mode, release)
            }));
        }
        for (name, test) in undo_ddl::saved::TESTS {
            trials.push(live.with_own_cluster(mode, name, move |programs, mode| {
                saving_site::run(programs, mode, test)
            }));
        }
        if mode == Mode::Capture {
            let name = "rescue_is_reverted_without_a_side_table";
            trials.push(live.with_own_cluster(mode, name, |programs, mode| {
                saving_site::run(programs, mode, shop::dead_ends::revert_without_a_side_table)
            }));
        }
        for (name, test) in whole_accident::tests(mode) {
            trials.push(live.trial(mode, name, FOREIGN_KEYS, test));
        }
        for (name, test) in mysql_moments::TESTS {
            trials.push(live.trial(mode, name, Needs::default(), test));
        }
        for (name, test) in mysql_replicas::TESTS {
            trials.push(live.trial(mode, name, Needs::default(), test));
        }
        trials.extend([
            live.trial(
                mode,
                "mysql_replica_from_dumpling",
                tool("dumpling"),
                mysql_replicas::from_dumpling,
            ),
            live.trial(
                mode,
                "balancer_delays_a_write",
                Needs::default(),
                balancers::a_late_write_never_wins,
            ),
            live.trial(
                mode,
                "balancer_moves_an_undo",
                Needs::default(),
                balancers::a_moved_session_fails_the_undo,
            ),
            live.trial(
                mode,
                "balancer_before_a_first_copy",
                Needs::default(),
                balancers::a_first_copy_outlasts_the_faults,
            ),
            live.trial(
                mode,
                "undo_after_later_ddl",
                Needs::default(),
                undo_later_ddl::as_if_the_mistake_never_happened,
            ),
            live.trial(mode, "recipe_from_the_pumps", tool("br"), recipe::from_the_pumps),
            live.trial(mode, "recipe_from_the_relay_log", tool("br"), recipe::from_the_relay_log),
            live.trial(
                mode,
                "a_table_is_copied_as_it_was",
                Needs::default(),
                backups::table_as_it_was,
            ),
            live.trial(
                mode,
                "a_table_is_copied_from_before_a_drop",
                Needs::default(),
                backups::table_before_a_drop,
            ),
            live.trial(
                mode,
                "a_copy_keeps_backslashes_in_members",
                Needs::default(),
                backups::members_with_backslashes,
            ),
            live.trial(
                mode,
                "a_backup_has_misplaced_rows",
                FOREIGN_KEYS,
                backups::misplaced_rows_with_json,
            ),
            live.trial(mode, "our_backup_under_writes", Needs::default(), backups::by_reparo),
            live.trial(mode, "a_restored_ttl_is_off", FOREIGN_KEYS, backups::with_a_ttl),
            live.trial(mode, "dumpling_under_writes", tool("dumpling"), backups::by_dumpling),
            live.trial(mode, "br_under_writes", tool("br"), backups::by_br),
            live.trial(mode, "br_into_the_source", tool("br"), doubts::br_into_the_source),
            live.trial(
                mode,
                "a_foreign_key_harms_nothing",
                Needs::default(),
                doubts::table_with_a_foreign_key_comes_back,
            ),
            live.trial(
                mode,
                "a_slow_commit_is_left_alone",
                Needs::default(),
                under_writes::slow_commit,
            ),
            live.trial(
                mode,
                "a_killed_ddl_on_partitions_runs_once",
                Needs::default(),
                killed_ddl::on_partitions,
            ),
            live.trial(mode, "ddl_under_writes", Needs::default(), under_writes::ddl),
            live.trial(mode, "slow_alter_under_writes", FOREIGN_KEYS, under_writes::slow_alter),
            live.trial(
                mode,
                "reorganize_ddl_under_writes",
                Needs::default(),
                under_writes::reorganize,
            ),
            live.trial(
                mode,
                "mixed_alters_under_writes",
                Needs::default(),
                under_writes::mixed_alters,
            ),
            live.trial(
                mode,
                "printed_commands",
                Needs::default(),
                printed_commands::there_and_back,
            ),
            live.trial(mode, "undo_files", Needs::default(), undo_oracle::files_in_tidb),
            live.trial(mode, "undo_in_the_zone_of_the_server", Needs::default(), undo::server_zone),
            live.trial(mode, "undo_names_the_children", FOREIGN_KEYS, undo::left_out_children),
            live.trial(
                mode,
                "finding_wrong_updates",
                Needs::default(),
                finding::wrong_updates_among_good_ones,
            ),
            live.trial(
                mode,
                "finding_a_cascade",
                FOREIGN_KEYS,
                finding::cascade_of_an_unknown_author,
            ),
            live.trial(
                mode,
                "undo_of_generated_columns",
                FOREIGN_KEYS,
                undo_generated::in_the_zone_of_the_writer,
            ),
            live.trial(mode, "undo_under_writes", Needs::default(), undo::under_writes),
            live.trial(mode, "undo_of_every_type", Needs::default(), every_type::undos),
            live.trial(mode, "replicas_of_every_type", Needs::default(), every_type::replicas),
            live.trial(mode, "restores_of_every_type", Needs::default(), every_type::restores),
            live.trial(mode, "undo_scans_no_table", Needs::default(), undo::scans_no_table),
            live.trial(
                mode,
                "upkeep_after_a_delete_finds_no_row",
                Needs::default(),
                upkeep::a_delete_finds_no_row,
            ),
            live.trial(
                mode,
                "upkeep_in_the_repeated_hour",
                Needs::default(),
                upkeep::repeated_hour,
            ),
            live.trial(mode, "upkeep_files", FOREIGN_KEYS, upkeep_oracle::files_in_tidb),
            live.trial(mode, "upkeep_staged", FOREIGN_KEYS, staged::all_files),
            live.trial(
                mode,
                "upkeep_sets_tables_aside",
                Needs::default(),
                upkeep::set_aside::refused_tables,
            ),
            live.trial(mode, "upkeep_repairs_rows", Needs::default(), upkeep::repair::rows_in_tidb),
            live.trial(
                mode,
                "upkeep_keeps_misplaced_rows",
                Needs::default(),
                upkeep::repair::misplaced_rows,
            ),
            live.trial(mode, "upkeep_along_any_key", Needs::default(), upkeep::ranges::any_key),
            live.trial(mode, "upkeep_compares", Needs::default(), upkeep::compare::by_type),
            live.trial(mode, "upkeep_swaps_in_tidb", Needs::default(), upkeep::swap::in_tidb),
            live.trial(mode, "upkeep_by_the_guide", Needs::default(), upkeep::by_the_guide),
            live.trial(mode, "upkeep_under_faults", Needs::default(), upkeep::under_faults),
            live.trial(mode, "upkeep_under_writes", Needs::default(), upkeep::under_writes),
            live.trial(mode, "upkeep_with_routes", Needs::default(), upkeep::with_routes),
            live.trial(
                mode,
                "upkeep_without_an_operator",
                Needs::default(),
                upkeep::without_an_operator,
            ),
            live.trial(
                mode,
                "mysql_binlog_snapshots_under_writes",
                Needs::default(),
                mysql_binlog::snapshots_under_writes,
            ),
            live.trial(
                mode,
                "mysql_binlog_of_all_scenarios",
                Needs::default(),
                mysql_binlog::of_all_scenarios,
            ),
            live.trial(
                mode,
                "mysql_binlog_stops_before_a_doubt",
                Needs::default(),
                mysql_binlog::stops_before_a_doubt,
            ),
            live.trial(
                mode,
                "mysql_guarded_reads",
                Needs::default(),
                mysql_guarded_reads::generated_statements,
            ),
            live.trial(mode, "mysql_definitions", Needs::default(), mysql_definitions::judge),
            live.trial(
                mode,
                "mysql_recorded_statements",
                Needs::default(),
                mysql_definitions::recorded_statements,
            ),
            live.trial(mode, "consistent_under_kills", Needs::default(), consistency::under_kills),
            live.trial(mode, "consistency_exceptions", Needs::default(), consistency::exceptions),
            live.trial(
                mode,
                "consistency_at_a_limit",
                Needs::default(),
                consistency::limit_of_tidb,
            ),
            live.trial(
                mode,
                "consistency_after_a_stop",
                Needs::default(),
                consistency::stop_behind_a_killed_run,
            ),
            live.trial(mode, "bank_under_kill_9", Needs::default(), bank::survives_kills),
        ]);
    }
    for mode in Mode::ALL {
        trials.extend(parts::trials(&live, mode)?);
    }
    let short_set = short_set(&trials)?;
    if std::env::var_os("BINLOG_SHORT_SET").is_some() {
        trials.retain(|trial| short_set.iter().any(|name| name == trial.name()));
    }
    let conclusion = libtest_mimic::run(&Arguments::from_args(), trials);
    // The servers end with the site.
    drop(live);
    Ok(conclusion.exit_code())
}

/// A test that needs servers, but no cluster. `cargo test` shows it as ignored.
fn trial_with_servers(
    name: impl Into<String>,
    test: impl FnOnce() -> anyhow::Result<()> + Send + 'static,
) -> Trial {
    Trial::test(name, || test().map_err(failure)).with_ignored_flag(true)
}
