//! Examples of equal and of different values. In `binlog-undo`, a server judges the collations.

use proptest::prelude::*;

use super::*;

fn encoded(ty: &ColumnType, prefix: Option<u32>, value: &Value) -> Vec<u8> {
    let column = Column { ty: ty.clone(), ..Column::default() };
    let mut out = Vec::new();
    Equality::of_index(&column, prefix).put(&mut out, ty, Some(value));
    out
}

fn number(value: Value) -> Vec<u8> {
    encoded(&ColumnType::default(), None, &value)
}

fn text(collation: &str, prefix: Option<u32>, text: impl Into<Vec<u8>>) -> Vec<u8> {
    let ty = ColumnType { collate: collation.into(), ..ColumnType::varchar(20) };
    encoded(&ty, prefix, &Value::Text(text.into().into()))
}

#[test]
fn each_collation_has_its_own_equal_texts() {
    for (collation, original, equal, different) in [
        ("utf8mb4_bin", "a", "a  ", "A"),
        ("latin1_bin", "a", "a ", "a\t"),
        ("utf8mb4_0900_bin", "a", "a", "a "),
        ("utf8_general_ci", "Straße", "STRASÉ ", "Strasse"),
        ("utf8mb4_general_ci", "й😀", "Й😁", "и😀"),
        ("utf8mb4_unicode_ci", "Straße", "STRASSE\u{301} ", "Strase"),
        // Unlike MySQL, TiDB strips only real spaces.
        ("utf8mb4_unicode_ci", "a", "\0a ", "a\u{a0}"),
        ("utf8mb4_0900_ai_ci", "æ", "AE", "æ "),
        ("utf8mb4_0900_ai_ci", "각😀", "\u{1100}\u{1161}\u{11a8}😀", "각😁"),
        ("gbk_chinese_ci", "aé", "Aé ", "ae"),
        ("gb18030_chinese_ci", "é", "É", "e"),
        ("utf8mb4_czech_ci", "a", "a", "A"),
    ] {
        let key = text(collation, None, original);
        assert_eq!(key, text(collation, None, equal), "{collation}: {equal}");
        assert_ne!(key, text(collation, None, different), "{collation}: {different}");
    }
    assert_ne!(text("utf8_general_ci", None, [0xfe]), text("utf8_general_ci", None, [0xff]));
}

#[test]
fn a_prefix_is_cut_before_the_collation_applies() {
    let key = |value: &str| text("utf8mb4_unicode_ci", Some(2), value);
    assert_eq!(key("éax"), key("EAy"));
    assert_eq!(key("a b"), key("a"));
    assert_ne!(key("ßa"), key("ssa"));
    let bytes = |value: &'static str| {
        encoded(&ColumnType::varbinary(9), Some(2), &Value::Bytes(value.into()))
    };
    assert_eq!(bytes("éa"), bytes("éb"));
    assert_ne!(bytes("a"), bytes("a\0"));
}

#[test]
fn numbers_are_equal_in_any_width() {
    let decimal = |text: &str| number(Value::Decimal(text.into()));
    assert_eq!(number(Value::Int(100)), number(Value::UInt(100)));
    assert_eq!(number(Value::Int(100)), decimal("100.00"));
    assert_eq!(number(Value::UInt(u64::MAX)), decimal("18446744073709551615"));
    assert_ne!(number(Value::UInt(u64::MAX)), number(Value::Int(-1)));
    assert_eq!(decimal("1.50"), decimal("1.5000"));
    assert_eq!(decimal("-0.0"), decimal("0"));
    assert_ne!(decimal("100"), decimal("1.00"));
    assert_eq!(number(Value::Double(-0.0)), number(Value::Float(0.0)));
}

proptest! {
    #[test]
    fn integers_sort_by_their_value(a: i64, b: i64, c: u64) {
        let key = number(Value::Int(a));
        prop_assert_eq!(key.cmp(&number(Value::Int(b))), a.cmp(&b));
        prop_assert_eq!(key.cmp(&number(Value::UInt(c))), i128::from(a).cmp(&c.into()));
    }

    #[test]
    fn the_parts_of_a_key_do_not_run_together(a in "[a\\x00]{0,9}", more in "[a\\x00]{1,9}") {
        for collation in ["utf8mb4_bin", "utf8mb4_general_ci"] {
            let longer = text(collation, None, a.clone() + &more);
            prop_assert!(!longer.starts_with(&text(collation, None, a.as_str())));
        }
    }
}
