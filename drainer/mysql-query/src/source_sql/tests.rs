//! What TiDB gets for a client's query.

#[path = "../../../../testing/e2e/src/guarded_reads/grammar.rs"]
mod grammar;

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use regex::Regex;

use self::grammar::Generated;
use super::{SourceTable, write};
use crate::allowlist::{AGGREGATES, is_harmless};
use crate::error::{SqlError, SqlResult};
use crate::parse::{self, Mode, Prepared};
use crate::tree::{Expr, Literal, Statement, TableName};

fn source_of(table: &TableName) -> SqlResult<SourceTable> {
    let (database, name) = match (table.database_or(Some("shop"))?, table.name.as_str()) {
        ("shop", "items") => ("s", "i"),
        ("shop", "tags") => ("s", "t"),
        ("other", "items") => ("o", "i"),
        ("narrow", "items") => ("n", "i"),
        ("split", "items") => ("s", "x"),
        (database, name) => return Err(SqlError::unknown_table(database, name)),
    };
    let columns = (database == "n").then(|| vec!["a".to_owned(), "b".to_owned()]);
    Ok(SourceTable { database: database.to_owned(), name: name.to_owned(), columns })
}

fn written(sql: &str) -> SqlResult<String> {
    write(&parse::query(sql)?, &source_of)
}

fn with_parameter(value: Literal) -> SqlResult<String> {
    let statement = Prepared::new(b"SELECT ?", Mode::default())?.bind(&[value])?;
    let Statement::Query(query) = statement else { panic!("{statement:?}") };
    write(&query, &source_of)
}

fn seeded() -> SmallRng {
    let seed = std::env::var("BINLOG_SEED").map_or_else(|_| rand::random(), |s| s.parse().unwrap());
    println!("to repeat: BINLOG_SEED={seed}");
    SmallRng::seed_from_u64(seed)
}

#[test]
fn each_clause_arrives_with_the_names_of_the_source() {
    for (sql, expected) in [
        (
            "SELECT /*!40001 SQL_NO_CACHE */ * FROM items PARTITION (p) FORCE INDEX (PRIMARY)",
            "SELECT * FROM s.i PARTITION (p) AS items",
        ),
        (
            "SELECT DISTINCTROW a top, count( * ) FROM tags sample WHERE b GROUP BY 1 HAVING c \
             ORDER BY 2 DESC, a ASC LIMIT 3 OFFSET 4",
            "SELECT DISTINCT a AS top, COUNT(*) AS count( * ) FROM s.t AS sample WHERE b \
             GROUP BY 1 HAVING c ORDER BY 2 DESC, a LIMIT 4, 3",
        ),
        (
            "SELECT shop.items.*, other.items.a FROM items NATURAL JOIN other.items",
            "SELECT s.items.*, o.items.a FROM (s.i AS items NATURAL JOIN o.i AS items)",
        ),
        (
            "SELECT * FROM tags a, tags b JOIN tags c RIGHT OUTER JOIN tags d USING (x)",
            "SELECT * FROM (s.t AS a JOIN ((s.t AS b JOIN s.t AS c) RIGHT JOIN s.t AS d \
             USING (x)))",
        ),
        (
            "SELECT narrow.items.* FROM narrow.items PARTITION (p)",
            "SELECT items.* FROM (SELECT a, b FROM n.i PARTITION (p)) AS items",
        ),
        (
            "WITH tags (a) AS (SELECT b FROM tags) SELECT a FROM TAGS",
            "WITH drainer cte 0 (a) AS (SELECT b FROM s.t AS tags) \
             SELECT a FROM drainer cte 0 AS TAGS",
        ),
        (
            "(SELECT a FROM DUAL LIMIT 1) UNION ALL SELECT b UNION DISTINCT SELECT c LIMIT 1, 2",
            "(SELECT a LIMIT 0, 1) UNION ALL SELECT b UNION SELECT c LIMIT 1, 2",
        ),
    ] {
        assert_eq!(written(sql).unwrap().replace('`', ""), expected);
    }
    for (sql, code) in [
        ("SELECT * FROM vault", 1146),
        ("WITH unused AS (SELECT * FROM vault) SELECT 1", 1146),
        ("SELECT s.items.a FROM items", 1054),
        ("SELECT (SELECT shop.items.a FROM split.items) FROM items", 1235),
        ("SELECT (SELECT narrow.items.a FROM items) FROM narrow.items", 1235),
        ("SELECT @@tidb_config FROM items", 1235),
        ("SELECT current_user FROM items", 1235),
    ] {
        assert_eq!(written(sql).unwrap_err().code, code, "{sql}");
    }
}

