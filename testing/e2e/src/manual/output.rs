//! Compares the output that a page shows with what a command has printed.

use std::sync::LazyLock;

use anyhow::{Result, bail};
use regex::Regex;

/// A line of a page that stands for any number of lines.
const OMISSION: &str = "…";

/// What differs between two runs of a command, and the word that replaces it in a comparison.
const VARYING: [(&str, &str); 8] = [
    (r"\d{4}[-/]\d\d[-/]\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z| ?[+-]\d\d:?\d\d)", "TIME"),
    (r"\b\d{18}\b", "TSO"),
    (r"\b\d+\.\d+ s\b|\b(seconds|\w+_ms)=\d+", "DURATION"),
    (r"\b\d+ per second", "RATE"),
    (r"127\.0\.0\.1:\d+", "ADDRESS"),
    (r"token=\w+", "TOKEN"),
    // This includes the fake binlogs, which a pump writes every few seconds.
    (r"\bread [\d.]+ (B|KiB|MiB)\b", "BYTES"),
    // The place of a log message in our code.
    (r"\[\w+\.rs:\d+\]", "PLACE"),
];

static MASKS: LazyLock<Vec<(Regex, &str)>> =
    LazyLock::new(|| VARYING.iter().map(|(pattern, word)| (regex(pattern), *word)).collect());
static COMMIT_TS: LazyLock<Regex> = LazyLock::new(|| regex(r"(?:commit_ts|-txn) (\d{18})\b"));

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the patterns of this file are valid")
}

/// A line, and its form for the comparison.
struct Line<'a> {
    text: &'a str,
    masked: String,
}

impl<'a> Line<'a> {
    fn new(text: &'a str) -> Self {
        let mut masked = text.to_owned();
        for (pattern, word) in MASKS.iter() {
            masked = pattern.replace_all(&masked, *word).into_owned();
        }
        // The width of a column depends on what is masked.
        let words: Vec<&str> = masked.split_whitespace().collect();
        Line { text, masked: words.join(" ") }
    }

    fn commit_timestamps(&self) -> impl Iterator<Item = &'a str> {
        COMMIT_TS.captures_iter(self.text).map(|found| found.extract::<1>().1[0])
    }
}

impl PartialEq for Line<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.masked == other.masked
    }
}

/// Checks that `printed` has the lines of `shown` and no others, except where `shown` has a line
/// `…`. Returns each commit_ts of `shown` with the one that was printed in its place.
///
/// # Errors
/// Names the first line that differs in more than what varies between runs, such as times.
pub fn compare_output<'a>(shown: &'a str, printed: &'a str) -> Result<Vec<(&'a str, &'a str)>> {
    let shown: Vec<Line> = shown.lines().map(Line::new).collect();
    let printed: Vec<Line> = printed.lines().map(Line::new).collect();
    let passages: Vec<&[Line]> = shown.split(|line| line.masked == OMISSION).collect();
    let mut rest = &printed[..];
    let mut timestamps = Vec::new();
    for (index, passage) in passages.iter().enumerate() {
        let start = if index == 0 {
            0
        } else if index + 1 == passages.len() {
            rest.len().saturating_sub(passage.len())
        } else {
            best_start(passage, rest)
        };
        rest = &rest[start..];
        if let Some(line) = passage.get(equal_lines(passage, rest)) {
            bail!("the command does not print this line in its place: {}", line.text);
        }
        for (in_page, in_output) in passage.iter().zip(rest) {
            timestamps.extend(in_page.commit_timestamps().zip(in_output.commit_timestamps()));
        }
        rest = &rest[passage.len()..];
    }
    if let Some(line) = rest.first() {
        bail!("the page lacks this line: {}", line.text);
    }
    Ok(timestamps)
}

/// How many lines at the beginning are equal.
fn equal_lines(passage: &[Line], printed: &[Line]) -> usize {
    passage.iter().zip(printed).take_while(|(left, right)| left == right).count()
}

/// The first place at which `printed` has the most of `passage`.
fn best_start(passage: &[Line], printed: &[Line]) -> usize {
    let missing_lines = |start: &usize| passage.len() - equal_lines(passage, &printed[*start..]);
    (0..printed.len()).min_by_key(missing_lines).unwrap_or(0)
}
