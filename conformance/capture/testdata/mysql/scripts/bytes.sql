CREATE TABLE t (id int PRIMARY KEY, b binary(4), v varbinary(9), small tinyblob, large longblob, b1 bit, b9 bit(9), b64 bit(64));
INSERT INTO t (id) VALUES (0);
INSERT INTO t VALUES (1, x'6100', x'00ff00', x'80', repeat(x'fe', 300), 1, 258, x'8000000000000001'), (2, '', '', '', '', 0, 0, 0);
-- wait
UPDATE t SET id = id + 100;
