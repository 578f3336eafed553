//! Applies the clauses of a CREATE TABLE or ALTER TABLE to a table's definition.

use crate::cursor::{Cursor, split_at_commas};
use crate::ddl::text_column::{
    ColumnDefinition, Purpose, charset_of, default_collation, parse_column, parse_default,
    take_option_value,
};
use crate::names::SqlName as _;
use crate::sql::{Token, tokens};
use crate::{Column, Index, IndexColumn, Table, flag, tp};

/// The first words of clauses that change neither columns, keys nor rows.
const WITHOUT_EFFECT: &str = "algorithm attributes auto_id_cache auto_increment auto_random_base \
    cache character charset collate comment compression convert default disable enable engine \
    force key_block_size lock nocache partition placement pre_split_regions remove row_format \
    shard_row_id_bits stats_options ttl ttl_enable ttl_job_interval";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IndexKind {
    Primary,
    Unique,
    Plain,
}

/// Parses a CREATE TABLE, so that the table can be created in another dialect. For partitions,
/// foreign keys and CHECK constraints, the result records only that they exist.
///
/// # Errors
/// If this is another statement, or a part of it is not understood.
pub fn table_of_definition(sql: &str) -> Result<Table, String> {
    let words: Vec<Token<'_>> = tokens(sql).collect();
    let mut cursor = Cursor::new(&words);
    let temporary = cursor.take("create global temporary table");
    if !temporary && !cursor.take("create table") {
        return Err(cursor.unexpected_token_error());
    }
    cursor.skip_if_exists();
    let (_, name) = cursor.take_table().ok_or_else(|| cursor.unexpected_token_error())?;
    let table = Table { name, temporary, ..Table::default() };
    let mut editor = TableEditor { table, sql, purpose: Purpose::Creation, last_id: &mut 0 };
    editor.create(&mut cursor)?;
    editor.finish()
}

/// Applies one statement to a table definition.
pub(crate) struct TableEditor<'a> {
    pub(crate) table: Table,
    /// The statement.
    pub(crate) sql: &'a str,
    pub(crate) purpose: Purpose,
    /// The last ID that was assigned to a column or an index.
    pub(crate) last_id: &'a mut i64,
}

