-- source: https://github.com/pingcap/ticdc/issues/5043
-- symptom: a route renamed the table in the FROM of a view, but not in front of its columns
-- needs: 6.5
-- expect: all views work in the destination
-- route: routed.sale -> routed_eu.sale_eu
CREATE DATABASE routed;
USE routed;
CREATE TABLE sale (id INT PRIMARY KEY);
INSERT INTO sale VALUES (1), (2);
CREATE VIEW plain AS SELECT sale.id FROM sale;
CREATE VIEW own_alias AS SELECT sale.id FROM sale AS sale;
CREATE VIEW star AS SELECT s.* FROM sale s;
CREATE VIEW derived AS SELECT sale.id FROM (SELECT id FROM sale WHERE id > 1) sale;
INSERT INTO sale VALUES (3);
