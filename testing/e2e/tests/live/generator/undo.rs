//! Turns a seed into the scenario of an undo: rows, a mistake, later writes and DDL, and some runs
//! of reparo. It follows the rows in the oracle's model, so that its statements meet them.

use anyhow::Result;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};
use rand::{RngExt as _, SeedableRng as _};

use super::table::{INTEGER_KEYS, KEY_TEXTS, PARTITIONINGS, TEXT_KEYS, pick};
use crate::site::Mode;
use crate::undo_oracle::model::{
    Author, Change, Changes, Column, History, Kind, Prediction, Row, Value, literal, parse_value,
};
use crate::undo_oracle::steps::{Run, Statement};

/// A run gets one flag of each list. Reparo refuses `-with-dependents` together with `-overwrite`.
const FLAGS: [&[&str]; 3] = [
    &["", " -by-column"],
    &["", " -leave-conflicts", " -leave-conflicts"],
    &["", "", " -with-dependents", " -overwrite"],
];
const UNIQUE_TYPES: [&str; 3] = ["INT", "INT", "VARCHAR(12) COLLATE utf8mb4_general_ci"];
/// The position of the column `u`, which may have a unique index.
const UNIQUE: usize = 2;
/// The position of the column `n`, which has no index and keeps its type.
const PLAIN: usize = 3;
/// The position of the column `v`, which a DDL may narrow.
const NARROWED: usize = 4;
/// How often a mistake tries to change something.
const MAX_ATTEMPTS: usize = 100;

/// A type of the column `v`. Its first value fits both definitions.
struct Narrowing {
    wide: &'static str,
    narrow: &'static str,
    values: [&'static str; 4],
}

static NARROWINGS: [Narrowing; 6] = [
    Narrowing { wide: "INT", narrow: "SMALLINT", values: ["1", "-32768", "32768", "70000"] },
    Narrowing { wide: "INT", narrow: "INT NOT NULL", values: ["1", "0", "-1", "NULL"] },
    Narrowing {
        wide: "DECIMAL(8,2)",
        narrow: "DECIMAL(4,2)",
        values: ["1.50", "-99.99", "100.00", "12345.67"],
    },
    Narrowing {
        wide: "VARCHAR(12)",
        narrow: "VARCHAR(3)",
        values: ["'äöü'", "NULL", "'four'", r"'D:\\new'"],
    },
    Narrowing {
        wide: "VARCHAR(12) COLLATE utf8mb4_general_ci",
        narrow: "VARCHAR(2) COLLATE utf8mb4_general_ci",
        values: ["'a'", "'A'", "''", "'abc'"],
    },
    Narrowing {
        wide: "ENUM('a','b','c')",
        narrow: "ENUM('a','b')",
        values: ["'a'", "'b'", "'c'", "''"],
    },
];

/// The text of the scenario for a seed.
pub(crate) fn scenario_text(seed: u64, mode: Mode) -> Result<String> {
    let mut random = StdRng::seed_from_u64(seed);
    let mut script = Script {
        narrowing: pick(&mut random, &NARROWINGS),
        random,
        history: History::new(mode),
        table: "t",
        open: Changes::new(),
        lines: vec![format!("# The generator, seed {seed}, with {mode}.")],
    };
    script.accident()?;
    script.recovery()?;
    Ok(script.lines.join("\n") + "\n")
}

struct Script {
    random: StdRng,
    narrowing: &'static Narrowing,
    history: History,
    /// The table of the next statements.
    table: &'static str,
    /// The changes of the open transaction.
    open: Changes,
    lines: Vec<String>,
}

impl Script {
    fn accident(&mut self) -> Result<()> {
        self.create("t")?;
        if self.random.random_bool(0.25) {
            self.create("other")?;
        }
        let mut later_steps = self.random.random_range(0..5);
        if self.random.random_bool(0.25) {
            // Many writes make one large unit with a conflict, which would hide the rest.
            self.transaction(Author::Mistake, Self::renumber);
            self.transaction(Author::Application, Self::take_old_values);
            later_steps /= 3;
        } else if self.random.random_bool(0.15) {
            self.transaction(Author::Mistake, Self::prepare_narrowing);
            self.alter();
        } else {
            self.transaction(Author::Mistake, Self::some_writes);
        }
        for _ in 0..later_steps {
            match self.random.random_range(0..10) {
                0 => self.transaction(Author::Mistake, Self::some_writes),
                1 | 2 => self.alter(),
                3..6 => self.transaction(Author::Application, Self::take_old_values),
                _ => self.transaction(Author::Application, Self::some_writes),
            }
        }
        Ok(())
    }

