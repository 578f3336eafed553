//! Runs the DDLs from binlog files. The files contain the SQL text that TiDB executed, which the
//! mapper rewrites if the downstream requires it.

use binlog_catalog::Ddl;
use binlog_catalog::cursor::Cursor;
use binlog_catalog::ddl::{
    DdlKind, Object, Statement, StatementEffect, Subject, Verb, rename_tables,
};
use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{Token, backtick, tokens};
use binlog_sql_client::{StatementOutcome, shorten_sql};
use binlog_types::{Doubt, DoubtCause};

use super::TableMapper;
use super::collations::with_collations;
use super::error::MapperError as Error;
use super::spelling::respell;
use crate::ddl::from_text::created_table;
use crate::ddl::hidden_key::{self, DROP_HIDDEN_KEY};
use crate::ddl::only_drops;

impl TableMapper {
    /// Runs a DDL. `unsure`: an earlier run may have run it already.
    pub async fn run_ddl(&mut self, ddl: &Ddl, unsure: bool) -> Result<(), Error> {
        self.forget_tables();
        let query = respell(&mut self.session, &ddl.query).await;
        let query = query
            .map_err(|source| Error::Sink { position: ddl.commit_ts.ts().prev().into(), source })?;
        let statement = Statement::parse(&query);
        let Some(table) = created_table(&statement) else {
            return self.run_text(&statement, ddl, unsure).await;
        };
        if !unsure && !self.doubts.may_be_inherited(ddl) {
            self.check_existing(&table, ddl).await?;
        }
        if self.session.is_tidb() || self.session.is_sqlite() {
            return self.run_text(&statement, ddl, unsure).await;
        }
        if self.translates_tables {
            if self.create_translated(&table, &statement, ddl).await? {
                return Ok(());
            }
            return self.run_text(&statement, ddl, unsure).await;
        }
        match self.run_text(&statement, ddl, unsure).await {
            Err(Error::Sink { source, position }) if source.is_retryable() => {
                Err(Error::Sink { source, position })
            }
            Err(_) if self.create_translated(&table, &statement, ddl).await? => {
                // The translation has IF NOT EXISTS, so the table may have been there.
                if !unsure {
                    self.flag_skipped_ddl(&statement, ddl).await;
                }
                Ok(())
            }
            result => result,
        }
    }

    /// Runs the text of a DDL, with small changes for the destination.
    async fn run_text(
        &mut self,
        statement: &Statement<'_>,
        ddl: &Ddl,
        unsure: bool,
    ) -> Result<(), Error> {
        let text = match self.add_database(statement, ddl).await? {
            Some(text) => text,
            None => self.destination_text(statement, ddl),
        };
        // Handle multiple partitions one by one. The server rejects a list that has as many names
        // as the table has partitions, even if some of the names do not exist.
        let mut outcome = if statement.partitions_one_by_one().len() > 1 {
            self.drop_partitions(statement, ddl, String::new()).await?
        } else {
            self.execute(statement, ddl, &text, unsure).await?
        };
        if let StatementOutcome::Unsupported(why) = &outcome
            && let Some(text) = Statement::parse(&text).without_mysql_8_parts()
        {
            tracing::warn!(
                commit_ts = ddl.commit_ts.raw(),
                statement = text,
                why,
                "running a DDL without its indexes over expressions, and without ENFORCED"
            );
            outcome = self.execute(statement, ddl, &text, unsure).await?;
        }
        if let StatementOutcome::HasPrimaryKey(why) = outcome {
            outcome = self.replace_primary_key(statement, ddl, why).await?;
        }
        if let StatementOutcome::NoPartition(why) = outcome {
            outcome = self.drop_partitions(statement, ddl, why).await?;
        }
        let commit_ts = ddl.commit_ts.raw();
        match outcome {
            StatementOutcome::Done => Ok(()),
            StatementOutcome::AlreadyDone(why) if !unsure && !only_drops(statement.text) => {
                tracing::warn!(
                    commit_ts,
                    statement = statement.text,
                    why,
                    "skipped a DDL that does not fit what the downstream has"
                );
                self.flag_skipped_ddl(statement, ddl).await;
                Ok(())
            }
            StatementOutcome::AlreadyDone(why) => {
                tracing::warn!(
                    commit_ts,
                    statement = statement.text,
                    why,
                    "skipped a DDL that is already done"
                );
                Ok(())
            }
            StatementOutcome::Unsupported(why) if self.can_skip(statement) => {
                tracing::warn!(
                    commit_ts,
                    statement = statement.text,
                    why,
                    "skipped a DDL that the downstream does not support; no rows depend on it"
                );
                self.doubts.add_omission(format!(
                    "the downstream does not support: {}",
                    shorten_sql(statement.text)
                ));
                Ok(())
            }
            StatementOutcome::Unsupported(why)
            | StatementOutcome::HasPrimaryKey(why)
            | StatementOutcome::NoPartition(why) => Err(Error::DdlFailed {
                commit_ts: ddl.commit_ts,
                statement: ddl.query.clone(),
                why,
            }),
        }
    }

