SET sql_mode = '';
CREATE TABLE t (id int PRIMARY KEY, e enum('z', 'a b', 'é'), n enum('2', '1') NOT NULL, s set('x', 'y', 'z'));
INSERT INTO t VALUES (0, NULL, '1', NULL), (1, 'é', '2', 'z,x'), (2, 'invalid', '1', '');
-- wait
UPDATE t SET id = id + 100;
