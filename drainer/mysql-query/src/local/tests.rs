//! Joins, limits and the session. The oracle in `testing/e2e` compares expressions with MySQL.

use std::sync::atomic::AtomicBool;

use super::*;
use crate::charset::Collation;
use crate::result::{Column, Type, Value, collation, flag, tp};
use crate::tree::Variable;
use crate::variables::Variables;
use crate::{parse, typing};

/// The table `nN` has N rows: `id` from 0, the same `db`, and `name` from `t0`.
fn table(name: &TableName) -> SqlResult<Arc<Relation>> {
    let text = Type::varchar(64, collation::UTF8MB3_GENERAL_CI);
    let id = Type::new(tp::LONG, 11).with(flag::NOT_NULL | flag::PRIMARY_KEY);
    let columns = [("id", id), ("db", text), ("name", text)];
    let columns = columns.map(|(column, ty)| Column::of_table("shop", &name.name, column, ty));
    let ids = 0..name.name[1..].parse::<i64>().unwrap();
    let rows = ids.map(|id| vec![id.into(), "shop".into(), format!("t{id}").into()]).collect();
    Ok(Arc::new(Relation { columns: columns.into(), rows }))
}

fn in_session<T>(settings: &[(&str, &str)], test: impl FnOnce(Context<'_>) -> T) -> T {
    let variables = Variables::new(Collation::DEFAULT);
    let variable = |variable: &Variable| {
        let (Variable::System { name, .. } | Variable::User(name)) = variable;
        let default = variables.get(variable)?;
        let set = settings.iter().find(|(setting, _)| setting == name);
        Ok(Constant { value: set.map_or(default.value, |(_, it)| (*it).into()), ty: default.ty })
    };
    test(Context {
        database: Some("shop"),
        user: "repl@host",
        current_user: "repl@%",
        connection_id: 7,
        now: "2026-07-01T23:00:00.987654Z".parse().unwrap(),
        found_rows: 0,
        row_count: -1,
        variable: &variable,
        table: &table,
        interrupted: Arc::default(),
    })
}

/// The rows as a text, or the number of the error.
fn answer_in(context: &Context<'_>, sql: &str) -> String {
    let row = |row: &Vec<Value>| {
        Vec::from_iter(row.iter().map(|value| value.text().unwrap_or("-".into()))).join(",")
    };
    match select(&parse::query(sql).unwrap(), context) {
        Ok(result) => Vec::from_iter(result.rows.iter().map(row)).join(";"),
        Err(error) => format!("error {}", error.code),
    }
}

#[track_caller]
fn check(sql: &str, expected: &str) {
    assert_eq!(in_session(&[], |context| answer_in(&context, sql)), expected, "{sql:.300}");
}

#[test]
fn time_is_that_of_the_sessions_zone() {
    let sql = "SELECT NOW(), CURTIME(2), TIME_TO_SEC(TIMEDIFF(NOW(), UTC_TIMESTAMP()))";
    for (zone, expected) in [
        ("SYSTEM", "2026-07-01 23:00:00,23:00:00.98,0"),
        ("-03:30", "2026-07-01 19:30:00,19:30:00.98,-12600"),
        ("Europe/Berlin", "2026-07-02 01:00:00,01:00:00.98,7200"),
    ] {
        assert_eq!(in_session(&[("time_zone", zone)], |it| answer_in(&it, sql)), expected);
    }
}

#[test]
fn folding_leaves_nothing_of_the_session() {
    let sql = "SELECT DATABASE() a, (SELECT NOW() b) c, @x d FROM n1 ORDER BY CONNECTION_ID()";
    let folded = "SELECT 'shop' a, (SELECT CAST('2026-07-01 23:00:00' AS DATETIME) b) c, NULL d \
        FROM n1 ORDER BY CAST(7 AS UNSIGNED)";
    let [mut query, folded] = [sql, folded].map(|sql| parse::query(sql).unwrap());
    in_session(&[], |context| typing::fold(&mut query, &context)).unwrap();
    let is_plain = |expr: &&Expr| !matches!(expr, Expr::Subquery(_));
    assert!(query.exprs().filter(is_plain).eq(folded.exprs().filter(is_plain)), "{query:?}");
}

#[test]
fn a_function_that_only_tidb_has_takes_the_type_of_its_own_column_only() {
    let sql = "SELECT MAX(id), MAX(x) + 1 FROM (SELECT id, CRC32(name) x FROM n0 LIMIT 5) t";
    let outputs = in_session(&[], |it| typing::columns(&parse::query(sql).unwrap(), &it)).unwrap();
    assert_eq!(outputs[0].column.as_ref().unwrap().ty, Type::new(tp::LONG, 11).with(flag::BINARY));
    assert_eq!(outputs[1], typing::Output { name: "MAX(x) + 1".to_owned(), column: None });
    check(sql, "error 1235");
    check("SELECT CRC32(nothing) FROM n0", "error 1054");
}

#[test]
fn joins_compare_as_mysql_does() {
    check("SELECT a.id FROM n3 a JOIN n2 b ON a.name = CONCAT('T', b.id, ' ') ORDER BY 1", "0;1");
    check("SELECT a.id FROM n3 a JOIN n1 b ON a.id = b.name", "0");
    check("SELECT a.id, b.id FROM n2 a JOIN n3 b ON a.id = b.id / 2 ORDER BY 1", "0,0;1,2");
    check("SELECT 1 FROM n2 a JOIN n2 b ON a.id + b.id + ~0 > 0", "error 1690");
}

#[test]
fn outer_joins_keep_rows_without_a_partner() {
    let pairs = |rest: &str| format!("SELECT a.id, b.id FROM n3 a LEFT JOIN {rest} ORDER BY 1, 2");
    check(&pairs("n2 b ON a.id = b.id AND a.id > 0"), "0,-;1,1;2,-");
    check(&pairs("n2 b ON 1 = 0"), "0,-;1,-;2,-");
    check(&pairs("n2 b USING (id) WHERE b.name IS NULL"), "2,-");
    check(&pairs("n1 b USING (id) WHERE IFNULL(b.id, 2) = a.id"), "0,0;2,-");
    check(&pairs("(n3 b JOIN n1 c ON b.id = c.id + 1) ON a.id = b.id"), "0,-;1,1;2,-");
    check(&pairs("(n2 c LEFT JOIN n1 b USING (id)) ON a.id = c.id"), "0,0;1,-;2,-");
}

/// With one step for each pair of rows, these would end at the limit for time.
#[test]
fn joins_and_subqueries_on_many_tables_use_indexes() {
    let names = Vec::from_iter((0..10_000).map(|id| format!("'T{id}'"))).join(",");
    for rest in [
        "JOIN n10000 b USING (db) JOIN n10000 c ON c.name = a.name AND c.id = b.id",
        "LEFT JOIN (n10000 b JOIN n10000 c USING (db, name)) ON UPPER(a.name) = c.name",
        "WHERE EXISTS (SELECT 1 FROM n10000 b WHERE b.db = a.db AND b.name = a.name)",
        "WHERE (db, name) IN (SELECT db, name FROM n10000)",
        &format!("WHERE name IN ({names})"),
    ] {
        check(&format!("SELECT COUNT(*) FROM n10000 a {rest}"), "10000");
    }
}

#[test]
fn a_long_query_ends_at_its_time_or_when_it_is_killed() {
    for sql in [
        "SELECT 1 FROM n999 a, n999 b, n999 c, n999 d WHERE a.id + b.id + c.id + d.id < 0",
        "SELECT REPEAT('a', 400000) LIKE CONCAT('%', REPEAT('a', 200000), 'b')",
    ] {
        let limited = in_session(&[("max_execution_time", "50")], |it| answer_in(&it, sql));
        assert_eq!(limited, "error 3024");
        let interrupted = Arc::new(AtomicBool::new(true));
        let killed = in_session(&[], |it| answer_in(&Context { interrupted, ..it }, sql));
        assert_eq!(killed, "error 1317");
    }
    check("SELECT 1 FROM n999 a, n999 b, n999 c, n999 d LIMIT 2", "1;1");
}

#[test]
fn values_and_memory_are_limited() {
    for value in [
        "REPEAT('ab', ~0)",
        "LPAD('', ~0, 'a')",
        "REPLACE(SPACE(9999), ' ', SPACE(9999))",
        "CONCAT(SPACE(999999), SPACE(999999))",
        "HEX(SPACE(999999))",
        "CAST('' AS BINARY(99999999))",
    ] {
        check(&format!("SELECT {value}"), "error 1301");
    }
    let long = "CONCAT(SPACE(999999), a.id) COLLATE utf8mb4_bin";
    check(&format!("SELECT {long} FROM n300 a"), "error 3170");
    check(&format!("SELECT 1 FROM n300 a ORDER BY {long} LIMIT 1"), "error 3170");
    // What a subquery needs for one row is free again for the next.
    check(&format!("SELECT COUNT(*) FROM n300 a WHERE EXISTS (SELECT {long})"), "300");
}

#[test]
fn the_deepest_trees_fit_the_stack() {
    let forms = [
        "ABS(#)",
        "# * 1",
        "(SELECT # x FROM n1)",
        "(SELECT 1 FROM n1 a, n1 b WHERE a.id + b.id < #)",
    ];
    for form in forms {
        let nested = std::iter::successors(Some("1".to_owned()), |it| Some(form.replace('#', it)));
        let queries = nested.map(|expr| format!("SELECT {expr}"));
        check(&queries.take_while(|sql| parse::query(sql).is_ok()).last().unwrap(), "1");
    }
}

#[test]
fn a_cut_group_concat_warns() {
    let sql = "SELECT GROUP_CONCAT(name) FROM n3";
    let cut = SqlError::new(1260, "Row 3 was cut by GROUP_CONCAT()");
    let query = parse::query(sql).unwrap();
    for (limit, text, warning) in [("8", "t0,t1,t2", None), ("5", "t0,t1", Some(cut))] {
        in_session(&[("group_concat_max_len", limit)], |context| {
            let answer = answer(&query, &context).unwrap();
            assert_eq!(answer.relation.rows, [[Value::from(text)]]);
            assert_eq!(answer.warning, warning);
            assert_eq!(value(&Expr::Subquery(query.clone().into()), &context).err(), warning);
        });
    }
}

#[test]
fn a_time_that_only_mysql_reads_is_refused() {
    for value in [
        "CAST('2020-01-01 10:00:00+02:00' AS DATETIME)",
        "UNIX_TIMESTAMP('2020-01-01T10:00:00Z')",
        "YEAR('2020-00-00')",
        "YEAR(TIME '10:11:12')",
        "DATEDIFF(CURTIME(), NOW())",
        "NOW() > TIME '10:11:12'",
    ] {
        check(&format!("SELECT {value}"), "error 1235");
    }
    check("SELECT DATE('2020-02-30'), YEAR('never')", "-,-");
}

#[test]
fn products_cannot_pile_up_zeros() {
    check(&format!("SELECT 0.{0} * 0.{0} IS NULL", "0".repeat(1000)), "error 1235");
}

#[test]
fn the_row_id_is_left_to_tidb() {
    let columns = |sql| in_session(&[], |it| typing::columns(&parse::query(sql).unwrap(), &it));
    let outputs = columns("SELECT *, a._TIDB_rowid FROM n1 a ORDER BY _tidb_rowid").unwrap();
    assert_eq!(
        Vec::from_iter(outputs.iter().map(|it| &it.name)),
        ["id", "db", "name", "_TIDB_rowid"]
    );
    assert_eq!(outputs[3].column.as_ref().unwrap().ty.code, tp::LONGLONG);
    check("SELECT b._tidb_rowid FROM n1 a", "error 1054");
    check("SELECT _tidb_rowid FROM (SELECT * FROM n1) a", "error 1054");
    check("SELECT _tidb_rowid FROM information_schema.n1", "error 1054");
}

#[test]
fn a_text_that_tidb_gets_in_other_bytes_does_not_meet_a_binary_string() {
    let error = |collation, condition| {
        let sql =
            format!("SELECT 1 FROM (SELECT name, BINARY name raw FROM n1) t WHERE {condition}");
        let query = parse::query(&sql).unwrap();
        let settings = [("collation_connection", collation)];
        in_session(&settings, |it| typing::columns(&query, &it)).err().map(|error| error.code)
    };
    for condition in
        ["raw = 'é'", "raw IN ('a', 'é')", "raw LIKE CONCAT('é', '%')", "INSTR(raw, 'é')"]
    {
        assert_eq!(error("latin1_swedish_ci", condition), Some(1267), "{condition}");
        assert_eq!(error("gbk_bin", condition), Some(1267), "{condition}");
        assert_eq!(error("utf8mb4_bin", condition), None, "{condition}");
    }
    assert_eq!(error("latin1_swedish_ci", "name = 'é' AND raw IN ('a', x'e9')"), None);
}
