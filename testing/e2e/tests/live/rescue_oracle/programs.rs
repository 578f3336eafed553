//! Plays a scenario in a database, and runs `reparo` as a user would. Each mistaken transaction
//! also inserts a *tag*, by which `-where` finds it.

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::{Context as _, Result, bail, ensure};
use binlog_e2e::Shell;
use binlog_types::Ts;
use serde_json::Value;

use super::judge::{Command, Ending, Site};
use super::model::Mistakes;
use super::scenario::{
    COLUMNS, Data, Ddl, EXTRA, Mistake, Row, Statement, TABLES, Table, first_data,
};

/// A TiDB with pumps, or what stands in for one.
pub(super) trait Source {
    fn sql(&self, sql: &str) -> Result<String>;
    fn now(&self) -> Result<Ts>;
    /// The values of `-from`, and of `-live` or `-into`.
    fn addresses(&self) -> [String; 2];
    /// Sees to it that the binlogs have what reparo has written.
    fn sync(&self) -> Result<()>;
    fn is_tidb(&self) -> bool;
}

pub(super) struct Programs<'a> {
    source: &'a dyn Source,
    database: String,
    has_answers: bool,
    shell: Shell,
    /// The time around the changes of each mistake, and the table of its DDL.
    periods: BTreeMap<Mistake, (Ts, Ts, Option<Table>)>,
    /// The ids in the list.
    incidents: BTreeMap<Mistake, String>,
    last_write: Option<(Ts, Ts)>,
    last_seconds: f64,
    transcript: String,
}

fn tuple(row: &[Option<i64>]) -> String {
    format!("({})", Vec::from_iter(row.iter().flatten().map(i64::to_string)).join(", "))
}

impl<'a> Programs<'a> {
    pub(super) fn new(source: &'a dyn Source, has_answers: bool) -> Result<Self> {
        let database = format!("oracle{}", source.now()?);
        let cascade = ", FOREIGN KEY (link) REFERENCES parent (id) ON DELETE CASCADE";
        let keys = [", PRIMARY KEY (id), UNIQUE KEY u (link)", ", PRIMARY KEY (id)", ""];
        let mut sql = format!(
            "CREATE DATABASE {database}; USE {database}; CREATE TABLE tags (at BIGINT PRIMARY KEY, mistake INT)"
        );
        for ((table, rows), keys) in TABLES.into_iter().zip(first_data()).zip(keys) {
            let name = table.name();
            let reference = if table == Table::Child && source.is_tidb() { cascade } else { "" };
            let rows = Vec::from_iter(rows.iter().map(|row| tuple(row))).join(", ");
            sql += &format!(
                "; CREATE TABLE {name} ({} INT{keys}{reference}); INSERT INTO {name} VALUES {rows}",
                COLUMNS.join(" INT, ")
            );
        }
        source.sql(&sql)?;
        Ok(Programs {
            source,
            database,
            has_answers,
            shell: Shell::new()?,
            periods: BTreeMap::new(),
            incidents: BTreeMap::new(),
            last_write: None,
            last_seconds: 1.0,
            transcript: String::new(),
        })
    }

    pub(super) fn remove(self) -> Result<()> {
        self.source.sql(&format!("DROP DATABASE {}", self.database)).map(drop)
    }

    fn sql(&self, sql: &str) -> Result<String> {
        self.source.sql(&format!("USE {}; {sql}", self.database))
    }

    /// Empty: the table lacks the column.
    fn type_of_extra(&self, table: Table) -> Result<String> {
        self.source.sql(&format!(
            "SELECT data_type FROM information_schema.columns WHERE table_schema = '{}' AND \
             table_name = '{}' AND column_name = 'extra'",
            self.database,
            table.name()
        ))
    }

    fn text_of(&self, statement: &Statement) -> Result<String> {
        let (head, ids) = match statement {
            Statement::Insert(table, row) => {
                let count = EXTRA + usize::from(!self.type_of_extra(*table)?.is_empty());
                return Ok(format!(
                    "INSERT INTO {} VALUES {};",
                    table.name(),
                    tuple(&row[..count])
                ));
            }
            Statement::Set(table, ids, at, value) => {
                (format!("UPDATE {} SET {} = {value}", table.name(), COLUMNS[*at]), ids)
            }
            Statement::Add(table, ids, at, step) => {
                (format!("UPDATE {} SET {1} = {1} + {step}", table.name(), COLUMNS[*at]), ids)
            }
            Statement::Delete(table, ids) => (format!("DELETE FROM {}", table.name()), ids),
        };
        Ok(format!("{head} WHERE id BETWEEN {} AND {};", ids.start(), ids.end()))
    }

