//! The values of `sql_mode`.

use crate::error::{SqlError, SqlResult};

/// The modes that the MySQL port has, and their bits.
const MODES: [(&str, u8); 19] = [
    ("REAL_AS_FLOAT", 0),
    ("PIPES_AS_CONCAT", 1),
    ("ANSI_QUOTES", 2),
    ("IGNORE_SPACE", 3),
    ("ONLY_FULL_GROUP_BY", 5),
    ("NO_UNSIGNED_SUBTRACTION", 6),
    ("NO_DIR_IN_CREATE", 7),
    ("ANSI", 18),
    ("NO_AUTO_VALUE_ON_ZERO", 19),
    ("NO_BACKSLASH_ESCAPES", 20),
    ("STRICT_TRANS_TABLES", 21),
    ("STRICT_ALL_TABLES", 22),
    ("NO_ZERO_IN_DATE", 23),
    ("NO_ZERO_DATE", 24),
    ("ALLOW_INVALID_DATES", 25),
    ("ERROR_FOR_DIVISION_BY_ZERO", 26),
    ("TRADITIONAL", 27),
    ("HIGH_NOT_PRECEDENCE", 29),
    ("NO_ENGINE_SUBSTITUTION", 30),
];
/// These would change results, and the MySQL port lacks them.
const UNSUPPORTED: [(&str, u8); 2] =
    [("PAD_CHAR_TO_FULL_LENGTH", 31), ("TIME_TRUNCATE_FRACTIONAL", 32)];
/// The modes that include others.
const COMBINATIONS: [(&str, &str); 2] = [
    ("ANSI", "REAL_AS_FLOAT,PIPES_AS_CONCAT,ANSI_QUOTES,IGNORE_SPACE,ONLY_FULL_GROUP_BY"),
    (
        "TRADITIONAL",
        "STRICT_TRANS_TABLES,STRICT_ALL_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE,\
         ERROR_FOR_DIVISION_BY_ZERO,NO_ENGINE_SUBSTITUTION",
    ),
];
/// The modes that change how a parsed query is evaluated. The others concern writes or the parser.
pub(super) const OF_EVALUATION: [&str; 5] = [
    "ONLY_FULL_GROUP_BY",
    "NO_UNSIGNED_SUBTRACTION",
    "NO_ZERO_IN_DATE",
    "NO_ZERO_DATE",
    "ALLOW_INVALID_DATES",
];

/// Returns the bits of a list of modes, or `None` if MySQL 8.0 lacks one.
pub(super) fn parse(list: &str) -> Option<u64> {
    list.trim_end().split(',').filter(|name| !name.is_empty()).try_fold(0, |bits, name| {
        let mut modes = MODES.iter().chain(&UNSUPPORTED);
        let (_, bit) = modes.find(|(known, _)| known.eq_ignore_ascii_case(name))?;
        Some(bits | 1 << bit)
    })
}

/// Returns the value of the variable. Fails if the MySQL port lacks a mode.
pub(super) fn print(mut bits: u64) -> SqlResult<String> {
    for (name, included) in COMBINATIONS {
        if parse(name).is_some_and(|bit| bits & bit != 0) {
            bits |= parse(included).unwrap_or_default();
        }
    }
    let name_if_set = |&(name, bit): &(&'static str, u8)| (bits >> bit & 1 == 1).then_some(name);
    let names: Vec<&str> = MODES.iter().filter_map(name_if_set).collect();
    if names.len() < bits.count_ones() as usize {
        let name = UNSUPPORTED.iter().find_map(name_if_set).unwrap_or("unknown bits");
        return Err(SqlError::unsupported(format!("{name} in sql_mode")));
    }
    Ok(names.join(","))
}
