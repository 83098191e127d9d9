-- The test inserts a row here at each "-- wait", and waits until both connectors have passed it.
CREATE TABLE marks (n int PRIMARY KEY);
INSERT INTO marks VALUES (0);

-- delete_required copies row 1 of a table into a twin whose columns are NOT NULL, and deletes it there.
CREATE PROCEDURE delete_required(source regclass) LANGUAGE plpgsql AS $$
DECLARE c name;
BEGIN
  EXECUTE format('CREATE TABLE required (LIKE %s INCLUDING ALL)', source);
  FOR c IN SELECT attname FROM pg_attribute WHERE attrelid = source AND attnum > 0 LOOP
    EXECUTE format('ALTER TABLE required ALTER %I SET NOT NULL', c);
  END LOOP;
  COMMIT; -- Debezium may read the catalog before the transaction of a change is visible
  EXECUTE format('INSERT INTO required SELECT * FROM %s WHERE id = 1', source);
  DELETE FROM required;
END $$;
