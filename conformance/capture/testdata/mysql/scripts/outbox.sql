-- set predicates=p
-- set predicates.p.type=org.apache.kafka.connect.transforms.predicates.TopicNameMatches
-- set predicates.p.pattern=.*\.events
-- set transforms=o
-- set transforms.o.predicate=p
-- set transforms.o.type=io.debezium.transforms.outbox.EventRouter
-- set transforms.o.route.topic.replacement=PREFIX.${routedByValue}
-- set transforms.o.table.expand.json.payload=true
-- set transforms.o.table.fields.additional.placement=type:header:kind
CREATE TABLE events (id char(32) PRIMARY KEY, aggregatetype text NOT NULL, aggregateid text NOT NULL, type text, payload json);
-- wait
INSERT INTO events VALUES
  (repeat('1', 32), 'order', '7', 'made', '{"n": 1, "big": 12345678901, "f": 1.5, "lines": [{"a": "x"}, {"a": "y"}], "none": null}'),
  (repeat('2', 32), 'user', '8', NULL, NULL);
UPDATE events SET type = 'changed';
DELETE FROM events;
