//! The lines of a scenario: `VERB`, `VERB TABLE` or `VERB TABLE: DETAIL`. docs/design/tests.md
//! lists them.

use anyhow::{Result, bail};

/// Stands for the scenario's database in a statement.
pub(crate) const DATABASE: &str = "$db";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step<'a> {
    /// Starts the drainer. If it runs, it is killed first.
    Start {
        repairs: bool,
    },
    Kill {
        after_ms: u64,
    },
    Check,
    On(&'a str, Action<'a>),
}

/// What happens to one table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action<'a> {
    Source(Change<'a>),
    /// Keeps writing for some seconds, so that copies and repairs meet changes.
    Churn,
    Damage(Damage),
    Add(Object),
    Hold(Hold),
    Unselect,
    Select(Occupant),
    Route(Occupant),
    /// A command of `binlogctl`. The scenario does not wait for it.
    Request(&'a str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change<'a> {
    /// Drops the table first, if it exists.
    Create(&'a str),
    Write(&'a str),
    /// Adds enough rows for several ranges.
    Grow,
    /// Writes values that the destination's own constraints refuse.
    Violate,
    Alter(&'a str),
    Truncate,
    /// Renames the table, writes to it, and renames it back.
    Rename,
    /// A table from outside the filter takes its name, as in an online schema change.
    Replace(&'a str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Damage {
    ExtraRows,
    ChangedRows,
    ErasedValues,
    MissingRows,
    MissingColumn,
    MissingTable,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Object {
    Index,
    Unique,
    Check,
    Trigger,
    /// The drainer's account may not create it.
    AdminTrigger,
    Child,
    /// The drainer's account cannot see it.
    HiddenChild,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hold {
    Reader,
    RowLocks,
}

/// The table with rows that the destination gets under a name, before the drainer gets the name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occupant {
    None,
    SameColumns,
    OtherColumns,
}

impl<'a> Step<'a> {
    pub(super) fn parse(line: &'a str) -> Result<Self> {
        let (head, detail) = line.split_once(": ").unwrap_or((line, ""));
        Ok(match head.split_once(' ').unwrap_or((head, "")) {
            ("start", "") => Step::Start { repairs: false },
            ("start", "-repair") => Step::Start { repairs: true },
            ("kill", delay) => Step::Kill { after_ms: delay.parse()? },
            ("check", "") => Step::Check,
            (verb, table) => Step::On(table, action(verb, detail)?),
        })
    }
}

fn action<'a>(verb: &str, detail: &'a str) -> Result<Action<'a>> {
    Ok(match (verb, detail) {
        ("create", body) => Action::Source(Change::Create(body)),
        ("write", sql) => Action::Source(Change::Write(sql)),
        ("grow", "") => Action::Source(Change::Grow),
        ("churn", "") => Action::Churn,
        ("violate", "") => Action::Source(Change::Violate),
        ("alter", clause) => Action::Source(Change::Alter(clause)),
        ("truncate", "") => Action::Source(Change::Truncate),
        ("rename", "") => Action::Source(Change::Rename),
        ("replace", body) => Action::Source(Change::Replace(body)),
        ("damage", "extra rows") => Action::Damage(Damage::ExtraRows),
        ("damage", "changed rows") => Action::Damage(Damage::ChangedRows),
        ("damage", "erased values") => Action::Damage(Damage::ErasedValues),
        ("damage", "missing rows") => Action::Damage(Damage::MissingRows),
        ("damage", "missing column") => Action::Damage(Damage::MissingColumn),
        ("damage", "missing table") => Action::Damage(Damage::MissingTable),
        ("add", "index") => Action::Add(Object::Index),
        ("add", "unique") => Action::Add(Object::Unique),
        ("add", "check") => Action::Add(Object::Check),
        ("add", "trigger") => Action::Add(Object::Trigger),
        ("add", "admin trigger") => Action::Add(Object::AdminTrigger),
        ("add", "child") => Action::Add(Object::Child),
        ("add", "hidden child") => Action::Add(Object::HiddenChild),
        ("hold", "reader") => Action::Hold(Hold::Reader),
        ("hold", "row locks") => Action::Hold(Hold::RowLocks),
        ("unselect", "") => Action::Unselect,
        ("select", _) => Action::Select(occupant(detail)?),
        ("route", _) => Action::Route(occupant(detail)?),
        ("request", "compare" | "copy-table" | "cancel") => Action::Request(detail),
        _ => bail!("unknown step: {verb} {detail}"),
    })
}

fn occupant(detail: &str) -> Result<Occupant> {
    Ok(match detail {
        "" => Occupant::None,
        "same columns" => Occupant::SameColumns,
        "other columns" => Occupant::OtherColumns,
        _ => bail!("unknown occupant: {detail}"),
    })
}
