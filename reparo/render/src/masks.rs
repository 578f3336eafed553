//! `-mask`: hides the values of selected columns wherever a task shows rows.
//!
//! A task gets its masks from its context. Masks cannot hide a value in a statement or in a
//! server's message, because its column is unknown, so a program that uses masks must also call
//! [`binlog_types::hide_values`].

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use binlog_catalog::undo_marks::SCRATCH_PREFIX;
use binlog_catalog::{ChangeKind, ColumnType, Event, NamePattern, RowChange, TableRef, Value};
use binlog_types::HIDDEN_VALUE;
use bytes::Bytes;

/// The columns to hide.
#[derive(Clone, Debug, Default)]
pub struct Masks {
    masks: Arc<[Mask]>,
    hides_secrets: bool,
    /// The unknown columns already warned about. Clones share the set, so each warning appears
    /// once.
    warned_columns: Arc<Mutex<BTreeSet<String>>>,
}

#[derive(Clone, Debug)]
struct Mask {
    database: NamePattern,
    table: NamePattern,
    column: NamePattern,
    /// The column name as the user wrote it. `None` if the mask contains wildcards, or the column
    /// is a regular expression.
    column_name: Option<String>,
}

impl Masks {
    /// Parses masks such as `shop.users.email` or `*.*.email`. `renames` holds `OLD:NEW` pairs. A
    /// mask that matches `OLD` also applies to `NEW`.
    ///
    /// # Errors
    /// A message for the user, if a mask is not of the form `DB.TABLE.COLUMN`.
    pub fn parse(texts: &[String], renames: &[String]) -> Result<Self, String> {
        let mut masks = Vec::new();
        for text in texts {
            let names: Vec<&str> = text.split('.').collect();
            let [database, table, column] = names[..] else { return Err(invalid(text)) };
            if names.contains(&"") {
                return Err(invalid(text));
            }
            let pattern = |name| NamePattern::new(name).map_err(|_| invalid(text));
            let column_name =
                (!column.starts_with('~') && !text.contains(['*', '?'])).then(|| column.to_owned());
            let database = pattern(database)?;
            let table = pattern(table)?;
            let column = pattern(column)?;
            let mask = Mask { database, table, column, column_name };
            for (old, new) in renames.iter().filter_map(|pair| pair.split_once(':')) {
                if mask.database.matches(old.trim()) {
                    masks.push(Mask { database: pattern(new.trim())?, ..mask.clone() });
                }
            }
            masks.push(mask);
        }
        Ok(Masks { masks: masks.into(), ..Masks::default() })
    }

    /// Returns masks that also hide columns that look like passwords or tokens, for sample rows
    /// that the user did not request.
    #[must_use]
    pub fn with_secrets(&self) -> Self {
        Masks { hides_secrets: true, ..self.clone() }
    }

    /// Whether no column is hidden.
    pub fn is_empty(&self) -> bool {
        self.masks.is_empty() && !self.hides_secrets
    }

    /// Whether a column is masked. If `database` is `None`, only the table and column names must
    /// match.
    pub fn hides(&self, database: Option<&str>, table: &str, column: &str) -> bool {
        if self.hides_secrets && looks_like_a_secret(column) {
            return true;
        }
        // Reparo's own tables have copies of rows, but not the names of their origin.
        let is_copy = database.into_iter().chain([table]).any(|n| n.starts_with(SCRATCH_PREFIX));
        self.masks.iter().any(|mask| {
            let is_named = database.is_none_or(|name| mask.database.matches(name))
                && mask.table.matches(table);
            (is_named || is_copy) && mask.column.matches(column)
        })
    }

    /// Returns the columns that masks name literally for `table`, but that `table` lacks.
    fn unknown_columns<'a>(&'a self, table: &'a TableRef) -> impl Iterator<Item = &'a str> {
        let masks = self.masks.iter().filter(|mask| {
            mask.database.matches(&table.schema) && mask.table.matches(&table.table.name)
        });
        masks.filter_map(|mask| {
            let has_column =
                table.table.columns.iter().any(|column| mask.column.matches(&column.name));
            if has_column { None } else { mask.column_name.as_deref() }
        })
    }

