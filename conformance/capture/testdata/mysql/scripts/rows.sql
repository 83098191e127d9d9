-- set skipped.operations=none
-- set tombstones.on.delete=false
CREATE TABLE t (id int PRIMARY KEY, v int, twice int AS (v * 2) STORED, thrice int AS (v * 3) VIRTUAL, hidden int INVISIBLE)
  PARTITION BY RANGE (id) (PARTITION low VALUES LESS THAN (10), PARTITION high VALUES LESS THAN MAXVALUE);
INSERT INTO t (id, v, hidden) VALUES (1, 1, 5), (11, 2, 6);
-- wait
REPLACE INTO t (id, v) VALUES (1, 3), (2, 4);
INSERT INTO t (id, v) VALUES (2, 0), (3, 0) ON DUPLICATE KEY UPDATE v = 9;
UPDATE t SET id = 12 WHERE id = 2;
DELETE FROM t WHERE id < 10;
TRUNCATE t;
