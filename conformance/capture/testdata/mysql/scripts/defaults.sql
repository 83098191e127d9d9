CREATE TABLE t (id int AUTO_INCREMENT PRIMARY KEY, n int NOT NULL DEFAULT -5, o int DEFAULT 7, v varchar(9) DEFAULT 'text',
  blank char(1) NOT NULL DEFAULT '', money decimal(5,2) DEFAULT 1.5, f double DEFAULT 0.25, d date DEFAULT '2020-01-02',
  a datetime(3) DEFAULT '2020-01-02 03:04:05.6', span time DEFAULT '01:02:03', y year DEFAULT 2020, e enum('a', 'b') DEFAULT 'b',
  made timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP, seen datetime DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP,
  b bit DEFAULT 1, bits bit(9) DEFAULT 258, flag boolean DEFAULT true, computed int DEFAULT (1 + 1));
INSERT INTO t () VALUES ();
INSERT INTO t (o, v) VALUES (NULL, NULL);
-- wait
UPDATE t SET id = id + 100;
