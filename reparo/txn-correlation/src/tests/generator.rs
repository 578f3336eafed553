//! Generates one click among innocent neighbours. The clicks follow those of the applications in
//! `testing/applications`: each row has a transaction of its own.

use binlog_types::RecordId;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::world::Write::{Delete, Insert, Set};
use super::world::{
    ACCOUNTS, COUNT, DETAILS, DOCUMENTS, END_MILLIS, NOTES, PROFILES, RARE, RARE_TABLES,
    References, SESSIONS, SLUG, STATE, TAGS, TOTALS, World, Write,
};

const ACCOUNT_COUNT: i64 = 200;

#[derive(Clone, Copy, Debug)]
enum Click {
    /// Erases a password, and deletes the account with all that it owns.
    Purge,
    /// Deletes an account, but only marks its documents.
    Trash,
    Import,
    BulkEdit,
}

pub(super) struct Scenario {
    pub(super) world: World,
    /// The transaction that a search has found.
    pub(super) found: RecordId,
    /// A second or more lies between its transactions.
    pub(super) is_slow: bool,
    pub(super) description: String,
}

struct Generator {
    rng: SmallRng,
    world: World,
    documents_per_account: i64,
    /// For each table. They begin alike, so that keys of different tables are often equal.
    last_ids: [i64; RARE],
}

pub(super) fn generate(seed: u64) -> Scenario {
    let mut rng = SmallRng::seed_from_u64(seed);
    let click = [Click::Purge, Click::Trash, Click::Import, Click::BulkEdit][seed as usize % 4];
    let references =
        *[References::Named, References::Declared, References::Hidden].choose(&mut rng).unwrap();
    let pace = *[2, 20, 20, 150, 1000, 4000].choose(&mut rng).unwrap();
    let documents_per_account = rng.random_range(3..=(20_000 / pace as i64).min(60));
    let visitors_pause = *[100, 1000, 10_000].choose(&mut rng).unwrap();
    let last_ids = [ACCOUNT_COUNT * documents_per_account * 2; RARE];
    let mut generator =
        Generator { rng, world: World::new(references), documents_per_account, last_ids };

    let victim = generator.rng.random_range(1..ACCOUNT_COUNT);
    let start = generator.rng.random_range(180_000..240_000);
    let (records, found, end) = generator.click(click, victim, start, pace);
    generator.world.accident.extend(records);
    let has_twin = generator.rng.random_bool(0.5);
    let delay = has_twin.then(|| generator.rng.random_range(0..60_000));
    if let Some(delay) = delay {
        generator.click(click, victim + 1, end + delay, pace);
    }
    generator.add_visitors(visitors_pause, [victim, victim + 1], start);
    generator.add_jobs();
    generator.add_rare_shapes();
    let description = format!(
        "seed {seed}: {click:?} of {documents_per_account} every {pace} ms, {references:?}, a visitor every {visitors_pause} ms, twin after {delay:?}"
    );
    Scenario { world: generator.world, found, is_slow: pace >= 1000, description }
}

impl Generator {
    fn new_id(&mut self, table: usize) -> i64 {
        self.last_ids[table] += 1;
        self.last_ids[table]
    }

    fn count_of_a_tag(&mut self) -> Write {
        Set((TAGS, self.rng.random_range(1..20), 0), COUNT, self.rng.random_range(1..500))
    }

    fn new_document(&mut self, account: i64) -> [Write; 4] {
        let id = self.new_id(DOCUMENTS);
        let place = (DOCUMENTS, id, account);
        [
            Insert(place),
            Set(place, SLUG, -id),
            Insert((DETAILS, self.new_id(DETAILS), id)),
            self.count_of_a_tag(),
        ]
    }