#[test]
fn special_syntax_keeps_its_meaning() {
    for (expr, expected) in [
        ("INTERVAL 1 + 1 DAY + a", "DATE_ADD(a, INTERVAL (1 + 1) DAY)"),
        ("a - INTERVAL '1:2' hour_minute", "DATE_SUB(a, INTERVAL '1:2' HOUR_MINUTE)"),
        ("subdate(a, 2)", "DATE_SUB(a, INTERVAL 2 DAY)"),
        ("timestampdiff(sql_tsi_day, a, day)", "TIMESTAMPDIFF(DAY, a, day)"),
        ("extract(year from a)", "EXTRACT(YEAR FROM a)"),
        ("position(a in b)", "LOCATE(a, b)"),
        ("substr(a from 1 for 2)", "SUBSTRING(a, 1, 2)"),
        ("trim(trailing a from trim(leading from b))", "TRIM(TRAILING a FROM LTRIM(b))"),
        ("a->>'$.b'", "JSON_UNQUOTE(JSON_EXTRACT(a, '$.b'))"),
        ("convert(a, unsigned integer)", "CAST(a AS UNSIGNED)"),
        ("convert(a using binary)", "CAST(a AS BINARY)"),
        ("cast(a as char(2) charset utf8mb3)", "CAST(a AS CHAR(2) CHARACTER SET 'utf8')"),
        ("char(65 using ascii)", "CONVERT(CHAR(65) USING 'ascii')"),
        ("time '1:2:3.45'", "CAST('1:2:3.45' AS TIME(2))"),
        ("a not like b escape '|'", "(NOT (a LIKE b ESCAPE '|'))"),
        ("a in ((select b), 2)", "(a IN ((SELECT b), 2))"),
        ("a in ((select b) union (select c))", "(a IN ((SELECT b) UNION (SELECT c)))"),
        ("row(a, 1.5e0) < (0x1, _binary'1')", "((a, 1.5e0) < (X'01', UNHEX('31')))"),
        (
            "group_concat(distinct a, b order by c desc separator '')",
            "GROUP_CONCAT(DISTINCT a, b ORDER BY c DESC SEPARATOR '')",
        ),
    ] {
        let sql = written(&format!("SELECT {expr} x")).unwrap();
        assert_eq!(sql.replace('`', ""), format!("SELECT {expected} AS x"));
    }
}

/// Judges the written text without our lexer.
struct Judge {
    quoted: Regex,
    table: Regex,
    word: Regex,
}

impl Judge {
    const KEYWORDS: &str = "ALL AND AS BETWEEN BINARY BOTH BY CASE CAST DESC DISTINCT DIV ELSE END \
        EXISTS FROM GROUP HAVING IN IS JOIN LEADING LIKE NOT NULL ON OR ORDER SELECT THEN UNION \
        USING WHEN WHERE WITH X XOR";

    fn new() -> Self {
        Judge {
            // A backslash before a quote, which has two readings, does not match.
            quoted: Regex::new(r"'([^'\\]|''|\\\\|\\0)*'|`([^`]|``)*`").unwrap(),
            table: Regex::new(r"(FROM|JOIN) \(*([a-z.]+) AS").unwrap(),
            word: Regex::new(r"[A-Z][A-Z0-9_]*").unwrap(),
        }
    }

    fn check(&self, sql: &str) {
        let bare = self.quoted.replace_all(sql, |found: &regex::Captures<'_>| match &found[0] {
            "`s`" => "s",
            "`i`" | "`t`" => "selected",
            name if name.starts_with("`drainer cte ") => "cte",
            _ => "quoted",
        });
        for sign in ["'", "\"", "`", "\\", ";", "#", "--", "/*", "@", "?"] {
            assert!(bare.is_ascii() && !bare.contains(sign), "{sign} in {sql}");
        }
        for found in self.table.captures_iter(&bare) {
            assert!(["s.selected", "cte"].contains(&&found[2]), "{sql}");
        }
        for word in self.word.find_iter(&bare).map(|word| word.as_str()) {
            let name = word.to_lowercase();
            let is_keyword = Self::KEYWORDS.split(' ').any(|keyword| keyword == word);
            assert!(is_keyword || is_harmless(&name) || AGGREGATES.contains(&&*name), "{sql}");
        }
    }
}

