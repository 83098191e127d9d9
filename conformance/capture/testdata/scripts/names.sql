-- set topic.delimiter=-
CREATE SCHEMA "2nd";
CREATE TABLE "2nd"."Weird.Name-é" ("the id" int PRIMARY KEY, "1st" text, "a.b" int, snake_case int, "größe" int);
INSERT INTO "2nd"."Weird.Name-é" VALUES (1);
-- wait
INSERT INTO "2nd"."Weird.Name-é" VALUES (2);
