//! Generates the end of a scenario, in which tables move out of the drainers' filter and into it.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt as _;
use rand::rngs::StdRng;

use super::table::pick;

const NAMES: [&str; 5] = ["hit", "hit_next", "mail", "attic_1", "attic_2"];
const STEPS: usize = 8;

fn is_selected(name: &str) -> bool {
    !name.starts_with("attic")
}

#[derive(Default)]
struct Model {
    /// The source's tables, and whether they have been outside the filter.
    tables: BTreeMap<&'static str, bool>,
    /// The names under which only the replicas have a table.
    outdated: BTreeSet<&'static str>,
}

impl Model {
    fn add(&mut self, name: &'static str, was_outside: bool) {
        self.outdated.remove(name);
        self.tables.insert(name, was_outside || !is_selected(name));
    }

    /// Returns the clause of the RENAME TABLE.
    fn rename(&mut self, database: &str, from: &'static str, to: &'static str) -> String {
        let was_outside = self.tables.remove(from) == Some(true);
        self.add(to, was_outside);
        if is_selected(from) && !is_selected(to) {
            self.outdated.insert(from);
        }
        format!("{database}.{from} TO {database}.{to}")
    }
}

/// Returns lines of a scenario. They use only tables of their own in `database`.
pub(super) fn lines(random: &mut StdRng, database: &str) -> Vec<String> {
    let ignored = NAMES.iter().filter(|name| !is_selected(name));
    let mut lines = Vec::from_iter(ignored.map(|name| format!("-- ignore: {database}.{name}")));
    let body = *pick(random, &["(n INT PRIMARY KEY)", "(n INT)"]);
    let mut model = Model::default();
    for step in 0..STEPS {
        let (taken, free): (Vec<_>, Vec<_>) =
            NAMES.into_iter().partition(|name| model.tables.contains_key(name));
        let free = *pick(random, &free);
        if taken.len() < 2 || (taken.len() < 4 && random.random_bool(0.25)) {
            model.add(free, false);
            lines.push(format!("CREATE TABLE {database}.{free} {body};"));
        } else {
            let [first, second] = [(); 2].map(|()| *pick(random, &taken));
            let mut clauses = vec![model.rename(database, first, free)];
            if second != first {
                clauses.push(model.rename(database, second, first));
            }
            lines.push(format!("RENAME TABLE {};", clauses.join(", ")));
        }
        for name in model.tables.keys() {
            let value = step * 1000 + lines.len();
            lines.push(format!("INSERT INTO {database}.{name} VALUES ({value});"));
        }
    }
    model.tables.retain(|name, was_outside| *was_outside && is_selected(name));
    for name in model.tables.keys().chain(&model.outdated) {
        lines.push(format!("-- may-doubt: {database}.{name}"));
    }
    lines
}
