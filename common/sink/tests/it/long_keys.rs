//! TiDB converts a table to utf8mb4 although a unique index then exceeds InnoDB's limit.

use binlog_catalog::{ColumnType, SchemaChange};

use crate::support::{Database, builder, created, ddl, in_db, insert, int, text, txn};

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_unique_index_that_outgrows_the_limit_keeps_all_rows() {
    let wide = ColumnType::varchar(1000);
    let narrow = ColumnType { charset: "utf8".into(), collate: "utf8_bin".into(), ..wide.clone() };
    let table = |name, url: &ColumnType, key| {
        let columns = builder(1, name).column("id", ColumnType::int()).column("url", url.clone());
        in_db(columns.primary_key(&[key]).unique("url", &["url"]).build())
    };
    let conversion = |commit_ts, name, key| {
        let before = table(name, &narrow, key);
        let create = created(commit_ts, &[&before]);
        let change = SchemaChange::AlterTable { before, after: table(name, &wide, key) };
        vec![create, ddl(commit_ts + 5, "", vec![change])]
    };
    for database in Database::servers() {
        let mut sink = database.open().await;
        sink.apply(conversion(10, "page", "id")).await.unwrap();
        let page = table("page", &wide, "id");
        let url = |id| format!("{}{id}", "🙂".repeat(900));
        let rows = [1, 2].map(|id| insert(&page, vec![int(id), text(&url(id))]));
        sink.apply(vec![txn(20, rows.into())]).await.unwrap();
        assert_eq!(database.rows("d", "page").await, [1, 2].map(|id| format!("{id},{}", url(id))));
        assert!(sink.doubts().omissions()[0].contains("`url` is not unique"));

        let error = sink.apply(conversion(30, "by_url", "url")).await.unwrap_err();
        assert!(error.exceeds_table_limit(), "{error}");
    }
}
