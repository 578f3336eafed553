//! Recovers the ENUM and SET members that TiDB prints ambiguously.
//!
//! In a table's definition, TiDB prints a line break in a member like the two characters `\n`, so
//! `C:\new` has two readings. The values of the rows and the column's default are exact.

use std::sync::Arc;

use binlog_catalog::ddl::unquoted_text;
use binlog_catalog::sql::{Token, TokenKind, tokens};
use binlog_catalog::{Column, TableRef, tp};
use binlog_sql_client::names::{backtick, mysql_table};

use crate::error::Error;
use crate::reader::SnapshotReader;

/// The characters that TiDB escapes in a member, apart from the quote.
const ESCAPES: [(char, &str); 3] = [('\0', r"\0"), ('\n', r"\n"), ('\r', r"\r")];

/// Corrects the ambiguous members in `table` and in its `create_statement`, both of which come from
/// TiDB. Scans the table once for each column with such members, and warns of the members that
/// remain ambiguous.
pub(crate) async fn resolve_members(
    reader: &mut SnapshotReader,
    table: &mut TableRef,
    create_statement: &mut String,
) -> Result<(), Error> {
    for offset in 0..table.table.columns.len() {
        let column = &table.table.columns[offset];
        if !column.ty.elems.iter().any(|member| is_ambiguous(member)) {
            continue;
        }
        let values = special_values(reader, table, column).await?;
        let column = &mut Arc::make_mut(&mut table.table).columns[offset];
        let unresolved = correct_column(column, create_statement, values);
        for member in unresolved {
            tracing::warn!(
                "{}.{}: TiDB's definition does not show whether the member '{member}' of `{}` has \
                 a backslash or a control character, and neither do the rows. Check this member \
                 in the copied definition",
                table.schema,
                table.table.name,
                table.table.columns[offset].name
            );
        }
    }
    Ok(())
}

/// The distinct values of `column` that contain a backslash or a character that TiDB escapes.
pub(crate) async fn special_values(
    reader: &mut SnapshotReader,
    table: &TableRef,
    column: &Column,
) -> Result<Vec<String>, Error> {
    let name = backtick(&column.name);
    let characters = ESCAPES.iter().map(|(character, _)| *character).chain(['\\']);
    let contains = |c: char| format!("INSTR({name}, CHAR({} USING utf8mb4))", u32::from(c));
    let sql = format!(
        "SELECT DISTINCT CONCAT({name}) FROM {} WHERE {}",
        mysql_table(&table.schema, &table.table.name),
        Vec::from_iter(characters.map(contains)).join(" OR ")
    );
    Ok(reader.fetch(&sql).await?.into_iter().flatten().flatten().collect())
}

fn shown(member: &str) -> String {
    ESCAPES.iter().fold(member.to_owned(), |text, (from, to)| text.replace(*from, to))
}

fn is_ambiguous(member: &str) -> bool {
    let shown = shown(member);
    ESCAPES.iter().any(|(_, escape)| shown.contains(escape))
}

/// Takes the ambiguous members of `column` from its `values` and its default. Returns the others,
/// as TiDB shows them.
fn correct_column(
    column: &mut Column,
    create_statement: &mut String,
    mut values: Vec<String>,
) -> Vec<String> {
    let original = create_statement.clone();
    let words = Vec::from_iter(tokens(&original));
    let (literals, default) = find_literals(&words, &column.name).unwrap_or_default();
    values.extend(default);
    if column.ty.tp == tp::SET {
        values = values.iter().flat_map(|value| value.split(',')).map(str::to_owned).collect();
    }
    let members = &mut column.ty.elems;
    let all_shown = Vec::from_iter(members.iter().map(|member| shown(member)));
    let mut unresolved = Vec::new();
    // Go backwards, so that a replacement does not move the remaining literals.
    for (index, text) in all_shown.iter().enumerate().rev().filter(|(_, text)| is_ambiguous(text)) {
        let is_unique = all_shown.iter().filter(|other| *other == text).count() == 1;
        let value = values.iter().find(|value| is_unique && shown(value) == *text);
        if let Some((value, literal)) = value.zip(literals.get(index)) {
            let escaped = shown(&value.replace('\\', r"\\")).replace('\'', "''");
            create_statement.replace_range(literal.start..literal.end(), &format!("'{escaped}'"));
            members[index].clone_from(value);
        } else {
            unresolved.push(text.clone());
        }
    }
    unresolved
}

