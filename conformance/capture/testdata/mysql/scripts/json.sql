CREATE TABLE t (id int PRIMARY KEY, document json);
INSERT INTO t VALUES (0, NULL), (1, 'null'), (2, '{"b": [1, -70000, 1.5, true, null], "a": {"é": "x\\n\\"y"}}'), (3, '[]'), (4, '"text"'),
  (5, '18446744073709551615'), (6, json_object('price', 1.25, 'day', date '2024-02-29')), (7, json_array(repeat('x', 70000), 1));
-- wait
UPDATE t SET id = id + 100;
UPDATE t SET document = json_set(document, '$.a', 2) WHERE id = 102;
