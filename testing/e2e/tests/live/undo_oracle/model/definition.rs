//! The definition of a table: which values fit, and which keys are equal.

use anyhow::{Context as _, Result, bail};

/// A value as the server prints it. `None` is NULL.
pub(crate) type Value = Option<String>;
pub(crate) type Row = Vec<Value>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Integer {
        bits: u32,
    },
    /// It has two decimals.
    Decimal {
        digits: usize,
    },
    Char {
        length: usize,
    },
    Varchar {
        length: usize,
    },
    Varbinary {
        length: usize,
    },
    Enum {
        members: Vec<String>,
    },
}

#[derive(Clone, Debug)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) kind: Kind,
    pub(crate) collation: String,
    pub(crate) is_nullable: bool,
    pub(crate) default: Value,
}

impl Column {
    /// Reads for example `k VARCHAR(12) COLLATE utf8mb4_bin NOT NULL`.
    pub(crate) fn parse(sql: &str) -> Result<Self> {
        let words: Vec<&str> = sql.split(' ').collect();
        let [name, type_sql, ..] = words[..] else { bail!("{sql:?} is no column") };
        let word_after = |word| words.iter().skip_while(|other| **other != word).nth(1).copied();
        let parts: Vec<&str> = type_sql.trim_end_matches(')').split(['(', ',']).collect();
        let kind = match parts[..] {
            ["SMALLINT"] => Kind::Integer { bits: 16 },
            ["INT"] => Kind::Integer { bits: 32 },
            ["BIGINT"] => Kind::Integer { bits: 64 },
            ["DECIMAL", digits, "2"] => Kind::Decimal { digits: digits.parse()? },
            ["CHAR", length] => Kind::Char { length: length.parse()? },
            ["VARCHAR", length] => Kind::Varchar { length: length.parse()? },
            ["VARBINARY", length] => Kind::Varbinary { length: length.parse()? },
            ["ENUM", ref members @ ..] => {
                Kind::Enum { members: members.iter().copied().filter_map(parse_value).collect() }
            }
            _ => bail!("the model does not know the type {type_sql}"),
        };
        Ok(Column {
            name: name.to_owned(),
            kind,
            collation: word_after("COLLATE").unwrap_or("utf8mb4_bin").to_owned(),
            is_nullable: !sql.contains("NOT NULL"),
            default: word_after("DEFAULT").and_then(parse_value),
        })
    }

    pub(crate) fn fits(&self, value: &Value) -> bool {
        let Some(text) = value else { return self.is_nullable };
        match &self.kind {
            Kind::Integer { bits } => {
                let limit = 1_i128 << (bits - 1);
                text.parse().is_ok_and(|number: i128| (-limit..limit).contains(&number))
            }
            Kind::Decimal { digits } => text.matches(char::is_numeric).count() <= *digits,
            Kind::Char { length } => text.chars().count() <= *length && !text.ends_with(' '),
            Kind::Varchar { length } => text.chars().count() <= *length,
            Kind::Varbinary { length } => text.len() <= *length,
            // The empty text is the error value.
            Kind::Enum { members } => text.is_empty() || members.contains(text),
        }
    }

    /// The value that the rows of a table get when this column is added.
    pub(crate) fn initial_value(&self) -> Value {
        match self.kind {
            _ if self.is_nullable || self.default.is_some() => self.default.clone(),
            Kind::Integer { .. } => Some("0".to_owned()),
            _ => Some(String::new()),
        }
    }

    /// Gives equal texts the same form. It knows only the letters that the generator uses. The
    /// server checks it: it gets each insert, also those that the model takes for duplicates.
    fn fold(&self, text: &str) -> String {
        let without_case = text.trim_end().to_lowercase().replace('ä', "a");
        match self.collation.as_str() {
            _ if matches!(self.kind, Kind::Varbinary { .. }) => text.to_owned(),
            "utf8mb4_general_ci" => without_case.replace('ß', "s"),
            "utf8mb4_unicode_ci" => without_case.replace('ß', "ss"),
            _ => text.trim_end().to_owned(),
        }
    }
}

