//! Finds the commas of `FROM (a, b)`, for which sqlparser has no grammar.

use std::collections::HashSet;

use super::tokens::Tokens;

/// Where a token stands within its parentheses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    SelectList,
    From,
    NestedTables,
    Other,
}

/// Returns the indexes of the commas between tables in parentheses.
pub(super) fn nested_commas(tokens: &Tokens) -> HashSet<usize> {
    let mut commas = HashSet::new();
    let mut enclosing = Vec::new();
    let mut place = Place::Other;
    let mut expects_table = false;
    for at in 0..tokens.list.len() {
        // In `USE INDEX FOR JOIN` and `FOR ORDER BY`, these words begin no clause.
        if at > 0 && tokens.is(at - 1, "for") && tokens.is_any(at, "join group order") {
            continue;
        }
        match tokens.spelling(at).to_ascii_lowercase().as_str() {
            "(" => {
                enclosing.push(place);
                place = if expects_table { Place::NestedTables } else { Place::Other };
            }
            ")" => place = enclosing.pop().unwrap_or(Place::Other),
            "," if place == Place::NestedTables => commas.extend([at]),
            "select" => place = Place::SelectList,
            "from" if place == Place::SelectList => place = Place::From,
            "with" | "where" | "group" | "having" | "order" | "limit" | "union" => {
                place = Place::Other
            }
            _ => {}
        }
        expects_table = matches!(place, Place::From | Place::NestedTables)
            && tokens.is_any(at, "from join straight_join , (");
    }
    commas
}
