CREATE TABLE t (id int PRIMARY KEY, f float, fs float(7,2), d double, r real, n decimal, money decimal(10,2), wide decimal(65,30),
  z decimal(6,2) zerofill);
INSERT INTO t (id) VALUES (0);
INSERT INTO t VALUES (1, 1.5, 12.25, 0.1, -1e300, 9999999999, -0.5, -12345678901234567890123456789012345.123456789012345678901234567891, 1),
  (2, 0, 0, 0, 0, 0, 0, 0, 0);
-- wait
UPDATE t SET id = id + 100;
INSERT INTO t (id, f, fs) VALUES (3, 1234567.875, 0.1), (4, 0.1, -3.3);
