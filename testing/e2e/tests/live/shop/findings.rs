//! Accidents that are easy to misjudge, and features of TiDB that mislead a rescue.

use anyhow::{Result, ensure};

use super::case::Case;
use crate::site::Site;

pub(super) fn child_in_another_database(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE users (id INT PRIMARY KEY AUTO_INCREMENT, v INT);
        INSERT users $ROWS i, i FROM n; CREATE DATABASE other;
        CREATE TABLE other.orders (u INT, FOREIGN KEY (u) REFERENCES shop.users (id));
        INSERT other.orders $ROWS i FROM n";
    let mut case = Case::new(site, tables, "DELETE FROM other.orders")?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 0, "The incident is undone: 100 rows")?;

    case.sql("SET foreign_key_checks = 0; TRUNCATE users; INSERT users VALUES (1, 0)")?;
    let command = case.newest("")? + " -yes -new-ids shop.users";
    case.run(&command, 1, "1 rows of other.orders refer to")?;
    case.expect("SELECT COUNT(*) FROM users WHERE v = 1; DROP DATABASE other", "0")
}

pub(super) fn unenforced_key(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE p (id INT PRIMARY KEY); INSERT p $ROWS i FROM n;
        SET GLOBAL tidb_enable_foreign_key = 0;
        CREATE TABLE c (id INT PRIMARY KEY, CONSTRAINT f FOREIGN KEY (id) REFERENCES p (id));
        SET GLOBAL tidb_enable_foreign_key = 1; INSERT c $ROWS i + 1 FROM n";
    let mut case = Case::new(site, tables, "DROP TABLE c")?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 0, "the foreign key f of shop.c does not return")?;
    ensure!(case.user.list("")?.is_empty(), case.user.transcript);
    case.expect("SELECT COUNT(*) FROM c", "100")
}
