//! The oracle of the groups. The `generator` writes a click into a `world`, and knows its
//! transactions. An `operator` answers the questions. `cases` and `proposals` have single
//! inputs.

mod cases;
mod generator;
mod operator;
mod proposals;
mod world;

use std::collections::BTreeSet;

use binlog_types::RecordId;

use self::generator::{Scenario, generate};
use self::operator::answer_all;
use self::world::{LIMITS, incident_of, range};

const SEEDS: u64 = 200;

/// Numbers of seeds.
#[derive(Clone, Copy, Debug, Default)]
struct Score {
    all: u64,
    /// No transaction of the click is kept without a question.
    found: u64,
    right: u64,
    right_as_proposed: u64,
    /// The proposals are wrong, and no undecided group keeps the exit code at 1.
    wrong_without_a_question: u64,
}

#[test]
fn a_click_is_found_among_its_neighbours_at_any_pace() {
    let [mut fast, mut slow] = [Score::default(); 2];
    let mut misses = String::new();
    for seed in 0..SEEDS {
        let Scenario { world, found: named, is_slow, description } = generate(seed);
        let timeline = world.timeline(LIMITS, range());
        let ending = answer_all(&timeline, &incident_of([named]), &world.accident);
        let text =
            format!("{description}, {} plans\n{}", ending.plans, ending.text(&world.accident));
        assert!(
            ending.taken_without_a_question().is_subset(&world.accident),
            "an innocent is taken back in {text}"
        );

        // Nothing tells the click's updates of a tag from those of visitors at the same time.
        let without_tags = |records: &BTreeSet<RecordId>| {
            let is_tag =
                |record| timeline.shape(timeline.find(record).unwrap())[0].table.table == "x_tags";
            BTreeSet::from_iter(records.iter().copied().filter(|record| !is_tag(*record)))
        };
        let accident = without_tags(&world.accident);
        let is_found = accident.is_subset(&ending.pointed_out());
        assert!(is_found || ending.is_slow, "a part of the click is kept in silence in {text}");
        assert!(is_slow || !ending.is_slow, "a false warning in {text}");
        let is_right = without_tags(&ending.taken_back()) == accident;
        let score = if is_slow { &mut slow } else { &mut fast };
        score.all += 1;
        score.found += u64::from(is_found);
        score.right += u64::from(is_right);
        let is_proposed = without_tags(&ending.proposed()) == accident;
        score.right_as_proposed += u64::from(is_proposed);
        score.wrong_without_a_question += u64::from(!is_proposed && ending.undecided().is_empty());
        misses.extend((!is_right).then(|| format!("found: {is_found}, {text}")));
    }
    println!("{misses}of {SEEDS} seeds, fast: {fast:?}, slow: {slow:?}");
    assert!(fast.found == fast.all && 100 * fast.right >= 95 * fast.all);
    assert!(100 * fast.right_as_proposed >= 40 * fast.all);
    assert!(100 * (fast.wrong_without_a_question + slow.wrong_without_a_question) <= 5 * SEEDS);
    // A slow click runs into the next one, and then no group tells them apart.
    assert!(100 * slow.found >= 90 * slow.all && 100 * slow.right >= 70 * slow.all);
}
