CREATE TABLE t (id int PRIMARY KEY, p point, g geometry, l linestring, c geometrycollection);
INSERT INTO t (id) VALUES (0);
INSERT INTO t VALUES (1, point(1.5, -2), ST_GeomFromText('POLYGON((0 0, 1 0, 1 1, 0 0))', 3857), ST_GeomFromText('LINESTRING(0 0, 1 1)'),
  ST_GeomFromText('GEOMETRYCOLLECTION(POINT(1 1))'));
-- wait
UPDATE t SET id = id + 100;
