//! What the shop has committed: the rows that its tables would have without any accident.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use binlog_testkit::SqlClient;

/// Each row has a *token*, which no other row of any table has.
pub(super) const TABLES: &str = "
    CREATE TABLE customers (token INT PRIMARY KEY, mail VARCHAR(30), balance INT NOT NULL,
        city VARCHAR(20), prefs JSON, UNIQUE KEY by_mail (mail));
    CREATE TABLE products (token INT PRIMARY KEY, price DECIMAL(12,2), stock INT, added DATETIME,
        KEY by_stock (stock));
    CREATE TABLE orders (id INT PRIMARY KEY AUTO_INCREMENT, token INT, customer INT, note TEXT,
        KEY (token), CONSTRAINT of_customer FOREIGN KEY (customer) REFERENCES customers (token)
        ON DELETE CASCADE);
    CREATE TABLE items (token INT PRIMARY KEY, order_id INT,
        CONSTRAINT of_order FOREIGN KEY (order_id) REFERENCES orders (id) ON DELETE CASCADE);
    CREATE TABLE reviews (id INT PRIMARY KEY AUTO_INCREMENT, token INT, stars INT);
    CREATE TABLE log (token INT, what VARCHAR(9));
    CREATE TABLE sessions (token INT PRIMARY KEY);";

/// Values by their columns. The id of a review is not among them, because it may change.
pub(super) type Row = BTreeMap<&'static str, String>;

#[derive(Debug)]
pub(super) struct Write {
    pub(super) table: &'static str,
    pub(super) token: u64,
    pub(super) action: Action,
}

#[derive(Debug)]
pub(super) enum Action {
    Insert(Row),
    Set(&'static str, String),
    Add(&'static str, i64),
    Delete,
}

impl Write {
    pub(super) fn sql(&self) -> String {
        let Write { table, token, action } = self;
        match action {
            Action::Insert(row) => insert_of(table, &BTreeMap::from([(*token, row.clone())])),
            Action::Set(column, value) => {
                format!("UPDATE {table} SET {column} = '{value}' WHERE token = {token}")
            }
            Action::Add(column, amount) => {
                format!("UPDATE {table} SET {column} = {column} + {amount} WHERE token = {token}")
            }
            Action::Delete => format!("DELETE FROM {table} WHERE token = {token}"),
        }
    }
}

fn columns_of(rows: &BTreeMap<u64, Row>) -> String {
    let others = rows.values().take(1).flat_map(Row::keys).copied();
    Vec::from_iter(["token"].into_iter().chain(others)).join(", ")
}

fn values_of(token: u64, row: &Row) -> Vec<String> {
    [token.to_string()].into_iter().chain(row.values().cloned()).collect()
}

pub(super) fn insert_of(table: &str, rows: &BTreeMap<u64, Row>) -> String {
    let values =
        rows.iter().map(|(token, row)| format!("('{}')", values_of(*token, row).join("','")));
    format!("INSERT {table} ({}) VALUES {};", columns_of(rows), Vec::from_iter(values).join(","))
}

#[derive(Debug, Default)]
pub(super) struct Ledger {
    pub(super) tables: BTreeMap<&'static str, BTreeMap<u64, Row>>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Difference {
    pub(super) table: &'static str,
    pub(super) token: String,
    pub(super) row: String,
}

impl Ledger {
    pub(super) fn apply(&mut self, Write { table, token, action }: Write) {
        let rows = self.tables.entry(table).or_default();
        match action {
            Action::Insert(row) => drop(rows.insert(token, row)),
            Action::Delete => drop(rows.remove(&token)),
            Action::Set(column, value) => {
                drop(rows.entry(token).or_default().insert(column, value))
            }
            Action::Add(column, amount) => {
                let value = rows.entry(token).or_default().entry(column).or_default();
                *value = (value.parse::<i64>().expect("a counter") + amount).to_string();
            }
        }
    }

    pub(super) fn differences(&self, client: &SqlClient) -> Result<BTreeSet<Difference>> {
        let mut differences = BTreeSet::new();
        for (table, rows) in &self.tables {
            let mut expected: BTreeSet<String> =
                rows.iter().map(|(token, row)| values_of(*token, row).join("\t")).collect();
            let found = client.sql(&format!("SELECT {} FROM shop.{table}", columns_of(rows)))?;
            let surplus: Vec<&str> = found.lines().filter(|row| !expected.remove(*row)).collect();
            let missing = expected.iter().map(|row| ("missing", row.as_str()));
            for (state, row) in surplus.into_iter().map(|row| ("surplus", row)).chain(missing) {
                let token = row.split('\t').next().unwrap_or_default().to_owned();
                differences.insert(Difference { table, token, row: format!("{state}: {row}") });
            }
        }
        Ok(differences)
    }
}
