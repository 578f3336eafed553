//! The real text of a DDL, for readers that have only the text.

use binlog_catalog::{Column, Index, Table, tp};

pub(super) fn create_table(database: &str, table: &Table) -> String {
    let parts: Vec<String> =
        table.columns.iter().map(column).chain(table.indexes.iter().map(index)).collect();
    format!("CREATE TABLE `{database}`.`{}` ({});", table.name, parts.join(","))
}

pub(super) fn change_table(database: &str, before: &Table, after: &Table) -> String {
    let name = format!("`{database}`.`{}`", before.name);
    if before.id != after.id {
        return format!("TRUNCATE TABLE {name};");
    }
    if before.name != after.name {
        return format!("RENAME TABLE {name} TO `{database}`.`{}`;", after.name);
    }
    // A column with a new type has a new id.
    let is_same = |a: &Column, b: &Column| a.id == b.id || a.name == b.name;
    let gone =
        before.columns.iter().filter(|old| !after.columns.iter().any(|new| is_same(old, new)));
    let mut clauses: Vec<String> = gone.map(|old| format!("DROP COLUMN `{}`", old.name)).collect();
    for (at, new) in after.columns.iter().enumerate() {
        match before.columns.iter().find(|old| is_same(old, new)) {
            Some(old) if (&old.name, &old.ty) == (&new.name, &new.ty) => {}
            Some(old) => clauses.push(format!("CHANGE COLUMN `{}` {}", old.name, column(new))),
            None => clauses.push(format!(
                "ADD COLUMN {} AFTER `{}`",
                column(new),
                after.columns[at - 1].name
            )),
        }
    }
    let lacks = |table: &Table, wanted: &Index| {
        !table.indexes.iter().any(|index| index.name == wanted.name)
    };
    let dropped = before.indexes.iter().filter(|old| lacks(after, old));
    clauses.extend(dropped.map(|old| format!("DROP INDEX `{}`", old.name)));
    clauses.extend(
        after
            .indexes
            .iter()
            .filter(|new| lacks(before, new))
            .map(|new| format!("ADD {}", index(new))),
    );
    format!("ALTER TABLE {name} {};", clauses.join(", "))
}

fn column(column: &Column) -> String {
    let quoted = |text: &str| format!("'{}'", text.replace('\'', "''"));
    let ty = &column.ty;
    let mut text = format!("`{}` {}", column.name, ty.name());
    text += &match ty.tp {
        tp::VARCHAR => format!("({})", ty.flen),
        tp::NEW_DECIMAL => format!("({},{})", ty.flen, ty.decimal),
        tp::DATETIME | tp::TIMESTAMP => format!("({})", ty.fsp()),
        tp::ENUM => {
            format!("({})", ty.elems.iter().map(|name| quoted(name)).collect::<Vec<_>>().join(","))
        }
        _ if ty.is_unsigned() => " UNSIGNED".to_owned(),
        _ => String::new(),
    };
    if ty.collate.ends_with("_ci") {
        text += &format!(" COLLATE {}", ty.collate);
    }
    text += if ty.is_not_null() { " NOT NULL" } else { " NULL" };
    if let Some(default) = &column.default {
        text += &format!(" DEFAULT {}", quoted(&String::from_utf8_lossy(default)));
    }
    text
}

fn index(index: &Index) -> String {
    let columns: Vec<String> =
        index.columns.iter().map(|part| format!("`{}`", part.name)).collect();
    match (index.primary, index.unique) {
        (true, _) => format!("PRIMARY KEY({})", columns.join(", ")),
        (_, true) => format!("UNIQUE `{}`({})", index.name, columns.join(", ")),
        _ => format!("INDEX `{}`({})", index.name, columns.join(", ")),
    }
}