impl TableEditor<'_> {
    /// Applies what follows the name in a CREATE TABLE.
    pub(crate) fn create(&mut self, cursor: &mut Cursor<'_>) -> Result<(), String> {
        let elements = cursor.take_brackets().ok_or_else(|| cursor.unexpected_token_error())?;
        let (mut charset, mut collation) = (None, None);
        while !cursor.is_at_end() && !cursor.is_at("partition by") {
            if let Some(name) = cursor.take_charset() {
                charset = Some(name);
            } else if cursor.take("collate") {
                collation = take_option_value(cursor).map(|name| name.to_ascii_lowercase());
            } else if cursor.take("comment") {
                self.table.comment = take_option_value(cursor).unwrap_or_default();
            } else {
                cursor.skip(1);
            }
        }
        let collation = collation.or_else(|| Some(default_collation(&charset?)));
        self.table.collate = collation.unwrap_or_default();
        self.table.charset = charset_of(&self.table.collate);
        self.table.partitioned = self.purpose == Purpose::Creation && !cursor.is_at_end();
        self.add_list(elements)
    }

    /// Applies what follows the name in an ALTER TABLE.
    pub(crate) fn alter(&mut self, cursor: &mut Cursor<'_>) -> Result<(), String> {
        // The commas in these statements do not separate clauses.
        if cursor.take_any(&["reorganize", "coalesce", "set"]) {
            return Ok(());
        }
        let last_old_id = *self.last_id;
        for words in split_at_commas(cursor.rest()) {
            self.apply_clause(&mut Cursor::new(words))?;
        }
        self.table
            .columns
            .iter_mut()
            .filter(|column| column.id > last_old_id)
            .try_for_each(set_value_of_old_rows)
    }

    /// Checks the indexes, and numbers the columns.
    pub(crate) fn finish(mut self) -> Result<Table, String> {
        let Table { columns, indexes, .. } = &mut self.table;
        for (offset, column) in columns.iter_mut().enumerate() {
            column.offset = offset;
        }
        for index in indexes {
            for part in &mut index.columns {
                part.offset = position(columns, &part.name)?;
                if index.primary {
                    columns[part.offset].ty.flag |= flag::NOT_NULL;
                }
            }
        }
        Ok(self.table)
    }

    fn apply_clause(&mut self, cursor: &mut Cursor<'_>) -> Result<(), String> {
        if cursor.take("add") {
            if cursor.take_any(&["partition", "stats_extended"]) {
                return Ok(());
            }
            cursor.take("column");
            cursor.skip_if_exists();
            match cursor.take_brackets() {
                Some(list) => self.add_list(list),
                None => self.add(cursor),
            }
        } else if cursor.take("drop") {
            self.drop(cursor)
        } else if cursor.take("modify") {
            cursor.take("column");
            cursor.skip_if_exists();
            self.change_column(cursor, None)
        } else if cursor.take("change") {
            cursor.take("column");
            cursor.skip_if_exists();
            let old_name = cursor.take_column();
            self.change_column(cursor, old_name)
        } else if cursor.take("rename") {
            self.rename(cursor)
        } else if cursor.take("alter") {
            self.change_default(cursor)
        } else if WITHOUT_EFFECT.split(' ').any(|word| cursor.take(word)) {
            Ok(())
        } else {
            Err(cursor.unexpected_token_error())
        }
    }

    fn add_list(&mut self, list: &[Token<'_>]) -> Result<(), String> {
        split_at_commas(list).into_iter().try_for_each(|words| self.add(&mut Cursor::new(words)))
    }

    /// Adds a column, an index or a constraint.
    fn add(&mut self, cursor: &mut Cursor<'_>) -> Result<(), String> {
        let has_name = cursor.take("constraint")
            && !cursor.is_at_any(&["primary", "unique", "foreign", "check"]);
        let constraint = if has_name { cursor.take_name() } else { None };
        if cursor.is_at_any(&["foreign", "check"]) {
            if self.purpose == Purpose::Creation {
                let Table { foreign_keys, checks, .. } = &mut self.table;
                let names = if cursor.is_at("check") { checks } else { foreign_keys };
                names.push(constraint.unwrap_or_default());
            }
            return Ok(());
        }
        // These indexes do not affect row data, and only the originating server could create them.
        if cursor.take_any(&["fulltext", "vector index"]) {
            cursor.take_any(&["key", "index"]);
            let name = cursor.take_name();
            self.push_index(name, Vec::new(), IndexKind::Plain);
            return Ok(());
        }
        let primary = cursor.take("primary");
        let unique = cursor.take("unique");
        if cursor.take_any(&["key", "index"]) || primary || unique {
            cursor.skip_if_exists();
            let has_name = !cursor.is_at("using");
            let name = if has_name { cursor.take_name() } else { None };
            let kind = if primary {
                IndexKind::Primary
            } else if unique {
                IndexKind::Unique
            } else {
                IndexKind::Plain
            };
            return self.add_index(cursor, name.or(constraint), kind);
        }
        let mut definition = parse_column(cursor, self.sql, &self.table, self.purpose)?;
        if self.table.column(&definition.column.name).is_some() {
            return Err(format!("the table has a column {} already", definition.column.name));
        }
        definition.column.id = self.next_id();
        self.insert_column(definition, self.table.columns.len())
    }

    /// Adds an index over the next parenthesized column list.
    pub(crate) fn add_index(
        &mut self,
        cursor: &mut Cursor<'_>,
        name: Option<String>,
        kind: IndexKind,
    ) -> Result<(), String> {
        cursor.take_until(|word| word.is_symbol('('));
        let parts =
            split_at_commas(cursor.take_brackets().ok_or_else(|| cursor.unexpected_token_error())?);
        let column = |part: &&[Token<'_>]| {
            let prefix = part.get(2).and_then(|word| word.text.parse().ok());
            Some(IndexColumn { name: part.first()?.name()?, offset: 0, prefix })
        };
        // An index over an expression gets no columns.
        let columns = parts.iter().map(column).collect::<Option<_>>().unwrap_or_default();
        self.push_index(name, columns, kind);
        if cursor.skip_past("comment")
            && let Some(index) = self.table.indexes.last_mut()
        {
            index.comment = take_option_value(cursor).unwrap_or_default();
        }
        Ok(())
    }

    fn push_index(&mut self, name: Option<String>, columns: Vec<IndexColumn>, kind: IndexKind) {
        let primary = kind == IndexKind::Primary;
        // An unnamed index is named after its first column, with a number if that name is taken.
        let first = columns.first().map_or("expression_index", |column| &column.name);
        let is_free = |name: &String| !self.table.indexes.iter().any(|i| i.name.is_same_name(name));
        let mut names =
            [first.to_owned()].into_iter().chain((2..).map(|number| format!("{first}_{number}")));
        let name = if primary {
            "PRIMARY".to_owned()
        } else {
            name.or_else(|| names.find(is_free)).unwrap_or_default()
        };
        let id = self.next_id();
        let unique = primary || (kind == IndexKind::Unique && !columns.is_empty());
        let comment = String::new();
        self.table.indexes.push(Index {
            id,
            name,
            columns,
            unique,
            primary,
            public: true,
            invisible: false,
            comment,
        });
    }

    /// Inserts a column at the position given by FIRST or AFTER, or else at `offset`.
    fn insert_column(&mut self, definition: ColumnDefinition, offset: usize) -> Result<(), String> {
        let ColumnDefinition { column, is_primary, is_unique, is_first, after } = definition;
        let offset = match after {
            Some(name) => position(&self.table.columns, &name)? + 1,
            None if is_first => 0,
            None => offset,
        };
        if is_primary || is_unique {
            let part = IndexColumn { name: column.name.clone(), offset, prefix: None };
            let kind = if is_primary { IndexKind::Primary } else { IndexKind::Unique };
            self.push_index(None, vec![part], kind);
        }
        self.table.columns.insert(offset, column);
        Ok(())
    }

    fn drop(&mut self, cursor: &mut Cursor<'_>) -> Result<(), String> {
        if cursor.take_any(&["foreign", "check", "constraint", "stats_extended"]) {
            return Ok(());
        }
        if cursor.take("primary") {
            return self.drop_index("PRIMARY");
        }
        let is_index = cursor.take_any(&["index", "key"]);
        cursor.take("column");
        cursor.skip_if_exists();
        let name = cursor.take_column().ok_or_else(|| cursor.unexpected_token_error())?;
        if is_index {
            return self.drop_index(&name);
        }
        let offset = position(&self.table.columns, &name)?;
        self.table.columns.remove(offset);
        // TiDB drops only columns whose indexes have no other columns.
        self.table
            .indexes
            .retain(|index| !index.columns.iter().any(|c| c.name.is_same_name(&name)));
        Ok(())
    }

    pub(crate) fn drop_index(&mut self, name: &str) -> Result<(), String> {
        if let Some(at) = self.index_position(name)? {
            self.table.indexes.remove(at);
        }
        Ok(())
    }

    /// Finds an index by name. An unknown name is tolerated, because TiDB creates indexes for
    /// foreign keys that no DDL names. But if the table has a secondary unique index, the name
    /// might refer to that index, so this is an error.
    fn index_position(&self, name: &str) -> Result<Option<usize>, String> {
        let indexes = &self.table.indexes;
        match indexes.iter().position(|index| index.name.is_same_name(name)) {
            None if indexes.iter().any(|index| index.unique && !index.primary) => {
                Err(format!("the table has no index {name}"))
            }
            found => Ok(found),
        }
    }

    /// Applies the column definition of a MODIFY or CHANGE COLUMN. Only CHANGE has an `old_name`.
    fn change_column(
        &mut self,
        cursor: &mut Cursor<'_>,
        old_name: Option<String>,
    ) -> Result<(), String> {
        let mut definition = parse_column(cursor, self.sql, &self.table, self.purpose)?;
        let new = &mut definition.column;
        let offset = self.rename_column(old_name.as_ref().unwrap_or(&new.name), &new.name)?;
        let old = self.table.columns.remove(offset);
        let was_timestamp = old.ty.tp == tp::TIMESTAMP;
        let is_timestamp = new.ty.tp == tp::TIMESTAMP;
        if was_timestamp != is_timestamp {
            return Err(format!(
                "the new values of {} depend on the time zone of the session",
                new.name
            ));
        }
        if is_timestamp && new.ty.is_not_null() && !old.ty.is_not_null() {
            return Err(format!("the NULLs of {} become the time at which the DDL ran", new.name));
        }
        new.id = old.id;
        self.insert_column(definition, offset)
    }

    fn rename(&mut self, cursor: &mut Cursor<'_>) -> Result<(), String> {
        let is_column = cursor.take("column");
        if !is_column && !cursor.take_any(&["index", "key"]) {
            return Err(cursor.unexpected_token_error());
        }
        let (Some(old), true, Some(new)) =
            (cursor.take_name(), cursor.take("to"), cursor.take_name())
        else {
            return Err(cursor.unexpected_token_error());
        };
        if is_column {
            self.rename_column(&old, &new)?;
        } else if let Some(at) = self.index_position(&old)? {
            self.table.indexes[at].name = new;
        }
        Ok(())
    }

    /// Renames a column, also in the indexes. Returns the column's offset.
    fn rename_column(&mut self, old: &str, new: &str) -> Result<usize, String> {
        let offset = position(&self.table.columns, old)?;
        new.clone_into(&mut self.table.columns[offset].name);
        let parts = self.table.indexes.iter_mut().flat_map(|index| &mut index.columns);
        for part in parts.filter(|part| part.name.is_same_name(old)) {
            new.clone_into(&mut part.name);
        }
        Ok(offset)
    }

    fn change_default(&mut self, cursor: &mut Cursor<'_>) -> Result<(), String> {
        if cursor.take_any(&["index", "check", "constraint"]) {
            return Ok(());
        }
        cursor.take("column");
        let offset = position(
            &self.table.columns,
            &cursor.take_column().ok_or_else(|| cursor.unexpected_token_error())?,
        )?;
        let column = &mut self.table.columns[offset];
        column.default = None;
        if cursor.take("set") && cursor.take("default") {
            parse_default(cursor, self.sql, column, self.purpose)
                .ok_or_else(|| cursor.unexpected_token_error())?;
        }
        Ok(())
    }

    fn next_id(&mut self) -> i64 {
        *self.last_id += 1;
        *self.last_id
    }
}

/// Records the default of an added column as its value in existing rows. Fails if the exact value
/// is unknown.
fn set_value_of_old_rows(column: &mut Column) -> Result<(), String> {
    column.origin_default.clone_from(&column.default);
    match column.origin_value() {
        Ok(Some(_)) if !column.default_is_expr => Ok(()),
        _ => Err(format!(
            "the text does not tell exactly which value the existing rows get in {}",
            column.name
        )),
    }
}

fn position(columns: &[Column], name: &str) -> Result<usize, String> {
    let found = columns.iter().position(|column| column.name.is_same_name(name));
    found.ok_or_else(|| format!("the table has no column {name}"))
}
