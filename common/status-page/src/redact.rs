//! Redacts row values from `/status` and the drainer's page, which may be accessible without
//! authentication.

use binlog_types::{Doubt, DoubtCause};

/// Precedes the code and the text of a server's error.
const SERVER_ERROR: &str = "error returned from database: ";
/// What precedes a quoted name, such as the account in a GRANT.
const BEFORE_NAME: [&str; 2] = ["column ", " TO "];

/// Truncates a message where a row value may begin: at a server's error text, a statement, or a
/// quote. The end of a value cannot be determined, because servers do not escape values, and do not
/// quote all of them.
pub fn without_values(text: &str) -> String {
    let server_text = text.split_once(SERVER_ERROR).map(|(_, answer)| {
        text.len() - answer.trim_start_matches(|c: char| c.is_ascii_digit()).len()
    });
    let quote = text.match_indices(['\'', '"']).map(|(at, _)| at).find(|at| {
        let before = text.split_at(*at).0;
        before.ends_with([' ', '(']) && !BEFORE_NAME.iter().any(|word| before.ends_with(word))
    });
    match [server_text, text.find("; statement: "), quote].into_iter().flatten().min() {
        Some(end) => format!("{} … (see the log)", text.split_at(end).0.trim_end()),
        None => text.to_owned(),
    }
}

/// Like [`without_values`], for the reason why a table is suspect.
pub fn doubt_without_values(mut doubt: Doubt) -> Doubt {
    // The error of a CREATE VIEW has only names.
    if doubt.cause != DoubtCause::View {
        doubt.reason = without_values(&doubt.reason);
    }
    doubt
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_go_and_names_stay() {
        for (kept, cut) in [
            ("error returned from database: 1526", " (HY000): Table has no partition for value 7"),
            ("timed out", "; statement: DELETE FROM t WHERE id = 7"),
            ("Duplicate entry", " 'O'Brien' for key 'name'"),
            ("the table's value", " \"x\" is no number"),
        ] {
            assert_eq!(without_values(&format!("{kept}{cut}")), format!("{kept} … (see the log)"));
        }
        for text in ["Data truncated for column 's' at row 1", "GRANT DROP ON d.* TO 'a'@'%';"] {
            assert_eq!(without_values(text), text);
        }
    }
}
