//! The oracle of the groups. The `generator` writes a click into a `world`, and knows its
//! transactions. An `operator` answers the questions. `cases` has single inputs.

mod cases;
mod generator;
mod operator;
mod world;

use std::collections::BTreeSet;

use binlog_types::RecordId;

use self::generator::{Scenario, generate};
use self::operator::answer_all;
use self::world::{LIMITS, incident_of, range};

const SEEDS: u64 = 200;

#[test]
fn a_click_is_found_among_its_neighbours_at_any_pace() {
    let [mut found, mut right, mut proposed] = [0; 3];
    let mut misses = String::new();
    for seed in 0..SEEDS {
        let Scenario { world, found: named, description } = generate(seed);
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
        let is_right = without_tags(&ending.taken_back()) == accident;
        found += u64::from(is_found);
        right += u64::from(is_right);
        proposed += u64::from(without_tags(&ending.proposed()) == accident);
        misses.extend(
            (without_tags(&ending.proposed()) != accident)
                .then(|| format!("found: {is_found}, right: {is_right}, {text}")),
        );
    }
    let figures = format!(
        "of {SEEDS} seeds, {found} are found whole, {right} end right, and {proposed} with the proposed answers"
    );
    assert!(found * 20 >= SEEDS * 19 && right * 10 >= SEEDS * 9, "{misses}{figures}");
    println!("{figures}");
}
