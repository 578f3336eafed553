-- A wrong DELETE and a wrong UPDATE are taken back in TiDB itself. Later changes of other rows stay.
CREATE DATABASE shop;
USE shop;
CREATE TABLE orders (id INT PRIMARY KEY, state VARCHAR(10), note TEXT, placed TIMESTAMP(3) NULL);
CREATE TABLE visits (page VARCHAR(10), seconds INT);
INSERT INTO orders VALUES (1, 'open', 'it''s \\ "ü"', '2026-03-29 01:30:00.123'), (2, 'open', NULL, NULL), (3, 'paid', '', NULL);
INSERT INTO visits VALUES ('home', 1), ('home', 1), ('cart', NULL);
-- mistake
DELETE FROM orders WHERE state = 'open';
UPDATE visits SET seconds = 0;
-- end
UPDATE orders SET state = 'sent' WHERE id = 3;
INSERT INTO orders VALUES (4, 'open', NULL, NULL);
-- check: SELECT GROUP_CONCAT(id, state ORDER BY id) = '1open,2open,3sent,4open' FROM shop.orders
-- check: SELECT note = 'it''s \\ "ü"' AND placed IS NOT NULL FROM shop.orders WHERE id = 1
-- check: SELECT GROUP_CONCAT(page, IFNULL(seconds, '-') ORDER BY page) = 'cart-,home1,home1' FROM shop.visits
