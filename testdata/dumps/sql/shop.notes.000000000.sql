/*!40014 SET FOREIGN_KEY_CHECKS=0*/;
/*!40101 SET NAMES binary*/;
INSERT INTO `notes` VALUES
(1,'C:\\new\\table'),
(2,NULL),
(3,'NULL'),
(4,'\\N'),
(5,'it\'s \"so\"'),
(6,'two\nlines'),
(7,''),
(8,'ends with \\');
