//! Undoes mistakes after later DDL, and under keys that a collation makes equal.
//!
//! TiDB gives the right answer: the tables of `twin` get all statements except the mistake.

use anyhow::ensure;

use crate::site::Site;

/// `$t` stands for the table.
struct Case {
    definition: &'static str,
    rows: &'static str,
    mistake: &'static str,
    later: &'static str,
}

const CASES: [Case; 8] = [
    Case {
        definition: "(a INT PRIMARY KEY, b INT)",
        rows: "(-1, 1), (2, 2)",
        mistake: "UPDATE $t SET b = 0; DELETE FROM $t WHERE a = 2",
        later: "ALTER TABLE $t MODIFY a BIGINT; ALTER TABLE $t ADD c INT NOT NULL; \
                ALTER TABLE $t ADD d ENUM('x', 'y') NOT NULL; ALTER TABLE $t ADD e DATE NOT NULL",
    },
    Case {
        definition: "(a DECIMAL(4, 1) NOT NULL UNIQUE, b DECIMAL(9, 3), c DATETIME(3))",
        rows: "(1.5, 1.005, '2024-01-01 10:00:00.7'), (2, 2.004, NULL)",
        mistake: "UPDATE $t SET b = 0.126",
        later: "ALTER TABLE $t MODIFY a DECIMAL(9, 3) NOT NULL; \
                ALTER TABLE $t MODIFY b DECIMAL(9, 2); ALTER TABLE $t MODIFY c DATETIME",
    },
    Case {
        definition: "(a INT, b CHAR(3))",
        rows: "(1, 'x'), (1, 'x'), (2, NULL)",
        mistake: "UPDATE $t SET b = 'y'",
        later: "ALTER TABLE $t ADD c INT DEFAULT 5 FIRST; ALTER TABLE $t ALTER c SET DEFAULT 6; \
                ALTER TABLE $t MODIFY a BIGINT UNSIGNED; INSERT INTO $t (a, b) VALUES (3, 'x')",
    },
    Case {
        definition: "(a INT PRIMARY KEY) PARTITION BY RANGE (a) (PARTITION p VALUES LESS THAN \
                     (10), PARTITION q VALUES LESS THAN (20), PARTITION r VALUES LESS THAN (30))",
        rows: "(5), (15), (25)",
        mistake: "DELETE FROM $t WHERE a = 15",
        later: "ALTER TABLE $t DROP PARTITION p; ALTER TABLE $t TRUNCATE PARTITION r",
    },
    Case {
        definition: "(a VARCHAR(9) COLLATE utf8mb4_general_ci PRIMARY KEY CLUSTERED, b INT)",
        rows: "('e', 1), ('и', 2), ('й', 3)",
        mistake: "REPLACE INTO $t VALUES ('É ', 0); UPDATE $t SET a = UPPER(a)",
        later: "ALTER TABLE $t ADD c INT",
    },
    Case {
        definition: "(a VARCHAR(9), b INT, PRIMARY KEY (a(2)) NONCLUSTERED)",
        rows: "('abc', 1), ('Abc', 2)",
        mistake: "UPDATE $t SET a = CONCAT(a, 'd')",
        later: "ALTER TABLE $t ADD c INT",
    },
    Case {
        definition: "(a INT PRIMARY KEY, b VARCHAR(9) COLLATE utf8mb4_unicode_ci UNIQUE)",
        rows: "(1, 'ß'), (2, 'é')",
        mistake: "UPDATE $t SET b = NULL; UPDATE $t SET b = ELT(a, 'E', 'SS')",
        later: "ALTER TABLE $t ADD c INT",
    },
    Case {
        definition: "(a INT PRIMARY KEY, b VARCHAR(9), UNIQUE ((LOWER(b))))",
        rows: "(1, 'x'), (2, 'y')",
        mistake: "UPDATE $t SET b = NULL; UPDATE $t SET b = ELT(a, 'Y', 'X')",
        later: "ALTER TABLE $t ADD c INT",
    },
];

pub(crate) fn as_if_the_mistake_never_happened(site: &mut Site) -> anyhow::Result<()> {
    let client = site.source.client();
    let for_each_table = |database: &str, statements: fn(&Case) -> String| {
        let mut script = format!("CREATE DATABASE IF NOT EXISTS {database};");
        for (number, case) in CASES.iter().enumerate() {
            script += &statements(case).replace("$t", &format!("{database}.t{number}"));
            script += ";";
        }
        client.sql(&script)
    };
    for database in ["shop", "twin"] {
        for_each_table(database, |case| format!("CREATE TABLE $t {}", case.definition))?;
        for_each_table(database, |case| format!("INSERT INTO $t VALUES {}", case.rows))?;
    }
    let start = format!("-start={}", site.source.now()?);
    for_each_table("shop", |case| case.mistake.to_owned())?;
    let stop = format!("-stop={}", site.source.now()?);
    for database in ["shop", "twin"] {
        for_each_table(database, |case| case.later.to_owned())?;
    }
    let into = format!("-into={}", client.url());
    site.reparo("undo", &[start.as_str(), &stop, &into, "-batch=2"])?;
    let undone = for_each_table("shop", |_| "SELECT * FROM $t ORDER BY a".to_owned())?;
    let expected = for_each_table("twin", |_| "SELECT * FROM $t ORDER BY a".to_owned())?;
    ensure!(undone == expected, "the tables have\n{undone}instead of\n{expected}");
    Ok(())
}
