CREATE TABLE t (id int PRIMARY KEY, y year, a tinyint, au tinyint unsigned, b smallint, bu smallint unsigned, c mediumint,
  cu mediumint unsigned, d int, du int unsigned, e bigint, eu bigint unsigned, z int(6) zerofill, flag boolean);
INSERT INTO t (id) VALUES (0);
INSERT INTO t VALUES (1, 1901, -128, 0, -32768, 0, -8388608, 0, -2147483648, 0, -9223372036854775808, 0, 0, false),
  (2, 2155, 127, 255, 32767, 65535, 8388607, 16777215, 2147483647, 4294967295, 9223372036854775807, 9223372036854775807, 42, true);
-- wait
UPDATE t SET id = id + 100;
