CREATE TABLE "tidb_binlog.fill2_5" (lane INT, part BIGINT, first_row BIGINT, row_count BIGINT NOT NULL, byte_count BIGINT NOT NULL, details LONGTEXT NOT NULL, PRIMARY KEY (lane, part, first_row));
INSERT INTO "tidb_binlog.fill2_5" VALUES (0, 80, 0, 10, 100, '{"after":null,"is_last":false,"through":["-1.5","t:it''s","x:00FF"],"warning":null}');
INSERT INTO "tidb_binlog.fill2_5" VALUES (0, 80, 20, 3, 30, '{"after":["2.0","t:","x:"],"is_last":true,"through":null,"warning":"cut"}');
INSERT INTO "tidb_binlog.fill2_5" VALUES (0, 90, 0, 1, 1, '{"after":null,"is_last":true,"through":null,"warning":null}');
INSERT INTO "tidb_binlog.fill2_5" VALUES (-1, 90, 0, 0, 0, '{"database":"shop","rows":1,"table":"done","warning":null}');
CREATE TABLE "shop.done" (id INTEGER PRIMARY KEY);
INSERT INTO "shop.done" VALUES (1);
