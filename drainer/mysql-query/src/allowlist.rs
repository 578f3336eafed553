//! The allowlist of functions that a client may have TiDB evaluate.
//!
//! A *harmless* function computes its value from its arguments, the clock or a random source. It
//! does not write, lock or sleep, does not read a file, a table or a sequence, and reveals nothing
//! about the TiDB session.

/// The aggregate functions. All are harmless.
pub const AGGREGATES: [&str; 18] = [
    "avg",
    "bit_and",
    "bit_or",
    "bit_xor",
    "count",
    "group_concat",
    "json_arrayagg",
    "json_objectagg",
    "max",
    "min",
    "std",
    "stddev",
    "stddev_pop",
    "stddev_samp",
    "sum",
    "var_pop",
    "var_samp",
    "variance",
];

const SCALARS: [&str; 6] = [
    "any_value coalesce greatest if ifnull isnull least nullif",
    "abs acos asin atan atan2 bit_count ceil ceiling conv cos cot degrees exp floor ln log log10 \
     log2 pi pow power radians rand round sign sin sqrt tan truncate",
    "ascii bin bit_length char char_length character_length charset coercibility collation concat \
     concat_ws elt export_set field find_in_set format from_base64 hex insert instr lcase left \
     length locate lower lpad ltrim make_set oct octet_length ord quote regexp_instr regexp_like \
     regexp_replace regexp_substr repeat replace reverse right rpad rtrim space strcmp substring \
     substring_index to_base64 trim ucase unhex upper weight_string",
    "addtime convert_tz curdate current_date current_time current_timestamp curtime date date_add \
     date_format date_sub datediff day dayname dayofmonth dayofweek dayofyear extract from_days \
     from_unixtime hour last_day localtime localtimestamp makedate maketime microsecond minute \
     month monthname now period_add period_diff quarter sec_to_time second str_to_date subtime \
     sysdate time time_format time_to_sec timediff timestamp timestampadd timestampdiff to_days \
     to_seconds unix_timestamp utc_date utc_time utc_timestamp week weekday weekofyear year \
     yearweek",
    "json_array json_array_append json_array_insert json_contains json_contains_path json_depth \
     json_extract json_insert json_keys json_length json_merge_patch json_merge_preserve \
     json_object json_overlaps json_pretty json_quote json_remove json_replace json_search \
     json_set json_storage_size json_type json_unquote json_valid",
    "bin_to_uuid crc32 inet6_aton inet6_ntoa inet_aton inet_ntoa is_ipv4 is_ipv6 is_uuid md5 sha \
     sha1 sha2 uuid uuid_to_bin",
];

/// Whether the scalar function with this name, in lower case, is harmless.
pub fn is_harmless(name: &str) -> bool {
    SCALARS.iter().flat_map(|group| group.split(' ')).any(|known| known == name)
}