    /// Flags the tables of a skipped DDL as suspect. The downstream's error implies that the DDL
    /// was already applied, but no run has started it.
    async fn flag_skipped_ddl(&mut self, statement: &Statement<'_>, ddl: &Ddl) {
        let Subject::Tables(tables) = &statement.subject else { return };
        let effects = statement.effects();
        let renames = matches!(effects[..], [StatementEffect::Rename { .. }, ..]);
        if !renames && self.doubts.may_be_inherited(ddl) {
            return;
        }
        let creates = matches!(effects[..], [StatementEffect::CreateTable(_)]);
        for (database, table) in tables {
            let database = database.as_deref().unwrap_or_default();
            // An empty table may be there before its CREATE.
            if !creates || self.session.has_rows(database, table).await.unwrap_or(true) {
                self.doubts.add_skipped_ddl_of((database, table), ddl.commit_ts);
            }
        }
    }

    /// Executes one statement. If the statement may be skipped, a permanent error becomes
    /// [`StatementOutcome::Unsupported`].
    async fn execute(
        &mut self,
        statement: &Statement<'_>,
        ddl: &Ddl,
        text: &str,
        unsure: bool,
    ) -> Result<StatementOutcome, Error> {
        let database = match &statement.subject {
            // The database may not exist yet, so do not switch to it.
            Subject::Database { .. } => None,
            Subject::Tables(_) | Subject::Other => statement.database.as_deref(),
        };
        let position = ddl.commit_ts.ts().prev().into();
        match self.session.execute_ddl(database, text, unsure).await {
            Ok(StatementOutcome::NoPartition(why)) if self.can_skip(statement) => {
                Ok(StatementOutcome::Unsupported(why))
            }
            Err(error) if self.can_skip(statement) && !error.is_retryable() => {
                Ok(StatementOutcome::Unsupported(error.to_string()))
            }
            result => result.map_err(|source| Error::Sink { position, source: source.into() }),
        }
    }

    /// Handles ADD PRIMARY KEY on a table that already has a primary key. If both keys have the
    /// same columns, the statement is already done. If the existing key is a hidden one that MySQL
    /// generated, it is replaced.
    async fn replace_primary_key(
        &mut self,
        statement: &Statement<'_>,
        ddl: &Ddl,
        why: String,
    ) -> Result<StatementOutcome, Error> {
        let Some(added) = statement.added_primary_key() else {
            return Ok(StatementOutcome::HasPrimaryKey(why));
        };
        let database = added.table.0.unwrap_or_default();
        let table = added.table.1;
        let position = ddl.commit_ts.ts().prev().into();
        let described = self.session.describe(&database, &table).await;
        let described =
            described.map_err(|source| Error::Sink { position, source: source.into() })?;
        let Some(key) = described.as_ref().and_then(|table| table.primary_key()) else {
            // The server refused a second primary key, but the table shows none. So its key is
            // hidden.
            return match statement.with_first_clause(DROP_HIDDEN_KEY) {
                Some(text) => self.execute(statement, ddl, &text, false).await,
                None => Ok(StatementOutcome::HasPrimaryKey(why)),
            };
        };
        let is_same_key = key.columns.len() == added.columns.len()
            && key.columns.iter().zip(&added.columns).all(|(a, b)| a.name.is_same_name(b));
        Ok(if is_same_key {
            StatementOutcome::AlreadyDone(why)
        } else {
            StatementOutcome::HasPrimaryKey(why)
        })
    }

