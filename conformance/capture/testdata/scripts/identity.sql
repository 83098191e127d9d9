-- set snapshot.mode=no_data
CREATE TABLE whole (id int PRIMARY KEY, v text);
CREATE TABLE keyless (a int, v text);
CREATE TABLE indexed (code text NOT NULL UNIQUE, v text);
CREATE TABLE twice (id int PRIMARY KEY, code text NOT NULL UNIQUE, v text);
ALTER TABLE whole REPLICA IDENTITY FULL;
ALTER TABLE keyless REPLICA IDENTITY FULL;
ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_code_key;
-- wait
INSERT INTO whole VALUES (1, 'a');
UPDATE whole SET v = 'b';
UPDATE whole SET id = 2;
DELETE FROM whole;
INSERT INTO keyless VALUES (1, 'a');
UPDATE keyless SET a = 2;
DELETE FROM keyless;
INSERT INTO indexed VALUES ('x', 'a');
UPDATE indexed SET v = 'b';
UPDATE indexed SET code = 'y';
DELETE FROM indexed;
INSERT INTO twice VALUES (1, 'x', 'a');
UPDATE twice SET code = 'y';