    /// Returns the time around the statements, unless the database refuses them.
    fn attempt(
        &mut self,
        mistake: Option<Mistake>,
        sql: &str,
        altered: Option<Table>,
    ) -> Result<Option<(Ts, Ts)>> {
        let start = self.source.now()?;
        if let Err(error) = self.sql(sql) {
            let refusals = ["Duplicate", "foreign key", "exist", "Unknown"];
            ensure!(refusals.iter().any(|text| format!("{error:#}").contains(text)), error);
            return Ok(None);
        }
        let stop = self.source.now()?;
        if let Some(mistake) = mistake {
            self.periods.entry(mistake).or_insert((start, stop, altered)).1 = stop;
        }
        Ok(Some((start, stop)))
    }

    fn reparo(&mut self, command: &str) -> Result<(Option<i32>, String)> {
        let (code, text) = self.shell.try_run(&format!("{command} 2>&1"))?;
        self.transcript += &format!("$ {command}\n{text}");
        self.source.sync()?;
        Ok((code, text))
    }

    fn first_words(&self) -> String {
        let [from, live] = self.source.addresses();
        format!("reparo rescue -from {from} -live {live}")
    }

    /// The command for one mistake. Each shape of its transactions is an incident.
    fn command_for(&mut self, mistake: Mistake) -> Result<String> {
        let (start, stop, altered) = self.periods[&mistake];
        let database = &self.database;
        let selection = match altered {
            Some(_) => format!("-db {database}"),
            None => format!("-table {database}.tags -where 'mistake = {mistake}'"),
        };
        let command = format!("{} -start {start} -stop {stop} {selection}", self.first_words());
        if !self.incidents.contains_key(&mistake) {
            let (_, text) = self.shell.try_run(&format!("{command} -format json 2>/dev/null"))?;
            let list: Value = serde_json::from_str(&text).context(command.clone())?;
            let ids = list["incidents"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(|one| one["id"].as_str());
            let ids = Vec::from_iter(ids.filter(|id| altered.is_some() || id.contains("whole")));
            ensure!(!ids.is_empty(), "{command} lists nothing: {text}");
            self.incidents.insert(mistake, ids.join(","));
        }
        // The scenario says what the mistake is.
        Ok(format!("{command} -except others -incident {}", self.incidents[&mistake]))
    }

    /// Gives those answers that reparo takes for this incident.
    fn answer(&mut self, command: &str) -> Result<(Option<i32>, String)> {
        let tables = ["parent", "child"].map(|table| format!("{}.{table}", self.database));
        let answers = tables.iter().flat_map(|name| {
            [format!("-counters {name}.counter"), format!("-keep-newer {name}.token")]
        });
        let mut answers = Vec::from_iter(answers.filter(|_| self.has_answers));
        loop {
            let length = self.transcript.len();
            let (code, text) = self.reparo(&format!("{command} {} -yes", answers.join(" ")))?;
            let count = answers.len();
            answers.retain(|answer| !text.contains(&format!("{answer}: the incident has")));
            if answers.len() == count {
                return Ok((code, text));
            }
            self.transcript.truncate(length);
        }
    }

    fn plan_text(&self, mistake: Mistake) -> Option<String> {
        let ids = self.incidents[&mistake].replace(',', "', '");
        let sql = format!(
            "SELECT plan FROM tidb_binlog_reparo.rescue_plans_1 WHERE id IN ('{ids}') FOR UPDATE"
        );
        self.source.sql(&sql).ok().filter(|text| !text.is_empty())
    }

    fn run_one(&mut self, command: Command, mistake: Mistake) -> Result<Ending> {
        let line = match command {
            Command::Revert => {
                format!("{} -revert {}", self.first_words(), self.incidents[&mistake])
            }
            _ => self.command_for(mistake)?,
        };
        if let Command::Kill(percent) = command {
            let before = self.plan_text(mistake);
            let seconds = self.last_seconds * (0.4 + f64::from(percent) / 100.0);
            self.answer(&format!("timeout -s KILL {seconds:.2} {line} -batch 1 -rate 10"))?;
            // A COMMIT or a DDL may still be under way.
            std::thread::sleep(std::time::Duration::from_secs(if self.source.is_tidb() {
                2
            } else {
                0
            }));
            self.source.sync()?;
            return Ok(if self.plan_text(mistake) == before {
                Ending::Refused
            } else {
                Ending::Incomplete
            });
        }
        let started = Instant::now();
        let (code, text) = self.answer(&line)?;
        self.last_seconds = started.elapsed().as_secs_f64();
        match (code, text.lines().last().unwrap_or_default()) {
            (Some(0), last) if last.contains(" is undone: ") => Ok(Ending::Complete),
            (Some(1), last)
                if last.starts_with("The ") && last.contains(" is NOT fully undone: ") =>
            {
                Ok(Ending::Incomplete)
            }
            _ => bail!("the last line is no verdict"),
        }
    }
}

impl Site for Programs<'_> {
    fn has_foreign_key(&self) -> bool {
        self.source.is_tidb()
    }

