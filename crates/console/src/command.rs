//! A command of reparo that a page runs, and shows for a shell.

use std::fmt;

use anyhow::bail;
use binlog_catalog::Event;
use binlog_cli::{shell_word, without_password};
use binlog_reparo::{Activity, Flags, Summary, Task, UndoOptions, UndoPlan};
use binlog_types::Ts;

use crate::console::Console;
use crate::scope::Scope;

#[derive(Clone, Debug)]
pub(crate) struct Command {
    /// What the page shows, without the program's name.
    words: Vec<String>,
    /// The flags that the scope does not have.
    flags: Box<Flags>,
    scope: Scope,
    /// The value of `-mask`. Only the shown command has it: the console masks values for its whole process.
    masks: String,
    now: Ts,
}

impl Command {
    /// The command `name` for the source of the console, and for what `scope` selects.
    pub(crate) fn new(console: &Console, name: &str, scope: &Scope) -> Self {
        let (settings, now) = (&console.settings, console.now());
        let scope = scope.with_exact_times(now);
        Command {
            words: [&[name.to_owned()], &settings.arguments[..], &scope.arguments()].concat(),
            flags: Box::new(settings.flags.clone()),
            scope,
            masks: settings.log.mask.join(","),
            now,
        }
    }

    /// Adds words to the command that the page shows.
    pub(crate) fn with(mut self, words: &[&str]) -> Self {
        self.words.extend(words.iter().map(|word| (*word).to_owned()));
        self
    }

    /// Sets the length of the intervals of `reparo activity`, and how many tables and transactions it names.
    pub(crate) fn by(mut self, interval: &str, top: i64) -> Self {
        (self.flags.by, self.flags.top) = (interval.to_owned(), top);
        self.with(&["-by", interval, "-top", &top.to_string()])
    }

    async fn task(&self, command: binlog_reparo::Command) -> anyhow::Result<Task> {
        let (flags, now) = (self.scope.flags((*self.flags).clone())?, self.now);
        // This looks into the directory or the bucket of the source.
        Ok(tokio::task::spawn_blocking(move || Task::from_flags(command, flags, &|_| None, now)).await??)
    }

    /// Runs `reparo activity`.
    pub(crate) async fn activity(&self) -> anyhow::Result<Activity> {
        let Task::Activity(settings) = self.task(binlog_reparo::Command::Activity).await? else {
            bail!("`{self}` counts no changes")
        };
        Ok(binlog_reparo::activity(&settings, std::future::pending()).await?)
    }

    /// Runs `reparo look`, and calls `each` for the events until it returns false.
    pub(crate) async fn look(&self, each: impl FnMut(&Event) -> bool) -> anyhow::Result<Summary> {
        let Task::Look(settings) = self.task(binlog_reparo::Command::Look).await? else {
            bail!("`{self}` shows no changes")
        };
        Ok(binlog_reparo::find_changes(&settings, std::future::pending(), each).await?)
    }

    /// Plans `reparo undo`.
    pub(crate) async fn plan_undo(&self) -> anyhow::Result<UndoPlan> {
        let Task::Undo(settings) = self.task(binlog_reparo::Command::Undo).await? else {
            bail!("`{self}` is no undo")
        };
        let mut options = UndoOptions::default();
        (options.by_column, options.with_dependents) =
            (self.scope.by_column == Some(true), self.scope.with_dependents);
        Ok(binlog_reparo::plan_undo_with(&settings, options, std::future::pending()).await?)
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
