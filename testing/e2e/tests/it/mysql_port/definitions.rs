//! `information_schema` and SHOW have the tables after the filter and the routes.

use anyhow::Result;

use super::setup::Port;

const SETTINGS: &str = "ignore-table = [{ db-name = 'shop', tbl-name = 'secret' }]
    route = [
      { source.schema = 'shop', target.schema = 'eu' },
      { source = { schema = 'shop', table = 'b' }, target = { schema = 'sales', table = 'Sold' } },
    ]";
const SHOP: &str = "CREATE DATABASE shop;
    CREATE TABLE shop.a (id INT PRIMARY KEY);
    CREATE TABLE shop.b (id INT PRIMARY KEY);
    CREATE TABLE shop.secret (id INT PRIMARY KEY);
    INSERT INTO shop.b VALUES (1), (2)";
const SYSTEM: &str = "('information_schema', 'performance_schema', 'mysql')";

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn every_view_has_the_selected_tables_under_their_new_names() -> Result<()> {
    let port = Port::with_settings(SETTINGS, SHOP, &[])?;
    let mut client = port.connect()?;
    assert_eq!(
        client.sql(&format!("SHOW DATABASES WHERE `Database` NOT IN {SYSTEM}"))?,
        "eu\nsales"
    );
    for view in
        ["TABLES", "PARTITIONS", "COLUMNS", "STATISTICS", "KEY_COLUMN_USAGE", "TABLE_CONSTRAINTS"]
    {
        let tables = client.sql(&format!(
            "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.{view}
             WHERE TABLE_SCHEMA NOT IN {SYSTEM} ORDER BY 1"
        ))?;
        assert_eq!(tables, "eu\ta\nsales\tSold", "{view}");
    }
    assert_eq!(client.sql("SHOW TABLE STATUS FROM sales")?.split('\t').nth(4), Some("2"));
    let definition = client.sql("SHOW CREATE TABLE sales.sold")?;
    assert!(definition.starts_with("Sold\tCREATE TABLE `Sold` (\n  `id` int"), "{definition}");
    for show in ["DESCRIBE", "SHOW INDEX FROM", "SHOW CREATE TABLE", "SHOW CREATE VIEW"] {
        for (table, code) in [("eu.secret", 1146), ("eu.b", 1146), ("shop.a", 1049)] {
            assert_eq!(client.refusal(&format!("{show} {table}"))?.code, code, "{show} {table}");
        }
    }
    Ok(())
}
