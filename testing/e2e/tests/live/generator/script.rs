//! Turns a seed into a scenario: tables, sessions with open transactions, and DDL between their
//! statements.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::moves;
use super::spelling::{column_of, in_any_case};
use super::table::{Column, Name, Table, WRITERS, pick, quoted};
use super::types::TYPES;
use crate::site::Mode;

/// The session that runs the DDL.
const DDL_SESSION: u32 = 0;
/// The value of `w` in the rows of the clients that never pause.
const REPEATER: u32 = WRITERS + 1;
const ROUNDS: usize = 5;
const SQL_MODES: [&str; 6] = [
    "DEFAULT",
    "DEFAULT",
    "''",
    "'STRICT_TRANS_TABLES,NO_BACKSLASH_ESCAPES'",
    "'NO_BACKSLASH_ESCAPES'",
    "'ANSI_QUOTES,PIPES_AS_CONCAT'",
];
const TIME_ZONES: [&str; 5] = ["+00:00", "+00:00", "+08:00", "-03:30", "Europe/Berlin"];
/// `{t}` is a table, `{short}` its name without the database, and `{u}` another table.
const VIEWS: [&str; 7] = [
    "SELECT k, w FROM {t}",
    "SELECT {short}.k, {short}.w FROM {t}",
    "SELECT {t}.k FROM {t} WHERE {t}.w > 1",
    "SELECT {short}.k FROM {t} AS {short}",
    "SELECT {short}.w FROM (SELECT w FROM {t} WHERE n > 0) {short}",
    "WITH few AS (SELECT x.w FROM {t} x WHERE x.w < 3) SELECT f.* FROM few f",
    "SELECT a.k, b.n FROM {t} a JOIN {u} b ON a.w = b.w WHERE a.w IN (SELECT w FROM {u})",
];

/// The text of the scenario for a seed. With binlogs, it has no UPDATE IGNORE, and more tables may
/// be in doubt.
pub(crate) fn scenario_text(seed: u64, mode: Mode) -> String {
    let mut script = Script {
        random: StdRng::seed_from_u64(seed),
        mode,
        databases: [format!("s{seed}_shop"), format!("S{seed}_Öther db")],
        tables: Vec::new(),
        dropped: Vec::new(),
        hidden: None,
        next_number: 10,
        session: DDL_SESSION,
        lines: vec![format!("-- source: the generator, seed {seed}"), "-- needs: 6.6".to_owned()],
    };
    script.set_up(seed);
    (0..ROUNDS).for_each(|_| script.round());
    if seed % 2 == 1 {
        script.lines.extend(moves::lines(&mut script.random, &script.databases[0]));
    }
    script.finish()
}

/// A DDL, after the statements that prepare it.
struct Ddl {
    statements: Vec<String>,
    /// Whether it removes the rows of a partition.
    removes_partition: bool,
}

struct Script {
    random: StdRng,
    mode: Mode,
    databases: [String; 2],
    tables: Vec<Table>,
    dropped: Vec<Table>,
    /// The name that the drainers' filter leaves out.
    hidden: Option<Name>,
    /// Makes names unique.
    next_number: u32,
    session: u32,
    lines: Vec<String>,
}

impl Script {
    fn run(&mut self, session: u32, key: &str, sql: &str) {
        if session != self.session {
            self.session = session;
            self.lines.push(format!("-- session: {session}"));
        }
        self.lines.push(if key.is_empty() {
            format!("{sql};")
        } else {
            format!("-- {key}: {sql}")
        });
    }

    fn number(&mut self) -> u32 {
        self.next_number += 1;
        self.next_number
    }

    fn new_name(&mut self) -> Name {
        let long = "x".repeat(62);
        let stem = *pick(&mut self.random, &["t", "t", "Orders", "a b`c", "größe", "заказ", &long]);
        Name {
            table: format!("{stem}{}", self.number()),
            database: pick(&mut self.random, &self.databases).clone(),
        }
    }

    /// One of the ways in which the DDL session can name a table. TiDB ignores the case.
    fn spell(&mut self, name: &Name) -> String {
        let mut name = name.clone();
        if self.random.random_bool(0.5) {
            name.table = in_any_case(&mut self.random, &name.table);
        }
        if name.database == self.databases[0] && self.random.random_bool(0.6) {
            return quoted(&name.table);
        }
        if self.random.random_bool(0.25) {
            name.database = in_any_case(&mut self.random, &name.database);
        }
        name.sql()
    }

    fn change_settings(&mut self, session: u32) {
        let mode = pick(&mut self.random, &SQL_MODES);
        let zone = pick(&mut self.random, &TIME_ZONES);
        self.run(session, "", &format!("SET sql_mode = {mode}, time_zone = '{zone}'"));
    }

