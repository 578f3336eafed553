CREATE TABLE `tidb_binlog`.`saved1_440000000000000000_orders` (
_binlog_id BIGINT AUTO_INCREMENT PRIMARY KEY,
_binlog_action VARCHAR(16) NOT NULL,
_binlog_table TEXT NOT NULL,
_binlog_as_of BIGINT NOT NULL,
`id` int unsigned NULL,
`na``me` longtext CHARACTER SET latin1 COLLATE latin1_bin NULL,
`size` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL,
_binlog_number_3 BIGINT UNSIGNED NULL,
`token` longblob NULL
) CHARACTER SET utf8mb4;
INSERT INTO `tidb_binlog`.`saved1_440000000000000000_orders`
VALUES (1, 'deleted', 'shop.orders', 440000000000000007, 5, 'Ann', 's', 2, 0x00FF);
CREATE TABLE `tidb_binlog`.`replaced_440000000000000009_orders` (`id` int unsigned PRIMARY KEY);
