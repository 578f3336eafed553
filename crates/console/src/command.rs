//! A command of reparo that a page runs and shows. Both come from the same words, so they cannot differ.

use std::ffi::OsString;
use std::fmt;

use anyhow::{anyhow, bail};
use binlog_catalog::Event;
use binlog_cli::{EarlyExit, shell_word, without_password};
use binlog_reparo::{Activity, Summary, Task, UndoPlan};
use binlog_types::Ts;

use crate::console::Console;
use crate::scope::Scope;

/// The command line of reparo, without the program's name.
#[derive(Clone, Debug)]
pub(crate) struct Command {
    words: Vec<String>,
    /// The value of `-mask`. Only the shown command has it: the console masks values for its whole process.
    masks: String,
    now: Ts,
}

impl Command {
    /// The command `name` for the source of the console, and for what `scope` selects.
    pub(crate) fn new(console: &Console, name: &str, scope: &Scope) -> Self {
        let now = console.now();
        Command {
            words: [&[name.to_owned()], &console.settings.arguments[..], &scope.arguments(now)].concat(),
            masks: console.settings.log.mask.join(","),
            now,
        }
    }

    /// Adds words.
    pub(crate) fn with(mut self, words: &[&str]) -> Self {
        self.words.extend(words.iter().map(|word| (*word).to_owned()));
        self
    }

    async fn task(&self) -> anyhow::Result<Task> {
        let (command, flags) = binlog_reparo::Command::split(self.words.iter().map(OsString::from));
        let now = self.now;
        // This looks into the directory or the bucket of the source.
        match tokio::task::spawn_blocking(move || Task::load(command, flags, |_| None, now)).await? {
            Ok((task, _)) => Ok(task),
            Err(
                EarlyExit::Fatal { error: text, .. }
                | EarlyExit::Usage(text)
                | EarlyExit::Help(text)
                | EarlyExit::Print(text),
            ) => Err(anyhow!(text)),
        }
    }

    /// Runs `reparo activity`.
    pub(crate) async fn activity(&self) -> anyhow::Result<Activity> {
        let Task::Activity(settings) = self.task().await? else { bail!("`{self}` counts no changes") };
        Ok(Box::pin(binlog_reparo::activity(&settings, std::future::pending())).await?)
    }

    /// Runs `reparo look`, and calls `each` for the events until it returns false.
    pub(crate) async fn look(&self, each: impl FnMut(&Event) -> bool) -> anyhow::Result<Summary> {
        let Task::Look(settings) = self.task().await? else { bail!("`{self}` shows no changes") };
        Ok(Box::pin(binlog_reparo::find_changes(&settings, std::future::pending(), each)).await?)
    }

    /// Plans `reparo undo`.
    pub(crate) async fn plan_undo(&self) -> anyhow::Result<UndoPlan> {
        let Task::Undo(settings) = self.task().await? else { bail!("`{self}` is no undo") };
        Ok(Box::pin(binlog_reparo::plan_undo(&settings, std::future::pending())).await?)
    }
}

/// Writes the command for a shell.
impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("reparo")?;
        let mut is_source = false;
        for word in &self.words {
            write!(f, " {}", shell_word(&if is_source { without_password(word) } else { word.clone() }))?;
            is_source = word.starts_with("-from") || word == "-pd-urls";
        }
        if !self.masks.is_empty() {
            write!(f, " -mask {}", shell_word(&self.masks))?;
        }
        Ok(())
    }
}