    fn recovery(&mut self) -> Result<()> {
        if self.random.random_bool(0.2) {
            self.transaction(Author::Racer, Self::race);
        }
        let mut words = self.way() + &self.flags();
        for _ in 0..3 {
            let Some(prediction) = self.undo(&words)? else { return Ok(()) };
            if self.random.random_bool(if prediction.left() == 0 { 0.7 } else { 0.2 }) {
                break;
            }
            match self.random.random_range(0..4) {
                0 => self.transaction(Author::Application, Self::some_writes),
                1 => {}
                _ => self.transaction(Author::Application, Self::remove_obstacles),
            }
            if self.random.random_bool(0.5) {
                words = self.way() + &self.flags();
            }
        }
        if self.history.transactions.last().is_some_and(|last| last.author == Author::Undo) {
            let mut words = self.way_in_database() + " of-undo";
            if self.random.random_bool(0.25) {
                self.transaction(Author::Application, Self::some_writes);
                words += &self.flags();
            }
            self.undo(&words)?;
        }
        Ok(())
    }

    fn way(&mut self) -> String {
        if self.random.random_bool(0.33) { "script".to_owned() } else { self.way_in_database() }
    }

    fn way_in_database(&mut self) -> String {
        let batch = pick(&mut self.random, &[1, 2, 3, 50]);
        if self.random.random_bool(0.5) {
            "into".to_owned()
        } else {
            format!("into -batch={batch}")
        }
    }

    fn flags(&mut self) -> String {
        FLAGS.iter().map(|list| *pick(&mut self.random, list)).collect()
    }

    /// Returns `None` if the scenario must end here.
    fn undo(&mut self, words: &str) -> Result<Option<Prediction>> {
        let run = Run::parse(words)?;
        // For a script, each part of an earlier run is a dependent. No rule says where they end.
        let has_parts = self.lines.iter().any(|line| line.contains("-batch"));
        if has_parts && run.flags.with_dependents && !run.flags.into {
            return self.undo(&words.replace("script", "into"));
        }
        let Some(prediction) = Prediction::of(&self.history, run.flags) else { return Ok(None) };
        prediction.happen(&mut self.history, run.flags);
        let rows = prediction.came_back();
        let mut line = format!("undo {words}");
        let mut is_abandoned = false;
        if run.flags.into && !prediction.stops && rows > 1 && self.random.random_bool(0.35) {
            let done = if run.batch.is_some() { self.random.random_range(0..rows) } else { 0 };
            line += &format!(" kill={done}");
            is_abandoned = done > 0 && self.random.random_bool(0.3);
        }
        self.lines.push(if is_abandoned { line + " abandon" } else { line });
        Ok((!is_abandoned).then_some(prediction))
    }

    fn create(&mut self, table: &'static str) -> Result<()> {
        let keys = if self.random.random_bool(0.6) { &INTEGER_KEYS[..] } else { &TEXT_KEYS };
        let key = pick(&mut self.random, keys);
        let mut body = format!(
            "(k {}, w INT NOT NULL, u {}, n INT, v {}{}",
            key.column,
            pick(&mut self.random, &UNIQUE_TYPES),
            self.narrowing.wide,
            key.index
        );
        match self.random.random_range(0..4) {
            0 | 1 => body += ", UNIQUE KEY (u))",
            2 if key.is_integer() => body += &format!("){}", PARTITIONINGS[0]),
            _ => body += ")",
        }
        self.history.create(table, &body)?;
        self.lines.push(format!("create {table} {body}"));
        self.table = table;
        self.transaction(Author::Application, |script| (0..6).for_each(|_| script.insert()));
        Ok(())
    }

