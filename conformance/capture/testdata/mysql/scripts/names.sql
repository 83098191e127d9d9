-- set schema.name.adjustment.mode=avro
-- set field.name.adjustment.mode=avro
CREATE TABLE `Order-Lines` (`Line No` int PRIMARY KEY, `1st` int, `größe` int, `select` int);
INSERT INTO `Order-Lines` VALUES (1, 2, 3, 4);
-- wait
UPDATE `Order-Lines` SET `1st` = 5;
DELETE FROM `Order-Lines`;
