//! The tables selected by a restore into the upstream cluster. The selection is persisted in that
//! cluster, so that the restore can resume.

use binlog_catalog::names::QualifiedName;
use binlog_error::Error;
use binlog_sql_client::{Destination, Session};
use serde_json::{Value, json};

use crate::own_tables::SELECTION;

const VERSION: u64 = 1;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SavedSelection {
    pub(super) tables: Vec<QualifiedName>,
    /// Notes for the summary, for example on why other tables are left alone.
    pub(crate) notes: Vec<String>,
}

impl SavedSelection {
    pub(super) fn new(tables: Vec<QualifiedName>, notes: Vec<String>) -> Self {
        SavedSelection { tables, notes }
    }

    fn to_json(&self) -> String {
        let tables = Vec::from_iter(self.tables.iter().map(|name| [&name.database, &name.table]));
        json!({ "notes": self.notes, "tables": tables, "version": VERSION }).to_string()
    }

    fn from_json(text: &str) -> Option<Self> {
        let mut saved: Value = serde_json::from_str(text).ok()?;
        let pairs: Vec<[String; 2]> =
            serde_json::from_value(saved.get_mut("tables")?.take()).ok()?;
        let tables =
            pairs.into_iter().map(|[database, table]| QualifiedName { database, table }).collect();
        let notes = serde_json::from_value(saved.get_mut("notes")?.take()).ok()?;
        (saved["version"] == VERSION).then_some(SavedSelection { tables, notes })
    }

    /// Reads the saved selection. Returns `None` if the restore was interrupted before it saved
    /// one. In that case, it has not restored any row.
    pub(super) async fn read(destination: &Destination) -> Result<Option<Self>, Error> {
        let mut session = Session::open(destination).await.map_err(Error::own_table)?;
        let texts = SELECTION.select_column(&mut session, "selection", "").await;
        session.close().await;
        let Some(text) = texts.map_err(Error::own_table)?.pop() else { return Ok(None) };
        let unreadable = "cannot read which tables the interrupted restore had chosen. Resume it \
            with the reparo that began it";
        Self::from_json(&text).map(Some).ok_or_else(|| Error::Config(unreadable.to_owned()))
    }

    /// Saves the selection. Call this before the restore writes its first row, but after its start
    /// is recorded: recording the start deletes any saved selection.
    pub(crate) async fn save(&self, destination: &Destination) -> Result<(), Error> {
        let mut session = Session::open(destination).await.map_err(Error::own_table)?;
        SELECTION.create(&mut session).await.map_err(Error::own_table)?;
        let values = format!("1, {}", session.text_literal(&self.to_json()));
        SELECTION.replace(&mut session, &values).await.map_err(Error::own_table)?;
        session.close().await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_is_read_and_written() {
        let frozen = include_str!("../../../../../testdata/formats/selection-1.json").trim_end();
        let selection = SavedSelection::new(
            vec![QualifiedName::new("shop", "orders")],
            vec!["LEFT ALONE: kept.t".to_owned()],
        );
        assert_eq!(selection.to_json(), frozen);
        assert_eq!(SavedSelection::from_json(frozen), Some(selection));
        assert_eq!(SavedSelection::from_json(&frozen.replace(":1}", ":2}")), None);
    }
}