    /// Returns its transactions, the one with the name, and its end.
    fn click(
        &mut self,
        click: Click,
        account: i64,
        start: u64,
        pace: u64,
    ) -> (Vec<RecordId>, RecordId, u64) {
        let mut writes = Vec::from_iter(matches!(click, Click::Purge).then_some(Set(
            (ACCOUNTS, account, 0),
            STATE,
            1,
        )));
        let mut named = 0;
        for number in 0..self.documents_per_account {
            let id = number * ACCOUNT_COUNT + account;
            let place = (DOCUMENTS, id, account);
            if self.rng.random_range(0..=number) == 0 {
                named = writes.len();
            }
            match click {
                Click::Purge => {
                    writes.extend([2 * id - 1, 2 * id].map(|detail| Delete((DETAILS, detail, id))));
                    writes.extend(self.rng.random_bool(0.5).then_some(Delete((NOTES, id, id))));
                    writes.extend([Delete(place), self.count_of_a_tag()]);
                }
                Click::Trash | Click::BulkEdit => writes.extend([
                    Set(place, STATE, 2),
                    Insert((DETAILS, self.new_id(DETAILS), id)),
                    Set(place, SLUG, -id),
                    self.count_of_a_tag(),
                ]),
                Click::Import => writes.extend(self.new_document(account)),
            }
        }
        if matches!(click, Click::Purge | Click::Trash) {
            writes.extend((0..4).map(|number| Delete((PROFILES, 4 * account + number, account))));
            named = writes.len();
            writes.extend([Delete((ACCOUNTS, account, 0)), Set((TOTALS, 1, 0), COUNT, 999)]);
        }
        let mut now = start;
        let records = Vec::from_iter(writes.into_iter().map(|write| {
            now += self.rng.random_range(pace / 2..=pace * 3 / 2);
            self.world.commit(now, [write])
        }));
        let found = records[named];
        (records, found, now)
    }

    /// They also use the rows of the `victims`, until the accident's `start`.
    fn add_visitors(&mut self, mean_pause: u64, victims: [i64; 2], start: u64) {
        let mut now = 0;
        while now < END_MILLIS {
            now += (-(mean_pause as f64) * (1.0 - self.rng.random::<f64>()).ln()) as u64;
            let account = self.rng.random_range(1..=ACCOUNT_COUNT);
            let id = self.rng.random_range(0..self.documents_per_account) * ACCOUNT_COUNT + account;
            let writes = match self.rng.random_range(0..20) {
                _ if now > start && victims.contains(&account) => Vec::new(),
                0 => vec![Set((ACCOUNTS, account, 0), STATE, -id)],
                1 => vec![Delete((NOTES, self.new_id(NOTES), id))],
                2 | 3 => self.new_document(account).into(),
                _ => vec![
                    Insert((NOTES, self.new_id(NOTES), id)),
                    Set((DOCUMENTS, id, account), COUNT, self.rng.random_range(1..30)),
                ],
            };
            for (write, step) in writes.into_iter().zip(0..) {
                self.world.commit(now + 10 * step, [write]);
            }
        }
    }

    fn add_jobs(&mut self) {
        for now in (self.rng.random_range(0..60_000)..END_MILLIS).step_by(60_000) {
            for step in 0..self.rng.random_range(20..30) {
                let session = (SESSIONS, self.new_id(SESSIONS), 0);
                self.world.commit(now + 10 * step, [Delete(session)]);
            }
        }
        for now in (self.rng.random_range(0..10_000)..END_MILLIS).step_by(10_000) {
            self.world.commit(now, [Set((TOTALS, 2, 0), STATE, now as i64 + 1)]);
        }
    }

    /// Each of the 200 occurs once.
    fn add_rare_shapes(&mut self) {
        for table in RARE..RARE + RARE_TABLES {
            let place = (table, self.rng.random_range(1..500), self.rng.random_range(0..500));
            for write in [Insert(place), Delete(place), Set(place, STATE, 1), Set(place, SLUG, 2)] {
                self.world.commit(self.rng.random_range(0..END_MILLIS), [write]);
            }
        }
    }
}
