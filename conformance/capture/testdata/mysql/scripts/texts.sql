CREATE TABLE t (id int PRIMARY KEY, c char(5), wide char(255), v varchar(300), a tinytext, b text, m mediumtext, l longtext,
  exact varchar(9) COLLATE utf8mb4_bin);
INSERT INTO t (id) VALUES (0);
INSERT INTO t VALUES (1, 'a  ', repeat('é', 255), 'é😀 ', 'a"b\\c', 'line\nnext\ttab\0', repeat('x', 70000), '<&>', 'Ü'),
  (2, '', '', '', '', '', '', '', '');
-- wait
UPDATE t SET id = id + 100;
