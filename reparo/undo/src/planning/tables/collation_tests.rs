//! MySQL judges which keys are equal, for each character of each collation that TiDB has.

use std::collections::HashMap;

use binlog_catalog::{Column, Value};
use binlog_net_changes::equal_values::Equality;
use binlog_testkit::Mysql;

use super::tests::collated;

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn characters_are_equal_keys_if_and_only_if_they_have_equal_weights() {
    let server = Mysql::start().unwrap();
    for (collation, last) in [
        ("utf8mb4_general_ci", 0x1_00ff),
        ("utf8mb4_unicode_ci", 0x1_00ff),
        ("utf8mb4_0900_ai_ci", 0x1_ffff),
        ("gbk_chinese_ci", 0xffff),
        ("gb18030_chinese_ci", 0x1_0fff),
    ] {
        let (charset, _) = collation.split_once('_').unwrap();
        let query = format!(
            "SET cte_max_recursion_depth = {last} + 1;
             WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < {last}),
             c AS (SELECT i, CONVERT(CHAR(i USING utf32) USING {charset}) AS t FROM n
                   WHERE i NOT BETWEEN 0xD800 AND 0xDFFF)
             SELECT HEX(WEIGHT_STRING(t COLLATE {collation})), i FROM c WHERE HEX(t) <> '3F'"
        );
        let answer = server.sql(&query).unwrap();
        let column = Column { ty: collated(collation), ..Column::default() };
        let equality = Equality::of_index(&column, None);
        let mut keys = HashMap::new();
        let mut weights = HashMap::new();
        for (weight, code) in answer.lines().map(|line| line.split_once('\t').unwrap()) {
            let character = char::from_u32(code.parse().unwrap()).unwrap();
            // The dot keeps a space from being padding.
            let text = Value::Text(format!("{character}.").into());
            let mut key = Vec::new();
            equality.put(&mut key, &column.ty, Some(&text));
            let first_with_weight = *weights.entry(weight).or_insert(character);
            let first_with_key = *keys.entry(key).or_insert(character);
            assert_eq!(first_with_key, first_with_weight, "{collation}: {character:?}");
        }
        assert!(keys.len() > 20_000, "{collation}");
    }
}
