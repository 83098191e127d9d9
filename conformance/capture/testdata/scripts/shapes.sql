-- set include.unknown.datatypes=true
-- set time.precision.mode=microseconds
CREATE TYPE pair AS (a int, b text);
CREATE TABLE t (id int PRIMARY KEY, p point, b box, s lseg, pa path, po polygon, c circle, l line,
  unknown pair, q tsquery, s3 timestamp(3));
INSERT INTO t VALUES (0);
INSERT INTO t VALUES
  (1, '(1.5,-2)', '(3,4),(1,2)', '[(1,2),(3,4)]', '[(1,2),(3,4),(5,6)]', '((0,0),(1,0),(1,1))', '<(1,2),3>', '{1,-1,0}',
    '(1,x)', 'a & b', '2024-01-01');
-- wait
UPDATE t SET id = id;
CALL delete_required('t');
INSERT INTO t (id, pa) VALUES (2, '((1,2),(3,4),(5,6))');
