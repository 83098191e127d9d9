SET sql_mode = '';
CREATE TABLE t (id int PRIMARY KEY, d date, dn date NOT NULL, a datetime, an datetime NOT NULL, s timestamp NULL, sn timestamp NOT NULL);
INSERT INTO t VALUES (1, 0, 0, 0, 0, 0, 0);
-- wait
UPDATE t SET id = id + 100;
INSERT INTO t VALUES (2, '2020-00-15', '2020-01-00', '2020-00-15 01:02:03', '2020-01-00', 0, 0);
