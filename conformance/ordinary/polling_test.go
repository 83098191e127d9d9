package ordinary

import (
	"fmt"
	"net/http"
	"strings"
)

const byTimeAndID = "mode=timestamp+incrementing timestamp.column.name=updated incrementing.column.name=id "

func jdbcQueryGainsColumn(s *setup) {
	shop := s.newDatabase("shop", `CREATE TABLE orders (id serial PRIMARY KEY, updated timestamp NOT NULL DEFAULT now(), item text DEFAULT 'tea');
		INSERT INTO orders SELECT FROM generate_series(1, 100)`)
	var want []string
	for id := 1; id <= 110; id++ {
		want = append(want, fmt.Sprint(id, " ", map[bool]string{false: "none", true: `"tea"`}[id > 100]))
	}
	source := shop.jdbcSource() + byTimeAndID + "topic.prefix=NAME "
	s.connector("source", source+"query=SELECT~id,updated~FROM~orders")
	s.expectFields("NAME", "id item", want[:100]...)
	s.connector("source", source+"query=SELECT~id,updated,item~FROM~orders")
	s.restart("source") // the task with the former query has ended
	shop.exec("INSERT INTO orders SELECT FROM generate_series(1, 10)")
	s.expectFields("NAME", "id item", want...)
}

// A column whose default writes local time is not harmless, and is refused before the connector is stored.
func jdbcUTCValuesOnLocalServer(s *setup) {
	shop := s.newDatabase("shop", s.expand(`ALTER DATABASE NAME_shop SET timezone TO 'Europe/Berlin';
		CREATE TABLE orders (id serial PRIMARY KEY, updated timestamp NOT NULL DEFAULT (now() AT TIME ZONE 'UTC'));
		CREATE TABLE local (id serial PRIMARY KEY, updated timestamp NOT NULL DEFAULT now());
		INSERT INTO orders VALUES (1, '2026-06-15 10:00:00')`))
	source := shop.jdbcSource() + byTimeAndID + "topic.prefix=NAME- "
	s.connector("source", source+"table.whitelist=orders")
	s.expectFields("NAME-orders", "id updated", "1 1781517600000")
	shop.exec("INSERT INTO orders VALUES (2, '2026-06-15 10:00:01')")
	s.expectFields("NAME-orders", "id updated", "1 1781517600000", "2 1781517601000")
	if status, answer := s.tryConnector("local", source+"table.whitelist=local"); status != http.StatusBadRequest || !strings.Contains(answer, "db.timezone") {
		s.Errorf("a source of local times gets %d: %s", status, answer)
	}
}
