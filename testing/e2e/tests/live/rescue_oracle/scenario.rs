//! Turns a seed into a history, of which any subset is called the mistake.

use std::ops::RangeInclusive;

use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};

/// `link` is unique in a parent, and refers to one in a child. The bag has no key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Table {
    Parent,
    Child,
    Bag,
}

pub(super) const TABLES: [Table; 3] = [Table::Parent, Table::Child, Table::Bag];
pub(super) const COLUMNS: [&str; 5] = ["id", "link", "token", "counter", "extra"];
pub(super) const ID: usize = 0;
pub(super) const LINK: usize = 1;
/// Outside the bag, each statement writes another one.
pub(super) const TOKEN: usize = 2;
pub(super) const COUNTER: usize = 3;
/// The column that DDLs drop, add and narrow. It is NULL while it is missing.
pub(super) const EXTRA: usize = 4;
pub(super) const MAX_TINYINT: i64 = 127;

pub(super) type Row = [Option<i64>; COLUMNS.len()];
/// The sorted rows of each table.
pub(super) type Data = [Vec<Row>; TABLES.len()];

#[derive(Clone, Debug)]
pub(super) enum Statement {
    Insert(Table, Row),
    Set(Table, RangeInclusive<i64>, usize, i64),
    Add(Table, RangeInclusive<i64>, usize, i64),
    Delete(Table, RangeInclusive<i64>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ddl {
    Truncate,
    DropTable,
    DropColumn,
    Narrow,
    AddColumn,
}

/// The number of a plan.
pub(super) type Mistake = usize;

#[derive(Clone, Debug)]
pub(super) enum Step {
    /// A transaction. The database may refuse it.
    Write(Option<Mistake>, Vec<Statement>),
    Alter(Option<Mistake>, Table, Ddl),
    /// A plain undo of the last transaction.
    Undo,
    Rescue(Vec<Mistake>),
    /// A rescue that gets so many percent of its way.
    Kill(Mistake, u32),
    Revert(Mistake),
    /// GC takes the history up to this mistake.
    Collect(Mistake),
}

/// What a site can do.
#[derive(Clone, Copy)]
pub(super) struct Abilities {
    pub(super) has_ddls: bool,
    /// The test supplies the plans. Such a site also has parts and GC.
    pub(super) takes_plans: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Scenario {
    pub(super) steps: Vec<Step>,
    /// Each command has `-counters` for the counters, and `-keep-newer` for the tokens.
    pub(super) has_answers: bool,
    /// These plans have only the changes of the bag, or only those of the other tables.
    pub(super) parts: Vec<(Mistake, Table)>,
}

impl Table {
    pub(super) fn name(self) -> &'static str {
        ["parent", "child", "bag"][self as usize]
    }
}

pub(super) fn first_data() -> Data {
    let row = |id: i64, link, token| [id, link, token, 100, 120 + 3 * id].map(Some);
    [
        (1..=4).map(|id| row(id, 10 + id, id)).collect(),
        (1..=5).map(|id| row(id, id / 2 + 1, 10 + id)).collect(),
        [1, 1, 2, 3].map(|id| row(id, 0, 0)).into(),
    ]
}

struct Generator {
    rng: SmallRng,
    /// Most steps take this one, so that they meet.
    main_table: Table,
    last_token: i64,
}

impl Generator {
    fn table(&mut self) -> Table {
        if self.rng.random_bool(0.65) {
            self.main_table
        } else {
            TABLES[self.rng.random_range(0..3)]
        }
    }

    fn statement(&mut self, is_wide: bool) -> Statement {
        let table = self.table();
        let rng = &mut self.rng;
        let id = rng.random_range(1..=5);
        let ids = id..=id + if is_wide { rng.random_range(0..4) } else { 0 };
        self.last_token += 1;
        let token = if table == Table::Bag { rng.random_range(0..3) } else { self.last_token };
        let link = [rng.random_range(11..=17), rng.random_range(1..=5), 0][table as usize];
        match rng.random_range(0..20) {
            0..4 => {
                let id = id + rng.random_range(0..3);
                Statement::Insert(table, [id, link, token, 100, 120 + id].map(Some))
            }
            4..8 => Statement::Delete(table, ids),
            8..12 => Statement::Set(table, ids, TOKEN, token),
            12..15 => Statement::Add(table, ids, COUNTER, [-5, 5, 20][rng.random_range(0..3)]),
            15..17 => Statement::Set(table, id..=id, LINK, link),
            17..19 => Statement::Set(table, ids, EXTRA, rng.random_range(1..3)),
            _ => Statement::Set(table, id..=id, ID, rng.random_range(4..9)),
        }
    }

    fn write(&mut self, mistake: Option<Mistake>) -> Step {
        let count = 1 + usize::from(self.rng.random_bool(0.25));
        Step::Write(mistake, (0..count).map(|_| self.statement(mistake.is_some())).collect())
    }

    fn alter(&mut self, mistake: Option<Mistake>) -> Step {
        use Ddl::*;
        let table = self.table();
        let kinds: &[Ddl] = match (mistake, table) {
            (Some(_), Table::Parent) => &[DropColumn, Narrow],
            (None, Table::Parent) => &[AddColumn, AddColumn, DropColumn, Narrow],
            (Some(_), _) => &[Truncate, Truncate, DropTable, DropColumn, DropColumn, Narrow],
            (None, _) => &[AddColumn, AddColumn, Truncate, DropColumn, Narrow],
        };
        Step::Alter(mistake, table, kinds[self.rng.random_range(0..kinds.len())])
    }
}

pub(super) fn generate(seed: u64, site: Abilities) -> Scenario {
    let main_table = [Table::Parent, Table::Child, Table::Child, Table::Bag][seed as usize % 4];
    let mut source = Generator { rng: SmallRng::seed_from_u64(seed), main_table, last_token: 1000 };
    let mut scenario = Scenario { has_answers: source.rng.random(), ..Scenario::default() };
    let mut mistakes = 0;
    // A plan that has not run yet may get more transactions.
    let mut growing = None;
    for position in 0..source.rng.random_range(4..14) {
        let known = Vec::from_iter(0..mistakes);
        let earlier = known.choose(&mut source.rng).copied().filter(|_| position > 2);
        let step = match (source.rng.random_range(0..24), earlier) {
            (0..6, _) | (12.., None) if mistakes < 4 => {
                let mistake = growing.filter(|_| source.rng.random_bool(0.25)).unwrap_or(mistakes);
                if mistake == mistakes && site.takes_plans && source.rng.random_bool(0.1) {
                    scenario.parts.push((mistake, source.table()));
                }
                mistakes = mistakes.max(mistake + 1);
                growing = Some(mistake);
                source.write(Some(mistake))
            }
            (6..9, _) if site.has_ddls && mistakes < 4 => {
                mistakes += 1;
                source.alter(Some(mistakes - 1))
            }
            (9, _) if site.has_ddls => source.alter(None),
            (12..16, Some(mistake)) => Step::Rescue(vec![mistake]),
            (16, Some(mistake)) => Step::Kill(mistake, source.rng.random_range(0..100)),
            (17, Some(mistake)) => Step::Revert(mistake),
            (18, Some(_)) => Step::Undo,
            (19, Some(mistake)) if site.takes_plans => Step::Collect(mistake),
            _ => source.write(None),
        };
        growing.take_if(|_| !matches!(step, Step::Write(..) | Step::Undo));
        scenario.steps.push(step);
    }
    let mut order = Vec::from_iter(0..mistakes);
    order.shuffle(&mut source.rng);
    let at_once = if site.takes_plans && source.rng.random_bool(0.2) { 2 } else { 1 };
    scenario.steps.extend(order.chunks(at_once).map(|some| Step::Rescue(some.to_vec())));
    if let Some(&mistake) = order.choose(&mut source.rng).filter(|_| source.rng.random_bool(0.4)) {
        scenario.steps.extend([
            source.write(None),
            Step::Revert(mistake),
            Step::Rescue(vec![mistake]),
        ]);
    }
    scenario
}

/// An UPDATE and a DELETE of the same rows, newest first. A DELETE and a DROP COLUMN, oldest first.
pub(super) fn known_cases() -> [Scenario; 2] {
    let table = Table::Child;
    let delete = |mistake| Step::Write(Some(mistake), vec![Statement::Delete(table, 2..=5)]);
    let update = Step::Write(Some(0), vec![Statement::Set(table, 2..=5, TOKEN, 1)]);
    let rescue = |mistake| Step::Rescue(vec![mistake]);
    [
        vec![update, delete(1), rescue(1), rescue(0)],
        vec![delete(0), Step::Alter(Some(1), table, Ddl::DropColumn), rescue(0), rescue(1)],
    ]
    .map(|steps| Scenario { steps, ..Scenario::default() })
}
