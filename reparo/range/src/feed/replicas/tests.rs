//! Compares made-up replicas with a model that looks at each table at each commit_ts.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::REPARO_SCHEMA;
use binlog_types::{Gap, Ts};

use super::*;

fn range(after: u64, through: u64) -> Range {
    Range { after: CommitTs::new(after), through: CommitTs::new(through) }
}

fn list(label: &str) -> TableList {
    TableList::from_label(Some(label)).unwrap()
}

fn store(label: &str, has: Range, gaps: &[Range]) -> Replica {
    let gaps = gaps.iter().map(|gap| Gap::new(*gap, "test")).collect();
    let mut captured = CapturedTables::default();
    captured.switch_at(&list(label), has.after);
    Replica {
        holding: Holding { name: "store".to_owned(), range: has, gaps },
        begins_after: has.after,
        safe_point: CommitTs::ZERO,
        is_running: false,
        captured,
    }
}

fn purged(mut replica: Replica, safe_point: u64) -> Replica {
    replica.safe_point = CommitTs::new(safe_point);
    replica.holding.range.after = replica.begins_after.max(replica.safe_point);
    replica
}

fn running(replica: Replica) -> Replica {
    Replica { is_running: true, ..replica }
}

fn source(read: &[Replica]) -> Replicas {
    Replicas { read: read.to_vec(), unread: Vec::new() }
}

impl Replicas {
    fn all(&self) -> Wanted {
        self.want(&FilterLists::default())
    }

    fn gaps(&self, wanted: &Wanted, range: Range) -> Vec<Range> {
        let missing = self.completeness(wanted, range).missing_binlogs;
        missing.iter().map(|missing| missing.gap.gap.range).collect()
    }

    fn error(&self, range: Range) -> String {
        self.completeness(&self.all(), range).missing_binlogs[0].error.to_string()
    }
}

const ALL: &str = "all tables";
const REST: &str = "all tables, except a.*";

#[test]
fn only_what_all_replicas_lack_is_missing() {
    let younger = store(ALL, range(40, 100), &[range(70, 90)]);
    let both = source(&[purged(store(ALL, range(10, 80), &[range(30, 50)]), 10), younger.clone()]);
    assert_eq!(both.gaps(&both.all(), range(40, 80)), []);
    assert_eq!(
        both.gaps(&both.all(), range(5, 110)),
        [range(5, 10), range(30, 40), range(80, 90), range(100, 110)]
    );
    assert_eq!(both.completeness(&both.all(), range(5, 20)).available, range(10, 20));
    // A range without a start begins where the capture began.
    let one = source(&[running(younger)]);
    assert_eq!(one.gaps(&one.all(), range(0, 60)), []);
    assert_eq!(one.gaps(&one.all(), range(39, 60)), [range(39, 40)]);
    assert_eq!(one.sufficient_pump(&one.all(), range(40, 70)), Some(0));
    assert_eq!(one.sufficient_pump(&one.all(), range(40, 71)), None);
}

#[test]
fn a_range_without_bounds_shrinks_only_by_minutes() {
    let minutes = |after: u64, through: u64| {
        range(Ts::compose(after * 60_000, 0).raw(), Ts::compose(through * 60_000, 0).raw())
    };
    let long = store("a.*", minutes(10, 100), &[]);
    let near = source(&[long.clone(), store(REST, minutes(11, 99), &[])]);
    assert_eq!(near.end(&near.all()), minutes(0, 99).through);
    let check = near.completeness(&near.all(), minutes(0, 99));
    assert_eq!((check.available, check.missing_binlogs.len()), (minutes(11, 99), 0));
    assert!(near.note_on_start(&near.all(), check.available).is_some());
    assert!(near.note_on_end(&near.all(), check.available).is_some());

    let short = store(REST, minutes(40, 60), &[]);
    let far = source(&[long.clone(), short.clone()]);
    assert_eq!(far.end(&far.all()), minutes(0, 100).through);
    assert_eq!(far.gaps(&far.all(), minutes(0, 100)), [minutes(10, 40), minutes(60, 100)]);
    let stop = minutes(0, 60).through;
    assert!(far.error(minutes(50, 100)).contains(&format!("-stop {stop}")));
    assert_eq!(far.end(&far.want(&list("b.*").lists())), stop);

    let lagging = source(&[running(long), running(short)]);
    assert_eq!(lagging.end(&lagging.all()), stop);
    assert_eq!(lagging.end(&lagging.want(&list("a.*").lists())), minutes(0, 100).through);
}

