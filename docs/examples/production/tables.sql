-- The PostgreSQL tables of connectors.yaml: psql -f tables.sql
CREATE TABLE makers (id int PRIMARY KEY, name text);
CREATE TABLE items (
  id int PRIMARY KEY, name text, maker int, code uuid, in_stock boolean,
  sold bigint, weight double precision, price numeric(8,2), tax_rate numeric,
  released date, opens time, edited timestamp, created timestamptz, lead_time interval,
  checksum bytea, tags text[], details jsonb
);
CREATE TABLE copied (LIKE items INCLUDING ALL);

-- Each change then has all values of its row, also large ones that have not changed.
ALTER TABLE makers REPLICA IDENTITY FULL;
ALTER TABLE items REPLICA IDENTITY FULL;
