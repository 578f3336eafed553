//! Turns a seed into a scenario for the [upkeep's oracle](crate::upkeep_oracle): two tables, and
//! what happens to them in the source, in the destination and in the drainer's settings.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::table::{Column, Name, Table, pick};
use crate::upkeep_oracle::steps::DATABASE;

const ROUNDS: usize = 2;
const DESTINATIONS: [&str; 4] = ["mysql", "mariadb", "sqlite", "tidb"];
const DAMAGES: [&str; 9] = [
    "extra rows",
    "extra rows",
    "extra rows",
    "changed rows",
    "changed rows",
    "erased values",
    "missing rows",
    "missing column",
    "missing table",
];
const OCCUPANTS: [&str; 4] = ["", "same columns", "same columns", "other columns"];
/// Constraints are about `u`, and conversions about `v`, whose default must be rounded.
const MORE_COLUMNS: &str = "n INT, u INT, v DOUBLE DEFAULT 1.005";

/// What the source can do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    Tidb,
    /// No partitions, generated columns or backslashes in DDL, and no TiDB as the destination.
    StandIn,
}

impl Reach {
    fn allows(self, definition: &str) -> bool {
        let needs_tidb = ["PARTITION", " AS ", "\\"].iter().any(|word| definition.contains(word));
        has_safe_defaults(definition) && (self == Reach::Tidb || !needs_tidb)
    }

    /// The stand-in does not always know which value a default gives to the existing rows.
    fn allows_adding(self, column: &str) -> bool {
        self.allows(column) && (self == Reach::Tidb || !column.contains("DEFAULT"))
    }
}

pub(crate) fn scenario_text(seed: u64, reach: Reach) -> String {
    let destinations = if reach == Reach::Tidb { &DESTINATIONS[..] } else { &DESTINATIONS[..3] };
    let destination = destinations[seed as usize % destinations.len()];
    let mut script = Script {
        random: StdRng::seed_from_u64(seed),
        reach,
        lines: vec![format!("# the generator, seed {seed}"), format!("into {destination}")],
    };
    let mut subjects = [1, 2].map(|number| script.new_subject(number));
    if script.random.random_bool(0.3) {
        script.unselect(&mut subjects[0]);
    }
    script.start();
    script.perhaps_kill();
    for round in 0..ROUNDS {
        if round > 0 {
            script.lines.push("check".to_owned());
            if script.random.random_bool(0.2) {
                script.start();
            }
        }
        // Mostly the same table, because faults hide where several things meet.
        let index = usize::from(script.random.random_bool(0.25));
        script.round(&mut subjects[index]);
        script.write(&subjects[1 - index]);
    }
    script.lines.join("\n") + "\n"
}

struct Subject {
    table: Table,
    body: String,
    is_selected: bool,
    is_routed: bool,
}

struct Script {
    random: StdRng,
    reach: Reach,
    lines: Vec<String>,
}

impl Script {
    fn step(&mut self, verb: &str, subject: &Subject, detail: &str) {
        let colon = if detail.is_empty() { "" } else { ": " };
        self.lines.push(format!("{verb} {}{colon}{detail}", subject.table.name().table));
    }

    fn one_of(&mut self, verb: &str, subject: &Subject, details: &[&str]) {
        let detail = *pick(&mut self.random, details);
        self.step(verb, subject, detail);
    }

    fn new_subject(&mut self, number: u32) -> Subject {
        let long = "x".repeat(63);
        let stem = *pick(&mut self.random, &["t", "t", "Orders", "a b`c", "größe", &long]);
        let name = Name { database: DATABASE.to_owned(), table: format!("{stem}{number}") };
        let (table, body) = loop {
            let (table, body) = Table::new(&mut self.random, name.clone(), None);
            if self.reach.allows(&body) {
                break (table, body.replacen("n INT", MORE_COLUMNS, 1));
            }
        };
        let subject = Subject { table, body, is_selected: true, is_routed: false };
        self.step("create", &subject, &subject.body);
        for writer in 1..=3 {
            let insert = subject.table.insert(&mut self.random, writer);
            self.step("write", &subject, &insert);
        }
        if !subject.table.is_partitioned && self.random.random_bool(0.15) {
            self.step("grow", &subject, "");
        }
        subject
    }