/// Reads `NULL`, `7` or `'a b'`.
pub(crate) fn parse_value(literal: &str) -> Value {
    (literal != "NULL").then(|| literal.trim_matches('\'').replace(r"\\", r"\"))
}

pub(crate) fn literal(value: &Value) -> String {
    value.as_ref().map_or("NULL".to_owned(), |text| format!("'{}'", text.replace('\\', r"\\")))
}

#[derive(Clone, Debug)]
pub(crate) struct UniqueIndex {
    pub(crate) columns: Vec<usize>,
    /// How many characters of each column count.
    pub(crate) prefix: Option<usize>,
    pub(crate) is_primary: bool,
}

/// A range of the first column.
#[derive(Clone, Debug)]
pub(crate) struct Partition {
    pub(crate) name: String,
    pub(crate) less_than: i64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Definition {
    pub(crate) columns: Vec<Column>,
    /// The primary key is the first one.
    pub(crate) indexes: Vec<UniqueIndex>,
    pub(crate) is_clustered: bool,
    pub(crate) partitions: Vec<Partition>,
}

impl Definition {
    /// Reads what follows the name in CREATE TABLE.
    pub(crate) fn parse(sql: &str) -> Result<Self> {
        let (body, partitions) = sql.split_once(" PARTITION BY RANGE ").unwrap_or((sql, ""));
        let is_clustered = body.contains("PRIMARY KEY") && !body.contains("NONCLUSTERED");
        let mut definition = Definition { is_clustered, ..Definition::default() };
        for element in list_in_brackets(body)? {
            match element.split(' ').next() {
                Some("KEY") => {}
                Some("PRIMARY" | "UNIQUE") => definition.add_index(element)?,
                _ => definition.columns.push(Column::parse(element)?),
            }
        }
        for partition in partitions.split("PARTITION ").skip(1) {
            let (name, bound) = partition.split_once(" VALUES LESS THAN (").context("no range")?;
            let less_than = bound.trim_end_matches([')', ',', ' ']).parse()?;
            definition.partitions.push(Partition { name: name.to_owned(), less_than });
        }
        Ok(definition)
    }

    fn add_index(&mut self, sql: &str) -> Result<()> {
        let is_primary = sql.starts_with("PRIMARY");
        let mut index = UniqueIndex { columns: Vec::new(), prefix: None, is_primary };
        for part in list_in_brackets(sql)? {
            let (name, prefix) = part.split_once('(').unwrap_or((part, ""));
            index.columns.push(self.position(name)?);
            index.prefix = prefix.trim_end_matches(')').parse().ok();
        }
        self.indexes.push(index);
        Ok(())
    }

    pub(crate) fn position(&self, name: &str) -> Result<usize> {
        let position = self.columns.iter().position(|column| column.name == name);
        position.with_context(|| format!("there is no column {name}"))
    }

    /// The first unique index over NOT NULL columns.
    pub(crate) fn key(&self) -> Option<&UniqueIndex> {
        let is_not_null = |column: &usize| !self.columns[*column].is_nullable;
        self.indexes.iter().find(|index| index.columns.iter().all(is_not_null))
    }

    /// What tells a row from others: its key, or else all its values.
    pub(crate) fn identity(&self, row: &Row) -> Row {
        self.key().map_or_else(|| row.clone(), |key| self.entry(key, row))
    }

    /// Whether an index forbids that the table has both rows.
    pub(crate) fn collide(&self, index: &UniqueIndex, one: &Row, other: &Row) -> bool {
        let entry = self.entry(index, one);
        !entry.contains(&None) && entry == self.entry(index, other)
    }

    fn entry(&self, index: &UniqueIndex, row: &Row) -> Row {
        let part = |&column: &usize| {
            let characters = row[column].as_ref()?.chars();
            let prefix: String = characters.take(index.prefix.unwrap_or(usize::MAX)).collect();
            Some(self.columns[column].fold(&prefix))
        };
        index.columns.iter().map(part).collect()
    }

    pub(crate) fn partition_of(&self, row: &Row) -> Option<&str> {
        let number = row[0].as_ref().map_or(Some(i64::MIN), |text| text.parse().ok())?;
        let partition = self.partitions.iter().find(|partition| number < partition.less_than)?;
        Some(&partition.name)
    }

    pub(crate) fn fits(&self, row: &Row) -> bool {
        let has_place = self.partitions.is_empty() || self.partition_of(row).is_some();
        has_place && self.columns.iter().zip(row).all(|(column, value)| column.fits(value))
    }
}

/// The elements of the list between the first and the last bracket.
fn list_in_brackets(sql: &str) -> Result<Vec<&str>> {
    let (_, rest) = sql.split_once('(').context("a bracket is missing")?;
    let (list, _) = rest.rsplit_once(')').context("a bracket is missing")?;
    let mut depth = 0;
    let is_separator = |character| {
        depth += i32::from(character == '(') - i32::from(character == ')');
        character == ',' && depth == 0
    };
    Ok(list.split(is_separator).map(str::trim).collect())
}
