-- set schema.name.adjustment.mode=avro_unicode
-- set field.name.adjustment.mode=avro_unicode
CREATE SCHEMA "my shop";
CREATE TABLE "my shop"."Weird.Name-é" ("the id" int PRIMARY KEY, "1st" text, "a.b" int, snake_case int, "größe" int);
INSERT INTO "my shop"."Weird.Name-é" VALUES (1);
-- wait
INSERT INTO "my shop"."Weird.Name-é" VALUES (2);