    fn alter(&mut self) {
        let definition = self.history.definition(self.table).clone();
        let key = &definition.columns[0];
        let clause = match self.random.random_range(0..6) {
            0..3 if !definition.partitions.is_empty() => {
                let verb = pick(&mut self.random, &["DROP", "TRUNCATE"]);
                format!("{verb} PARTITION p{}", self.random.random_range(0..3))
            }
            0 | 1 if key.kind == (Kind::Integer { bits: 32 }) => {
                format!("MODIFY k BIGINT{}", if key.is_nullable { "" } else { " NOT NULL" })
            }
            // TiDB does not convert the columns of a partitioned table.
            0..4 if definition.partitions.is_empty() => {
                self.transaction(Author::Application, Self::prepare_narrowing);
                format!("MODIFY v {}", self.narrowing.narrow)
            }
            _ => {
                let types = ["INT NOT NULL", "VARCHAR(4) NOT NULL", "INT DEFAULT 7", "INT"];
                format!("ADD c {}", pick(&mut self.random, &types))
            }
        };
        if self.history.alter(self.table, &clause).is_ok() {
            self.lines.push(format!("alter {} {clause}", self.table));
        }
    }

    fn prepare_narrowing(&mut self) {
        let narrow = Column::parse(&format!("v {}", self.narrowing.narrow)).expect("it is valid");
        for row in self.rows().iter().filter(|row| !narrow.fits(&row[NARROWED])) {
            self.update(row, NARROWED, &parse_value(self.narrowing.values[0]));
        }
    }

    fn transaction(&mut self, author: Author, statements: fn(&mut Self)) {
        let head = match author {
            Author::Mistake => "mistake",
            Author::Racer => "race",
            _ => "write",
        };
        self.lines.push(head.to_owned());
        statements(self);
        for _ in 0..MAX_ATTEMPTS {
            if author != Author::Mistake || !self.history.effects(&self.open).is_empty() {
                break;
            }
            self.some_writes();
        }
        if self.lines.pop_if(|last| last == head).is_none() {
            self.history.commit(author, std::mem::take(&mut self.open));
        }
    }

    /// Leaves the statement out if its values do not fit.
    fn statement(&mut self, verb: &str, rest: &str) {
        let line = format!("{verb} {} {rest}", self.table);
        let write = Statement::parse(&line).expect("it is valid").write;
        let earlier = self.open.entry(self.table.to_owned()).or_default();
        let table = self.history.table(self.table).expect("it exists");
        if let Ok(changes) = table.write(&write, earlier) {
            earlier.extend(changes);
            self.lines.push(format!("  {line}"));
        }
    }

    fn put(&mut self, verb: &str, row: &Row) {
        self.statement(verb, &row.iter().map(literal).collect::<Vec<_>>().join(", "));
    }

    fn update(&mut self, row: &Row, column: usize, value: &Value) {
        let name = &self.history.definition(self.table).columns[column].name;
        self.statement("update", &format!("{} set {name} = {}", literal(&row[0]), literal(value)));
    }

    fn rows(&self) -> Vec<Row> {
        self.history.tables[self.table].rows.clone()
    }

    /// There are few values, so they are used again.
    fn value(&mut self, column: usize) -> Value {
        let column = &self.history.definition(self.table).columns[column];
        let random = &mut self.random;
        match (column.name.as_str(), &column.kind) {
            ("v", _) => parse_value(pick::<&str>(random, &self.narrowing.values)),
            _ if column.is_nullable && random.random_bool(0.1) => None,
            ("k" | "u", Kind::Integer { .. }) => Some((3 * random.random_range(0..14)).to_string()),
            ("k" | "u", _) => {
                parse_value(&format!("'{}{}'", random.random_range(1..3), pick(random, &KEY_TEXTS)))
            }
            _ => Some(random.random_range(0..3).to_string()),
        }
    }

    fn new_row(&mut self) -> Row {
        let columns = self.history.definition(self.table).columns.len();
        (0..columns).map(|column| self.value(column)).collect()
    }

