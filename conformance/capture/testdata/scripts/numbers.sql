CREATE TABLE t (id int PRIMARY KEY, b bool, i2 int2, i8 int8, o oid, f4 real, f8 float8,
  n numeric(10,2), whole numeric(40), free numeric, m money);
INSERT INTO t VALUES (0);
INSERT INTO t VALUES
  (1, true, 1, 2, 3, 1.1, 0.1, 12.5, 128, 1.500, 1234.56),
  (2, false, -32768, -9223372036854775808, 4294967295, 3.4e38, 1e-300, -1.28, -1e39, 1000, -0.01),
  (3, NULL, 0, 0, 0, 'NaN', '-Infinity', 0, 0, 0.00, 0),
  (4, NULL, 0, 0, 0, '-0', 12345678.9, 'NaN', 1, -0.000000000000000000000123, -1234567.89);
-- wait
UPDATE t SET id = id;
CALL delete_required('t');
