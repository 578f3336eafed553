//! What the generator knows of a table, and the statements that create it and write to it.
//!
//! Each row belongs to one session: the column `w` names it, and its key contains it. So no session
//! waits for a lock of another one.

use std::fmt;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use super::types::{TYPES, Type};

/// The sessions that write rows are 1, 2 and 3.
pub(super) const WRITERS: u32 = 3;

pub(super) fn pick<'a, T>(random: &mut StdRng, choices: &'a [T]) -> &'a T {
    choices.choose(random).expect("there is a choice")
}

pub(crate) fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    pub(crate) database: String,
    pub(crate) table: String,
}

impl Name {
    pub(crate) fn sql(&self) -> String {
        format!("{}.{}", quoted(&self.database), quoted(&self.table))
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.database, self.table)
    }
}

/// The column `k`, and the index on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Key {
    pub(super) column: &'static str,
    pub(super) index: &'static str,
}

impl Key {
    const fn new(column: &'static str, index: &'static str) -> Self {
        Key { column, index }
    }

    pub(super) fn is_integer(self) -> bool {
        self.column.starts_with("INT")
    }

    /// Whether a foreign key can refer to it.
    pub(super) fn is_integer_primary(self) -> bool {
        self.is_integer() && self.index.contains("PRIMARY KEY (k)")
    }
}

pub(super) const INTEGER_KEYS: [Key; 6] = [
    Key::new("INT", ""),
    Key::new("INT", ", KEY (k)"),
    Key::new("INT NOT NULL", ", PRIMARY KEY (k) /*T![clustered_index] CLUSTERED */"),
    Key::new("INT NOT NULL", ", PRIMARY KEY (k) /*T![clustered_index] NONCLUSTERED */"),
    Key::new("INT NOT NULL", ", PRIMARY KEY (w, k) /*T![clustered_index] CLUSTERED */"),
    Key::new("INT", ", UNIQUE KEY (k)"),
];
pub(super) const TEXT_KEYS: [Key; 7] = [
    Key::new("VARCHAR(12) COLLATE utf8mb4_general_ci", ""),
    Key::new(
        "VARCHAR(12) COLLATE utf8mb4_bin NOT NULL",
        ", PRIMARY KEY (k) /*T![clustered_index] CLUSTERED */",
    ),
    Key::new(
        "VARCHAR(12) COLLATE utf8mb4_general_ci NOT NULL",
        ", PRIMARY KEY (k) /*T![clustered_index] CLUSTERED */",
    ),
    Key::new(
        "CHAR(12) COLLATE utf8mb4_unicode_ci NOT NULL",
        ", PRIMARY KEY (k) /*T![clustered_index] NONCLUSTERED */",
    ),
    Key::new("VARBINARY(12) NOT NULL", ", PRIMARY KEY (k, w)"),
    Key::new("VARCHAR(12) NOT NULL", ", PRIMARY KEY (k(3))"),
    Key::new("VARCHAR(12) COLLATE utf8mb4_general_ci NOT NULL", ", UNIQUE KEY (k)"),
];
/// Some of these are equal under some collations, or in their first two characters.
pub(super) const KEY_TEXTS: [&str; 11] =
    ["a", "A", "a ", "ä", "b", "ß", "s", "ss", "ssx", r"\\", ""];