    fn insert(&mut self) {
        let row = self.new_row();
        // A keyless table gets equal rows.
        for _ in 0..*pick(&mut self.random, &[1, 1, 1, 1, 2, 3]) {
            self.put("insert", &row);
        }
    }

    fn some_writes(&mut self) {
        for _ in 0..self.random.random_range(1..=3) {
            let has_other = self.history.tables.len() > 1;
            self.table = if has_other && self.random.random_bool(0.4) { "other" } else { "t" };
            self.some_write();
        }
    }

    fn some_write(&mut self) {
        let count = self.random.random_range(1..=4);
        let rows: Vec<Row> = self.rows().sample(&mut self.random, count).cloned().collect();
        let Some(mut row) = rows.first().cloned() else { return self.insert() };
        let column = self.random.random_range(0..row.len());
        let value = self.value(column);
        match self.random.random_range(0..10) {
            0 => self.insert(),
            1 => rows.iter().for_each(|row| self.statement("delete", &literal(&row[0]))),
            2 => {
                row[column] = value;
                self.put("replace", &row);
            }
            3 | 4 => self.shift(&rows, 0),
            5 | 6 => self.shift(&rows, UNIQUE),
            7 => self.update(&row, column, &value),
            _ => rows.iter().for_each(|row| self.update(row, column, &value)),
        }
    }

    /// Like `SET u = u + 1`, or the same with the key.
    fn renumber(&mut self) {
        let rows = self.rows();
        if rows.is_empty() {
            return self.insert();
        }
        let has_unique_value = self.history.definition(self.table).indexes.len() > 1;
        self.shift(&rows, if has_unique_value { UNIQUE } else { 0 });
    }

    /// Each row takes the value of the one before it. The first gets a new one, or the last one's.
    fn shift(&mut self, rows: &[Row], column: usize) {
        let mut first = rows[0].clone();
        first[column] = self.value(column);
        let mut free = &first[column];
        for row in rows {
            self.update(row, column, free);
            free = &row[column];
        }
        if self.random.random_bool(0.3) {
            self.update(&first, column, free);
        }
    }

    /// The rows that the mistakes have updated or deleted.
    fn old_rows(&self) -> Vec<Row> {
        let mistakes = self.history.transactions.iter().filter(|own| own.author == Author::Mistake);
        let changes = mistakes.filter_map(|mistake| mistake.changes.get(self.table)).flatten();
        changes.filter_map(|change| change.before.clone()).collect()
    }

    /// Puts an old row back by hand, or gives its key or its unique value to a new row.
    fn take_old_values(&mut self) {
        let rows = self.rows();
        let values = self.old_rows().into_iter().flat_map(|old| [(0, old.clone()), (UNIQUE, old)]);
        let free =
            values.filter(|(column, old)| rows.iter().all(|row| row[*column] != old[*column]));
        if let Some((column, old)) = free.choose(&mut self.random) {
            let mut row = if self.random.random_bool(0.2) { old.clone() } else { self.new_row() };
            row[column].clone_from(&old[column]);
            self.put("insert", &row);
        } else if let Some(old) = self.old_rows().choose(&mut self.random) {
            self.put("replace", old);
        }
    }

    /// Deletes the new rows that have a key or a unique value of an old row.
    fn remove_obstacles(&mut self) {
        let later =
            self.history.transactions.iter().skip_while(|own| own.author != Author::Mistake);
        let writes = later.filter(|own| own.author == Author::Application);
        let changes: Vec<Change> =
            writes.filter_map(|own| own.changes.get(self.table)).flatten().cloned().collect();
        let table = self.history.tables[self.table].clone();
        for obstacle in self.old_rows().iter().flat_map(|old| table.obstacles(old)) {
            if changes.contains(&Change::insert(obstacle)) {
                self.statement("delete", &literal(&obstacle[0]));
            }
        }
    }

    /// Writes a value that no row has had. Without a key, that would be a new row.
    fn race(&mut self) {
        if self.history.definition(self.table).key().is_some() {
            for row in self.rows().sample(&mut self.random, 2) {
                self.update(row, PLAIN, &parse_value("99"));
            }
        }
    }
}
