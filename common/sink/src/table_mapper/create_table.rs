//! Checks and translates the text of a CREATE TABLE.

use binlog_catalog::ddl::Statement;
use binlog_catalog::{Ddl, TableRef};
use binlog_sql_client::StatementOutcome;

use super::TableMapper;
use super::error::MapperError as Error;
use crate::ddl::existing_table::existing_table_doubt;
use crate::ddl::from_text::translate;
use crate::warn_once::WarnOnce;

impl TableMapper {
    /// Flags `table` if the destination already has it, with a definition that could change its
    /// rows without an error.
    pub(super) async fn check_existing(
        &mut self,
        table: &TableRef,
        ddl: &Ddl,
    ) -> Result<(), Error> {
        let compares_bytes = self.dialect.compares_bytes;
        let doubt = existing_table_doubt(&mut self.session, table, ddl.commit_ts, compares_bytes);
        let position = ddl.commit_ts.ts().prev().into();
        let doubt =
            doubt.await.map_err(|source| Error::Sink { position, source: source.into() })?;
        doubt.into_iter().for_each(|doubt| self.doubts.add(doubt));
        Ok(())
    }

    /// Creates `table`, which `statement` defines, as a sink would. Returns false if the server
    /// refuses that.
    pub(super) async fn create_translated(
        &mut self,
        table: &TableRef,
        statement: &Statement<'_>,
        ddl: &Ddl,
    ) -> Result<bool, Error> {
        let mut warnings = WarnOnce::default();
        let sql = translate(&self.dialect, table, statement.text, &mut warnings);
        let why = match self.session.execute_ddl(Some(&table.schema), &sql, false).await {
            Ok(StatementOutcome::Done | StatementOutcome::AlreadyDone(_)) => {
                warnings.take_omissions().for_each(|text| self.doubts.add_omission(text));
                return Ok(true);
            }
            Ok(
                StatementOutcome::Unsupported(why)
                | StatementOutcome::HasPrimaryKey(why)
                | StatementOutcome::NoPartition(why),
            ) => why,
            Err(error) if !error.is_retryable() => error.to_string(),
            Err(error) => {
                let position = ddl.commit_ts.ts().prev().into();
                return Err(Error::Sink { position, source: error.into() });
            }
        };
        tracing::warn!(statement = sql, why, "the downstream refuses a translated CREATE TABLE");
        Ok(false)
    }
}
