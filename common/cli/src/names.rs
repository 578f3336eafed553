//! Names of databases and tables as people type them: plain, or in backticks as in SQL.

/// Splits a text at the separators that are not in backticks. If the number of backticks is odd,
/// they count as ordinary characters.
pub(crate) fn split_outside_backticks(text: &str, separator: char) -> Vec<&str> {
    let has_quotes = text.matches('`').count().is_multiple_of(2);
    let mut is_quoted = false;
    let is_separator = |c: char| {
        if has_quotes && c == '`' {
            is_quoted = !is_quoted;
        }
        c == separator && !is_quoted
    };
    text.split(is_separator).collect()
}

/// Splits a name such as ``shop.`order.items` `` into its parts, without their backticks.
pub fn split_name(text: &str, separator: char) -> Vec<String> {
    let unquote = |part: &str| {
        let inner = part.trim().strip_prefix('`').and_then(|rest| rest.strip_suffix('`'));
        inner.map_or(part.to_owned(), |inner| inner.replace("``", "`"))
    };
    split_outside_backticks(text, separator).into_iter().map(unquote).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backticks_keep_a_name_together() {
        assert_eq!(split_name("shop.`order.items`", '.'), ["shop", "order.items"]);
        assert_eq!(split_name("`a``b`.c", '.'), ["a`b", "c"]);
        assert_eq!(split_name("it`s.plain", '.'), ["it`s", "plain"]);
        assert_eq!(split_outside_backticks("`a,b`.t,c.u", ','), ["`a,b`.t", "c.u"]);
    }
}
