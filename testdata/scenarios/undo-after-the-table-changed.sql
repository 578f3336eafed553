-- source: https://github.com/hcymysql/reverse_sql/issues/3
-- symptom: when a column was added after the wrong update, the generated rollback put values into the wrong columns
-- needs: 6.5
-- kind: undo
-- expect: rows 1 to 3 are back in tariff_v2 with prices 10.50, 20.25, 30.00, plans gold, basic, gold, titles day, night, weekend, currency EUR and memo 0; row 4 stays.
-- see also: https://github.com/julien-duponchelle/python-mysql-replication/issues/220
DROP DATABASE IF EXISTS case26;
CREATE DATABASE case26;
USE case26;
CREATE TABLE tariff (id INT PRIMARY KEY, label VARCHAR(12), price DECIMAL(6,2), plan ENUM('basic','gold'), memo VARCHAR(12));
INSERT INTO tariff VALUES (1,'day',10.50,'gold','m1'),(2,'night',20.25,'basic','m2'),(3,'weekend',30.00,'gold','m3');
-- mistake
BEGIN;
UPDATE tariff SET price = 0, plan = 'basic' WHERE id < 3;
DELETE FROM tariff WHERE id = 3;
COMMIT;
-- end
ALTER TABLE tariff ADD COLUMN currency CHAR(3) NOT NULL DEFAULT 'EUR' AFTER id;
ALTER TABLE tariff DROP COLUMN memo;
ALTER TABLE tariff ADD COLUMN memo INT NOT NULL DEFAULT 0;
ALTER TABLE tariff CHANGE COLUMN label title VARCHAR(20);
ALTER TABLE tariff MODIFY COLUMN price DECIMAL(10,4);
ALTER TABLE tariff MODIFY COLUMN plan ENUM('trial','gold','basic');
RENAME TABLE tariff TO tariff_v2;
INSERT INTO tariff_v2 VALUES (4,'USD','holiday',5,'trial',7);
-- check: SELECT COUNT(*) = 4 AND SUM(price) = 65.75 AND SUM(plan = 'gold') = 2 AND SUM(memo) = 7 FROM case26.tariff_v2
-- check: SELECT GROUP_CONCAT(CONCAT_WS('/', title, currency, plan) ORDER BY id) = 'day/EUR/gold,night/EUR/basic,weekend/EUR/gold,holiday/USD/trial' FROM case26.tariff_v2
