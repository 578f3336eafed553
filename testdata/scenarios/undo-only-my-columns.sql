-- source: https://github.com/hhyo/Archery/issues/1510
-- symptom: a rollback of two columns also wiped out what a colleague had since written to other columns of the same rows
-- needs: 6.5
-- kind: undo
-- expect: discounts 5, 10, 15 and tiers a, b, c come back in rows 1 to 3, their new phones and visits stay, and only row 4 is a conflict. Never: a later value is lost
DROP DATABASE IF EXISTS case27;
CREATE DATABASE case27;
USE case27;
CREATE TABLE client (id INT PRIMARY KEY, discount INT, tier CHAR(1), phone VARCHAR(12), visits INT, changed TIMESTAMP(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6) ON UPDATE CURRENT_TIMESTAMP(6));
INSERT INTO client (id, discount, tier, phone, visits) VALUES (1,5,'a','100',0),(2,10,'b','200',0),(3,15,'c','300',0),(4,20,'d','400',0);
-- mistake
UPDATE client SET discount = 99, tier = 'z';
-- end
UPDATE client SET phone = '101' WHERE id = 1;
UPDATE client SET visits = visits + 1 WHERE id IN (1,2);
UPDATE client SET discount = 25 WHERE id = 4;
-- undo-flags: -by-column
-- check: SELECT GROUP_CONCAT(CONCAT_WS('/', discount, tier, phone, visits) ORDER BY id) = '5/a/101/1,10/b/200/1,15/c/300/0,25/z/400/0' FROM case27.client
-- undo-leaves: 1