#[test]
fn generated_queries_pass_exactly_if_they_only_read_selected_tables() {
    let (mut rng, judge) = (seeded(), Judge::new());
    let mut passed = 0;
    for _ in 0..500 {
        let Generated { sql, plain, is_forbidden } = Generated::new(&mut rng);
        let result = written(&sql);
        assert_eq!(result.is_err(), is_forbidden, "{sql}: {result:?}");
        if let Ok(text) = result {
            judge.check(&text);
            assert_eq!(text, written(&plain).unwrap());
            passed += 1;
        }
    }
    assert!((100..400).contains(&passed), "{passed}");
}

#[test]
fn damaged_queries_are_refused_or_harmless() {
    const PIECES: [&[u8]; 16] = [
        b"'", b"\"", b"`", b"\\", b"/*", b"*/", b"/*!", b"-- ", b"\n", b" ", b"()", b".", b",",
        b"\0", b"\xbf", b"",
    ];
    let (mut rng, judge) = (seeded(), Judge::new());
    let mut passed = 0;
    for _ in 0..2000 {
        let mut sql = Generated::new(&mut rng).sql.into_bytes();
        for _ in 0..rng.random_range(1..3) {
            let at = rng.random_range(0..sql.len());
            let piece = PIECES.choose(&mut rng).unwrap();
            sql.splice(at..at + rng.random_range(0..2), piece.iter().copied());
        }
        let mode = Mode {
            ansi_quotes: rng.random(),
            no_backslash_escapes: rng.random(),
            ..Mode::default()
        };
        if let Ok(Statement::Query(query)) = parse::statement(&sql, mode)
            && let Ok(text) = write(&query, &source_of)
        {
            judge.check(&text);
            passed += 1;
        }
    }
    assert!(passed > 20, "{passed}");
}

#[test]
fn a_parameter_stays_one_value() {
    let (mut rng, judge) = (seeded(), Judge::new());
    let characters: Vec<char> = "'\"`\\\0\n%_0 中".chars().collect();
    for _ in 0..200 {
        let text = Literal::Text((0..5).map(|_| characters.choose(&mut rng).unwrap()).collect());
        let sql = with_parameter(text.clone()).unwrap();
        judge.check(&sql);
        assert!(parse::query(&sql).unwrap().exprs().eq([&Expr::Literal(text)]), "{sql}");
    }
    for number in ["1 FROM vault", "--1", "1.2.3", ""] {
        assert_eq!(with_parameter(Literal::Decimal(number.to_owned())).unwrap_err().code, 1367);
    }
    assert_eq!(with_parameter(Literal::Float(f64::NAN)).unwrap_err().code, 1367);
}

#[test]
fn the_deepest_queries_need_half_of_a_usual_stack() {
    let deepest = |before: &str, after: &str| {
        let nest = |n| format!("SELECT {}1{}", before.repeat(n), after.repeat(n));
        let depths: Vec<_> = (1..=parse::MAX_DEPTH).collect();
        let depth = depths.partition_point(|depth| parse::query(&nest(*depth)).is_ok());
        assert!((30..parse::MAX_DEPTH).contains(&depth), "{before}{after}: {depth}");
        written(&nest(depth)).unwrap();
    };
    let all = move || {
        deepest("abs(", ")");
        deepest("", "+1");
        deepest("CASE WHEN 1 THEN ", " END");
        deepest("(SELECT ", ")");
        deepest("* FROM (SELECT ", ") t");
        deepest("", " UNION SELECT 1");
    };
    std::thread::Builder::new().stack_size(1 << 20).spawn(all).unwrap().join().unwrap();
}

#[test]
fn the_row_id_passes_the_table_that_hides_columns() {
    let sql = written("SELECT _tidb_rowid FROM narrow.items").unwrap().replace('`', "");
    assert_eq!(sql, "SELECT _tidb_rowid FROM (SELECT a, b, _tidb_rowid FROM n.i) AS items");
    assert_eq!(written("SELECT *, _tidb_rowid FROM narrow.items").unwrap_err().code, 1235);
}

#[test]
fn a_count_of_characters_cannot_overflow_in_tidb() {
    for start in ["LEFT(`a`", "RIGHT(`a`", "SUBSTRING(`a`, 2"] {
        let sql = |count: u64| format!("SELECT {start}, {count}) AS `x`");
        assert_eq!(written(&sql(u64::MAX)), Ok(sql(u32::MAX.into())));
    }
}
