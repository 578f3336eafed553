//! The example in the documentation of `crates/catalog/src/sql.rs`.

use binlog_catalog::sql::tokens;

fn main() {
    let texts: Vec<&str> = tokens("DROP TABLE /* all */ `a b`, c;").map(|token| token.text).collect();
    assert_eq!(texts, ["DROP", "TABLE", "`a b`", ",", "c", ";"]);
}
