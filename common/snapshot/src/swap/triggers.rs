//! Reads the triggers of a table in MySQL or MariaDB, and recreates them.

use binlog_catalog::sql::{backtick, tokens};
use binlog_sql_client::{Error, definitions, literal};

use super::error::SwapError;
use super::names::TableName;
use super::session::SwapSession;

pub(super) struct Trigger {
    pub(super) name: TableName,
    /// The statements that restore the session in which the trigger was created.
    pub(super) setup: Vec<String>,
    pub(super) create: String,
}

impl Trigger {
    /// Returns the triggers in the order in which they fire.
    pub(super) async fn all_of(
        session: &mut SwapSession,
        table: &TableName,
    ) -> Result<Vec<Self>, Error> {
        let mut triggers = Vec::new();
        for name in session.read(definitions::triggers, table).await? {
            triggers.push(Trigger::read(session, TableName::new(&table.database, &name)).await?);
        }
        Ok(triggers)
    }

    async fn read(session: &mut SwapSession, name: TableName) -> Result<Self, Error> {
        let sql = format!("SHOW CREATE TRIGGER {name}");
        let row = session.rows(&sql).await?.concat();
        let [_, mode, create, charset, collation, ..] = row.as_slice() else {
            return Err(Error::in_statement(&sql)(sqlx::Error::RowNotFound));
        };
        // The statement travels as UTF-8, which other character sets would misread.
        let charset = if create.is_ascii() { charset } else { "utf8mb4" };
        let settings = format!(
            "SET sql_mode = {}, collation_connection = {}, character_set_client = {}",
            literal::text(mode),
            literal::text(collation),
            literal::text(charset)
        );
        let setup = vec![format!("USE {}", backtick(&name.database)), settings];
        Ok(Trigger { name, setup, create: create.clone() })
    }

    /// Creates the trigger on `copy` under the copy's name, and drops it. So the server itself says
    /// whether the account may name the definer, and whether the columns exist.
    pub(super) async fn rehearse(
        &self,
        session: &mut SwapSession,
        copy: &TableName,
    ) -> Result<(), SwapError> {
        let create = for_table(&self.create, &backtick(&copy.name)).ok_or_else(|| {
            SwapError::CannotKeep(format!("cannot read this trigger: {}", self.create))
        })?;
        let created = session.run_after(&self.setup, &create).await;
        created.map_err(|error| {
            let advice =
                "Grant the drainer's account what the server asks for, or drop the trigger";
            error.would_lose(&format!("the trigger {}", self.name), advice)
        })?;
        session.run(&format!("DROP TRIGGER IF EXISTS {copy}")).await
    }
}

/// Replaces the names of the trigger and of its table with `name`.
fn for_table(create: &str, name: &str) -> Option<String> {
    let find = |keyword: &str| tokens(create).find(|word| word.is_word(keyword));
    let on = find("on")?;
    let time = tokens(create.get(..on.start)?)
        .filter(|word| word.is_word("before") || word.is_word("after"))
        .last()?;
    let head = create.get(..find("trigger")?.end())?;
    let event = create.get(time.start..on.end())?;
    let body = create.get(find("for")?.start..)?;
    Some(format!("{head} {name} {event} {name} {body}"))
}
