-- source: https://docs.pingcap.com/tidb/stable/foreign-key
-- symptom: the first copy turned on a foreign key that the source does not enforce
-- needs: 6.6
CREATE DATABASE case_dead;
USE case_dead;
CREATE TABLE parent (id INT PRIMARY KEY);
SET GLOBAL tidb_enable_foreign_key = 0;
CREATE TABLE child (p INT, FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE);
SET GLOBAL tidb_enable_foreign_key = 1;
INSERT INTO child VALUES (5);
-- copy
-- check-down tidb: SELECT COUNT(*) FROM information_schema.referential_constraints WHERE constraint_schema = 'case_dead' => 0
