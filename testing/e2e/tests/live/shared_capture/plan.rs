//! Which pump selects what, how that changes, and the statements that cross the selections.
//!
//! A seed of the generator has two databases. Pump 0 has `s*_shop` at first, and pump 2 the other.
//! Pump 1 also has one table of the first, so the selections overlap.

/// Lines of each pump's configuration file.
pub(super) const FIRST_SELECTIONS: [&str; 3] = [
    "table = ['s*_shop.*', 'east.*', 'bank.accounts']",
    "table = ['s*_shop.log', 'west.*']",
    "except = ['s*_shop.*', 'east.*', 'west.*', 'bank.accounts']",
];

pub(super) const TABLES: &str = "CREATE DATABASE east; CREATE DATABASE west; CREATE DATABASE north;
    CREATE TABLE west.t (id INT PRIMARY KEY, v LONGTEXT);
    CREATE TABLE east.t LIKE west.t; CREATE TABLE north.t LIKE west.t;
    CREATE TABLE east.nomad (id INT PRIMARY KEY); CREATE TABLE west.plain (id INT PRIMARY KEY);
    CREATE TABLE east.parts (id INT PRIMARY KEY) PARTITION BY RANGE (id)
        (PARTITION p0 VALUES LESS THAN (100), PARTITION p1 VALUES LESS THAN MAXVALUE);
    BEGIN; INSERT INTO east.nomad VALUES (1); INSERT INTO east.parts VALUES (1), (101);
    INSERT INTO west.plain VALUES (2); INSERT INTO west.t VALUES (0, ''); COMMIT";

pub(super) struct Move {
    /// One of the tables that move. It gets rows before and after.
    pub(super) table: &'static str,
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) giver_selects: &'static str,
    pub(super) taker_selects: &'static str,
    /// Runs while both pumps are down.
    pub(super) meanwhile: &'static str,
    pub(super) afterwards: &'static str,
}

pub(super) const MOVES: [Move; 3] = [
    Move {
        table: "bank.accounts",
        from: 0,
        to: 1,
        giver_selects: "table = ['east.*']",
        taker_selects: "table = ['s*_shop.*', 'west.*', 'bank.accounts']",
        meanwhile: "RENAME TABLE east.nomad TO west.nomad; INSERT INTO west.nomad VALUES (2)",
        afterwards: "ALTER TABLE east.parts EXCHANGE PARTITION p0 WITH TABLE west.plain;
            BEGIN; UPDATE east.parts SET id = id + 10; UPDATE west.plain SET id = id + 20; COMMIT;
            RENAME TABLE west.nomad TO north.nomad; UPDATE north.nomad SET id = id + 10",
    },
    Move {
        table: "bank.transfers",
        from: 2,
        to: 0,
        giver_selects: "except = ['s*_shop.*', 'east.*', 'west.*', 'bank.accounts', \
            'bank.transfers']",
        taker_selects: "table = ['s*_shop.log', 'east.*', 'bank.transfers']",
        meanwhile: "ALTER TABLE east.parts EXCHANGE PARTITION p0 WITH TABLE north.nomad;
            BEGIN; DELETE FROM east.parts; INSERT INTO north.nomad VALUES (3); COMMIT",
        // One part is large by itself.
        afterwards: "BEGIN; INSERT INTO east.t VALUES (1, REPEAT('a', 900000)),
                (2, REPEAT('b', 900000)), (3, REPEAT('c', 900000)), (4, REPEAT('d', 900000)),
                (5, REPEAT('e', 900000));
            INSERT INTO west.t VALUES (1, REPEAT('f', 900000)); INSERT INTO north.t VALUES (1, 'g');
            COMMIT",
    },
    Move {
        table: "west.t",
        from: 1,
        to: 2,
        giver_selects: "table = ['s*_shop.*', 'bank.accounts']",
        taker_selects: "except = ['s*_shop.*', 'east.*', 'bank.accounts', 'bank.transfers']",
        meanwhile: "TRUNCATE west.plain; INSERT INTO west.plain VALUES (4); CREATE DATABASE late;
            CREATE DATABASE numbers; CREATE SEQUENCE numbers.s; SELECT NEXTVAL(numbers.s)",
        afterwards: "CREATE TABLE late.t (id INT PRIMARY KEY);
            RENAME TABLE north.nomad TO east.nomad, east.parts TO west.parts;
            BEGIN; INSERT INTO late.t VALUES (1); INSERT INTO west.t VALUES (2, 'h');
            DELETE FROM east.nomad; INSERT INTO west.parts VALUES (5), (105); COMMIT",
    },
];
