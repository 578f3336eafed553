//! Detects whether a pre-existing downstream table would silently alter the upstream rows.
//!
//! Missing columns and oversized values need no check here, because the server reports them with an
//! error or a warning.

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{
    Column, ColumnType, Index, IndexColumn, Table, TableRef, doubt_about, flag, tp,
};
use binlog_sql_client::definitions::{self, ColumnInfo, IndexPartInfo, Query};
use binlog_sql_client::describe::table_definition;
use binlog_sql_client::{DbKind, Session};
use binlog_types::{CommitTs, Doubt, DoubtCause};

use super::sqlite::sqlite_type;
use crate::sql::generated::is_zoned;

/// Returns a suspect flag if the downstream already has a table with the name of `table` that could
/// silently alter its rows. For `compares_bytes`, see
/// [`crate::SinkOptions::source_compares_bytes`].
///
/// # Errors
/// If the downstream cannot be read.
pub async fn existing_table_doubt(
    session: &mut Session,
    table: &TableRef,
    since: CommitTs,
    compares_bytes: bool,
) -> Result<Option<Doubt>, binlog_sql_client::Error> {
    let check = TableCheck { table, kind: session.kind(), compares_bytes };
    let columns = session.read(check.columns()).await?;
    let keys = session.read(check.keys()).await?;
    Ok(check.doubt(columns, keys, since))
}

/// The steps of [`existing_table_doubt`], for a caller with another kind of connection.
pub(crate) struct TableCheck<'a> {
    /// The source's definition, under its name in the destination.
    pub(crate) table: &'a TableRef,
    pub(crate) kind: DbKind,
    pub(crate) compares_bytes: bool,
}

impl TableCheck<'_> {
    pub(crate) fn columns(&self) -> Query<Vec<ColumnInfo>> {
        let is_sqlite = self.kind == DbKind::Sqlite;
        let query =
            if is_sqlite { definitions::sqlite::declared_columns } else { definitions::columns };
        query(&self.table.schema, &self.table.table.name)
    }

    pub(crate) fn keys(&self) -> Query<Vec<IndexPartInfo>> {
        let is_sqlite = self.kind == DbKind::Sqlite;
        let query =
            if is_sqlite { definitions::sqlite::key_parts } else { definitions::index_parts };
        query(&self.table.schema, &self.table.table.name)
    }

    /// Judges the results of the two queries.
    pub(crate) fn doubt(
        &self,
        columns: Vec<ColumnInfo>,
        keys: Vec<IndexPartInfo>,
        since: CommitTs,
    ) -> Option<Doubt> {
        let source = &self.table.table;
        let found = table_definition(&source.name, columns.clone(), keys)?;
        let how = match self.kind {
            DbKind::Sqlite => sqlite_difference(source, &columns),
            kind => column_difference(source, &found, self.compares_bytes && kind != DbKind::TiDb),
        };
        let how = how.or_else(|| key_difference(source, &found))?;
        let reason = format!("the downstream already had this table, which {how}");
        Some(doubt_about(self.table, since, DoubtCause::Definition, reason))
    }
}

/// Describes the first column that could change values in a SQLite file.
fn sqlite_difference(source: &Table, found: &[ColumnInfo]) -> Option<String> {
    source.columns.iter().filter(|column| column.is_writable()).find_map(|column| {
        let name = &column.name;
        let own = found.iter().find(|own| own.name.is_same_name(name) && !own.is_generated())?;
        // <https://www.sqlite.org/datatype3.html#determination_of_column_affinity>
        let declared = own.column_type.to_ascii_uppercase();
        let has = |words: &[&str]| words.iter().any(|word| declared.contains(word));
        let keeps_values = match sqlite_type(column) {
            "BLOB" => true,
            stored if has(&["INT"]) => stored != "TEXT",
            stored if has(&["CHAR", "CLOB", "TEXT"]) => stored != "REAL",
            _ if has(&["BLOB"]) || declared.is_empty() => true,
            stored if has(&["REAL", "FLOA", "DOUB"]) => stored == "REAL",
            // NUMERIC converts only a text that is a number.
            "TEXT" => {
                matches!(column.ty.tp, tp::DATE | tp::DATETIME | tp::TIMESTAMP | tp::DURATION)
            }
            _ => true,
        };
        if !keeps_values {
            Some(format!("may change the values of the column `{name}`"))
        } else if may_be_null(column) && own.is_not_null {
            Some(format!("may replace NULL in the column `{name}`"))
        } else if !own.collation.is_empty() && column.ty.is_text() {
            Some(format!("takes different values of the column `{name}` for equal"))
        } else {
            None
        }
    })
}

fn may_be_null(column: &Column) -> bool {
    column.ty.flag & (flag::NOT_NULL | flag::AUTO_INCREMENT) == 0
}