    fn reports_suspects(&self) -> bool {
        true
    }

    fn data(&mut self) -> Result<Data> {
        let existing = self.sql("SHOW TABLES")?;
        let tables =
            TABLES.into_iter().filter(|table| existing.lines().any(|one| one == table.name()));
        let queries =
            tables.map(|table| format!("SELECT {}, t.* FROM {} t;", table as usize, table.name()));
        let mut data = Data::default();
        for line in self.sql(&String::from_iter(queries))?.lines() {
            let mut values = line.split('\t').map(|text| text.parse::<i64>().ok());
            let table = values.next().flatten().context("no table")?;
            let row: Row = std::array::from_fn(|_| values.next().flatten());
            data[table as usize].push(row);
        }
        data.iter_mut().for_each(|rows| rows.sort_unstable());
        Ok(data)
    }

    fn write(&mut self, mistake: Option<Mistake>, statements: &[Statement]) -> Result<bool> {
        let mut sql = statements.iter().map(|one| self.text_of(one)).collect::<Result<String>>()?;
        if let Some(mistake) = mistake {
            sql += &format!(" INSERT INTO tags VALUES ({}, {mistake});", self.source.now()?);
        }
        self.last_write = self.attempt(mistake, &format!("BEGIN; {sql} COMMIT"), None)?;
        Ok(self.last_write.is_some())
    }

    fn alter(&mut self, mistake: Option<Mistake>, table: Table, ddl: Ddl) -> Result<bool> {
        let name = table.name();
        let sql = match ddl {
            Ddl::Truncate => format!("TRUNCATE {name}"),
            Ddl::DropTable => format!("DROP TABLE {name}"),
            Ddl::DropColumn => format!("ALTER TABLE {name} DROP extra"),
            Ddl::AddColumn => format!("ALTER TABLE {name} ADD extra INT"),
            Ddl::Narrow if self.type_of_extra(table)?.trim() != "int" => return Ok(false),
            Ddl::Narrow => format!("SET sql_mode = ''; ALTER TABLE {name} MODIFY extra TINYINT"),
        };
        self.last_write = None;
        // The DDL of an undo ends a migration, as a pause of 30 seconds would.
        self.sql("ALTER TABLE tags COMMENT '/* reparo undoes job 1 */'")?;
        Ok(self.attempt(mistake, &sql, Some(table))?.is_some())
    }

    fn undo_last_write(&mut self) -> Result<()> {
        let Some((start, stop)) = self.last_write.take() else { return Ok(()) };
        let [from, into] = self.source.addresses();
        let selection = format!("-db {} -start {start} -stop {stop}", self.database);
        self.reparo(&format!("reparo undo -from {from} -into {into} {selection}")).map(drop)
    }

    fn run(&mut self, command: Command, mistakes: &Mistakes) -> Result<Ending> {
        self.last_write = None;
        ensure!(mistakes.len() == 1, "one search cannot keep the tags of two mistakes apart");
        self.run_one(command, mistakes.iter().sum())
    }

    fn collect(&mut self, _: Mistake) {
        unreachable!("only a site that takes plans has GC");
    }

    fn transcript(&self) -> String {
        self.transcript.clone()
    }
}
