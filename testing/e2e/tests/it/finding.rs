//! Finds wrong updates among good ones with `reparo activity`, and selects them with `-changed`.

use std::collections::BTreeMap;

use binlog_catalog::{ColumnType, TableBuilder, Value};
use binlog_e2e::{Manual, Source};
use binlog_testkit::Mariadb;

use crate::support::{run_reparo, start_pumps};

/// Gives 20 products these values, each in its own transaction.
async fn set_all(source: &mut Source, price: i64, stock: i64) {
    let transaction = |id: i64| {
        let row = [id, price, stock].map(|value| Some(Value::Int(value)));
        ("products", BTreeMap::from([(id, Some(row.to_vec()))]))
    };
    source.put_at_same_commit_ts((1..=20).map(transaction).collect()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn the_last_line_undoes_the_new_group() {
    let folder = tempfile::tempdir().unwrap();
    let _pumps = start_pumps(folder.path(), 1);
    let cluster = folder.path().join("cluster");
    let mut source = Source::connect(&cluster, 1).await.unwrap();
    let products = |id, version| {
        TableBuilder::new(id, "products", version)
            .column("id", ColumnType::bigint())
            .column("Price, net", ColumnType::bigint())
            .column("stock", ColumnType::bigint())
            .primary_key(&["id"])
            .build()
    };
    source.create(products).await.unwrap();
    for (price, stock) in [(5, 9), (5, 8), (500, 8), (500, 7)] {
        set_all(&mut source, price, stock).await;
    }
    let database = source.contents().tables.into_keys().next().unwrap().0;
    let reparo = |args: &[&str]| {
        let from = format!("-from={}", cluster.display());
        let table = format!("-table={database}.products");
        let stop = format!("-stop={}", source.last_commit());
        run_reparo(&[args, &[&from, &table, &stop]].concat()).map(|(out, _)| out)
    };

    for command in ["look", "diff"] {
        let shown = reparo(&[command, "-changed=`price, net`"]).unwrap();
        assert_eq!(shown.matches("'5' => '500'").count(), 20, "{shown}");
        assert!(!shown.contains("stock:"), "{shown}");
    }
    for command in ["look", "diff", "undo"] {
        let error = reparo(&[command, "-changed=stok"]).unwrap_err();
        assert!(error.contains("has no column stok"), "{error}");
    }
    let json = reparo(&["activity", "-format=json"]).unwrap();
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    let group = &json["update_groups"][0];
    assert!(group["new"] == true && group["transactions"] == 20, "{json}");
    assert_eq!(group["who"]["queries"].as_array().unwrap().len(), 2);

    let server = Mariadb::start().unwrap();
    reparo(&["restore", "-into", &server.url()]).unwrap();
    let report = reparo(&["activity", "-live", &server.url()]).unwrap();
    assert!(report.contains("is not a TiDB"), "{report}");
    let command = report.lines().last().unwrap().trim();
    assert!(command.starts_with("reparo undo"), "{report}");
    let undone = Manual::read().unwrap().paste(command).unwrap();
    assert!(undone.contains("20 rows came back, 0 are left"), "{undone}");
    let values = format!("SELECT DISTINCT `Price, net`, stock FROM `{database}`.products");
    assert_eq!(server.sql(&values).unwrap(), "5\t7\n");
}