/// Describes the first column that could change values in a server. `compares_bytes`: the source
/// tells all texts apart, whatever their collation.
fn column_difference(source: &Table, found: &Table, compares_bytes: bool) -> Option<String> {
    for column in source.columns.iter().filter(|column| column.is_visible()) {
        let Some(own) = found.column(&column.name).filter(|own| !own.is_generated()) else {
            continue;
        };
        let name = &column.name;
        if column.is_generated() && !is_zoned(source, column) {
            return Some(format!("does not compute the column `{name}`"));
        }
        if !keeps_values(&column.ty, &own.ty) {
            return Some(format!("may change the values of the column `{name}`"));
        }
        // A TIMESTAMP gets the current time, and an AUTO_INCREMENT column the next number.
        if may_be_null(column) && own.ty.is_not_null() {
            return Some(format!("may replace NULL in the column `{name}`"));
        }
        if own.ty.is_text()
            && column.ty.is_text()
            && unique_indexes(found).any(|index| has_column(index, own))
            && !tells_apart(&column.ty.collate, &own.ty.collate, compares_bytes)
        {
            return Some(format!("takes different values of the column `{name}` for equal"));
        }
    }
    None
}

/// Without the key, a repeated insert adds a second row. With a part of it, rows replace others.
fn key_difference(source: &Table, found: &Table) -> Option<String> {
    let key = source
        .key_columns_among(|offset| source.columns.get(offset).is_some_and(Column::is_writable))?;
    let is_key = |index: &&Index| index.columns.iter().map(|part| &part.offset).eq(&key);
    let key = &unique_indexes(source).find(is_key)?.columns;
    let has_part = |index: &Index, part: &IndexColumn| {
        let length = |part: &IndexColumn| part.prefix.unwrap_or(u32::MAX);
        let name = &source.columns[part.offset].name;
        index.columns.iter().any(|own| own.name.is_same_name(name) && length(own) >= length(part))
    };
    let is_same_key = |index: &Index| {
        index.columns.len() == key.len() && key.iter().all(|part| has_part(index, part))
    };
    (!unique_indexes(found).any(is_same_key)).then(|| "does not have the upstream's key".to_owned())
}

/// A member of an ENUM or a SET as MySQL and MariaDB list it. Their `information_schema` has utf8mb3.
pub(crate) fn listed_member(member: &str) -> String {
    member.replace(|letter: char| letter.len_utf8() > 3, "?")
}

fn unique_indexes(table: &Table) -> impl Iterator<Item = &Index> {
    table.indexes.iter().filter(|index| index.unique || index.primary)
}

fn has_column(index: &Index, column: &Column) -> bool {
    index.columns.iter().any(|part| part.offset == column.offset)
}

/// Whether a column of the type `own` either stores a value unchanged, or refuses it.
fn keeps_values(source: &ColumnType, own: &ColumnType) -> bool {
    // CHAR strips spaces, and BINARY adds zeros.
    let pads = own.tp == tp::STRING;
    let is_plain_text = own.is_text() && !pads;
    match source.tp {
        _ if source.is_integer() => own.is_integer() || own.tp == tp::NEW_DECIMAL || own.is_text(),
        tp::NEW_DECIMAL => own.is_text() || own.tp == source.tp && own.decimal >= source.decimal,
        tp::FLOAT | tp::DOUBLE => {
            let rounds = own.decimal >= 0 && own.decimal != source.decimal;
            (own.tp == source.tp || own.tp == tp::DOUBLE) && !rounds
        }
        tp::DATE | tp::NEW_DATE => matches!(own.tp, tp::DATE | tp::DATETIME),
        tp::DATETIME | tp::TIMESTAMP => {
            matches!(own.tp, tp::DATETIME | tp::TIMESTAMP) && own.fsp() >= source.fsp()
        }
        tp::DURATION => own.tp == source.tp && own.fsp() >= source.fsp(),
        // The sink writes the numbers of the members.
        tp::ENUM | tp::SET => {
            let members =
                |ty: &ColumnType| Vec::from_iter(ty.elems.iter().map(|one| listed_member(one)));
            own.tp == source.tp && members(own).starts_with(&members(source))
        }
        tp::JSON | tp::VECTOR_FLOAT32 => own.tp == source.tp || is_plain_text,
        tp::STRING if source.is_text() => own.is_text(),
        // A shorter VARCHAR cuts spaces without a warning.
        _ if source.is_text() => {
            is_plain_text && (own.tp != tp::VARCHAR || own.flen >= source.flen)
        }
        _ if source.is_bytes() => {
            own.is_bytes() && (!pads || source.tp == tp::STRING && own.flen == source.flen)
        }
        _ => own.tp == source.tp,
    }
}

/// Whether the collation `own` tells apart the texts that `source` does. An empty `source` is
/// unknown, and counts as TiDB's default.
fn tells_apart(source: &str, own: &str, compares_bytes: bool) -> bool {
    let rules = |name: &str| name.split_once('_').unwrap_or_default().1.to_ascii_lowercase();
    let (source, own) = (rules(source), rules(own));
    match (source.as_str(), own.as_str()) {
        (_, "0900_bin" | "nopad_bin") => true,
        _ if compares_bytes => false,
        // The 0900 collations count trailing spaces.
        (_, "bin") => !source.starts_with("0900_"),
        _ => own == source,
    }
}
