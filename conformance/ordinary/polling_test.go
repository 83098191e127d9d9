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

// Tenants whose keys include their name share a topic on purpose. A sink that upserts by the id alone is not harmless, and is refused.
func jdbcSchemasShareATopic(s *setup) {
	tenant := func(name string) string {
		return fmt.Sprintf("CREATE SCHEMA %s; CREATE TABLE %[1]s.orders (id serial, tenant text); INSERT INTO %[1]s.orders VALUES (1, '%[1]s');", name)
	}
	shop, target := s.newDatabase("shop", tenant("north")+tenant("south")), s.newDatabase("copy", "")
	source := shop.jdbcSource() + "mode=incrementing topic.prefix=NAME_ table.whitelist=north.orders"
	sink := target.jdbcSink() + "topics=NAME_orders insert.mode=upsert pk.mode=record_value auto.create=true "
	isRefused := func(role, settings string) {
		if status, answer := s.tryConnector(role, settings); status != http.StatusBadRequest || !strings.Contains(answer, "would overwrite") {
			s.Errorf("the %s gets %d %s", role, status, answer)
		}
	}
	s.connector("source", source)
	s.connector("byid", sink+"table.name.format=byid pk.fields=id")
	isRefused("source", source+",south.orders")
	s.request("DELETE", s.expand("/connectors/NAME-byid"), "")
	s.connector("source", source+",south.orders")
	isRefused("sink", sink+"table.name.format=orders pk.fields=id")
	s.connector("sink", sink+"table.name.format=orders pk.fields=tenant,id")
	target.expect("SELECT id, tenant FROM orders ORDER BY 2", "(1,north) (1,south)")
}

// A pair that a later schema has completed is stored, and stays so when the source's former login no longer works.
func jdbcStoredPairGetsAnotherLogin(s *setup) {
	shop, target := s.newDatabase("shop", "CREATE TABLE orders (id serial); CREATE ROLE "+s.name+" SUPERUSER LOGIN"), s.newDatabase("copy", "")
	source := shop.jdbcSource() + "mode=incrementing topic.prefix=NAME_ "
	s.connector("source", source+"connection.user=NAME")
	s.connector("sink", target.jdbcSink()+"topics=NAME_orders insert.mode=upsert pk.mode=record_value pk.fields=id auto.create=true")
	shop.exec("CREATE SCHEMA archive; CREATE TABLE archive.orders (id serial); ALTER ROLE " + s.name + " NOLOGIN")
	s.connector("source", source)
}
