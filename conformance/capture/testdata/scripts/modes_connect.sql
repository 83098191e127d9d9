-- set interval.handling.mode=numeric
-- set time.precision.mode=connect
-- set decimal.handling.mode=double
-- set binary.handling.mode=base64
-- set hstore.handling.mode=map
CREATE EXTENSION hstore;
CREATE TABLE t (id int PRIMARY KEY, n numeric(10,2) DEFAULT 1, free numeric, m money, b bytea, h hstore, i interval,
  d date, t time, t3 time(3), s timestamp, s3 timestamp(3), ns numeric(4,1)[], ds date[]);
INSERT INTO t VALUES (0);
INSERT INTO t VALUES
  (1, 12.5, 1.500, 1234.56, '\xfbff', 'b=>1, a=>NULL', '1 year -2 days 03:04:05.5',
    '2024-02-29', '01:02:03.456789', '01:02', '2024-02-29 01:02:03.456789', '1969-12-31 23:59:59.5', '{1}', '{2024-01-01}');
-- wait
UPDATE t SET id = id;
CALL delete_required('t');
INSERT INTO t (id, n, free, i, d, s) VALUES (2, 'NaN', 'Infinity', '-00:01:00.25', 'infinity', 'infinity'),
  (3, -1, '-Infinity', '0', '-infinity', '-infinity');
