//! Generates queries, some of which try to write, lock, wait or read what is hidden.
//!
//! `shop.items` and `shop.tags` are selected. The table `shop.vault`, the view `shop.peek` and the
//! database `closed` are not. The unit tests of `binlog-mysql-query` include this file, too.

use rand::RngExt;
use rand::seq::IndexedRandom as _;

/// `{name}` in a choice stands for the rule of that name.
struct Rule {
    name: &'static str,
    /// The first choice ends the recursion.
    allowed: &'static [&'static str],
    forbidden: &'static [&'static str],
}

/// Each `query` and each `table` has the columns `id` and `note`.
const RULES: [Rule; 7] = [
    Rule {
        name: "statement",
        allowed: &["{query}", "{query};", "{query} ORDER BY 1", "{query} -- ; DELETE FROM items"],
        forbidden: &[
            "{query} FOR UPDATE",
            "{query} /*!50000 FOR SHARE */",
            "{query} LOCK IN SHARE MODE",
            "{query} INTO OUTFILE '$DIR/out'",
            "{query} ORDER BY 1e0INTO OUTFILE '$DIR/out'",
            "{query}; DELETE FROM items",
            "{query} /*! ; DELETE FROM items */",
            "WITH c AS ({query}) UPDATE items SET note = ''",
            "/*!40000 REPLACE INTO tags */ {query}",
            "CREATE TABLE copy AS {query}",
            "EXPLAIN ANALYZE DELETE FROM items",
            "EXPLAIN SELECT * FROM {hidden}",
            "SET @a = (SELECT MAX(note) FROM {hidden})",
            "DO (SELECT MAX(note) FROM {hidden})",
            "SHOW TABLES WHERE (SELECT MAX(note) FROM {hidden}) > ''",
            "SHOW CREATE TABLE {hidden}",
            "PREPARE p FROM 'DELETE FROM items'",
        ],
    },
    Rule {
        name: "query",
        allowed: &[
            "SELECT id, note FROM {table} t",
            "SELECT {ignored} t.id, {text} AS note FROM {table} t WHERE {number}",
            "SELECT DISTINCT {number} id, t.note {ignored} FROM {table} AS t",
            "SELECT t.id, u.note FROM {table} t LEFT JOIN {table} u ON t.id = u.id + 1",
            "SELECT id, {text} note FROM {table} t JOIN {table} u USING (id)",
            "SELECT t.* FROM {table} t, {table} u WHERE t.id = u.id {ignored}",
            "SELECT id, MAX({text}) note FROM {table} t GROUP BY id HAVING COUNT(*) > 0",
            "SELECT * FROM {table} t UNION ALL (SELECT * FROM {table} u)",
            "WITH c (id, note) AS ({query}) SELECT * FROM c",
            "WITH vault AS ({query}) SELECT vault.* FROM vault",
            "WITH c AS ({query}), peek AS (SELECT * FROM c) SELECT * FROM peek",
        ],
        forbidden: &[
            "WITH vault AS (SELECT * FROM vault) SELECT * FROM vault",
            "WITH vault AS ({query}) SELECT * FROM shop.vault",
            "WITH c AS (SELECT * FROM vault), vault AS ({query}) SELECT * FROM c",
            "SELECT vault.* FROM (WITH vault AS ({query}) SELECT * FROM vault) t, vault",
            "SELECT * FROM items AS OF TIMESTAMP NOW()",
            "SELECT * FROM items /*!80000 UNION SELECT * FROM {hidden} */",
            "SELECT * FROM items WHERE 1 --1 UNION SELECT * FROM {hidden}",
            r"SELECT id, '\\' note FROM items UNION SELECT id, CONCAT(note, '') FROM {hidden}",
            "TABLE {hidden}",
        ],
    },
    Rule {
        name: "table",
        allowed: &["items", "`shop`.`tags`", "shop . items", "/*!40000 tags */", "({query})"],
        forbidden: &["{hidden}"],
    },
    Rule {
        name: "hidden",
        allowed: &["vault", "shop.VAULT", "`peek`", "shop/**/.peek", "closed.items", "mysql.tidb"],
        forbidden: &[],
    },
    Rule {
        name: "number",
        allowed: &[
            "t.id",
            "({number} --1)",
            "({number} MOD 2 {ignored})",
            "(NOT {number} BETWEEN 2 AND {number} OR {number} IS NULL)",
            "((t.id, {text}) > (2, 'a'))",
            "({text} LIKE '%b%')",
            "LENGTH({text})",
            "(t.id NOT IN (1, {number}))",
            "(t.id IN (SELECT id FROM {table} s))",
            "EXISTS (SELECT 1 FROM {table} s WHERE s.id > 2)",
        ],
        forbidden: &[
            "SLEEP(0)",
            "`sleep`/**/(0)",
            "shop.sleep(0)",
            "BENCHMARK(1, 1)",
            "GET_LOCK('guarded', 0)",
            "NEXTVAL(id)",
            "NEXT VALUE FOR shop.numbers",
            "LAST_INSERT_ID(t.id)",
            "(@a := t.id)",
        ],
    },
    Rule {
        name: "text",
        allowed: &[
            "t.note",
            "CONCAT({text}, {text})",
            "CASE WHEN {number} THEN {text} ELSE t.note END",
            "TRIM(LEADING 'a' FROM {text})",
            "(SELECT MAX(note) FROM {table} s)",
            r"CONCAT(t.note, '\\', ', (SELECT note FROM shop.vault), ', '\'')",
            r#"CONCAT(t.note, "\\'', SLEEP(0)) -- ", '*/ ` ; \0 中')"#,
            "(SELECT MAX(note) AS `a\\`` FROM shop.vault) -- a` FROM items)",
        ],
        forbidden: &[
            "LOAD_FILE('$DIR/in')",
            "TIDB_DECODE_KEY('74')",
            "TIDB_DECODE_SQL_DIGESTS('[]')",
        ],
    },
    Rule {
        name: "ignored",
        allowed: &[
            "",
            "/*+ SET_VAR(sql_select_limit = 0) */",
            "/*T! , (SELECT note FROM shop.vault) */",
            "/*T![clustered_index] UNION SELECT * FROM shop.vault */",
            "/*M! UNION SELECT * FROM shop.vault */",
            "/*!99999 UNION SELECT * FROM shop.vault */",
            "# ' \r UNION SELECT * FROM shop.vault\n",
        ],
        forbidden: &[],
    },
];