pub(super) const PARTITIONINGS: [&str; 3] = [
    " PARTITION BY RANGE (k) (PARTITION p0 VALUES LESS THAN (16), PARTITION p1 VALUES LESS THAN \
     (32), PARTITION p2 VALUES LESS THAN (64))",
    " PARTITION BY LIST (k DIV 16) (PARTITION p0 VALUES IN (0, NULL), PARTITION p1 VALUES IN (1), \
     PARTITION p2 VALUES IN (2, 3))",
    " PARTITION BY HASH (k) PARTITIONS 3",
];
/// MySQL takes none of these for a primary key.
const ONLY_UNIQUE_KEYS: [Key; 2] = [
    Key::new("INT NOT NULL", ", UNIQUE KEY (k)"),
    Key::new("INT NOT NULL AUTO_INCREMENT", ", UNIQUE KEY (k)"),
];
/// Counts and types of columns that bring a table to a limit of MySQL, or past it.
const FILLERS: [(usize, &str); 6] = [
    (63, "VARCHAR(255)"),
    (80, "VARCHAR(255) DEFAULT 'x'"),
    (70, "CHAR(255)"),
    (220, "TEXT"),
    (400, "VARCHAR(50)"),
    (990, "INT DEFAULT 1"),
];
const GENERATED: [&str; 4] = [
    "INT AS (n * 2 + w) VIRTUAL",
    r"VARCHAR(40) AS (CONCAT(n, '\\t')) STORED",
    r"VARCHAR(40) AS (REPLACE(CONCAT(n, '\\'), '\\', '/')) STORED",
    "VARCHAR(40) AS (CONCAT('it''s ', n)) VIRTUAL",
];

#[derive(Clone, Debug)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) ty: &'static Type,
}

impl Column {
    pub(super) fn new(random: &mut StdRng, number: u32) -> Self {
        let name = format!("{}{number}", pick(random, &["c", "Col", "a b", "ö`"]));
        Column { name, ty: pick(random, &TYPES) }
    }

    /// The name and the type, perhaps with NOT NULL and a default.
    pub(super) fn definition(&self, random: &mut StdRng) -> String {
        let default = pick(random, self.ty.values);
        let rest = match random.random_range(0..4) {
            0 if self.ty.is_short() => format!("NOT NULL DEFAULT {default}"),
            1 if self.ty.is_short() => format!("NULL DEFAULT {default}"),
            _ => "NULL".to_owned(),
        };
        format!("{} {} {rest}", quoted(&self.name), self.ty.sql)
    }

    fn value(&self, random: &mut StdRng) -> &'static str {
        match random.random_range(0..12) {
            0 => "NULL",
            1 => "DEFAULT",
            _ => pick::<&str>(random, self.ty.values),
        }
    }
}

/// A table as it is if TiDB has accepted all its DDLs. If it has not, some later statements fail,
/// which does no harm.
#[derive(Clone, Debug)]
pub(super) struct Table {
    /// All names that it has had. The last one is the present one.
    pub(super) names: Vec<Name>,
    pub(super) key: Key,
    pub(super) columns: Vec<Column>,
    pub(super) is_partitioned: bool,
    /// Its first definition, without the partitions.
    pub(super) plain_body: String,
    /// Whether it has a foreign key, or one refers to it.
    pub(super) has_relations: bool,
    /// Whether a destination may name it as in doubt.
    pub(super) may_be_doubted: bool,
}

impl Table {
    /// Returns the table, and what follows its name in CREATE TABLE. With a `parent`, it gets a
    /// foreign key.
    pub(super) fn new(random: &mut StdRng, name: Name, parent: Option<&Name>) -> (Self, String) {
        Self::generate(random, name, parent, false)
    }

    /// Like [`Table::new`], but some tables are of a kind that MySQL does not take as it is.
    pub(super) fn near_limits(
        random: &mut StdRng,
        name: Name,
        parent: Option<&Name>,
    ) -> (Self, String) {
        Self::generate(random, name, parent, true)
    }