    /// Drops or truncates the statement's partitions one by one. Skips a partition that the
    /// destination table lacks. Its rows cannot be deleted instead, because the files do not say
    /// which rows it contained.
    async fn drop_partitions(
        &mut self,
        statement: &Statement<'_>,
        ddl: &Ddl,
        why: String,
    ) -> Result<StatementOutcome, Error> {
        let statements = statement.partitions_one_by_one();
        if statements.is_empty() {
            return Ok(StatementOutcome::NoPartition(why));
        }
        for text in statements {
            match self.execute(statement, ddl, &text, false).await? {
                StatementOutcome::Done => {}
                StatementOutcome::NoPartition(_) => {
                    let Subject::Tables(tables) = &statement.subject else { continue };
                    let reason = "the downstream is missing a partition that the upstream has emptied, \
                                  so it may still have those rows";
                    for (database, table) in tables {
                        let name = (database.as_deref().unwrap_or_default(), table.as_str());
                        self.doubts.add(Doubt::new(
                            name,
                            ddl.commit_ts,
                            DoubtCause::Definition,
                            reason,
                        ));
                    }
                }
                refused => return Ok(refused),
            }
        }
        Ok(StatementOutcome::Done)
    }

    /// Returns the text of the statement for the destination.
    fn destination_text(&self, statement: &Statement<'_>, ddl: &Ddl) -> String {
        if !self.session.is_tidb()
            && let Some(text) = statement.as_plain_table()
        {
            tracing::warn!(
                commit_ts = ddl.commit_ts.raw(),
                statement = statement.text,
                "creating a GLOBAL TEMPORARY table as an ordinary table; it stays empty, because \
                 no binlog has its rows"
            );
            return text;
        }
        let mut text = with_collations(&self.dialect, statement);
        let words: Vec<Token<'_>> = tokens(statement.text).collect();
        let clauses = Cursor::new(&words);
        if self.dialect.needs_hidden_keys
            && clauses.has_ahead("drop primary key")
            && !clauses.has_ahead("add primary key")
        {
            let [column, key] = hidden_key::create_clauses();
            text += &format!("\n, ADD {column}, ADD {key}");
        }
        match &statement.database {
            // This removes the qualifiers of columns, which MySQL 8 refuses.
            Some(database)
                if DdlKind::of(&text) == Some(DdlKind::plain(Verb::Alter, Object::Table)) =>
            {
                rename_tables(&text, database, |database, table| {
                    (database.to_owned(), table.to_owned())
                })
            }
            _ => text,
        }
    }

    /// Qualifies the source table of a RENAME TABLE that omits its database. Looks the table up in
    /// the destination to find the database. Returns `None` if the statement needs no change.
    async fn add_database(
        &mut self,
        statement: &Statement<'_>,
        ddl: &Ddl,
    ) -> Result<Option<String>, Error> {
        let Some((from, to)) = statement.moved_from_unnamed_database() else { return Ok(None) };
        let to_database = to.0.unwrap_or_default();
        let to_table = to.1;
        let position = ddl.commit_ts.ts().prev().into();
        let databases = self.session.databases_with_table(&from).await;
        let databases =
            databases.map_err(|source| Error::Sink { position, source: source.into() })?;
        match databases.as_slice() {
            [database] if !database.is_same_name(&to_database) => Ok(Some(format!(
                "RENAME TABLE {}.{} TO {}.{}",
                backtick(database),
                backtick(&from),
                backtick(&to_database),
                backtick(&to_table)
            ))),
            [_, _, ..] => Err(Error::DdlFailed {
                commit_ts: ddl.commit_ts,
                statement: ddl.query.clone(),
                why: format!(
                    "it does not name the database of {from}, and several databases have one: {}",
                    databases.join(", ")
                ),
            }),
            _ => Ok(None),
        }
    }

