//! The tables that a request selects.

use binlog_catalog::sql::backtick;
use binlog_catalog::{TableFilter, wildcard_pattern};
use binlog_error::Error;
use binlog_range::RequiredNames;

/// The names of databases and tables, as the user has written them. The default selects all.
#[derive(Clone, Debug, Default)]
pub struct TableRequest {
    /// `-db`. A name may have wildcards or backticks.
    pub databases: Vec<String>,
    /// `-table`, as `DB.TABLE`. A name may have wildcards or backticks.
    pub tables: Vec<String>,
    /// `replicate-do-db` of the configuration file.
    pub do_databases: Vec<String>,
    /// `replicate-do-table`, as database and table.
    pub do_tables: Vec<(String, String)>,
    /// `replicate-ignore-db`.
    pub ignore_databases: Vec<String>,
    /// `replicate-ignore-table`, as database and table.
    pub ignore_tables: Vec<(String, String)>,
    /// `-rename`, as `OLD:NEW`.
    pub renames: Vec<String>,
}

impl TableRequest {
    /// The reverse of [`TableRequest::required_names`].
    pub fn of_names(names: &RequiredNames) -> Self {
        let quote_table = |name: &String| match name.split_once('.') {
            Some((db, table)) => format!("{}.{}", with_backticks(db), with_backticks(table)),
            None => name.clone(),
        };
        TableRequest {
            databases: names.databases.iter().map(|name| with_backticks(name)).collect(),
            tables: names.tables.iter().map(quote_table).collect(),
            ..TableRequest::default()
        }
    }

    /// The names of `-db` and `-table`, without their backticks.
    pub fn required_names(&self) -> RequiredNames {
        let unquote = |names: &[String]| -> Vec<String> {
            names.iter().map(|name| without_backticks(name)).collect()
        };
        RequiredNames { databases: unquote(&self.databases), tables: unquote(&self.tables) }
    }

    /// Builds the table filter. `-db` and `-table` extend the lists of the configuration file.
    /// Without `system_tables`, TiDB's system databases are selected only if a list names them.
    pub(crate) fn filter(&self, system_tables: bool) -> Result<TableFilter, Error> {
        let names = self.required_names();
        let mut do_databases = self.do_databases.clone();
        do_databases.extend(names.databases.iter().map(|name| wildcard_pattern(name)));
        let mut do_tables = self.do_tables.clone();
        for name in &names.tables {
            match name.split_once('.') {
                Some((db, table)) if !db.is_empty() && !table.is_empty() => {
                    do_tables.push((wildcard_pattern(db), wildcard_pattern(table)));
                }
                _ => {
                    return Err(Error::Config(format!(
                        "-table: {name:?} is not DB.TABLE, such as shop.orders or 'shop.*'"
                    )));
                }
            }
        }
        let new_filter = if system_tables { TableFilter::new } else { TableFilter::user_tables };
        new_filter(&do_databases, &do_tables, &self.ignore_databases, &self.ignore_tables)
            .map_err(|e| Error::Config(format!("a filter is not a valid regular expression: {e}")))
    }

    /// Whether `-table` or `replicate-do-table` is set.
    pub fn names_tables(&self) -> bool {
        !self.tables.is_empty() || !self.do_tables.is_empty()
    }

    /// Describes the filters and renames. This text is stored downstream to recognize an
    /// interrupted restore, so the format must never change.
    pub fn describe(&self) -> String {
        let full_names = |list: &[(String, String)]| -> Vec<String> {
            list.iter().map(|(database, table)| format!("{database}.{table}")).collect()
        };
        let names = self.required_names();
        let mut out = String::new();
        for (label, list) in [
            ("databases", [self.do_databases.clone(), names.databases].concat()),
            ("tables", [full_names(&self.do_tables), names.tables].concat()),
            ("without databases", self.ignore_databases.clone()),
            ("without tables", full_names(&self.ignore_tables)),
            ("renamed", self.renames.clone()),
        ] {
            if !list.is_empty() {
                out.push_str(&format!(", {label} {}", list.join(" ")));
            }
        }
        out
    }
}

/// Quotes a name that a list on the command line would split or trim. Patterns stay as they are.
fn with_backticks(name: &str) -> String {
    let is_pattern = name.contains(['*', '?']) || name.starts_with('~');
    let needs_quotes = name.contains([',', '`']) || name.trim() != name;
    if needs_quotes && !is_pattern { backtick(name) } else { name.to_owned() }
}

/// Removes the backticks from `` `DB`.`TABLE` ``. A quoted name must match literally. So if it
/// contains special characters, it becomes a regular expression that escapes them.
fn without_backticks(text: &str) -> String {
    if !text.contains('`') || text.starts_with('~') {
        return text.to_owned();
    }
    let literal = |(index, name): (usize, String)| {
        let is_quoted = text.contains(&backtick(&name));
        let looks_like_pattern = name.contains(['*', '?']) || name.starts_with('~');
        let is_database_with_dot = index == 0 && name.contains('.');
        if is_quoted && (looks_like_pattern || is_database_with_dot) {
            let escaped: String =
                name.chars().map(|c| format!("\\x{{{:x}}}", u32::from(c))).collect();
            format!("~^{escaped}$")
        } else {
            name
        }
    };
    binlog_cli::split_name(text, '.')
        .into_iter()
        .enumerate()
        .map(literal)
        .collect::<Vec<_>>()
        .join(".")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_names_select_the_same() {
        for table in ["a.*", "`a,b`.t", "a.`b``c`", "`a.b`.c", "a.`b*`", "a.`b.c`", "a.~^t[12]$"] {
            let request = TableRequest { tables: vec![table.into()], ..TableRequest::default() };
            let names = request.required_names();
            let printed = TableRequest::of_names(&names).tables.join(",");
            let parsed = TableRequest { tables: binlog_cli::split_list(&printed), ..request };
            assert_eq!(parsed.required_names(), names, "{printed}");
        }
    }

    #[test]
    fn a_name_in_backticks_means_itself() {
        let request =
            TableRequest { tables: vec!["`shop`.`order items`".into()], ..TableRequest::default() };
        assert_eq!(request.required_names().tables, ["shop.order items"]);
        let pattern = binlog_catalog::NamePattern::new(&without_backticks("`a*`")).unwrap();
        assert!(pattern.matches("a*") && !pattern.matches("ab"));
    }
}
