//! Types the commands of the manual as a reader does: with the names that the packages install, and
//! other addresses.
//!
//! `example` finds the commands. In a `console` block, the lines under a command are what it
//! prints. [`Manual::follow`] has `output` compare them with a real run.

mod example;
mod output;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use binlog_testkit::{Process, free_port};
use tempfile::TempDir;

pub use self::example::Example;
use self::example::PROGRAMS;
pub use self::output::compare_output;
use crate::program;

/// The folders of the manual in `docs/`.
const CHAPTERS: [&str; 6] = ["start", "recover", "replicate", "operate", "migrate", "reference"];
const PATIENCE: Duration = Duration::from_secs(120);
/// MySQL's client, for servers without passwords.
const MYSQL: &str = "#!/bin/bash\nexec mariadb --no-defaults --protocol=tcp \"${@/#-p/--quick}\"\n";

/// Makes a directory like `/usr/bin` after the installation of a package.
pub fn installed_programs() -> Result<TempDir> {
    let folder = tempfile::tempdir()?;
    for name in PROGRAMS {
        std::os::unix::fs::symlink(program("tools"), folder.path().join(name))?;
    }
    Ok(folder)
}

/// The commands in the README and the guides, and a directory in which they run.
#[derive(Debug)]
pub struct Manual {
    /// The commands that have not run yet, in order.
    examples: Vec<Example>,
    /// Texts of the pages, and what to type in their place.
    replacements: Vec<(String, String)>,
    /// The replacements that are taken back in the output.
    aliases: Vec<(String, String)>,
    programs: TempDir,
    directory: TempDir,
}

impl Manual {
    /// Reads all pages. A page of the reference continues the guide that has its name.
    pub fn read() -> Result<Self> {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let mut pages = vec![root.join("README.md")];
        for chapter in CHAPTERS {
            for entry in root.join("docs").join(chapter).read_dir()? {
                pages.push(entry?.path());
            }
        }
        let mut examples = Vec::new();
        for page in pages {
            let name = page.file_stem().unwrap_or_default().display().to_string();
            examples.extend(Example::all_in(&name, &fs::read_to_string(page)?));
        }
        Self::of(examples)
    }

    /// A manual with only these commands.
    pub fn of(examples: Vec<Example>) -> Result<Self> {
        let programs = installed_programs()?;
        let mysql = programs.path().join("mysql");
        fs::write(&mysql, MYSQL)?;
        fs::set_permissions(&mysql, fs::Permissions::from_mode(0o755))?;
        let mut manual = Manual {
            examples,
            replacements: Vec::new(),
            aliases: Vec::new(),
            programs,
            directory: tempfile::tempdir()?,
        };
        for path in ["/data", "/backup", "/etc", "/var"] {
            manual.alias(&format!(" {path}"), format!(" .{path}"));
        }
        Ok(manual)
    }

    /// The calls of our programs that have not run yet.
    pub fn commands(&self) -> impl Iterator<Item = &Example> {
        self.examples.iter().filter(|example| example.is_ours())
    }

    /// Fails if one of `pages` has a call of our programs that has not run.
    pub fn expect_done(&self, pages: &[&str]) -> Result<()> {
        let left: Vec<_> = self.commands().filter(|left| pages.contains(&&*left.page)).collect();
        ensure!(left.is_empty(), "no test runs {left:#?}");
        Ok(())
    }

    /// Types `new` in place of `old` from now on. Later replacements are made first.
    pub fn replace(&mut self, old: &str, new: impl ToString) {
        self.replacements.retain(|(earlier, _)| earlier != old);
        self.replacements.insert(0, (old.to_owned(), new.to_string()));
    }

