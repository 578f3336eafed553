CREATE DATABASE /*!32312 IF NOT EXISTS*/ `shop` /*!40100 DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci */;
USE `shop`;
DROP TABLE IF EXISTS `log`;
CREATE TABLE `log` (
  `id` int(11) DEFAULT NULL,
  `email` varchar(50) DEFAULT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
DROP TABLE IF EXISTS `users`;
CREATE TABLE `users` (
  `id` int(11) NOT NULL,
  `email` varchar(50) DEFAULT NULL,
  PRIMARY KEY (`id`),
  UNIQUE KEY `email` (`email`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO `users` VALUES
(3,'a');
CREATE DATABASE /*!32312 IF NOT EXISTS*/ `tidb_binlog_reparo` /*!40100 DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci */;
USE `tidb_binlog_reparo`;
DROP TABLE IF EXISTS `undo`;
CREATE TABLE `undo` (
  `id` varchar(64) NOT NULL,
  `state` varchar(16) NOT NULL,
  `account` varchar(320) NOT NULL,
  `started_utc` datetime NOT NULL,
  `selection` mediumtext NOT NULL,
  `through_ts` bigint(20) unsigned NOT NULL,
  `conflicts_through_ts` bigint(20) unsigned NOT NULL,
  `plan_digest` varchar(64) NOT NULL,
  `total_changes` bigint(20) unsigned NOT NULL,
  `done_changes` bigint(20) unsigned NOT NULL,
  `skipped_changes` bigint(20) unsigned NOT NULL,
  `take_back` mediumtext NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO `undo` VALUES
('957204f1-03b1-11f2-90e4-02fc00000001','running','root@127.0.0.1','2026-12-29 17:59:26','the mistake',10,10,'3:f80b92f16784125ec702f690f3b5a5170be428c179f482c6d2b1eef754b971',8,3,0,'');
DROP TABLE IF EXISTS `undo_rows_1`;
CREATE TABLE `undo_rows_1` (
  `undo_id` varchar(64) NOT NULL,
  `state` varchar(8) NOT NULL,
  `step` bigint(20) unsigned NOT NULL,
  `plan_row` bigint(20) unsigned NOT NULL,
  `table_name` varchar(129) NOT NULL,
  `copies` bigint(20) unsigned NOT NULL,
  `statement` longtext NOT NULL,
  PRIMARY KEY (`undo_id`,`state`,`step`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
INSERT INTO `undo_rows_1` VALUES
('957204f1-03b1-11f2-90e4-02fc00000001','begun',1,0,'',0,''),
('957204f1-03b1-11f2-90e4-02fc00000001','removed',1,0,'shop.users',1,'INSERT INTO `shop`.`users` (`id`,`email`) VALUES (1,\'b\')'),
('957204f1-03b1-11f2-90e4-02fc00000001','removed',2,1,'shop.users',1,'INSERT INTO `shop`.`users` (`id`,`email`) VALUES (2,\'c\')');
