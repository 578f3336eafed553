-- source: https://github.com/pingcap/tidb/issues/56930
-- symptom: TiDB converts a table to utf8mb4 although an index then has more than 3072 bytes, which MySQL refuses
-- needs: 6.5
-- refused-from: 8.5
-- kind: replication
-- expect: the usual move from utf8 to utf8mb4 does not stop the replica, and emoji arrive
DROP DATABASE IF EXISTS case92;
CREATE DATABASE case92 CHARACTER SET utf8;
USE case92;
CREATE TABLE remark (id INT PRIMARY KEY, title VARCHAR(255), body TEXT, address VARCHAR(1000), UNIQUE KEY (title), KEY (address));
CREATE TABLE page (id INT PRIMARY KEY, url VARCHAR(1000), UNIQUE KEY (url));
INSERT INTO remark VALUES (1,'größer','中文','/a');
INSERT INTO page VALUES (1,'/größer');
-- copy
ALTER DATABASE case92 CHARACTER SET utf8mb4;
ALTER TABLE remark CONVERT TO CHARACTER SET utf8mb4;
INSERT INTO remark VALUES (2,'🙂','🙂','/🙂'),(3,'🙃','🙃','/🙃');
-- compare
ALTER TABLE page CONVERT TO CHARACTER SET utf8mb4;
INSERT INTO page VALUES (2,'/🙂'),(3,'/🙃');
-- compare
-- copy-table mysql: case92.page
