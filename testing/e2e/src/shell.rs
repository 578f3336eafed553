//! Pastes the commands that our programs print into a shell.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;

use crate::manual::installed_programs;

/// A shell in an empty directory, with our programs in its path.
#[derive(Debug)]
pub struct Shell {
    programs: TempDir,
    directory: TempDir,
}

impl Shell {
    /// Makes the directory.
    pub fn new() -> Result<Self> {
        Ok(Shell { programs: installed_programs()?, directory: tempfile::tempdir()? })
    }

    /// The place of a file that the commands name.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Runs a command that must end with the exit code `code`. Returns all that it prints.
    pub fn run(&self, command: &str, code: i32) -> Result<String> {
        let (found, text) = self.try_run(command)?;
        ensure!(found == Some(code), "{command}\nended with {found:?}, not {code}:\n{text}");
        Ok(text)
    }

    /// Runs a command. Returns its exit code, and all that it prints.
    pub fn try_run(&self, command: &str) -> Result<(Option<i32>, String)> {
        let path = format!("{}:{}", self.programs.path().display(), std::env::var("PATH")?);
        let mut shell = Command::new("sh");
        shell.args(["-c", command]).current_dir(&self.directory).env("PATH", path);
        let output = shell.output()?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        Ok((output.status.code(), text))
    }
}

/// Returns the first command of `output` that starts with `beginning` and contains `part`. It ends
/// with its line, or with the backtick or quote that it stands in.
pub fn printed_command<'a>(output: &'a str, beginning: &str, part: &str) -> Result<&'a str> {
    let mut commands = output.match_indices(beginning).filter_map(|(start, _)| {
        let quote = output[..start].chars().next_back().filter(|c| matches!(c, '`' | '"'));
        output[start..].split(quote.unwrap_or('\n')).next()
    });
    let command = commands.find(|command| command.contains(part));
    command.with_context(|| format!("no {beginning} with {part} in:\n{output}"))
}

/// Joins the lines that reparo has wrapped.
pub fn unwrapped(output: &str) -> String {
    let mut text = String::new();
    for line in output.split_inclusive('\n') {
        match line.strip_prefix("      ").filter(|rest| !rest.starts_with(' ')) {
            Some(rest) if text.pop().is_some() => text.extend([" ", rest]),
            _ => text += line,
        }
    }
    text
}
