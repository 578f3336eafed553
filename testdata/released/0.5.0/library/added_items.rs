//! The public items that 0.5.0 has besides those of 0.3.0.

fn main() {
    let _ = binlog_catalog::meta::JobStep::has_renamed;
    let _ = |v: &binlog_range::Error| {
        matches!(v, binlog_range::Error::ClusterChanges { commit_ts: _, earlier: _, cluster: _ })
    };
    let _ = |v: &binlog_reparo::Error| {
        matches!(v, binlog_reparo::Error::MissingDatabase { database: _ })
    };
    let _ = binlog_storage::Store::watermark_reaches;
    use binlog_types::TransactionId::{Both as _, Either as _};
    let _ = binlog_types::TransactionId::earliest_commit;
}
