//! What SET does where the drainer differs from MySQL. The oracle in `binlog-e2e` compares the
//! rest.

use super::*;
use crate::parse::{self, Mode};
use crate::result::Type;
use crate::tree::{Literal, Statement};

/// Returns the number of the error, if there is one.
fn set(variables: &mut Variables, assignments: &str) -> Option<u16> {
    let evaluate = |expr: &Expr, _: &Variables| {
        let value = match expr {
            Expr::Literal(Literal::Integer(number)) => Value::Int((*number).try_into().unwrap()),
            Expr::Literal(Literal::Text(text)) => text.into(),
            other => panic!("{other:?}"),
        };
        Ok(Constant { value, ty: Type::NULL })
    };
    let result = parse::statement(format!("SET {assignments}").as_bytes(), Mode::default())
        .and_then(|statement| match statement {
            Statement::Set(elements) => variables.set(&elements, evaluate),
            other => panic!("{other:?}"),
        });
    result.err().map(|error| error.code)
}

#[test]
fn what_the_port_cannot_obey_is_refused_and_changes_nothing() {
    let mut variables = Variables::new(Collation::DEFAULT);
    let before = variables.shown(Scope::Session);
    for (assignment, code) in [
        ("tidb_snapshot = '2020-01-01'", 1235),
        ("tx_read_ts = 1", 1235),
        ("timestamp = 1", 1235),
        ("div_precision_increment = 8", 1235),
        ("lc_time_names = 'de_DE'", 1235),
        ("completion_type = 1", 1235),
        ("sql_mode = 'ANSI,PAD_CHAR_TO_FULL_LENGTH'", 1235),
        ("sql_mode = 16", 1235),
        ("character_set_results = utf16", 1231),
        ("GLOBAL autocommit = 0", 1290),
    ] {
        let all = format!("autocommit = 0, @a = 1, {assignment}");
        assert_eq!(set(&mut variables, &all), Some(code), "{assignment}");
    }
    assert_eq!(set(&mut variables, "div_precision_increment = 4, lc_time_names = DEFAULT"), None);
    assert_eq!(variables.shown(Scope::Session), before);
    assert_eq!(variables.user("a"), Value::Null);
}

#[test]
fn settings_for_writes_and_roles_concern_only_the_session() {
    let mut variables = Variables::new(Collation::DEFAULT);
    for assignment in ["binlog_format = 'statement'", "ROLE ALL", "ROLE NONE", "ROLE DEFAULT"] {
        assert_eq!(set(&mut variables, assignment), None, "{assignment}");
    }
    assert_eq!(set(&mut variables, "ROLE admin"), Some(1235));
    assert_eq!(variables.shown(Scope::Session)["binlog_format"], "STATEMENT");
    assert_eq!(variables.shown(Scope::Global)["binlog_format"], "ROW");
}

#[test]
fn user_variables_are_bounded() {
    let mut variables = Variables::new(Collation::DEFAULT);
    let all = Vec::from_iter((0..1000).map(|number| format!("@v{number} = 1")));
    for some in all.chunks(100) {
        assert_eq!(set(&mut variables, &some.join(", ")), None);
    }
    assert_eq!(set(&mut variables, "@more = 1"), Some(1235));
    let long = "x".repeat(600_000);
    assert_eq!(set(&mut variables, &format!("@v1 = '{long}'")), None);
    assert_eq!(set(&mut variables, &format!("@v2 = '{long}'")), Some(1235));
    assert_eq!(set(&mut variables, &format!("@v1 = 1, @v2 = '{long}'")), None);
}

#[test]
fn tidb_gets_the_settings_of_evaluation_but_none_of_parsing() {
    let mut variables = Variables::new(Collation::DEFAULT);
    let assignments = "NAMES binary, time_zone = '-3:30', sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES', \
        group_concat_max_len = 9";
    assert_eq!(set(&mut variables, assignments), None);
    assert_eq!(
        variables.for_source(),
        "SET time_zone = '-03:30', sql_mode = 'ONLY_FULL_GROUP_BY', \
         collation_connection = 'utf8mb4_bin', group_concat_max_len = 9"
    );
}