    /// Whether the restore may skip the statement if the destination refuses it.
    fn can_skip(&self, statement: &Statement<'_>) -> bool {
        !self.session.is_tidb() && touches_no_rows(statement.text)
    }
}

/// Whether a statement changes no rows and no columns. Such a statement may be skipped if the
/// destination does not support it. Examples are placement rules, TiFlash replicas, sequences,
/// resource groups, table caching, attributes, the visibility of indexes, new or reorganised
/// partitions, and views.
///
/// The whole statement must qualify. Skipping a statement that also changes a table or column would
/// lose rows.
pub(super) fn touches_no_rows(text: &str) -> bool {
    let tokens: Vec<Token<'_>> = tokens(text).collect();
    // A comma means several changes in one statement. These are not checked one by one.
    let has_one_change = !tokens.iter().any(|token| token.is_symbol(','));
    // Drop database qualifiers, so that each name is one word.
    let mut words: Vec<String> = Vec::new();
    let mut cursor = Cursor::new(&tokens);
    while words.len() < 20
        && let Some(token) = cursor.take_token()
    {
        if !token.is_symbol('.') && !cursor.is_at(".") {
            words.push(token.text.to_ascii_uppercase());
        }
    }
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["CREATE" | "ALTER" | "DROP", "PLACEMENT" | "SEQUENCE", ..]
        | ["CREATE" | "ALTER" | "DROP", "RESOURCE", "GROUP", ..] => true,
        // TiDB allows no other change in such a statement.
        ["ALTER", "TABLE", _, "ADD" | "REORGANIZE" | "COALESCE", "PARTITION", ..]
        | ["ALTER", "TABLE", _, "REMOVE", "PARTITIONING", ..] => true,
        // A comma here separates labels, not changes.
        ["ALTER", "TABLE" | "DATABASE" | "SCHEMA", _, "SET", "TIFLASH", ..] => true,
        ["ALTER", "TABLE" | "DATABASE" | "SCHEMA", _, "PLACEMENT", ..]
        | ["ALTER", "TABLE", _, "ALTER", "INDEX", _, "VISIBLE" | "INVISIBLE"]
        | ["ALTER", "TABLE", _, "REMOVE", "TTL"] => has_one_change,
        ["ALTER", "TABLE", _, "PARTITION", _, option, ..] | ["ALTER", "TABLE", _, option, ..]
            if TIDB_OPTIONS.contains(option) =>
        {
            has_one_change
        }
        ["CREATE", "OR", "REPLACE", rest @ ..] | ["CREATE", rest @ ..] => {
            let is_view = |word: &&str| *word == "VIEW";
            let is_view_clause = |word: &&str| ["ALGORITHM", "DEFINER", "SQL"].contains(word);
            rest.first().is_some_and(is_view)
                || (rest.first().is_some_and(is_view_clause) && rest.iter().any(is_view))
        }
        _ => false,
    }
}

/// Options of a table or partition that say how TiDB stores rows. They do not change the rows.
const TIDB_OPTIONS: [&str; 12] = [
    "PLACEMENT",
    "ATTRIBUTES",
    "STATS_OPTIONS",
    "TTL",
    "TTL_ENABLE",
    "TTL_JOB_INTERVAL",
    "SHARD_ROW_ID_BITS",
    "PRE_SPLIT_REGIONS",
    "AUTO_ID_CACHE",
    "AUTO_RANDOM_BASE",
    "CACHE",
    "NOCACHE",
];