#[test]
fn the_suggested_start_is_after_all_purged_tables() {
    let both = source(&[
        purged(store("a.*", range(1, 100), &[]), 30),
        purged(store(REST, range(1, 100), &[]), 20),
    ]);
    let error = both.error(range(5, 100));
    assert!(error.contains("all tables of a") && error.contains("-after-tso=30"), "{error}");
    assert_eq!(both.gaps(&both.all(), range(30, 100)), []);
}

#[test]
fn without_names_the_present_selections_of_all_pumps_count() {
    let gaps = |of: &Replicas| of.gaps(&of.want_captured(&FilterLists::default()), range(0, 100));
    let mut both =
        source(&[store("a.*,b.*", range(1, 100), &[]), store("a.*", range(9, 100), &[])]);
    assert_eq!(gaps(&both), []);
    // A move in the wrong order.
    both.read[0].captured.switch_at(&list("a.*"), CommitTs::new(50));
    both.read[1].captured.switch_at(&list("b.*"), CommitTs::new(60));
    assert_eq!(gaps(&both), [range(50, 60)]);
    both.unread.push(UnreadReplica { name: "pump".to_owned(), tables: list("c.*") });
    assert!(gaps(&both).contains(&range(9, 100)));
}

/// One table of each kind that the `SELECTIONS` tell apart.
const TABLES: [&str; 4] = ["a.x", "a.y", "b.x", "c.x"];
/// Each selection, with the `TABLES` that it has.
const SELECTIONS: [(&str, &[&str]); 7] = [
    (ALL, &TABLES),
    (REST, &["b.x", "c.x"]),
    ("a.*", &["a.x", "a.y"]),
    ("a.x", &["a.x"]),
    ("a.x,b.*", &["a.x", "b.x"]),
    ("a.*, except a.x", &["a.y"]),
    ("all tables, except a.x", &["a.y", "b.x", "c.x"]),
];
const LAST: u64 = 30;

struct Dice(DefaultHasher);

impl Dice {
    fn below(&mut self, limit: u64) -> u64 {
        limit.hash(&mut self.0);
        self.0.finish() % limit
    }

    fn selection(&mut self) -> (&'static str, &'static [&'static str]) {
        SELECTIONS[self.below(SELECTIONS.len() as u64) as usize]
    }
}

/// A replica, and for each commit_ts the tables that it has, or will have if it runs.
struct Model {
    replica: Replica,
    tables_at: Vec<&'static [&'static str]>,
}

impl Model {
    fn random(dice: &mut Dice) -> Self {
        let begin = 1 + dice.below(2) * dice.below(10);
        let end = LAST - dice.below(2) * dice.below(10);
        let safe_point = if dice.below(4) == 0 { dice.below(15) } else { 0 };
        let lost = begin + dice.below(8);
        let gaps = Vec::from_iter((dice.below(3) == 0).then(|| range(lost, lost + 3)));
        let (label, mut tables) = dice.selection();
        let mut replica = purged(store(label, range(begin, end), &gaps), safe_point);
        replica.is_running = dice.below(2) == 0;
        let mut tables_at = Vec::new();
        for ts in 0..=LAST {
            let is_there = ts > begin.max(safe_point)
                && (ts <= end || replica.is_running)
                && !gaps.iter().any(|gap| gap.contains(CommitTs::new(ts)));
            tables_at.push(if is_there { tables } else { &[] });
            if begin < ts && ts < end && dice.below(20) == 0 {
                let (label, next) = dice.selection();
                replica.captured.switch_at(&list(label), CommitTs::new(ts));
                tables = next;
            }
        }
        Model { replica, tables_at }
    }

