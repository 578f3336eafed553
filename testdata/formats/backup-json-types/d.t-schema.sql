/*!40014 SET FOREIGN_KEY_CHECKS=0*/;
/*!40101 SET NAMES utf8mb4*/;
CREATE TABLE `t` (
  `id` int NOT NULL,
  `j` json DEFAULT NULL,
  PRIMARY KEY (`id`) /*T![clustered_index] CLUSTERED */
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
