//! Persists the suspect flags as a single JSON document next to the checkpoint. A downstream
//! without flags has no such table or file.

use std::path::PathBuf;

use binlog_sql_client::{Destination, OwnTable, Session};
use binlog_types::ClusterId;
use serde::{Deserialize, Serialize};

use super::list::{List, RaisedImports};
use crate::Error;

/// The version of the format while a table is quarantined. A program that knows only the first one
/// would write that table's later rows.
const VERSION: u32 = 2;
const FIRST_VERSION: u32 = 1;

/// Where the suspect flags of a sink are saved.
#[derive(Debug)]
pub(crate) enum Place {
    File(PathBuf),
    /// The row of a cluster in a table of the destination.
    Table {
        destination: Box<Destination>,
        schema: String,
        table: String,
        cluster: ClusterId,
    },
}

#[derive(Serialize, Deserialize)]
struct Saved<T> {
    version: u32,
    doubts: T,
    #[serde(default, skip_serializing_if = "RaisedImports::is_empty")]
    raised_imports: RaisedImports,
}

pub(super) fn parse(text: &str) -> Result<List, String> {
    let saved: Saved<serde_json::Value> =
        serde_json::from_str(text).map_err(|error| error.to_string())?;
    if saved.version > VERSION {
        return Err(format!(
            "a later version of this program has written it, in format {}",
            saved.version
        ));
    }
    let mut list: List = serde_json::from_value(saved.doubts).map_err(|error| error.to_string())?;
    list.raised_imports = saved.raised_imports;
    Ok(list)
}

fn own_table<'a>(schema: &'a str, name: &'a str) -> OwnTable<'a> {
    OwnTable::new(schema, name, "clusterID VARCHAR(20) PRIMARY KEY, doubts LONGTEXT NOT NULL")
}

impl Place {
    /// Returns the table of suspect flags that belongs to `checkpoint_table`.
    pub(crate) fn beside(
        destination: &Destination,
        schema: &str,
        checkpoint_table: &str,
        cluster: ClusterId,
    ) -> Self {
        let schema = schema.to_owned();
        let table = format!("{checkpoint_table}_doubts");
        Place::Table { destination: Box::new(destination.clone()), schema, table, cluster }
    }

    pub(super) async fn read(&self) -> Result<List, Error> {
        let text = match self {
            Place::File(path) => match std::fs::read_to_string(path) {
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
                text => Some(text.map_err(|error| self.error(error.to_string()))?),
            },
            Place::Table { destination, schema, table, cluster } => {
                let mut session = Session::open(destination).await?;
                let of_cluster = format!("WHERE clusterID = '{cluster}'");
                let mut texts = own_table(schema, table)
                    .select_column(&mut session, "doubts", &of_cluster)
                    .await?;
                session.close().await;
                texts.pop()
            }
        };
        text.map_or(Ok(List::default()), |text| parse(&text).map_err(|why| self.error(why)))
    }

    pub(super) async fn write(&self, list: &List) -> Result<(), Error> {
        let version = if list.has_quarantined_tables() { VERSION } else { FIRST_VERSION };
        let raised_imports = list.raised_imports.clone();
        let text = serde_json::to_string(&Saved { version, doubts: list, raised_imports });
        let text = text.map_err(|error| self.error(error.to_string()))?;
        match self {
            Place::File(path) => binlog_fs::replace_shared_file(path, text.as_bytes())
                .map_err(|error| self.error(error.to_string())),
            Place::Table { destination, schema, table, cluster } => {
                let mut session = Session::open_with_retry(destination).await?;
                let table = own_table(schema, table);
                let text = session.text_literal(&text);
                table.create(&mut session).await?;
                table.replace(&mut session, &format!("'{cluster}', {text}")).await?;
                session.close().await;
                Ok(())
            }
        }
    }

    fn error(&self, why: String) -> Error {
        let place = match self {
            Place::File(path) => path.display().to_string(),
            Place::Table { schema, table, .. } => format!("the table {schema}.{table}"),
        };
        Error::Doubts { place, why }
    }
}