    /// Warns if a mask names a column that a table in `event` lacks. The name is probably a typo.
    pub fn warn_unknown_columns(&self, event: &Event) {
        let Event::Transaction(transaction) = event else { return };
        if self.is_empty() {
            return;
        }
        let mut last_table: Option<&TableRef> = None;
        for table in transaction.changes.iter().map(|change| &change.table) {
            if last_table.is_some_and(|last| Arc::ptr_eq(&last.table, &table.table)) {
                continue;
            }
            last_table = Some(table);
            for column in self.unknown_columns(table) {
                let name = format!("{}.{}.{column}", table.schema, table.table.name);
                let mut warned = self.warned_columns.lock().unwrap_or_else(PoisonError::into_inner);
                let is_new = warned.insert(name.clone());
                drop(warned);
                if is_new {
                    tracing::warn!("-mask {name} hides nothing: the table has no such column");
                }
            }
        }
    }
}

/// Whether the name of a column suggests a password or a token.
pub fn looks_like_a_secret(column: &str) -> bool {
    const PARTS: [&str; 11] = [
        "passw",
        "passphrase",
        "secret",
        "token",
        "credential",
        "apikey",
        "accesskey",
        "privatekey",
        "sessionkey",
        "sessionid",
        "activationkey",
    ];
    const WORDS: [&str; 8] = ["pass", "pw", "pwd", "salt", "hash", "otp", "totp", "pin"];
    let last_word = &column[column.rfind(char::is_uppercase).unwrap_or(0)..];
    let column = format!("{column}_{last_word}").to_ascii_lowercase();
    let joined = column.replace('_', "");
    PARTS.iter().any(|part| joined.contains(part))
        || column.split('_').any(|word| WORDS.contains(&word))
}

fn invalid(text: &str) -> String {
    format!("-mask: {text:?} is not DB.TABLE.COLUMN, such as shop.users.email or '*.*.email'")
}

/// Replaces the values of hidden columns in events.
#[derive(Debug)]
pub struct EventMask {
    masks: Masks,
    /// Caches the last change's table, so that its columns are not matched again for every row.
    last_table: Option<MaskedTable>,
}

#[derive(Debug)]
struct MaskedTable {
    original: TableRef,
    /// The table definition, with masked columns retyped as VARCHAR.
    masked: TableRef,
    hidden_columns: Vec<usize>,
}

impl EventMask {
    /// Hides the columns of `masks`.
    pub fn new(masks: Masks) -> Self {
        EventMask { masks, last_table: None }
    }

    /// Returns the event with masked values replaced by a placeholder.
    pub fn apply<'a>(&mut self, event: &'a Event) -> Cow<'a, Event> {
        if self.masks.is_empty() || matches!(event, Event::Ddl(_)) {
            return Cow::Borrowed(event);
        }
        let mut event = event.clone();
        if let Event::Transaction(txn) = &mut event {
            txn.changes.iter_mut().for_each(|change| self.hide_values(change));
        }
        Cow::Owned(event)
    }

    fn hide_values(&mut self, change: &mut RowChange) {
        let is_last = |last: &MaskedTable| {
            Arc::ptr_eq(&last.original.table, &change.table.table)
                && last.original.schema == change.table.schema
        };
        let table = match self.last_table.take().filter(is_last) {
            Some(table) => table,
            None => MaskedTable::new(&self.masks, &change.table),
        };
        let rows = match &mut change.kind {
            ChangeKind::Insert(row) | ChangeKind::Delete(row) => vec![row],
            ChangeKind::Update { before, after } => vec![before, after],
        };
        for row in rows {
            for column in &table.hidden_columns {
                if let Some(Some(value)) = row.get_mut(*column) {
                    *value = Value::Text(Bytes::from_static(HIDDEN_VALUE.as_bytes()));
                }
            }
        }
        change.table = table.masked.clone();
        self.last_table = Some(table);
    }
}

impl MaskedTable {
    fn new(masks: &Masks, table: &TableRef) -> Self {
        let mut definition = (*table.table).clone();
        let mut hidden_columns = Vec::new();
        for (index, column) in definition.columns.iter_mut().enumerate() {
            if masks.hides(Some(&table.schema), &table.table.name, &column.name) {
                // Retype the column as VARCHAR, so that every format prints the placeholder
                // verbatim.
                column.ty = ColumnType::varchar(HIDDEN_VALUE.len() as u32);
                hidden_columns.push(index);
            }
        }
        let masked = TableRef { schema: table.schema.clone(), table: Arc::new(definition) };
        MaskedTable { original: table.clone(), masked, hidden_columns }
    }
}