    /// Like [`Manual::replace`], and reads `real` as `name` when it compares an output.
    pub fn alias(&mut self, name: &str, real: impl ToString) {
        self.replace(name, real.to_string());
        self.aliases.retain(|(earlier, _)| earlier != name);
        self.aliases.insert(0, (name.to_owned(), real.to_string()));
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

    /// Starts the next call of our programs in `page` that contains `part`, and waits until it
    /// prints `ready`.
    pub fn start(&mut self, page: &str, part: &str, ready: &str) -> Result<Process> {
        let example = self.take(page, part, Example::is_ours)?;
        self.start_example(&example, ready)
    }

    /// Like [`Manual::start`], for a command that must end with success. Returns its output, which
    /// must contain `expected`. The data may differ from those of the page. The call of another
    /// program must begin with `part`.
    pub fn run(&mut self, page: &str, part: &str, expected: &str) -> Result<String> {
        let example =
            self.take(page, part, |one| one.is_ours() || one.command.starts_with(part))?;
        let output = self.paste(&self.typed(&example))?;
        ensure!(output.contains(expected), "{page}, {part}: expected {expected:?}:\n{output}");
        Ok(output)
    }

    /// Runs the next command of `page` that contains `part`. It must end with success, and print
    /// what the page shows. Later commands get the real commit_ts in place of one that is shown.
    pub fn follow(&mut self, page: &str, part: &str) -> Result<String> {
        let example = self.take(page, part, |_| true)?;
        let output = self.paste(&self.typed(&example))?;
        self.compare(&example, &output)?;
        Ok(output)
    }

    /// Like [`Manual::follow`], for a program that goes on running after it has printed `ready`.
    pub fn follow_until(&mut self, page: &str, part: &str, ready: &str) -> Result<Process> {
        let example = self.take(page, part, Example::is_ours)?;
        let process = self.start_example(&example, ready)?;
        let output = process.output();
        show(&example.command, &output);
        self.compare(&example, &output)?;
        Ok(process)
    }

    /// Follows all further commands of `page`.
    pub fn follow_rest(&mut self, page: &str) -> Result<()> {
        while self.examples.iter().any(|example| example.page == page) {
            self.follow(page, "")?;
        }
        Ok(())
    }

    /// Runs a command as it is, such as one that a program has printed. It must end with success.
    /// Returns its output.
    pub fn paste(&self, command: &str) -> Result<String> {
        let mut process = self.shell(command)?;
        let status = process.wait(PATIENCE)?;
        let output = process.output();
        ensure!(status.success(), "{command}\nended with {status}:\n{output}");
        show(command, &output);
        Ok(output)
    }

    fn take(
        &mut self,
        page: &str,
        part: &str,
        suits: impl Fn(&Example) -> bool,
    ) -> Result<Example> {
        let is_next = |next: &Example| next.page == page && next.command.contains(part);
        let at = self.examples.iter().position(|next| is_next(next) && suits(next));
        let at = at.with_context(|| format!("{page} has no further command with {part:?}"))?;
        Ok(self.examples.remove(at))
    }

    fn typed(&self, example: &Example) -> String {
        let command = example.command.clone();
        self.replacements.iter().fold(command, |command, (old, new)| command.replace(old, new))
    }

    fn start_example(&self, example: &Example, ready: &str) -> Result<Process> {
        let command = self.typed(example);
        // Signals must reach the program, not its shell.
        let mut process = self.shell(&format!("exec {command}"))?;
        process.wait_for_output(ready, PATIENCE).context(command)?;
        Ok(process)
    }

    fn shell(&self, command: &str) -> Result<Process> {
        ensure!(!command.contains("10.0.0."), "this would reach another machine: {command}");
        let path = format!("{}:{}", self.programs.path().display(), std::env::var("PATH")?);
        let addr = format!("127.0.0.1:{}", free_port());
        let script = format!("cd \"$0\" && {command}");
        let environment =
            [("PATH", &*path), ("PUMP_ADDR", &addr), ("BINLOG_SERVER_ADDR", &addr), ("TZ", "UTC")];
        let args = ["-o", "pipefail", "-c", &script, &self.path("").display().to_string()];
        Process::start_with_env("bash", args, &environment)
    }

    fn compare(&mut self, example: &Example, output: &str) -> Result<()> {
        let Example { page, command, output: Some(shown) } = example else { return Ok(()) };
        let output = output.replace(&self.path("").display().to_string(), "");
        let output =
            self.aliases.iter().fold(output, |text, (name, real)| text.replace(real, name));
        let timestamps = compare_output(shown, &output).map_err(|difference| {
            anyhow!("{page}.md: {difference}\nThe real output, to paste:\n$ {command}\n{output}")
        })?;
        for (shown, real) in timestamps {
            if shown != real {
                self.alias(shown, real);
            }
        }
        Ok(())
    }
}

#[expect(clippy::print_stdout, reason = "the test harness shows it when the test failed")]
fn show(command: &str, output: &str) {
    println!("$ {command}\n{output}");
}
