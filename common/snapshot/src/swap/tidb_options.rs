//! Chooses the table options for a copy that has the upstream columns, in a TiDB downstream.

use std::collections::BTreeMap;

use binlog_catalog::sql::tokens;
use binlog_sql_client::shown_table::ShownTable;

const PARTITIONS: &str = "PARTITION";
/// The source's columns and its later DDLs rely on these.
const OF_THE_SOURCE: [&str; 4] =
    ["DEFAULT CHARSET", "COLLATE", "AUTO_INCREMENT", "AUTO_RANDOM_BASE"];

/// The whole text of each option, by its name. The partitions count as one option.
type Options<'a> = BTreeMap<&'a str, &'a str>;

fn options_of(table: &ShownTable) -> Options<'_> {
    let text = table.split_at_options().1;
    let words = Vec::from_iter(tokens(text).take_while(|word| !word.is_word(PARTITIONS)));
    let mut options = Options::from_iter(table.partitions().map(|all| (PARTITIONS, all)));
    let mut rest = words.as_slice();
    while let Some(equals) = rest.iter().rposition(|word| word.is_symbol('=')) {
        let has_long_name =
            rest[..equals].last().is_some_and(|w| w.is_word("charset") || w.is_word("policy"));
        let first = equals.saturating_sub(if has_long_name { 2 } else { 1 });
        let up_to = |end| text.get(rest[first].start..end).unwrap_or_default();
        options.insert(up_to(rest[equals].start), up_to(rest[rest.len() - 1].end()));
        rest = &rest[..first];
    }
    options
}

/// Returns the statement that creates `copy` with the options of `replica`, or `None` if it has
/// them. `earlier` are the source's definitions before a DDL that the replica has missed. A
/// placeholder has never got the source's options.
pub(super) fn create_statement(
    copy: &ShownTable,
    replica: &ShownTable,
    earlier: &[ShownTable],
    is_placeholder: bool,
) -> Option<String> {
    let source = options_of(copy);
    let own = options_of(replica);
    let mut earlier = Vec::from_iter(earlier.iter().map(options_of));
    earlier.extend(is_placeholder.then(Options::new));
    let mut chosen = Options::new();
    for &name in source.keys().chain(own.keys()) {
        let follows_source = OF_THE_SOURCE.contains(&name)
            || (name == PARTITIONS && source.contains_key(name))
            || earlier.iter().any(|options| options.get(name) == own.get(name));
        let side = if follows_source { &source } else { &own };
        chosen.extend(side.get(name).map(|text| (name, *text)));
    }
    // The sink turns TTL off, so this switch is the user's even where it equals the source's.
    chosen.extend(own.get_key_value("TTL_ENABLE").map(|(name, text)| (*name, *text)));
    if !chosen.contains_key("TTL") {
        chosen.retain(|name, _| !name.starts_with("TTL_"));
    }
    if chosen == source {
        return None;
    }
    let partitions = chosen.remove(PARTITIONS);
    let options = Vec::from_iter(chosen.into_values().chain(partitions)).join(" ");
    Some(format!("{} {options}", copy.split_at_options().0))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = "CREATE TABLE `t` (`at` date) ";
    const TTL: &str = "/*T![ttl] TTL=`at` + INTERVAL 1 DAY */ /*T![ttl] TTL_ENABLE='OFF' */";

    fn chosen(source: &str, own: &str, earlier: Option<&str>, is_placeholder: bool) -> String {
        let shown = |options: &str| ShownTable::parse(&format!("{HEAD}{options}")).unwrap();
        let earlier = Vec::from_iter(earlier.map(shown));
        let text = create_statement(&shown(source), &shown(own), &earlier, is_placeholder);
        text.map_or(source.to_owned(), |text| text.replace(HEAD, ""))
    }

    #[test]
    fn the_options_of_the_destination_stay() {
        let source = "DEFAULT CHARSET=utf8mb4 COMMENT='a=b' /*T! SHARD_ROW_ID_BITS=4 */";
        let own = format!(
            "DEFAULT CHARSET=latin1 COMMENT='ours' /*T![placement] PLACEMENT POLICY=`p` */ {TTL}
             PARTITION BY KEY (`at`) PARTITIONS 2"
        );
        assert_eq!(
            chosen(source, &own, None, false),
            "COMMENT='ours' DEFAULT CHARSET=utf8mb4 PLACEMENT POLICY=`p` TTL=`at` + INTERVAL 1 DAY \
             TTL_ENABLE='OFF' PARTITION BY KEY (`at`) PARTITIONS 2"
        );
    }

    #[test]
    fn what_the_destination_has_missed_comes_from_the_source() {
        let source = "AUTO_ID_CACHE=1 COMMENT='new'";
        let mixed = "AUTO_ID_CACHE=1 COMMENT='ours'";
        assert_eq!(chosen(source, "COMMENT='old'", Some("COMMENT='old'"), false), source);
        assert_eq!(chosen(source, "COMMENT='ours'", Some("COMMENT='old'"), false), mixed);
        assert_eq!(chosen(source, "COMMENT='ours'", None, true), mixed);
        assert_eq!(chosen("", TTL, Some(&TTL.replace("OFF", "ON")), false), "");
        let partitions = "PARTITION BY KEY (`at`) PARTITIONS 2";
        assert_eq!(chosen(partitions, "", None, false), partitions);
    }
}
