//! The DDLs that the test steps through, and the tables on which they run.

/// How a table stores and identifies its rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    Clustered,
    NonClustered,
    Keyless,
    /// Needs partitions and TiDB 8.5.
    GlobalIndex,
}

impl Shape {
    pub(super) const ALL: [Shape; 4] =
        [Shape::Clustered, Shape::NonClustered, Shape::Keyless, Shape::GlobalIndex];

    /// The definition of the table `t`, without its partitions.
    pub(super) fn definition(self) -> String {
        let keys = match self {
            Shape::Clustered => ", PRIMARY KEY (id) CLUSTERED",
            Shape::NonClustered => ", PRIMARY KEY (id) NONCLUSTERED",
            Shape::Keyless => "",
            Shape::GlobalIndex => ", PRIMARY KEY (id) NONCLUSTERED, UNIQUE KEY g (u) GLOBAL",
        };
        format!("(id INT NOT NULL, u INT, v INT, d INT DEFAULT 1{keys})")
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// Every reader must be exact.
    Plain,
    /// It takes effect before its last step. A reader that starts or stops in between may flag it.
    Early,
    /// It removes or exchanges a partition, and a binlog does not name the partition of a row.
    LosesPartition,
    /// TiDB writes each row twice. In a keyless table, a second copy looks like a second row.
    Reorganizes,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Kind {
    pub(super) ddl: &'static str,
    /// The partitions of `t`.
    pub(super) partitions: &'static str,
    /// Runs before the DDL.
    pub(super) before: &'static str,
    pub(super) effect: Effect,
}

const RANGE: &str = "PARTITION BY RANGE (id) (PARTITION p0 VALUES LESS THAN (1000), \
    PARTITION p1 VALUES LESS THAN (2000))";
const HASH: &str = "PARTITION BY HASH (id) PARTITIONS 3";
const CHILD: &str = "CREATE INDEX i ON t (u); CREATE TABLE child (id INT PRIMARY KEY, u INT, \
    FOREIGN KEY (u) REFERENCES t (u) ON DELETE CASCADE)";
/// While the child itself is renamed, a cascade into it fails. TiDB then reverts the statement, but
/// leaves it in the binlog: see "Undetected inconsistencies" in `docs/reference/replicas.md`.
const CHILD_WITHOUT_CASCADE: &str = "CREATE INDEX i ON t (u); \
    CREATE TABLE child (id INT PRIMARY KEY, u INT, FOREIGN KEY (u) REFERENCES t (u))";

const fn ddl(ddl: &'static str) -> Kind {
    Kind { ddl, partitions: "", before: "", effect: Effect::Plain }
}

impl Kind {
    const fn after(self, before: &'static str) -> Self {
        Kind { before, ..self }
    }

    const fn on(self, partitions: &'static str) -> Self {
        Kind { partitions, ..self }
    }

    const fn that(self, effect: Effect) -> Self {
        Kind { effect, ..self }
    }
}

const COLUMNS: &[Kind] = &[
    ddl("ALTER TABLE t ADD COLUMN c INT DEFAULT 7"),
    ddl("ALTER TABLE t ADD COLUMN c INT NOT NULL FIRST").on(RANGE),
    ddl("ALTER TABLE t ADD COLUMN c INT AS (v + 1)"),
    ddl("ALTER TABLE t DROP COLUMN d"),
    ddl("ALTER TABLE t DROP COLUMN d").on(RANGE).after("CREATE INDEX i ON t (d)"),
    ddl("ALTER TABLE t MODIFY d BIGINT"),
    ddl("ALTER TABLE t MODIFY d VARCHAR(20)"),
    ddl("ALTER TABLE t MODIFY d INT NOT NULL DEFAULT 2"),
    ddl("ALTER TABLE t RENAME COLUMN d TO c"),
    ddl("ALTER TABLE t RENAME COLUMN u TO c").after(CHILD),
    ddl("ALTER TABLE t ALTER d SET DEFAULT 5").on(HASH),
    ddl("ALTER TABLE t ADD COLUMN c INT DEFAULT 7, DROP COLUMN d").that(Effect::Early),
    ddl("ALTER TABLE t ADD COLUMN c INT DEFAULT 7, ADD e INT DEFAULT 8").that(Effect::Early),
    ddl("ALTER TABLE t CHANGE d c VARCHAR(20), ADD INDEX i (v)").that(Effect::Early),
];

const CONSTRAINTS: &[Kind] = &[
    ddl("ALTER TABLE t ADD INDEX i (v)").on(RANGE),
    ddl("ALTER TABLE t ADD UNIQUE INDEX i (id, u)"),
    ddl("ALTER TABLE t ADD INDEX i ((v + 1))"),
    ddl("ALTER TABLE t ADD PRIMARY KEY (id) NONCLUSTERED"),
    ddl("ALTER TABLE t DROP PRIMARY KEY"),
    ddl("ALTER TABLE t DROP INDEX i").on(HASH).after("CREATE UNIQUE INDEX i ON t (id, u)"),
    ddl("ALTER TABLE t RENAME INDEX i TO j").after("CREATE INDEX i ON t (v)"),
    ddl("ALTER TABLE t ALTER INDEX i INVISIBLE").after("CREATE INDEX i ON t (v)"),
    ddl("ALTER TABLE t ADD CONSTRAINT k CHECK (id > 0)"),
    ddl("ALTER TABLE t ALTER CHECK k NOT ENFORCED")
        .after("ALTER TABLE t ADD CONSTRAINT k CHECK (id > 0)"),
    ddl("ALTER TABLE t DROP CHECK k").after("ALTER TABLE t ADD CONSTRAINT k CHECK (id > 0)"),
    ddl("ALTER TABLE t ADD CONSTRAINT f FOREIGN KEY (d) REFERENCES parent (id)")
        .after("CREATE TABLE parent (id INT PRIMARY KEY); INSERT INTO parent VALUES (1), (9)"),
    ddl("ALTER TABLE t DROP FOREIGN KEY f").after(
        "CREATE TABLE parent (id INT PRIMARY KEY); INSERT INTO parent VALUES (1), (9); \
         ALTER TABLE t ADD CONSTRAINT f FOREIGN KEY (d) REFERENCES parent (id)",
    ),
];

const TABLES: &[Kind] = &[
    ddl("RENAME TABLE t TO other").after(CHILD),
    ddl("RENAME TABLE t TO spare, other TO t, spare TO other").after("CREATE TABLE other LIKE t"),
    ddl("RENAME TABLE t TO other, child TO renamed").after(CHILD_WITHOUT_CASCADE),
    ddl("TRUNCATE TABLE t"),
    ddl("TRUNCATE TABLE t").on(RANGE),
    ddl("DROP TABLE t").on(HASH),
    ddl("CREATE TABLE other LIKE t"),
    ddl("CREATE OR REPLACE VIEW w AS SELECT v FROM t").after("CREATE VIEW w AS SELECT u FROM t"),
    ddl("ALTER TABLE t COMMENT 'changed'").on(RANGE),
    ddl("ALTER TABLE t CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci"),
    ddl("ALTER TABLE t SHARD_ROW_ID_BITS 2"),
    ddl("ALTER TABLE t AUTO_INCREMENT 50000"),
    ddl("ALTER TABLE t AUTO_ID_CACHE 100"),
    ddl("ALTER TABLE t ATTRIBUTES 'merge_option=deny'"),
];

const PARTITIONS: &[Kind] = &[
    ddl("ALTER TABLE t ADD PARTITION (PARTITION p2 VALUES LESS THAN MAXVALUE)").on(RANGE),
    ddl("ALTER TABLE t DROP PARTITION p0").on(RANGE).that(Effect::LosesPartition),
    ddl("ALTER TABLE t TRUNCATE PARTITION p0").on(RANGE).that(Effect::LosesPartition),
    ddl("ALTER TABLE t EXCHANGE PARTITION p0 WITH TABLE other")
        .on(RANGE)
        .after("CREATE TABLE other {definition}")
        .that(Effect::LosesPartition),
];

const REORGANIZATIONS: &[Kind] = &[
    ddl("ALTER TABLE t REORGANIZE PARTITION p0 INTO \
         (PARTITION low VALUES LESS THAN (500), PARTITION high VALUES LESS THAN (1000))")
    .on(RANGE)
    .that(Effect::Reorganizes),
    ddl("ALTER TABLE t PARTITION BY HASH (id) PARTITIONS 2").that(Effect::Reorganizes),
    ddl("ALTER TABLE t PARTITION BY HASH (id) PARTITIONS 2").on(RANGE).that(Effect::Reorganizes),
    ddl("ALTER TABLE t REMOVE PARTITIONING").on(RANGE).that(Effect::Reorganizes),
    ddl("ALTER TABLE t COALESCE PARTITION 1").on(HASH).that(Effect::Reorganizes),
    ddl("ALTER TABLE t ADD PARTITION PARTITIONS 1").on(HASH).that(Effect::Reorganizes),
];

/// Each group is a test.
pub(crate) const GROUPS: [(&str, &[Kind]); 5] = [
    ("columns", COLUMNS),
    ("constraints", CONSTRAINTS),
    ("tables", TABLES),
    ("partitions", PARTITIONS),
    ("reorganizations", REORGANIZATIONS),
];