    fn will_have(&self, table: &str, ts: u64) -> bool {
        self.tables_at[ts as usize].contains(&table)
    }

    fn has(&self, table: &str, ts: u64) -> bool {
        ts <= self.replica.holding.range.through.raw() && self.will_have(table, ts)
    }
}

fn check_random_source(seed: u64) {
    let mut dice = Dice(DefaultHasher::new());
    seed.hash(&mut dice.0);
    let pumps: Vec<Model> = (0..=dice.below(4)).map(|_| Model::random(&mut dice)).collect();
    let replicas = source(&Vec::from_iter(pumps.iter().map(|pump| pump.replica.clone())));
    let (label, tables) = dice.selection();
    // Pumps capture the marks of undos beside their selections. Reparo ignores that database, too.
    let ignore_dbs = vec![REPARO_SCHEMA.to_owned()];
    let wanted = replicas.want(&FilterLists { ignore_dbs, ..list(label).lists() });
    let will_have = |table: &str, ts| pumps.iter().any(|pump| pump.will_have(table, ts));
    let has = |table: &str, ts| pumps.iter().any(|pump| pump.has(table, ts));
    let must_wait = |ts| tables.iter().any(|table| will_have(table, ts) && !has(table, ts));

    let asked = range(dice.below(3).min(1) * dice.below(15), LAST - dice.below(15));
    let available = replicas.completeness(&wanted, asked).available;
    let gaps = replicas.gaps(&wanted, asked);
    let accepted = replicas.incomplete_ranges(&wanted, asked);
    let start = available.after.max(replicas.earliest_start()).raw();
    let sufficient = replicas.sufficient_pump(&wanted, asked);
    let counting = replicas.sufficient_pumps(&wanted, asked);
    let moments = asked.after.raw() + 1..=asked.through.raw();
    let case = format!("{label} in {asked} of {replicas:?}");
    for ts in moments.clone() {
        let at = format!("seed {seed}, commit_ts {ts}: {case}");
        let is_in = |ranges: &[Range]| ranges.iter().any(|range| range.contains(CommitTs::new(ts)));
        let is_missing = !tables.iter().all(|table| will_have(table, ts));
        if asked.after == CommitTs::ZERO && ts <= start {
            assert!(is_missing, "a complete moment is left out: {at}");
        } else {
            assert_eq!(is_in(&gaps), is_missing, "{at}");
        }
        assert_eq!(is_in(&accepted), is_missing, "{at}");
        let behind = replicas.behind(&wanted, CommitTs::new(ts));
        assert_eq!(behind.iter().any(|i| pumps[*i].replica.is_running), must_wait(ts), "{at}");
        if let Some(counting) = &counting {
            for table in tables.iter().filter(|table| will_have(table, ts)) {
                let copies = counting.iter().filter(|pump| pumps[**pump].has(table, ts)).count();
                assert!(
                    copies == 1 || copies > 1 && is_in(&wanted.overlaps(counting, asked)),
                    "{at}"
                );
            }
        }
        if let Some(pump) = sufficient {
            let is_enough = |table: &&str| pumps[pump].has(table, ts) == will_have(table, ts);
            assert!(tables.iter().all(is_enough), "{at}");
        }
    }

    let end = replicas.end(&wanted).raw();
    assert!(!must_wait(end), "seed {seed}");
    let is_complete = |ts| tables.iter().all(|table| has(table, ts));
    assert!(!(end + 1..=LAST).any(is_complete), "a complete moment is left out: seed {seed}");

    let one = replicas.want(&QualifiedName::new("a", "x").lists());
    let is_torn = |ts| !will_have("a.x", ts) && TABLES.iter().any(|table| will_have(table, ts));
    let lacks_table = !replicas.missing_tables(&one, asked).is_empty();
    assert_eq!(lacks_table, moments.into_iter().any(is_torn), "seed {seed}");
}

#[test]
fn random_replicas_lack_exactly_what_the_model_lacks() {
    (0..1000).for_each(check_random_source);
}
