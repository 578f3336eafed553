//! How texts are read.

use super::{Mode, Prepared, Statements, lexer, limits, query, statement};
use crate::charset::Charset;
use crate::tree::{
    Body, Expr, Item, Limit, Literal, Scope, Set, Show, ShowKind, Statement, TableName, Variable,
};

fn parsed(sql: &str) -> Statement {
    statement(sql.as_bytes(), Mode::default()).unwrap_or_else(|error| panic!("{sql}: {error}"))
}

fn expr_in(mode: Mode, text: &[u8]) -> Expr {
    match statement(&[b"SELECT ", text].concat(), mode) {
        Ok(Statement::Query(query)) => query.exprs().next().unwrap().clone(),
        other => panic!("{}: {other:?}", text.escape_ascii()),
    }
}

fn expr(text: &str) -> Expr {
    expr_in(Mode::default(), text.as_bytes())
}

fn text(text: &str) -> Literal {
    Literal::Text(text.to_owned())
}

#[test]
fn all_recorded_statements_parse() {
    let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/../../testdata/mysql-clients");
    let mut packets = std::collections::BTreeSet::new();
    for path in std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        if path.extension().is_some_and(|extension| extension == "json") {
            let connections: Vec<serde_json::Value> =
                serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
            let all = connections.iter().flat_map(|each| each["statements"].as_array().unwrap());
            packets.extend(all.map(|sql| sql.as_str().unwrap().to_owned()));
        }
    }
    assert!(packets.len() > 100);
    let mut refused = Vec::new();
    for packet in &packets {
        let mut statements = Statements::new(packet.as_bytes());
        while statements.has_more() {
            // The oracle names an unknown collation on purpose.
            if let Err(error) = statements.next(Mode::default())
                && error.code != 1273
            {
                refused.push(format!("{packet}: {error}"));
            }
        }
    }
    assert!(refused.is_empty(), "{refused:#?}");
}

#[test]
fn operators_bind_as_in_mysql() {
    for (plain, explicit) in [
        ("a OR b XOR c AND NOT d = e", "a OR (b XOR (c AND (NOT (d = e))))"),
        ("a || b && c", "a OR (b AND c)"),
        ("a | b & c << d + e * f ^ g", "a | (b & (c << (d + (e * (f ^ g)))))"),
        ("a DIV b MOD c * d", "((a DIV b) % c) * d"),
        ("-a ^ ~b", "(-a) ^ (~b)"),
        ("a REGEXP NULL - 1", "a RLIKE (NULL - 1)"),
        ("!a = b", "(NOT a) = b"),
        ("BINARY a = b", "(BINARY a) = b"),
        ("a = b IS NULL = c", "((a = b) IS NULL) = c"),
        ("a = b LIKE c = d", "(a = (b LIKE c)) = d"),
        ("a = b + c NOT IN (d)", "a = (NOT ((b + c) IN (d)))"),
        ("a BETWEEN b AND c IN (d) = e AND f", "((a BETWEEN b AND (c IN (d))) = e) AND f"),
        ("a = b COLLATE utf8_bin", "a = (b COLLATE 'utf8mb3_bin')"),
    ] {
        assert_eq!(expr(plain), expr(explicit), "{plain}");
    }
}

#[test]
fn comments_and_names_end_where_they_do_in_mysql() {
    for (written, meant) in [
        ("1--1", "1 - (-1)"),
        ("1 -- '\r+2\n+3 # ;", "1 + 3"),
        ("1 /*!+2*/ /*!80040 +3 */ /*!80041 +4 /* */ */ /*!100100 +5 */", "1 + 2 + 3"),
        ("1 /*M! +2 */ /*T! +3 */ /*+ 4 */ /* /* */ + 5", "1 + 5"),
        ("/*! '*/' */", "'*/'"),
        ("1a + 0x + 0xg + 1e + 0b2", "`1a` + `0x` + `0xg` + `1e` + `0b2`"),
        ("order.from + t.1e1 + `t`.2", "`order`.`from` + `t`.`1e1` + `t`.`2`"),
        ("1e0AND 1.0OR 2", "1e0 AND 1.0 OR 2"),
        ("CASE end WHEN offset THEN value END end", "CASE `end` WHEN `offset` THEN `value` END"),
        ("@'A b' + @@LOCAL.`X`", "@`a b` + @@session.x"),
    ] {
        assert_eq!(expr(written), expr(meant), "{written}");
    }
    let version = format!("8.0.{}-", lexer::VERSION - 80000);
    assert!(binlog_formats::mysql_binlog::event::SERVER_VERSION.starts_with(&version));
}