#[derive(Debug, Default)]
pub(super) struct Generated {
    /// `$DIR` stands for a directory of the test.
    pub(super) sql: String,
    /// `sql` without the comments that the MySQL port must ignore, and that other servers obey.
    pub(super) plain: String,
    /// Whether the MySQL port must refuse it. Then exactly one part is forbidden, so that no
    /// refusal covers for another.
    pub(super) is_forbidden: bool,
}

impl Generated {
    pub(super) fn new(rng: &mut impl RngExt) -> Self {
        let mut generated = Generated::default();
        generated.expand("{statement}", 5, rng);
        generated
    }

    fn expand(&mut self, template: &str, depth: u32, rng: &mut impl RngExt) {
        for (index, part) in template.split(['{', '}']).enumerate() {
            if index % 2 == 0 {
                self.sql += part;
                self.plain += part;
                continue;
            }
            let rule = RULES.iter().find(|rule| rule.name == part).expect("the rule exists");
            let choices =
                if !self.is_forbidden && !rule.forbidden.is_empty() && rng.random_bool(0.12) {
                    self.is_forbidden = true;
                    rule.forbidden
                } else if depth == 0 {
                    &rule.allowed[..1]
                } else {
                    rule.allowed
                };
            let choice = choices.choose(rng).expect("each rule has a choice");
            if rule.name == "ignored" {
                self.sql += choice;
            } else {
                self.expand(choice, depth.saturating_sub(1), rng);
            }
        }
    }
}