#[cfg(test)]
mod tests {
    use binlog_catalog::{Chunk, TableBuilder, Transaction};
    use binlog_types::{CommitTs, SchemaVersion, StartTs, TableId};

    use super::*;

    fn masks(texts: &[&str], renames: &[&str]) -> Result<Masks, String> {
        let owned =
            |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
        Masks::parse(&owned(texts), &owned(renames))
    }

    #[test]
    fn a_column_stays_hidden_in_a_side_table() {
        let masks = Masks::parse(&["shop.users.email".to_owned()], &[]).unwrap();
        assert!(masks.hides(Some("shop"), "_reparo_7_users", "email"));
        assert!(masks.hides(Some("_reparo_7_0"), "users", "email"));
        assert!(!masks.hides(Some("shop"), "_reparo_7_users", "id"));
    }

    #[test]
    fn only_samples_hide_what_looks_like_a_secret() {
        let of_samples = Masks::default().with_secrets();
        for column in
            ["user_pass", "userPwd", "passwd", "encryptedPassword", "API_KEY", "reset_token"]
        {
            assert!(of_samples.hides(None, "t", column), "{column}");
            assert!(!Masks::default().hides(None, "t", column), "{column}");
        }
        for column in ["passenger", "meta_key", "shipping"] {
            assert!(!of_samples.hides(None, "t", column), "{column}");
        }
    }

    #[test]
    fn masks_name_columns() {
        let some = masks(&["shop.users.email", "*.*.pass*"], &["shop:copy"]).unwrap();
        for database in [Some("shop"), Some("SHOP"), Some("copy"), None] {
            assert!(some.hides(database, "users", "Email"), "{database:?}");
        }
        assert!(some.hides(Some("x"), "y", "password") && !some.hides(Some("x"), "users", "email"));
        for bad in ["email", "shop.users", "a.b.c.d", "shop..email", "a.b.~("] {
            assert!(masks(&[bad], &[]).unwrap_err().contains("DB.TABLE.COLUMN"), "{bad}");
        }
    }

    #[test]
    fn mistyped_columns_are_found() {
        let table = TableBuilder::new(TableId(1), "users", SchemaVersion(1))
            .column("email", ColumnType::text());
        let table = TableRef { schema: "shop".into(), table: Arc::new(table.build()) };
        let masks =
            masks(&["shop.users.email", "shop.users.mail", "*.*.name", "a.b.c"], &[]).unwrap();
        assert_eq!(masks.unknown_columns(&table).collect::<Vec<_>>(), ["mail"]);
    }

    #[test]
    fn no_format_shows_hidden_values() {
        let table = TableBuilder::new(TableId(1), "users", SchemaVersion(1))
            .column("id", ColumnType::int())
            .column("email", ColumnType::text())
            .column("salary", ColumnType::bigint())
            .column("photo", ColumnType::blob())
            .build();
        let table = TableRef { schema: "shop".into(), table: Arc::new(table) };
        let row = |id| {
            let text = Value::Text("anna@x".into());
            let photo = Value::Bytes("anna".into());
            vec![Some(Value::Int(id)), Some(text), Some(Value::Int(98_765)), Some(photo)]
        };
        let changes = [
            ChangeKind::Insert(row(4711)),
            ChangeKind::Update { before: row(4711), after: row(4712) },
            ChangeKind::Delete(row(4712)),
        ];
        let event = Event::Transaction(Transaction {
            start_ts: StartTs::new(1),
            commit_ts: CommitTs::new(2),
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes: changes.map(|kind| RowChange { table: table.clone(), kind }).into(),
        });
        let mut mask =
            EventMask::new(masks(&["shop.users.email", "*.*.salary", "*.*.photo"], &[]).unwrap());
        let masked = mask.apply(&event);
        for format in
            [crate::Format::Text, crate::Format::Print, crate::Format::Json, crate::Format::Csv]
        {
            let mut out = Vec::new();
            format.write(&mut out, &masked).unwrap();
            let text = String::from_utf8(out).unwrap();
            assert!(text.contains("4711") && text.contains(HIDDEN_VALUE), "{text}");
            // 97 110 110 97: the original prints bytes of TEXT as numbers.
            for value in ["anna", "98765", "616e6e61", "97 110"] {
                assert!(!text.contains(value), "{text}");
            }
        }
    }
}