    fn set_up(&mut self, seed: u64) {
        for database in self.databases.clone() {
            self.run(DDL_SESSION, "", &format!("CREATE DATABASE {}", quoted(&database)));
        }
        self.run(DDL_SESSION, "", &format!("USE {}", quoted(&self.databases[0])));
        self.run(DDL_SESSION, "", "CREATE TABLE log (w INT)");
        self.run(DDL_SESSION, "", "CREATE TABLE all_keys (k INT PRIMARY KEY)");
        let keys: Vec<String> = (0..=48).map(|key| format!("({key})")).collect();
        self.run(DDL_SESSION, "", &format!("INSERT INTO all_keys VALUES {}", keys.join(", ")));
        (0..=WRITERS).for_each(|session| self.change_settings(session));
        for _ in 0..2 {
            let name = self.new_name();
            let create = self.create_table(name);
            let created = self.tables[self.tables.len() - 1].clone();
            self.run_under_repeats(&create, &[created]);
        }
        let first = self.tables[0].name().clone();
        let second = self.tables[1].name().clone();
        if self.random.random_bool(0.3) {
            self.lines.push(format!(
                "-- route: {}.{} -> s{seed}_far.routed",
                first.database, first.table
            ));
        }
        if !self.tables[1].has_relations && self.random.random_bool(0.1) {
            self.lines.push(format!("-- ignore: {}.{}", second.database, second.table));
            self.hidden = Some(second);
            // It is empty in the replicas if it gets another name.
            self.tables[1].may_be_doubted = true;
        }
        for index in 0..self.tables.len() {
            (1..=WRITERS).for_each(|writer| self.insert(writer, index));
        }
    }

    fn create_table(&mut self, name: Name) -> String {
        let can_be_parent = |table: &Table| {
            table.key.is_integer_primary()
                && !table.is_partitioned
                && Some(table.name()) != self.hidden.as_ref()
        };
        let parent =
            self.tables.iter().position(can_be_parent).filter(|_| self.random.random_bool(0.5));
        let parent = parent.map(|index| {
            self.tables[index].has_relations = true;
            self.tables[index].name().clone()
        });
        let all_keys = Name { database: self.databases[0].clone(), table: "all_keys".to_owned() };
        let parent = parent.or(self.random.random_bool(0.2).then_some(all_keys));
        let (table, body) = Table::near_limits(&mut self.random, name.clone(), parent.as_ref());
        self.tables.push(table);
        format!("CREATE TABLE {} {body}", name.sql())
    }

    fn insert(&mut self, writer: u32, table: usize) {
        let sql = self.tables[table].insert(&mut self.random, writer);
        self.run(writer, "try", &sql);
    }

    fn write(&mut self, writer: u32, table: &Table) {
        for _ in 0..self.random.random_range(1..=3) {
            let mut sql = table.write(&mut self.random, writer);
            // If this skips a row, TiDB's binlog has a DELETE of it. See "Undetected
            // inconsistencies" in docs/reference/replicas.md.
            if self.mode == Mode::Binlogs {
                sql = sql.replace("UPDATE IGNORE", "UPDATE");
            }
            self.run(writer, "try", &sql);
        }
    }

    /// Runs a DDL, while clients keep trying to insert into these forms of its tables.
    fn run_under_repeats(&mut self, ddl: &str, tables: &[Table]) {
        for table in tables {
            let insert = table.insert(&mut self.random, REPEATER);
            self.lines.push(format!("-- repeat: {insert}"));
        }
        self.run(DDL_SESSION, "try", ddl);
        self.lines.push("-- wait".to_owned());
    }

    fn write_anywhere(&mut self, writer: u32) {
        let table = pick(&mut self.random, &self.tables).clone();
        self.write(writer, &table);
    }

    fn begin(&mut self, writer: u32) {
        let kind = pick(&mut self.random, &["PESSIMISTIC", "PESSIMISTIC", "OPTIMISTIC"]);
        self.run(writer, "", &format!("BEGIN {kind}"));
    }

    fn end(&mut self, writer: u32) {
        let end = if self.random.random_bool(0.1) { "ROLLBACK" } else { "COMMIT" };
        self.run(writer, "try", end);
    }

