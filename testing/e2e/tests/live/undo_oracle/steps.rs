//! Reads the text of an undo's scenario. docs/design/tests.md describes its lines.

use anyhow::{Context as _, Result, bail};

use super::model::{Author, Flags, Value, Write, parse_value};

#[derive(Clone, Debug)]
pub(crate) enum Step {
    Create {
        table: String,
        body: String,
    },
    Alter {
        table: String,
        clause: String,
    },
    Transaction {
        author: Author,
        statements: Vec<Statement>,
    },
    Undo(Run),
    /// The last line of the undo before it.
    Expect(String),
}

pub(crate) fn parse(text: &str) -> Result<Vec<Step>> {
    let mut steps = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let context = || format!("in the line {line:?}");
        match (line.strip_prefix("  "), steps.last_mut()) {
            (Some(statement), Some(Step::Transaction { statements, .. })) => {
                statements.push(Statement::parse(statement).with_context(context)?);
            }
            _ => steps.push(parse_step(line).with_context(context)?),
        }
    }
    Ok(steps)
}

fn parse_step(line: &str) -> Result<Step> {
    let (verb, rest) = first_word(line);
    let (table, sql) = first_word(rest);
    let transaction = |author| Step::Transaction { author, statements: Vec::new() };
    Ok(match verb {
        "create" => Step::Create { table: table.to_owned(), body: sql.to_owned() },
        "alter" => Step::Alter { table: table.to_owned(), clause: sql.to_owned() },
        "write" => transaction(Author::Application),
        "mistake" => transaction(Author::Mistake),
        "race" => transaction(Author::Racer),
        "undo" => Step::Undo(Run::parse(rest)?),
        "expect" => Step::Expect(rest.to_owned()),
        _ => bail!("{verb:?} is no step"),
    })
}

#[derive(Clone, Debug)]
pub(crate) struct Statement {
    pub(crate) table: String,
    pub(crate) write: Write,
}

impl Statement {
    pub(crate) fn parse(line: &str) -> Result<Self> {
        let (verb, rest) = first_word(line);
        let (table, rest) = first_word(rest);
        let write = match verb {
            "insert" => Write::Insert(rest.split(", ").map(parse_value).collect()),
            "replace" => Write::Replace(rest.split(", ").map(parse_value).collect()),
            "delete" => Write::Delete { first: parse_value(rest) },
            "update" => {
                let (first, list) = rest.split_once(" set ").context("`set` is missing")?;
                let assignments = list.split(", ").map(assignment).collect::<Result<_>>()?;
                Write::Update { first: parse_value(first), assignments }
            }
            _ => bail!("{verb:?} is no statement"),
        };
        Ok(Statement { table: table.to_owned(), write })
    }
}

fn assignment(text: &str) -> Result<(String, Value)> {
    let (column, value) = text.split_once(" = ").context("`=` is missing")?;
    Ok((column.to_owned(), parse_value(value)))
}

/// A run of `reparo undo`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Run {
    pub(crate) flags: Flags,
    pub(crate) batch: Option<usize>,
    /// Kill it when it has changed so many rows. Then run the same command again.
    pub(crate) kill_after: Option<usize>,
    /// After the kill, take it back instead.
    pub(crate) is_abandoned: bool,
    /// The flags that reparo gets as they are written.
    pub(crate) arguments: Vec<String>,
}

impl Run {
    pub(crate) fn parse(words: &str) -> Result<Self> {
        let mut run = Run::default();
        for word in words.split_whitespace() {
            match word.split_once('=').unwrap_or((word, "")) {
                ("-by-column", "") => run.flags.by_column = true,
                ("-leave-conflicts", "") => run.flags.leave_conflicts = true,
                ("-with-dependents", "") => run.flags.with_dependents = true,
                ("-overwrite", "") => run.flags.overwrite = true,
                ("-batch", rows) => run.batch = Some(rows.parse()?),
                ("script", "") => run.flags.into = false,
                ("into", "") => run.flags.into = true,
                ("of-undo", "") => run.flags.of_undo = true,
                ("kill", rows) => run.kill_after = Some(rows.parse()?),
                ("abandon", "") => run.is_abandoned = true,
                _ => bail!("an undo has no {word:?}"),
            }
            if word.starts_with('-') {
                run.arguments.push(word.to_owned());
            }
        }
        Ok(run)
    }
}

fn first_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}
