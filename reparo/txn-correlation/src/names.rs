//! Infers from a column's name whether it refers to a table, so that a rescue can link the
//! transactions of a mistake even where no foreign key is declared.

/// The minimum length of an abbreviation, such as `repo` for `repository`.
const MIN_ABBREVIATION: usize = 4;

/// Splits `comment_post_ID` and `commentPostId` into the same words.
pub(crate) fn words(name: &str) -> Vec<String> {
    let mut text = String::new();
    let mut follows_lowercase = false;
    for letter in name.chars() {
        text.extend((follows_lowercase && letter.is_uppercase()).then_some('_'));
        text.extend(letter.to_lowercase());
        follows_lowercase = letter.is_lowercase();
    }
    text.split('_').filter(|word| !word.is_empty()).map(str::to_owned).collect()
}

/// Whether `column` is named after `table` or its `key`. All three are split into [`words`]. Table
/// names often have a prefix, and column names a role, so only the last words are compared.
pub(crate) fn names_table(column: &[String], table: &[String], key: &[String]) -> bool {
    let stem = column.strip_suffix(key.last().map(std::slice::from_ref).unwrap_or_default());
    let has_prefix = table.len() > column.len();
    let Some((word, table)) = stem.unwrap_or(column).last().zip(table.last()) else { return false };
    let has_key = stem.is_some();
    key.len() > 1 && column == key
        || is_singular_of(word, table) && (has_key || !has_prefix || word != table)
        || word.strip_suffix("id").is_some_and(|word| is_singular_of(word, table))
        || has_key && word.len() >= MIN_ABBREVIATION && is_abbreviation_of(word, table)
}

/// Whether a column refers to its own table.
pub(crate) fn names_parent(column: &[String]) -> bool {
    column.iter().rev().find(|word| *word != "id").is_some_and(|word| word == "parent")
}

fn is_singular_of(word: &str, table: &str) -> bool {
    !word.is_empty() && table.strip_prefix(word).is_some_and(|end| ["", "s", "es"].contains(&end))
        || word.strip_suffix('y').is_some_and(|stem| table.strip_suffix("ies") == Some(stem))
}

/// If the remainder is short, the table name is a different word, as in `postmeta`.
fn is_abbreviation_of(word: &str, table: &str) -> bool {
    table.starts_with(word) && table.len() > 2 * word.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_names_its_table_despite_prefixes_roles_and_plurals() {
        for (column, table, key, expected) in [
            ("note_post_ID", "site_posts", "ID", true),
            ("walletEntryId", "wallet_entries", "id", true),
            ("userid", "x_user", "id", true),
            ("post", "posts", "id", true),
            ("repo_id", "repository", "id", true),
            ("job_no", "tasks", "job_no", true),
            ("post_id", "site_postmeta", "meta_id", false),
            ("post_count", "posts", "id", false),
            ("rider_id", "rides", "id", false),
            ("index", "issue_index", "id", false),
            ("id", "s", "id", false),
        ] {
            let found = names_table(&words(column), &words(table), &words(key));
            assert_eq!(found, expected, "{column} and {table}");
        }
    }
}