    /// One DDL, with transactions before it, across it and after it.
    fn round(&mut self) {
        if self.random.random_bool(0.4) {
            let session = self.random.random_range(0..=WRITERS);
            self.change_settings(session);
        }
        let index = self.random.random_range(0..self.tables.len());
        let before = self.tables[index].clone();
        let table_count = self.tables.len();
        let Ddl { mut statements, removes_partition } = self.ddl(index);
        let last = statements.pop().expect("a DDL has a statement");
        statements.iter().for_each(|sql| self.run(DDL_SESSION, "try", sql));
        let after = self.tables[index].clone();
        match self.random.random_range(0..4) {
            0 => self.run(DDL_SESSION, "try", &last),
            // The transaction touches the table only after the DDL, so the DDL does not wait for
            // it.
            1 => {
                self.begin(1);
                self.run(
                    1,
                    "try",
                    &format!("INSERT INTO {}.log VALUES (1)", quoted(&self.databases[0])),
                );
                self.run(DDL_SESSION, "try", &last);
                self.insert(1, index);
                self.write(1, &after);
                self.end(1);
            }
            2 => {
                let result = self.tables.get(table_count).unwrap_or(&after).clone();
                self.run_under_repeats(&last, &[before, result]);
                if removes_partition && self.mode == Mode::Binlogs {
                    self.doubt_partition(index, &last);
                }
            }
            // The DDL waits for the transaction, and another session writes meanwhile.
            _ => {
                self.begin(1);
                self.write(1, &before);
                self.run(DDL_SESSION, "meanwhile", &last);
                self.write(2, &before);
                self.write(1, &before);
                self.end(1);
                self.write(2, &before);
                self.lines.push("-- wait".to_owned());
                if removes_partition && self.mode == Mode::Binlogs {
                    self.doubt_partition(index, &last);
                }
            }
        }
        self.begin(2);
        self.begin(3);
        self.write(2, &after);
        self.write_anywhere(3);
        self.write(1, &after);
        self.write_anywhere(2);
        self.end(3);
        self.end(2);
    }

    /// The binlog of a row does not say in which partition it was.
    fn doubt_partition(&mut self, index: usize, ddl: &str) {
        self.tables[index].may_be_doubted = true;
        if ddl.contains("EXCHANGE") {
            self.tables.last_mut().expect("the exchange has added a table").may_be_doubted = true;
        }
    }

    /// Chooses a DDL for a table, and changes the model.
    fn ddl(&mut self, index: usize) -> Ddl {
        let name = self.tables[index].name().clone();
        let table = self.spell(&name);
        if self.tables[index].is_partitioned && self.random.random_bool(0.5) {
            return Ddl { statements: self.partition_ddl(index, &table), removes_partition: true };
        }
        let statements = match self.random.random_range(0..17) {
            0 => vec![format!("TRUNCATE TABLE {table}")],
            1 => {
                let name = self.new_name();
                self.tables[index].names.push(name.clone());
                let forms = [
                    format!("RENAME TABLE {table} TO {}", name.sql()),
                    format!("ALTER TABLE {table} RENAME {}", name.sql()),
                ];
                vec![pick(&mut self.random, &forms).clone()]
            }
            2 if !self.tables[index].has_relations => {
                // The new table takes the place of the old one in the list.
                let (new, body) = Table::near_limits(&mut self.random, name.clone(), None);
                self.dropped.push(std::mem::replace(&mut self.tables[index], new));
                self.tables[index].may_be_doubted = self.hidden.as_ref() == Some(&name);
                vec![format!("DROP TABLE {table}"), format!("CREATE TABLE {} {body}", name.sql())]
            }
            3 => {
                let copy = self.new_name();
                let model = Table {
                    names: vec![copy.clone()],
                    has_relations: false,
                    may_be_doubted: false,
                    ..self.tables[index].clone()
                };
                self.tables.push(model);
                vec![format!("CREATE TABLE {} LIKE {table}", copy.sql())]
            }
            4 => {
                let name = self.new_name();
                vec![self.create_table(name)]
            }
            5 | 6 if self.hidden.is_none() => vec![self.create_view(&name)],
            7 => {
                vec![format!(
                    "ALTER TABLE {table} {}, {}",
                    self.add_column(index),
                    self.change_index(index)
                )]
            }
            8 | 11 => vec![format!("ALTER TABLE {table} {}", self.change_index(index))],
            12 | 13 => self.rewrite_and_rename_column(index, &table),
            9 | 10 => vec![format!("ALTER TABLE {table} {}", self.add_column(index))],
            _ => vec![format!("ALTER TABLE {table} {}", self.change_column(index))],
        };
        Ddl { statements, removes_partition: false }
    }

