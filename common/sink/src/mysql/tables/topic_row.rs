//! The statements for a checkpoint in the Go arbiter's format: one row per Kafka topic, with the
//! commit_ts and a status that is 0 after a clean shutdown.

use binlog_sql_client::literal;

use crate::Checkpoint;

/// SQL that builds the JSON of a drainer's checkpoint from the row. So all other code handles only
/// that format.
const AS_TEXT: &str = concat!(
    r#"concat('{"consistent":', if(status = 0, 'true', 'false'), "#,
    r#"',"commitTS":', ts, ',"ts-map":{},"schema-version":0}')"#
);

pub(super) const COLUMNS: &str =
    "topic_name VARCHAR(255) PRIMARY KEY, ts BIGINT NOT NULL, status INT NOT NULL";

pub(super) fn select(table: &str, topic: &str) -> String {
    format!("select {AS_TEXT} from {table} where topic_name = {}", literal::text(topic))
}

/// Returns a statement that saves `new` only if the row still equals `old_text`. Without
/// `old_text`, the statement only inserts a missing row.
pub(super) fn save(table: &str, topic: &str, old_text: Option<&str>, new: &Checkpoint) -> String {
    let topic = literal::text(topic);
    let ts = new.commit_ts;
    let status = u8::from(!new.consistent);
    match old_text.map(literal::text) {
        Some(old) => {
            format!(
                "update {table} set ts = {ts}, status = {status} where topic_name = {topic} and \
                 {AS_TEXT} = {old}"
            )
        }
        None => {
            format!(
                "insert ignore into {table} (topic_name, ts, status) values({topic}, {ts}, \
                 {status})"
            )
        }
    }
}
