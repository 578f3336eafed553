//! Formats text for a terminal.

use std::fmt::Display;

/// The width of wrapped text, in characters.
pub const TEXT_WIDTH: usize = 100;
/// The indentation of continuation lines. No other line has exactly this one, so the wrapping is reversible.
const CONTINUATION: &str = "      ";
/// Users paste these commands, so each stays on one line.
const COMMANDS: [&str; 6] =
    ["reparo rescue -", "reparo undo -", "reparo look -", "SELECT ", "DELETE c ", "ALTER TABLE `"];

/// A number with a noun: `1 pump`, `2 pumps`.
pub fn counted<N: Display + PartialEq + From<u8>>(number: N, noun: &str) -> String {
    counted_as(number, noun, &format!("{noun}s"))
}

/// A number with the words that agree with it: `1 row has`, `2 rows have`.
pub fn counted_as<N: Display + PartialEq + From<u8>>(number: N, one: &str, many: &str) -> String {
    format!("{number} {}", if number == N::from(1) { one } else { many })
}

/// Truncates `text` to at most `width` characters, marking the truncation with an ellipsis.
pub fn truncated(text: &str, width: usize) -> String {
    match text.chars().nth(width) {
        Some(_) => text.chars().take(width.saturating_sub(1)).chain(['…']).collect(),
        None => text.to_owned(),
    }
}

/// The total number of lines in these texts after they are [`wrapped`].
pub fn height<'a>(texts: impl IntoIterator<Item = &'a String>) -> usize {
    texts.into_iter().map(|text| wrapped(text).lines().count()).sum()
}

/// Wraps each line at [`TEXT_WIDTH`]. A command at the end of a long line gets a line of its own.
pub fn wrapped(text: &str) -> String {
    Vec::from_iter(text.lines().map(wrapped_line)).join("\n")
}

fn wrapped_line(line: &str) -> String {
    let mut rest = line.trim_start();
    let mut out = line[..line.len() - rest.len()].to_owned();
    let mut room = TEXT_WIDTH.saturating_sub(out.len());
    while let Some((limit, _)) = rest.char_indices().nth(room) {
        let starts_a_word = |at: &usize| *at == 0 || rest[..*at].ends_with(' ');
        let commands = COMMANDS.iter().filter_map(|start| rest.find(start));
        let space = match commands.filter(starts_a_word).min() {
            Some(0) => None,
            Some(at) if at <= limit => Some(at - 1),
            _ => rest[..limit].rfind(' ').or_else(|| rest.find(' ')),
        };
        let Some(space) = space else { break };
        out.extend([&rest[..space], "\n", CONTINUATION]);
        rest = &rest[space + 1..];
        room = TEXT_WIDTH - CONTINUATION.len();
    }
    out + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prose_fits_the_width_and_commands_stay_whole() {
        let command = format!("reparo rescue -also {}", "a b ".repeat(40));
        for words in 0..80 {
            let prose = format!("  {}run:", "Wörter ".repeat(words));
            let text = format!("{prose}\n{prose} {command}\n    {command}");
            let result = wrapped(&text);
            let long = result.lines().filter(|line| line.chars().count() > TEXT_WIDTH);
            assert_eq!(Vec::from_iter(long.map(str::trim_start)), [&command; 2]);
            assert_eq!(result.replace(&format!("\n{CONTINUATION}"), " "), text);
        }
    }

    #[test]
    fn only_one_is_singular() {
        assert_eq!([0, 1, 2].map(|count| counted(count, "row")), ["0 rows", "1 row", "2 rows"]);
        assert_eq!([1, 11].map(|count| counted_as(count, "is", "are")), ["1 is", "11 are"]);
    }

    #[test]
    fn only_longer_text_is_truncated() {
        assert_eq!(["äbc", "äbcd"].map(|text| truncated(text, 3)), ["äbc", "äb…"]);
    }
}