    fn partition_ddl(&mut self, index: usize, table: &str) -> Vec<String> {
        let partition = pick(&mut self.random, &["p0", "p1", "p2"]);
        match self.random.random_range(0..5) {
            0 => vec![format!("ALTER TABLE {table} DROP PARTITION {partition}")],
            1 | 2 => vec![format!("ALTER TABLE {table} TRUNCATE PARTITION {partition}")],
            _ if self.hidden.is_some() => {
                vec![format!("ALTER TABLE {table} TRUNCATE PARTITION ALL")]
            }
            kind => {
                let name = self.new_name();
                let is_checked = kind == 3;
                self.tables[index].may_be_doubted |= !is_checked;
                let plain = Table {
                    names: vec![name.clone()],
                    is_partitioned: false,
                    ..self.tables[index].clone()
                };
                let create = format!("CREATE TABLE {} {}", name.sql(), plain.plain_body);
                let mut statements = vec![create];
                if !is_checked {
                    statements.push(plain.insert(&mut self.random, 3));
                }
                let validation = if is_checked { "" } else { " WITHOUT VALIDATION" };
                statements.push(format!(
                    "ALTER TABLE {table} EXCHANGE PARTITION {partition} WITH TABLE {}{validation}",
                    name.sql()
                ));
                self.tables.push(plain);
                statements
            }
        }
    }

    /// The column gets a new id and a new name, so only the DDL's text tells that it stays.
    fn rewrite_and_rename_column(&mut self, index: usize, table: &str) -> Vec<String> {
        let number = self.number();
        let name = format!("{}{number}", pick(&mut self.random, &["cost", "цена", "größe"]));
        let spelled = column_of(&mut self.random, self.tables[index].name(), &name);
        let other_part = self.add_column(index);
        vec![
            format!("ALTER TABLE {table} ADD {name} SMALLINT DEFAULT 12"),
            format!(
                "ALTER TABLE {table} CHANGE {spelled} price{number} BIGINT UNSIGNED, {other_part}"
            ),
        ]
    }

    fn add_column(&mut self, index: usize) -> String {
        let number = self.number();
        let column = Column::new(&mut self.random, number);
        let definition = column.definition(&mut self.random);
        self.tables[index].columns.push(column);
        format!(
            "ADD COLUMN {definition}{}",
            pick(&mut self.random, &["", "", " FIRST", " AFTER k"])
        )
    }

    fn change_index(&mut self, index: usize) -> String {
        let number = self.number();
        let column = self.tables[index].columns.iter().find(|column| column.ty.is_short());
        let column = column.map_or("n".to_owned(), |column| quoted(&column.name));
        let choices = [
            format!("ADD INDEX i{number} ({column})"),
            format!("ADD UNIQUE u{number} (k, w, n)"),
            format!("ADD UNIQUE u{number} (k, w, {column})"),
            "DROP INDEX k".to_owned(),
            "DROP PRIMARY KEY".to_owned(),
            "ADD PRIMARY KEY (k, w)".to_owned(),
        ];
        pick(&mut self.random, &choices).clone()
    }

    fn change_column(&mut self, index: usize) -> String {
        if self.tables[index].columns.is_empty() {
            return self.add_column(index);
        }
        let number = self.number();
        let table = &mut self.tables[index];
        let random = &mut self.random;
        let position = random.random_range(0..table.columns.len());
        let old = column_of(random, table.name(), &table.columns[position].name);
        let column = &mut table.columns[position];
        match random.random_range(0..5) {
            0 => {
                table.columns.remove(position);
                format!("DROP COLUMN {old}")
            }
            1 => {
                let old = quoted(&in_any_case(random, &column.name));
                column.name = Column::new(random, number).name;
                format!("RENAME COLUMN {old} TO {}", quoted(&column.name))
            }
            2 if column.ty.is_short() => {
                format!("ALTER COLUMN {old} SET DEFAULT {}", pick(random, column.ty.values))
            }
            _ => {
                column.ty = pick(random, &TYPES);
                table.may_be_doubted = true;
                format!("MODIFY {}", column.definition(random))
            }
        }
    }

    fn create_view(&mut self, table: &Name) -> String {
        let view = self.new_name();
        let other = pick(&mut self.random, &self.tables).name().clone();
        let query = pick(&mut self.random, &VIEWS).replace("{short}", &quoted(&table.table));
        let query = query.replace("{t}", &self.spell(table)).replace("{u}", &self.spell(&other));
        format!("CREATE VIEW {} AS {query}", view.sql())
    }

    fn finish(mut self) -> String {
        let doubted = self.tables.iter().chain(&self.dropped).filter(|table| table.may_be_doubted);
        for Name { database, table } in doubted.flat_map(|table| &table.names) {
            self.lines.push(format!("-- may-doubt: {database}.{table}"));
        }
        self.lines.join("\n") + "\n"
    }
}