/// Finds the members of `column` in a CREATE TABLE, and the value of its default.
fn find_literals<'a>(
    words: &[Token<'a>],
    column: &str,
) -> Option<(Vec<Token<'a>>, Option<String>)> {
    let start = words.windows(2).position(|pair| {
        pair[0].kind == TokenKind::QuotedName
            && pair[0].name().is_some_and(|name| name == column)
            && (pair[1].is_word("enum") || pair[1].is_word("set"))
    })?;
    let is_text = |word: &&Token<'_>| word.kind == TokenKind::Text;
    let mut rest = words[start..].iter();
    let members = rest.by_ref().take_while(|word| !word.is_symbol(')')).filter(is_text);
    let members = members.copied().collect();
    let options = rest.take_while(|word| !word.is_symbol(','));
    let default = options.skip_while(|word| !word.is_word("default")).nth(1).filter(is_text);
    Some((members, default.map(|literal| unquoted_text(literal.text))))
}

#[cfg(test)]
mod tests {
    use binlog_catalog::ColumnType;
    use binlog_sql_client::describe::type_arguments;
    use binlog_sql_client::shown_literals::{with_executable_literals, with_members_of_tidb};

    use super::*;

    /// Returns the corrected column definition and the unresolved members.
    fn corrected(ty: &str, options: &str, values: &[&str]) -> (String, Vec<String>) {
        let ty = with_members_of_tidb(ty);
        let tp = if ty.starts_with("set") { tp::SET } else { tp::ENUM };
        let elems = type_arguments(&ty).1;
        let mut column = Column {
            name: "e".to_owned(),
            ty: ColumnType { tp, elems, ..ColumnType::default() },
            ..Column::default()
        };
        let head = r"CREATE TABLE `e` (`d` enum('C:\new'), `e` ";
        let mut statement = format!("{head}{ty}{options}, `f` char(9) DEFAULT 'a\\\\nb')");
        let values = values.iter().map(|value| (*value).to_owned()).collect();
        let unresolved = correct_column(&mut column, &mut statement, values);
        assert_eq!(with_executable_literals(&statement), statement);
        let (ty, _) = statement.strip_prefix(head).unwrap().split_once(", `f`").unwrap();
        assert_eq!(column.ty.elems, type_arguments(ty.split(" DEFAULT").next().unwrap()).1);
        (ty.to_owned(), unresolved)
    }

    #[test]
    fn the_rows_decide_between_a_backslash_and_a_control_character() {
        let values = [r"C:\new,it's\0", "a\nb", "C:\\temp\r"];
        let ty = corrected(r"set('C:\new','x','a\nb','it''s\0','C:\temp\r')", "", &values);
        assert_eq!(ty, (r"set('C:\\new','x','a\nb','it''s\\0','C:\\temp\r')".to_owned(), vec![]));
    }

    #[test]
    fn the_default_decides_for_an_unused_member() {
        let (ty, unresolved) = corrected(r"enum('a\nb','x,\new')", r" DEFAULT 'x,\\new'", &[]);
        assert_eq!(ty, r"enum('a\nb','x,\\new') DEFAULT 'x,\\new'");
        assert_eq!(unresolved, [r"a\nb"]);
    }

    #[test]
    fn members_that_are_shown_alike_remain_ambiguous() {
        let (ty, unresolved) = corrected(r"enum('a\nb','a\nb')", "", &[r"a\nb"]);
        assert_eq!((ty.as_str(), unresolved.len()), (r"enum('a\nb','a\nb')", 2));
    }
}
