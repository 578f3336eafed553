CREATE TABLE "tidb_binlog.fill1_5" (part BIGINT, first_row BIGINT, row_count BIGINT NOT NULL, last_handle VARCHAR(20) NOT NULL, is_last INT NOT NULL, warning TEXT, PRIMARY KEY (part, first_row));
INSERT INTO "tidb_binlog.fill1_5" VALUES (80, 0, 10, '18446744073709551000', 0, NULL), (80, 20, 3, '18446744073709551615', 1, 'cut');
