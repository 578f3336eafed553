//! Types the commands of the manual as a reader does: with the names that the packages install, and
//! other addresses.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::{Process, free_port};
use tempfile::TempDir;

use crate::program;

const PROGRAMS: [&str; 6] = ["pump", "drainer", "arbiter", "reparo", "binlogctl", "binlog-tools"];
/// The folders of the manual in `docs/`.
const CHAPTERS: [&str; 6] = ["start", "recover", "replicate", "operate", "migrate", "reference"];
const PATIENCE: Duration = Duration::from_secs(120);

/// Makes a directory like `/usr/bin` after the installation of a package.
pub fn installed_programs() -> Result<TempDir> {
    let folder = tempfile::tempdir()?;
    for name in PROGRAMS {
        std::os::unix::fs::symlink(program("tools"), folder.path().join(name))?;
    }
    Ok(folder)
}

/// The calls of our programs in the README and the guides, and a directory in which they run.
#[derive(Debug)]
pub struct Manual {
    /// The page and the text of each command that has not run yet, in order.
    pub commands: Vec<(String, String)>,
    replacements: Vec<(String, String)>,
    programs: TempDir,
    directory: TempDir,
}

impl Manual {
    /// Reads all pages.
    pub fn read() -> Result<Self> {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let mut commands = Vec::new();
        let mut pages = vec![root.join("README.md")];
        for chapter in CHAPTERS {
            for entry in root.join("docs").join(chapter).read_dir()? {
                pages.push(entry?.path());
            }
        }
        for page in pages {
            let name = page.file_stem().unwrap_or_default().display().to_string();
            commands.extend(
                commands_of(&fs::read_to_string(page)?)
                    .into_iter()
                    .map(|text| (name.clone(), text)),
            );
        }
        let replacements = ["/data", "/backup", "/etc", "/var"]
            .map(|path| (format!(" {path}"), format!(" .{path}")))
            .into();
        Ok(Manual {
            commands,
            replacements,
            programs: installed_programs()?,
            directory: tempfile::tempdir()?,
        })
    }

    /// Types `new` in place of `old` from now on. Later replacements are made first.
    pub fn replace(&mut self, old: &str, new: impl ToString) {
        self.replacements.retain(|(earlier, _)| earlier != old);
        self.replacements.insert(0, (old.to_owned(), new.to_string()));
    }

    /// The place of a file that the commands name.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Writes a file for the commands.
    pub fn write(&self, name: &str, text: &str) -> Result<()> {
        fs::create_dir_all(self.path(name).with_file_name(""))?;
        Ok(fs::write(self.path(name), text)?)
    }

    /// Starts the next command of `page` that contains `part`, and waits until it prints `ready`.
    pub fn start(&mut self, page: &str, part: &str, ready: &str) -> Result<Process> {
        let at = self.commands.iter().position(|(name, text)| name == page && text.contains(part));
        let (_, text) = self
            .commands
            .remove(at.with_context(|| format!("{page} has no further command with {part:?}"))?);
        let text = self.replacements.iter().fold(text, |text, (old, new)| text.replace(old, new));
        ensure!(!text.contains("10.0.0."), "this command would reach another machine: {text}");
        let path = format!("{}:{}", self.programs.path().display(), std::env::var("PATH")?);
        let addr = format!("127.0.0.1:{}", free_port());
        let script = format!("cd \"$0\" && exec {text}");
        let environment =
            [("PATH", &*path), ("PUMP_ADDR", &addr), ("BINLOG_SERVER_ADDR", &addr), ("TZ", "UTC")];
        let args = ["-o", "pipefail", "-c", &script, &self.path("").display().to_string()];
        let mut process = Process::start_with_env("bash", args, &environment)?;
        process.wait_for_output(ready, PATIENCE).context(text)?;
        Ok(process)
    }

    /// Like [`Manual::start`], for a command that must end with success. Returns its output.
    pub fn run(&mut self, page: &str, part: &str, expected: &str) -> Result<String> {
        let mut process = self.start(page, part, "")?;
        let status = process.wait(PATIENCE)?;
        let output = process.output();
        ensure!(
            status.success() && output.contains(expected),
            "{page}, {part}: {status}, expected {expected:?}:\n{output}"
        );
        Ok(output)
    }
}

fn commands_of(page: &str) -> Vec<String> {
    let page = page.replace("\\\n", " ");
    let lines = page.split("```").skip(1).step_by(2).flat_map(|block| {
        block.lines().map(str::trim).filter_map(|line| {
            line.strip_prefix("$ ")
                .or(line.strip_prefix("# "))
                .or(block.starts_with("sh\n").then_some(line))
        })
    });
    let is_ours = |line: &&str| {
        line.split(' ').next().is_some_and(|name| name == "tools" || PROGRAMS.contains(&name))
    };
    lines.filter(is_ours).map(str::to_owned).collect()
}
