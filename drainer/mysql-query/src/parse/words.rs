//! The keywords of MySQL 8.0's grammar.

use std::collections::HashSet;
use std::sync::LazyLock;

/// From `information_schema.KEYWORDS`.
const RESERVED: &str = "\
    accessible add all alter analyze and as asc asensitive before between bigint binary blob both \
    by call cascade case change char character check collate column condition constraint continue \
    convert create cross cube cume_dist current_date current_time current_timestamp current_user \
    cursor database databases day_hour day_microsecond day_minute day_second dec decimal declare \
    default delayed delete dense_rank desc describe deterministic distinct distinctrow div double \
    drop dual each else elseif empty enclosed escaped except exists exit explain false fetch \
    first_value float float4 float8 for force foreign from fulltext function generated get grant \
    group grouping groups having high_priority hour_microsecond hour_minute hour_second if ignore \
    in index infile inner inout insensitive insert int int1 int2 int3 int4 int8 integer intersect \
    interval into io_after_gtids io_before_gtids is iterate join json_table key keys kill lag \
    last_value lateral lead leading leave left like limit linear lines load localtime \
    localtimestamp lock long longblob longtext loop low_priority master_bind \
    master_ssl_verify_server_cert match maxvalue mediumblob mediumint mediumtext middleint \
    minute_microsecond minute_second mod modifies natural no_write_to_binlog not nth_value ntile \
    null numeric of on optimize optimizer_costs option optionally or order out outer outfile over \
    partition percent_rank precision primary procedure purge range rank read read_write reads \
    real recursive references regexp release rename repeat replace require resignal restrict \
    return revoke right rlike row row_number rows schema schemas second_microsecond select \
    sensitive separator set show signal smallint spatial specific sql sql_big_result \
    sql_calc_found_rows sql_small_result sqlexception sqlstate sqlwarning ssl starting stored \
    straight_join system table terminated then tinyblob tinyint tinytext to trailing trigger true \
    undo union unique unlock unsigned update usage use using utc_date utc_time utc_timestamp \
    values varbinary varchar varcharacter varying virtual when where while window with write xor \
    year_month zerofill";

/// The reserved words that call a function even without parentheses.
pub(super) const BARE_FUNCTIONS: &str = "current_date current_time current_timestamp current_user \
    localtime localtimestamp utc_date utc_time utc_timestamp";

/// The other reserved words that name a function.
pub(super) const FUNCTIONS: &str = "char convert database default exists grouping if insert left \
    mod repeat replace right row schema";

/// The units of INTERVAL and EXTRACT.
pub(super) const UNITS: &str = "MICROSECOND SECOND MINUTE HOUR DAY WEEK MONTH QUARTER YEAR \
    SECOND_MICROSECOND MINUTE_MICROSECOND MINUTE_SECOND HOUR_MICROSECOND HOUR_SECOND HOUR_MINUTE \
    DAY_MICROSECOND DAY_SECOND DAY_MINUTE DAY_HOUR YEAR_MONTH";

/// What may stand between SELECT and its list.
pub(super) const MODIFIERS: &str = "all distinct distinctrow high_priority straight_join \
    sql_small_result sql_big_result sql_buffer_result sql_no_cache sql_calc_found_rows";

/// Whether `word` needs quotes to be a name.
pub(super) fn is_reserved(word: &str) -> bool {
    static WORDS: LazyLock<HashSet<&str>> = LazyLock::new(|| RESERVED.split(' ').collect());
    WORDS.contains(word.to_ascii_lowercase().as_str())
}

/// Finds `word`, in any letter case, in a list with spaces between its words.
pub(super) fn find<'a>(list: &'a str, word: &str) -> Option<&'a str> {
    list.split(' ').find(|known| known.eq_ignore_ascii_case(word))
}
