//! The ways in which a statement can write a name. TiDB ignores the case of all letters.

use rand::RngExt as _;
use rand::rngs::StdRng;

use super::table::{Name, quoted};

/// Writes some letters as capitals.
pub(super) fn in_any_case(random: &mut StdRng, name: &str) -> String {
    let spell = |letter: char| match Vec::from_iter(letter.to_uppercase())[..] {
        [capital] if random.random_bool(0.5) => capital,
        _ => letter,
    };
    name.chars().map(spell).collect()
}

/// Writes a column of `table`, perhaps with that table and its database.
pub(super) fn column_of(random: &mut StdRng, table: &Name, column: &str) -> String {
    let column = quoted(&in_any_case(random, column));
    match random.random_range(0..4) {
        0 => format!("{}.{column}", table.sql()),
        1 => format!("{}.{column}", quoted(&table.table)),
        _ => column,
    }
}