    fn start(&mut self) {
        let line = *pick(&mut self.random, &["start", "start -repair"]);
        self.lines.push(line.to_owned());
    }

    fn perhaps_kill(&mut self) {
        if self.random.random_bool(0.3) {
            self.lines.push(format!("kill {}", self.random.random_range(0..1500)));
        }
    }

    fn write(&mut self, subject: &Subject) {
        for writer in 1..=2 {
            // TiDB's binlog has a DELETE of a row that UPDATE IGNORE skips.
            let sql = subject.table.write(&mut self.random, writer);
            self.step("write", subject, &sql.replace("UPDATE IGNORE", "UPDATE"));
        }
    }

    fn round(&mut self, subject: &mut Subject) {
        if subject.is_selected {
            self.change_destination(subject);
        }
        if !subject.is_selected || self.random.random_bool(0.25) {
            self.change_selection(subject);
        }
        if subject.is_selected && self.random.random_bool(0.5) {
            self.request(subject);
        }
        self.write(subject);
        if self.random.random_bool(0.6) {
            self.change_source(subject);
        }
        self.perhaps_kill();
        if self.random.random_bool(0.5) {
            self.step("churn", subject, "");
            self.perhaps_kill();
        }
        self.write(subject);
    }

    fn change_destination(&mut self, subject: &Subject) {
        let has_constraint = self.random.random_bool(0.25);
        if has_constraint {
            self.one_of("add", subject, &["unique", "check"]);
        } else if self.random.random_bool(0.4) {
            self.one_of("add", subject, &["index", "trigger", "admin trigger"]);
        }
        for _ in 0..*pick(&mut self.random, &[0, 1, 1, 2]) {
            self.one_of("damage", subject, &DAMAGES);
        }
        if subject.table.key.is_integer_primary() && !subject.table.is_partitioned {
            self.one_of("add", subject, &["child", "child", "hidden child"]);
        }
        if has_constraint && self.random.random_bool(0.4) {
            self.step("violate", subject, "");
        }
    }

    fn change_selection(&mut self, subject: &mut Subject) {
        if !subject.is_selected {
            subject.is_selected = true;
            self.one_of("select", subject, &OCCUPANTS);
        } else if !subject.is_routed && self.random.random_bool(0.5) {
            subject.is_routed = true;
            self.one_of("route", subject, &OCCUPANTS);
        } else {
            self.unselect(subject);
        }
    }

    fn unselect(&mut self, subject: &mut Subject) {
        subject.is_selected = false;
        self.step("unselect", subject, "");
    }

    fn request(&mut self, subject: &Subject) {
        if self.random.random_bool(0.4) {
            self.one_of("hold", subject, &["reader", "row locks"]);
        }
        self.one_of("request", subject, &["compare", "copy-table"]);
        if self.random.random_bool(0.15) {
            self.step("request", subject, "cancel");
        }
    }

    fn change_source(&mut self, subject: &Subject) {
        let column = Column::new(&mut self.random, self.lines.len() as u32);
        let column = column.definition(&mut self.random);
        match self.random.random_range(0..9) {
            0 => self.step("truncate", subject, ""),
            1 => self.step("create", subject, &subject.body),
            2 if subject.is_selected && !subject.is_routed => self.step("rename", subject, ""),
            3 => {
                let wider = subject.body.replacen("u INT", "u INT, added INT DEFAULT 1", 1);
                self.one_of("replace", subject, &[&wider, &subject.body]);
            }
            4 | 5 if !subject.table.is_partitioned => {
                self.one_of("alter", subject, &["MODIFY v DECIMAL(12,2)", "MODIFY v VARCHAR(30)"]);
            }
            6 if !subject.table.is_partitioned => self.step("alter", subject, "ADD UNIQUE KEY (u)"),
            _ if self.reach.allows_adding(&column) => {
                self.step("alter", subject, &format!("ADD COLUMN {column}"))
            }
            _ => self.step("alter", subject, "DROP COLUMN v"),
        }
    }
}

/// Whether every source takes the defaults. Those of these types may be too long, or no member.
fn has_safe_defaults(definition: &str) -> bool {
    let is_risky = |column: &str| {
        column.contains("DEFAULT")
            && ["ENUM", "SET", "VARBINARY"].iter().any(|kind| column.contains(kind))
    };
    !definition.split(", ").any(is_risky)
}
