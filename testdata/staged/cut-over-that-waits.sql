-- source: TiDB v7.5.0, pkg/ddl/table.go:1058
-- symptom: a new drainer skips a RENAME of two tables that has waited more than five seconds
-- needs: 7.1
-- expect: later rows reach the table that now has the name. Binlog mode
DROP DATABASE IF EXISTS case_cut_over;
CREATE DATABASE case_cut_over;
USE case_cut_over;
CREATE TABLE t (id INT PRIMARY KEY, amount INT);
CREATE TABLE t_new (id INT PRIMARY KEY, amount INT);
INSERT INTO t VALUES (1,10),(2,20);
INSERT INTO t_new VALUES (1,70),(2,80);
-- copy
-- wait
-- other: BEGIN
-- other: SELECT * FROM case_cut_over.t
-- background: RENAME TABLE case_cut_over.t TO case_cut_over.t_old, case_cut_over.t_new TO case_cut_over.t
DO SLEEP(9);
-- other: COMMIT
-- join
INSERT INTO t VALUES (3,90);
