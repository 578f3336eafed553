-- source: TiDB v7.5.0, pkg/ddl/table.go:1030
-- symptom: the first step of a RENAME rewrites the children's foreign keys. The schema history missed that, so an undo of the parent left the children deleted
-- needs: 7.5
CREATE DATABASE billing;
USE billing;
CREATE TABLE client (id INT PRIMARY KEY);
CREATE TABLE invoice (id INT PRIMARY KEY, client INT, FOREIGN KEY (client) REFERENCES client (id) ON DELETE CASCADE);
INSERT INTO client VALUES (1), (2);
INSERT INTO invoice VALUES (10, 1), (11, 1), (12, 2);
RENAME TABLE client TO customer;
-- mistake
DELETE FROM customer WHERE id = 1;
-- end
-- undo-flags: -table billing.customer
-- undo-omits: what cascades changed in billing.invoice
-- check: SELECT COUNT(*) = 2 FROM billing.customer
