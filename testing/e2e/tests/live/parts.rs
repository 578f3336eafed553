//! Divides the tests that take hours into parts. A run resumes between them, and each part has a
//! new cluster, because TiDB gets slow after thousands of DDLs.

use std::ops::Range;

use anyhow::{Context as _, Result};
use binlog_testkit::{TidbPrograms, TidbVersion};
use libtest_mimic::Trial;

use crate::generator::types::TYPES;
use crate::runner::{FOREIGN_KEYS, Live, Needs};
use crate::site::{Mode, Site};
use crate::{conversions, ddl_steps, generator, shop, undo_oracle, upkeep_oracle};

struct SeededTest {
    name: &'static str,
    needs: Needs,
    /// Unless `BINLOG_SEEDS` names others.
    seeds: Range<u64>,
    seeds_in_a_part: u64,
    judge: Judge,
}

#[derive(Clone, Copy)]
enum Judge {
    InUsualSite(fn(&mut Site, Range<u64>) -> Result<()>),
    WithOwnSite(fn(&TidbPrograms, Mode, Range<u64>) -> Result<()>),
}

fn seeded_tests(mode: Mode) -> Vec<SeededTest> {
    let mut tests = vec![
        SeededTest {
            name: "generated_seeds",
            needs: FOREIGN_KEYS,
            seeds: 0..25,
            seeds_in_a_part: 25,
            judge: Judge::InUsualSite(generator::judge_seeds),
        },
        SeededTest {
            name: "balancer_with_seeds",
            needs: FOREIGN_KEYS,
            seeds: 0..5,
            seeds_in_a_part: 25,
            judge: Judge::InUsualSite(generator::judge_seeds_behind_a_balancer),
        },
        SeededTest {
            name: "undo_seeds",
            needs: Needs::default(),
            seeds: 0..300,
            seeds_in_a_part: 100,
            judge: Judge::InUsualSite(undo_oracle::seeds_in_tidb),
        },
        SeededTest {
            name: "upkeep_seeds",
            needs: FOREIGN_KEYS,
            seeds: 0..200,
            seeds_in_a_part: 25,
            judge: Judge::InUsualSite(upkeep_oracle::seeds_in_tidb),
        },
        SeededTest {
            name: "rescue_oracle",
            needs: FOREIGN_KEYS,
            seeds: 0..70,
            seeds_in_a_part: 35,
            judge: Judge::InUsualSite(crate::rescue_oracle::seeds_in_tidb),
        },
        SeededTest {
            name: "rescue_seeds",
            needs: FOREIGN_KEYS,
            seeds: shop::SEEDS,
            seeds_in_a_part: 8,
            judge: Judge::InUsualSite(shop::judge_seeds),
        },
        SeededTest {
            name: "saved_seeds",
            needs: FOREIGN_KEYS,
            seeds: 0..shop::ddl_accidents().len() as u64,
            seeds_in_a_part: 2,
            judge: Judge::WithOwnSite(shop::saved_seeds),
        },
    ];
    if mode == Mode::Capture {
        tests.push(SeededTest {
            name: "rescue_seeds_without_a_pump",
            needs: FOREIGN_KEYS,
            seeds: shop::SEEDS,
            seeds_in_a_part: 8,
            judge: Judge::WithOwnSite(shop::seeds_without_a_pump),
        });
    }
    tests
}

/// The name of a part ends with its seeds, its group of DDLs, or the type that it converts.
pub(crate) fn trials(live: &Live, mode: Mode) -> Result<Vec<Trial>> {
    let mut trials = Vec::new();
    for test in seeded_tests(mode) {
        let all = generator::seeds(test.seeds)?;
        for first in all.clone().step_by(test.seeds_in_a_part as usize) {
            let seeds = first..all.end.min(first + test.seeds_in_a_part);
            let name = format!("{}::{seeds:?}", test.name);
            trials.push(live.alone(mode, &name, test.needs, move |programs| match test.judge {
                Judge::InUsualSite(judge) => in_new_site(programs, mode, |site| judge(site, seeds)),
                Judge::WithOwnSite(judge) => judge(programs, mode, seeds),
            }));
        }
    }
    for (group, kinds) in ddl_steps::GROUPS {
        let needs = Needs { version: TidbVersion(7, 5), program: None };
        trials.push(live.alone(mode, &format!("ddl_steps::{group}"), needs, move |programs| {
            in_new_site(programs, mode, |site| ddl_steps::judge(site, kinds))
        }));
    }
    for old in &TYPES {
        let name = format!("conversions_of_all_pairs::{}", old.name);
        trials.push(live.alone(mode, &name, Needs::default(), move |programs| {
            in_new_site(programs, mode, |site| conversions::into_all_types(site, old))
        }));
    }
    Ok(trials)
}

fn in_new_site(
    programs: &TidbPrograms,
    mode: Mode,
    test: impl FnOnce(&mut Site) -> Result<()>,
) -> Result<()> {
    let mut site = Site::start(programs, mode)?;
    test(&mut site).with_context(|| site.pump_logs())
}
