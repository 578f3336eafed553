//! Each column type of TiDB 8.5, with values at its edges.

use binlog_testkit::TidbVersion;

/// The type of a column, and three different values of it.
pub(crate) type Type = (&'static str, [&'static str; 3]);

/// The types that a version of TiDB has.
pub(crate) fn types_of(version: TidbVersion) -> Vec<Type> {
    let vectors = VECTORS.into_iter().filter(|_| version >= TidbVersion(8, 4));
    TYPES.into_iter().chain(vectors).collect()
}

const VECTORS: [Type; 2] = [
    ("VECTOR(3)", ["'[1,2,3]'", "'[-1e-30,3.4e38,16777217]'", "'[1,2,3.0000002]'"]),
    ("VECTOR", ["'[]'", "'[0.1]'", "CONCAT('[', REPEAT('0.12345678,', 1999), '1]')"]),
];

/// A JSON value is a scalar, an array of up to four, or an object that begins with one. Neighbours
/// often differ only in the types inside them.
const TYPES: [Type; 37] = [
    ("TINYINT", ["-128", "127", "0"]),
    ("SMALLINT UNSIGNED ZEROFILL", ["65535", "7", "0"]),
    ("MEDIUMINT", ["-8388608", "8388607", "0"]),
    ("INT UNSIGNED", ["4294967295", "2147483648", "0"]),
    ("BIGINT", ["-9223372036854775808", "9223372036854775807", "0"]),
    ("BIGINT UNSIGNED", ["18446744073709551615", "9223372036854775807", "1"]),
    (
        "DECIMAL(65,30)",
        ["-0.000000000000000000000000000001", "99999999999999999999999999999999999.5", "0"],
    ),
    ("FLOAT", ["0.1", "-3.4e38", "1e-3"]),
    ("DOUBLE", ["0.1", "-1.7976931348623157e308", "5e-324"]),
    ("BIT(1)", ["0", "1", "NULL"]),
    ("BIT(64)", ["0xFFFFFFFFFFFFFFFF", "0x31", "0"]),
    ("YEAR", ["0", "1901", "2155"]),
    ("DATE", ["'0000-00-00'", "'1000-01-01'", "'9999-12-31'"]),
    ("DATETIME(3)", ["'0000-00-00'", "'2026-01-02 03:04:05.678'", "'2026-01-02'"]),
    ("TIMESTAMP(6) NULL", ["'0000-00-00'", "'2038-01-19 03:14:07.999999'", "'2026-01-02'"]),
    ("TIME(2)", ["'-838:59:59'", "'-00:00:00.01'", "'1:02:03'"]),
    ("ENUM('2','1','x')", ["'1'", "'2'", "'x'"]),
    ("SET('4','1','x')", ["'1'", "''", "'4,x'"]),
    ("VARCHAR(9) COLLATE utf8mb4_general_ci", ["'a'", "'A '", "'*/;\\'\\\\😀'"]),
    ("CHAR(9) CHARACTER SET gbk", ["'中文'", "''", "'N'"]),
    ("TINYTEXT CHARACTER SET ascii", ["'\\0'", "''", "' '"]),
    ("TEXT CHARACTER SET latin1", ["'é'", "''", "'a\\nb'"]),
    ("MEDIUMTEXT CHARACTER SET utf8", ["'中'", "'NULL'", "REPEAT('é', 33000)"]),
    ("LONGTEXT", ["'\\Z'", "'\\r'", "'😀'"]),
    ("BINARY(3)", ["0xFF", "''", "'12'"]),
    ("VARBINARY(3)", ["0x00", "0x0000", "0x5C27"]),
    ("TINYBLOB", ["0x20", "''", "0xC3"]),
    ("BLOB", ["0x00FF", "''", "0x31"]),
    ("MEDIUMBLOB", ["0x00", "''", "REPEAT(0xFF, 66000)"]),
    ("LONGBLOB", ["0x1A", "''", "0xF09F98"]),
    ("JSON", ["'null'", r#"'{"a": [1, 1.5]}'"#, r#"'"x"'"#]),
    ("JSON", ["'2.0'", "'2'", "JSON_ARRAY(CAST(2 AS UNSIGNED), 2.50, CAST(3 AS DECIMAL))"]),
    ("JSON", [r#"'{"w": [0.0, 1e20]}'"#, r#"'{"w": [-0.0, 1e20]}'"#, r#"'{"w": [0, 1e20]}'"#]),
    (
        "JSON",
        [
            "'[86593400423993740, 18446744073709551615]'",
            "JSON_ARRAY(86593400423993740e0, 18446744073709551615)",
            "JSON_ARRAY(123456789.12345679e0, 1e21, -9223372036854775808)",
        ],
    ),
    (
        "JSON",
        [
            r#"JSON_OBJECT('*/"', CAST('2026-01-02' AS DATE))"#,
            "JSON_ARRAY(0xFF, CAST('-1:02' AS TIME), TIMESTAMP '2026-01-02 03:04:05.6')",
            r#"'["2026-01-02", "base64:type253:/w==", "01:02:00.000000"]'"#,
        ],
    ),
    ("JSON", [r#"'{"": [1.0, 1]}'"#, r#"'{"\\n\\\\": [1, 1.0]}'"#, r#"'{"$": 1, "*": 1e-30}'"#]),
    ("JSON", ["JSON_ARRAY(DATE '2026-01-02', 1)", r#"'["2026-01-02", 1.0]'"#, "'true'"]),
];
