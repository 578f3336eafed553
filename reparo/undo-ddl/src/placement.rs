//! Chooses the placement policy of a side table, so that the old rows keep their placement:
//! <https://docs.pingcap.com/tidb/stable/placement-rules-in-sql>.

use binlog_anomaly::damage::json_of;
use serde_json::Value as Json;

use crate::run::TableUndo;

/// Returns the policies of the lost rows. The side table gets the first one.
pub(crate) fn policies(table: &TableUndo) -> Vec<String> {
    policies_in(&json_of(&table.before.table), table.damage.partitions())
}

/// Warns if the rows have several policies, because a side table has only one.
pub(crate) fn warning(table: &TableUndo) -> Option<String> {
    let all = policies(table);
    (all.len() > 1).then(|| {
        format!(
            "the old rows of {} have the placement policies {}, but all wait in a side table with \
             the first one",
            table.name(),
            all.join(", ")
        )
    })
}

fn policies_in(table: &Json, lost: &[String]) -> Vec<String> {
    let policy_of = |json: &Json| json["policy_ref_info"]["name"]["O"].as_str().map(str::to_owned);
    let Some(partitions) = table["partition"]["definitions"].as_array() else {
        return Vec::from_iter(policy_of(table));
    };
    let is_lost =
        |one: &&Json| lost.is_empty() || lost.iter().any(|name| one["name"]["O"] == *name);
    let partitions = partitions.iter().filter(is_lost);
    let mut all = Vec::from_iter(partitions.filter_map(|one| policy_of(one).or(policy_of(table))));
    all.sort_unstable();
    all.dedup();
    all
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_policy_of_a_partition_goes_before_that_of_its_table() {
        assert!(policies_in(&json!({}), &[]).is_empty());
        let mut table = json!({"policy_ref_info": {"name": {"O": "eu"}}});
        assert_eq!(policies_in(&table, &[]), ["eu"]);
        table["partition"]["definitions"] = json!([
            {"name": {"O": "p0"}},
            {"name": {"O": "p1"}, "policy_ref_info": {"name": {"O": "us"}}},
        ]);
        assert_eq!(policies_in(&table, &["p0".into()]), ["eu"]);
        assert_eq!(policies_in(&table, &["p1".into()]), ["us"]);
        assert_eq!(policies_in(&table, &[]), ["eu", "us"]);
    }
}
