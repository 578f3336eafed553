//! Removes statements from a failing scenario for as long as it goes on failing.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Result;

use crate::oracle::Oracle;
use crate::scenario::Scenario;
use crate::site::Site;

/// Returns the file with the shortest scenario.
pub(super) fn shrink(site: &mut Site, oracle: &Oracle, seed: u64, text: &str) -> Result<PathBuf> {
    let lines = shortest(text, is_removable, |shorter| {
        let verdict = oracle.judge(site, &[Scenario::parse("shorter", shorter)?])?;
        let fails = !verdict.faults.is_empty();
        if fails {
            eprintln!("seed {seed} still fails with {} lines", shorter.lines().count());
        }
        Ok(fails)
    })?;
    save(seed, &(without_idle_lines(&lines).join("\n") + "\n"))
}

/// Returns the lines that a failure needs. `BINLOG_SHRINK_SECONDS` limits the search.
pub(crate) fn shortest(
    text: &str,
    is_removable: fn(&str) -> bool,
    mut fails: impl FnMut(&str) -> Result<bool>,
) -> Result<Vec<&str>> {
    let seconds = std::env::var("BINLOG_SHRINK_SECONDS").map_or(Ok(600), |text| text.parse())?;
    let deadline = Instant::now() + Duration::from_secs(seconds);
    let removable = |lines: &[&str]| -> Vec<usize> {
        (0..lines.len()).filter(|position| is_removable(lines[*position])).collect()
    };
    let mut lines: Vec<&str> = text.lines().collect();
    let mut size = removable(&lines).len().div_ceil(2);
    while size > 0 && Instant::now() < deadline {
        // From the end, because the statements after the fault are the easiest to remove.
        let mut end = removable(&lines).len();
        while end > 0 && Instant::now() < deadline {
            let start = end.saturating_sub(size);
            let shorter = without(&lines, &removable(&lines)[start..end]);
            if fails(&shorter.join("\n"))? {
                lines = shorter;
            }
            end = start;
        }
        size /= 2;
    }
    Ok(lines)
}

pub(super) fn save(seed: u64, text: &str) -> Result<PathBuf> {
    save_as(&format!("seed-{seed}.sql"), text)
}

/// Writes a scenario into the build directory.
pub(crate) fn save_as(file: &str, text: &str) -> Result<PathBuf> {
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(file);
    std::fs::write(&path, text)?;
    Ok(path)
}

/// Whether a statement may be left out. Without its end, a transaction would hold up a DDL for
/// ever.
fn is_removable(line: &str) -> bool {
    let is_end = line.ends_with("COMMIT") || line.ends_with("ROLLBACK");
    ["-- try:", "-- meanwhile:", "BEGIN", "SET"].iter().any(|start| line.starts_with(start))
        && !is_end
}

fn without<'a>(lines: &[&'a str], positions: &[usize]) -> Vec<&'a str> {
    lines
        .iter()
        .enumerate()
        .filter(|(position, _)| !positions.contains(position))
        .map(|(_, line)| *line)
        .collect()
}

/// Leaves out the ends of transactions that have not begun, and sessions without a statement.
fn without_idle_lines<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    let mut kept = Vec::<&str>::new();
    let mut open = Vec::new();
    let mut session = "";
    for &line in lines {
        if line.starts_with("-- session:") {
            session = line;
            kept.pop_if(|last| last.starts_with("-- session:"));
        } else if line.starts_with("BEGIN") {
            open.push(session);
        } else if line.ends_with("COMMIT") || line.ends_with("ROLLBACK") {
            let Some(position) = open.iter().position(|other| *other == session) else { continue };
            open.remove(position);
        }
        kept.push(line);
    }
    kept
}
