-- source: https://github.com/pingcap/ticdc/issues/5043
-- symptom: views were missing in MySQL, because only TiDB ignores the letter case of databases, tables and aliases
-- expect: each view works in the destination
CREATE DATABASE Shop;
CREATE TABLE Shop.sale (id INT PRIMARY KEY);
INSERT INTO Shop.sale VALUES (1), (2);
CREATE VIEW Shop.constant AS SELECT 1 AS a;
USE SHOP;
CREATE VIEW other_case AS SELECT S.id FROM SALE s;
CREATE VIEW derived AS SELECT shop.d.id FROM (SELECT id FROM shop.sale) d;
CREATE VIEW hidden AS WITH Sale AS (SELECT id FROM shop.sale WHERE id > 1) SELECT sale.id FROM SALE;
CREATE OR REPLACE VIEW Constant AS SELECT COUNT(*) AS a FROM Other_Case;
CREATE DATABASE elsewhere;
CREATE VIEW elsewhere.twice AS SELECT a.id FROM sale a JOIN shop.sale b ON a.id = b.id;
-- check: SELECT COUNT(*) = 2 FROM elsewhere.twice
-- check: SELECT a = 2 FROM Shop.Constant
-- check: SELECT COUNT(*) = 2 FROM Shop.derived
-- check: SELECT COUNT(*) = 1 FROM Shop.hidden