#[test]
fn literals_have_their_values() {
    let cases: [(&[u8], Literal); 10] = [
        (br#"'a''\'\n\%\q' "b""#, text("a''\n\\%qb")),
        (b"_latin1 x'e4'", text("ä")),
        (b"N'a'", text("a")),
        (b"'\xff\\0'", Literal::Bytes(vec![0xff, 0])),
        (b"_BINARY'a'", Literal::Bytes(vec![b'a'])),
        (b"0x102", Literal::Hex(vec![1, 2])),
        (b"b'100000010'", Literal::Hex(vec![1, 2])),
        (b"18446744073709551616", Literal::Decimal("18446744073709551616".to_owned())),
        (b".50", Literal::Decimal("0.50".to_owned())),
        (b"1.E-2", Literal::Float(0.01)),
    ];
    for (written, value) in cases {
        assert_eq!(expr_in(Mode::default(), written), Expr::Literal(value));
    }
}

#[test]
fn the_mode_changes_the_reading() {
    let cases: [(&str, Charset, &[u8], &str); 6] = [
        ("ANSI_QUOTES", Charset::UTF8MB4, br#""a""\""#, r#"`a"\`"#),
        ("NO_BACKSLASH_ESCAPES", Charset::UTF8MB4, br"a LIKE '\'", r"a LIKE '\\' ESCAPE ''"),
        ("PIPES_AS_CONCAT", Charset::UTF8MB4, b"a * b || c", "a * CONCAT(b, c)"),
        ("HIGH_NOT_PRECEDENCE", Charset::UTF8MB4, b"NOT a = b", "(NOT a) = b"),
        ("", Charset::LATIN1, b"'\xe4' = _binary'\xe4'", "'ä' = _binary 0xe4"),
        ("", Charset::GBK, b"'\xbf\\'", "'縗'"),
    ];
    for (sql_mode, charset, written, meant) in cases {
        assert_eq!(expr_in(Mode::new(sql_mode, charset), written), expr(meant));
    }
}

#[test]
fn columns_are_named_as_in_mysql() {
    let sql = "SELECT ALL (t.A), ' a' 'b', null, (1), 1 +  if(a, 1, 2), @@Port, (select 1) FROM t";
    let Body::Select(select) = query(sql).unwrap().body else { panic!() };
    let names = select.items.iter().map(|item| match item {
        Item::Expr { text, .. } => text.as_str(),
        Item::Wildcard(_) => "*",
    });
    let expected = ["A", "a", "NULL", "1", "1 +  if(a, 1, 2)", "@@Port", "(select 1)"];
    assert_eq!(names.collect::<Vec<_>>(), expected);
}

#[test]
fn a_packet_is_read_up_to_its_first_error() {
    let mut statements = Statements::new(br"USE `;`; SELECT '\'; SELEC; COMMIT");
    assert_eq!(statements.next(Mode::default()), Ok(Statement::Use(";".to_owned())));
    let mode = Mode { no_backslash_escapes: true, ..Mode::default() };
    assert_eq!(statements.next(mode), Ok(parsed(r"SELECT '\\'; -- the end")));
    assert_eq!(statements.next(mode).unwrap_err().code, 1064);
    assert!(!statements.has_more());
}

#[test]
fn parameters_are_values() {
    let prepared =
        Prepared::new(b"SELECT '?', ? /* ? */ LIMIT ? OFFSET ?", Mode::default()).unwrap();
    let bind = |count| prepared.bind(&[text("'"), Literal::Integer(count), text("3")]);
    let Ok(Statement::Query(query)) = bind(2) else { panic!() };
    assert_eq!(query.exprs().last(), Some(&Expr::Literal(text("'"))));
    assert_eq!(query.limit, Some(Limit { offset: 3, count: 2 }));
    assert_eq!(bind(-1).unwrap_err().code, 1210);
    assert_eq!(prepared.bind(&[]).unwrap_err().code, 1210);
}

#[test]
fn commands_have_their_parts() {
    let table = TableName { database: Some("d".to_owned()), name: "t".to_owned() };
    let show = |kind| Statement::Show(Box::new(Show { kind, filter: None }));
    let variable = Variable::System { scope: Some(Scope::Session), name: "a".to_owned() };
    let limit = Some(Limit { offset: 1, count: 2 });
    for (sql, expected) in [
        ("/*M! SET a = 1 */", Statement::Empty),
        ("FLUSH LOCAL TABLES WITH READ LOCK", Statement::GlobalReadLock),
        ("LOCK TABLES d.t a READ /*!32311 LOCAL */", Statement::LockTables(vec![table.clone()])),
        ("SHOW FULL FIELDS IN x.t FROM d", show(ShowKind::Columns { table, full: true })),
        ("DESC t a", parsed("SHOW COLUMNS FROM t LIKE 'a'")),
        ("SHOW GRANTS FOR 'a'@'%'", show(ShowKind::Grants { user: Some("a".to_owned()) })),
        (
            "SHOW BINLOG EVENTS FROM 4 LIMIT 1, 2",
            show(ShowKind::BinlogEvents { file: None, position: Some(4), limit }),
        ),
        (
            "START TRANSACTION READ ONLY, WITH CONSISTENT SNAPSHOT",
            Statement::Begin { consistent_snapshot: true, read_only: true },
        ),
        ("ROLLBACK WORK AND CHAIN", Statement::Rollback { chain: true }),
        ("ROLLBACK TO SAVEPOINT a", Statement::RollbackTo("a".to_owned())),
        ("KILL QUERY 7", Statement::Kill { connection: 7, only_query: true }),
        ("SET A := DEFAULT", Statement::Set(vec![Set::Variable { variable, value: None }])),
        ("SET a = ON, b = utf8, NAMES BINARY", parsed("SET a = 'ON', b = 'utf8', NAMES 'binary'")),
        (
            "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED, READ ONLY",
            parsed("SET transaction_isolation = 'READ-COMMITTED', transaction_read_only = 1"),
        ),
    ] {
        assert_eq!(parsed(sql), expected, "{sql}");
    }
}

#[test]
fn each_refusal_has_its_number() {
    let writes = "INSERT t SET a = 1 | /*!DROP TABLE t*/ | WITH c AS (SELECT 1) DELETE FROM t | \
        SELECT 1 FOR UPDATE | SELECT 1e0INTO OUTFILE 'f' | SET a = 1, GLOBAL b = 1 | \
        SET @@persist.a = 1 | SET @@global.a = 1 | FLUSH LOGS | START REPLICA";
    let bad = "SELECT | SELECT 'a | SELECT 1 /* | SELECT 1 /*! ; */ | SELECT (1 | SELECT 1) | \
        SELECT ? | SELECT 1, | SELECT x'1' | SELECT a.b.c.d | SELECT a. | SELECT 1 FROM where | \
        SELECT 1 AS from | SELECT 1 LIMIT ALL | SELECT 1 LIMIT 1 + 1 | SELECT 1 a OFFSET 1 | \
        SELECT TOP 1 a | SELECT a::int | SELECT a IS DISTINCT FROM b | SELECT abs(1 2) | \
        SELECT 1 FROM dual, t | SELECT 1 FROM t(1) | SELECT 1 FROM t WITH (a) | SELECT (*) | \
        SELECT DISTINCT ON (a) b | SELECT 1 GROUP BY ALL | SELECT INTERVAL 1 DAY | SELECT 1 IN 1 | \
        SELECT 1 FROM a LEFT JOIN b | COMMIT; COMMIT | SHOW TABLES a | SHOW NOTHING";
    let unsupported = "SELECT 1 INTO @a | SELECT @a := 1 | SELECT 1 FOR SHARE | SELECT d.f() | \
        SELECT SUM(a) OVER () | SELECT a GROUP BY a WITH ROLLUP | SELECT 1 EXCEPT SELECT 2 | \
        WITH RECURSIVE c AS (SELECT 1) SELECT 1 | SELECT 1 = ANY (SELECT 1) | TABLE t | \
        SELECT SQL_CALC_FOUND_ROWS 1 | EXPLAIN ANALYZE SELECT 1 | SHOW PROFILES | \
        START TRANSACTION READ ONLY AS OF TIMESTAMP 1";
    for (code, list) in [(1290, writes), (1064, bad), (1235, unsupported), (1065, " ;")] {
        for sql in list.split(" | ") {
            let result = statement(sql.as_bytes(), Mode::default());
            assert_eq!(result.map_err(|error| error.code), Err(code), "{sql}");
        }
    }
}

#[test]
fn long_lists_pass() {
    let Expr::Or(list) = expr(&format!("0{}", " OR a = 1".repeat(5000))) else { panic!() };
    assert_eq!(list.len(), 5001);
}

#[test]
fn statements_beyond_the_limits_get_an_error() {
    let nest = |before: &str, inner: &str, after: &str, count| {
        format!("{}{inner}{}", before.repeat(count), after.repeat(count))
    };
    let longest_chain = limits::MAX_TOKENS / 2 - 5;
    let doubling: String =
        (1..25).map(|n| format!(", c{n} AS (SELECT 1 FROM c{0} a, c{0} b)", n - 1)).collect();
    for rest in [
        nest("", "1", ",1", limits::MAX_TOKENS),
        nest("", "1", "+1", longest_chain),
        nest("", "1 FROM t", ",t", longest_chain),
        nest("", "1", " UNION SELECT 1", 250),
        nest("", "1", ",(SELECT 1)", 300),
        nest("(", "1", ")", 1000),
        nest("!", "1", "", 1000),
        nest("1 BETWEEN 1 AND ", "1", "", 1000),
        nest("CASE ", "1", " WHEN 1 THEN 1 END", 1000),
        nest("* FROM (SELECT ", "1", ") t", 250),
        format!("1 FROM {}", nest("(", "t", ")", 1000)),
        format!("({})", nest("WITH c AS (", "SELECT 1", ") SELECT 1", 250)),
        format!("(WITH c0 AS (SELECT 1) {doubling} SELECT 1)"),
    ] {
        let error = query(&format!("SELECT {rest}")).unwrap_err();
        assert!(error.message.contains("more than"), "{}: {error}", &rest[..30]);
    }
    // A parser that tries two readings at each level would never finish these.
    for rest in [
        nest("CAST(", "1 1", " AS CHAR)", 90),
        nest("1 IN ((SELECT ", "1 1", "), 1)", 30),
        nest("* FROM ((SELECT ", "1 1", ") a JOIN b)", 30),
    ] {
        assert_eq!(query(&format!("SELECT {rest}")).unwrap_err().code, 1064, "{rest}");
    }
}

#[test]
fn a_comma_in_parentheses_binds_less_tightly_than_a_join() {
    let from = |tables: &str| query(&format!("SELECT STRAIGHT_JOIN * FROM {tables}"));
    for tables in [
        "a, b x, c",
        "a, b RIGHT JOIN c USING (x, y), d",
        "a STRAIGHT_JOIN b ON (x, y) = (1, 2), (c, d)",
        "a USE INDEX FOR JOIN (i, j), b USE INDEX FOR ORDER BY (i, j), c PARTITION (p, q)",
        "(SELECT 1, TRIM(x FROM (1, 2)) FROM a, b GROUP BY 1, (2, 3)) t, c",
        "((SELECT 1) LIMIT 1, 2) t, (WITH a AS (SELECT 1), b AS (SELECT 2) SELECT 3) u",
    ] {
        assert_eq!(from(&format!("({tables})")), Ok(from(tables).unwrap()), "{tables}");
    }
    for tables in ["(a, b ON x)", "(a, )", "(a LEFT, b)", "(a NATURAL, b)"] {
        assert_eq!(from(tables).unwrap_err().code, 1064, "{tables}");
    }
}

#[test]
fn a_parameter_is_no_position() {
    let prepared = Prepared::new(b"SELECT a GROUP BY ? ORDER BY ?", Mode::default()).unwrap();
    let bound = prepared.bind(&[Literal::Integer(1), Literal::Integer(2)]).unwrap();
    assert_eq!(bound, parsed("SELECT a GROUP BY COALESCE(1) ORDER BY COALESCE(2)"));
}

#[test]
fn names_are_limited() {
    for start in ["SELECT", "SELECT * FROM t AS"] {
        let with_name = |bytes| query(&format!("{start} {}", "a".repeat(bytes)));
        assert!(with_name(1024).is_ok());
        assert_eq!(with_name(1025).unwrap_err().code, 1235);
    }
}
