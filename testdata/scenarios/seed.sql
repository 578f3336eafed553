-- The example of point-in-time recovery in TiDB's documentation: a backup, more changes, a wrong DELETE, and two DROP DATABASEs.
CREATE DATABASE test234;
CREATE TABLE test234.t (id INT, name VARCHAR(20));
INSERT INTO test234.t VALUES (1, 't_1');
CREATE DATABASE full_backup_point_recover_1;
CREATE DATABASE full_backup_point_recover_2;
CREATE TABLE full_backup_point_recover_1.jan_test_1 (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(20));
CREATE TABLE full_backup_point_recover_2.jan_test_2 (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(20));
INSERT INTO full_backup_point_recover_1.jan_test_1 (name) VALUES ('jan_test_1'), ('jan_test_2'), ('jan_test_3');
INSERT INTO full_backup_point_recover_2.jan_test_2 (name) VALUES ('jan_test_1');
-- point: full_backup
INSERT INTO full_backup_point_recover_1.jan_test_1 (name) VALUES ('after_backup_1'), ('after_backup_2');
UPDATE full_backup_point_recover_2.jan_test_2 SET name = 'changed after backup';
-- point: before_delete
DELETE FROM full_backup_point_recover_1.jan_test_1 WHERE id = 1;
-- point: before_drop
DROP DATABASE full_backup_point_recover_1;
DROP DATABASE full_backup_point_recover_2;