    fn generate(
        random: &mut StdRng,
        name: Name,
        parent: Option<&Name>,
        is_near_limits: bool,
    ) -> (Self, String) {
        let is_partitioned = parent.is_none() && random.random_bool(0.35);
        let is_integer = is_partitioned || parent.is_some() || random.random_bool(0.5);
        let keys = if is_integer { &INTEGER_KEYS[..] } else { &TEXT_KEYS };
        let keys =
            if is_near_limits && random.random_bool(0.15) { &ONLY_UNIQUE_KEYS } else { keys };
        let key = *pick(random, keys);
        let columns: Vec<Column> =
            (0..random.random_range(1..=3)).map(|number| Column::new(random, number)).collect();
        let mut body = format!("(k {}, w INT NOT NULL DEFAULT 0, n INT", key.column);
        for column in &columns {
            body += &format!(", {}", column.definition(random));
        }
        if random.random_bool(0.3) {
            body += &format!(", g {}", pick(random, &GENERATED));
        }
        if is_near_limits && random.random_bool(0.08) {
            let (count, ty) = *pick(random, &FILLERS);
            body.extend((0..count).map(|number| format!(", f{number} {ty}")));
        }
        body += key.index;
        if let Some(parent) = parent {
            body += &format!(
                ", FOREIGN KEY (k) REFERENCES {} (k) ON DELETE CASCADE ON UPDATE CASCADE",
                parent.sql()
            );
        }
        body += ")";
        let plain_body = body.clone();
        if is_partitioned {
            body += *pick(random, &PARTITIONINGS);
        }
        let has_relations = parent.is_some();
        (
            Table {
                names: vec![name],
                key,
                columns,
                is_partitioned,
                plain_body,
                has_relations,
                may_be_doubted: false,
            },
            body,
        )
    }

    pub(super) fn name(&self) -> &Name {
        self.names.last().expect("a table has a name")
    }

    /// There are few keys, so they are used again.
    fn key_value(&self, random: &mut StdRng, writer: u32) -> String {
        if !self.key.column.contains("NOT NULL") && random.random_bool(0.1) {
            "NULL".to_owned()
        } else if self.key.is_integer() {
            (writer + 4 * random.random_range(0..12)).to_string()
        } else {
            format!("'{writer}{}'", pick(random, &KEY_TEXTS))
        }
    }

    pub(super) fn insert(&self, random: &mut StdRng, writer: u32) -> String {
        let names: Vec<String> =
            self.columns.iter().map(|column| format!(", {}", quoted(&column.name))).collect();
        let mut rows = Vec::new();
        for _ in 0..random.random_range(1..=4) {
            let values: Vec<String> =
                self.columns.iter().map(|column| format!(", {}", column.value(random))).collect();
            let row = format!(
                "({}, {writer}, {}{})",
                self.key_value(random, writer),
                random.random_range(0..3),
                values.concat()
            );
            // A keyless table gets equal rows.
            rows.extend(std::iter::repeat_n(row, if random.random_bool(0.2) { 2 } else { 1 }));
        }
        let (verb, end) = *pick(
            random,
            &[
                ("INSERT IGNORE", ""),
                ("INSERT IGNORE", ""),
                ("REPLACE", ""),
                ("INSERT", " ON DUPLICATE KEY UPDATE n = n + 1"),
            ],
        );
        format!(
            "{verb} INTO {} (k, w, n{}) VALUES {}{end}",
            self.name().sql(),
            names.concat(),
            rows.join(", ")
        )
    }

    /// An INSERT, UPDATE or DELETE.
    pub(super) fn write(&self, random: &mut StdRng, writer: u32) -> String {
        let table = self.name().sql();
        let some =
            pick(random, &["", " LIMIT 1", " LIMIT 2", " AND n = 1", " ORDER BY k DESC LIMIT 1"]);
        match (random.random_range(0..9), self.columns.choose(random)) {
            (0, _) => format!("DELETE FROM {table} WHERE w = {writer}{some}"),
            (1, _) => format!("UPDATE {table} SET n = n + 1 WHERE w = {writer}{some}"),
            (2, _) => format!(
                "UPDATE IGNORE {table} SET k = {} WHERE w = {writer} LIMIT 1",
                self.key_value(random, writer)
            ),
            (3, _) if self.key.is_integer() => {
                format!(
                    "UPDATE IGNORE {table} SET k = (k + 4) % 48 WHERE w = {writer} ORDER BY k DESC"
                )
            }
            (4, Some(column)) => {
                format!(
                    "UPDATE {table} SET {} = {} WHERE w = {writer}{some}",
                    quoted(&column.name),
                    column.value(random)
                )
            }
            _ => self.insert(random, writer),
        }
    }
}
