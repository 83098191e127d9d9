package node_test

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/conformance/connect"
)

// The supplement "capture" has a CDC connector for PostgreSQL, with its offset, its schemas and its records in Protobuf. The connector masks
// a column that was renamed since, which only its stored state knows. Only the header of a record tells a date from a number, and a null from 0.
//
// A data directory of PostgreSQL is too large to keep, and fits only one version. So each run starts a new server, and the connector
// continues as it does after the restore of a dump.

const (
	captureConverter = "io.confluent.connect.protobuf.ProtobufConverter"
	maskedText       = "secret"
)

var captureSettings = map[string]string{
	"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput", "topic.prefix": "shop",
	"database.hostname": "127.0.0.1", "database.port": "${file:addresses.properties:port}", "database.dbname": "postgres",
	"database.user": "postgres", "database.password": "unused", "slot.name": "shop", "publication.name": "shop",
	"offset.mismatch.strategy": "trust_slot", "column.mask.with.3.chars": `public\.orders\.email`,
	"key.converter": captureConverter, "key.converter.schema.registry.url": "${file:addresses.properties:registry}",
	"value.converter": captureConverter, "value.converter.schema.registry.url": "${file:addresses.properties:registry}",
}

// captureSource is the database and the registry of the connector.
type captureSource struct {
	*site
	database *pgx.Conn
	registry string
}

// startCaptureSource creates the table, whose masked column has the given name.
func (s *site) startCaptureSource(masked string) captureSource {
	server := connect.StartPostgres(s.t)
	database, err := pgx.Connect(s.t.Context(), server.String())
	s.must(err)
	s.t.Cleanup(func() { database.Close(s.t.Context()) })
	c := captureSource{s, database, s.startRegistry()}
	s.writeFile("addresses.properties", "port="+server.Port(), "registry="+c.registry)
	s.request("GET", c.registry+"/subjects", "", "[")
	c.exec("CREATE TABLE orders (id int PRIMARY KEY, " + masked + " text, day date, amount int); ALTER TABLE orders REPLICA IDENTITY FULL")
	return c
}

func (c captureSource) exec(statements string) {
	_, err := c.database.Exec(c.t.Context(), statements)
	c.must(err)
}

// table returns the SQL for the captured table. The rename is a break, unless 0.10.0 has seen it: an upgrade must not make it one.
func (c captureSource) table() string {
	if c.version == "0.10.0" {
		return "captured(shop.public.orders)"
	}
	return "captured(shop.public.orders) with (history = 'partial')"
}

func (c captureSource) expectRows(rows ...string) {
	c.expectQuery("select id, day, amount from "+c.table()+" order by id", append([]string{"id,day,amount"}, rows...), "--registry", c.registry)
}

func writeCapture(s *site, _ string) {
	c := s.startCaptureSource("email")
	c.exec(fmt.Sprintf("INSERT INTO orders VALUES (1, '%s', '2020-02-29', NULL)", maskedText))
	settings, err := json.Marshal(captureSettings)
	s.must(err)
	s.request("PUT", s.workerURL()+"/connectors/shop/config", string(settings), "shop")
	c.expectRows("1,2020-02-29,")
	c.exec("ALTER TABLE orders RENAME email TO contact")
	c.exec(fmt.Sprintf("INSERT INTO orders VALUES (2, '%s', NULL, 0)", maskedText))
	c.expectRows("1,2020-02-29,", "2,,0")
	s.awaitSourceOffset("public.orders.contact")
}

func checkCapture(s *site) {
	c := s.startCaptureSource("contact")
	c.expectRows("1,2020-02-29,", "2,,0")
	c.exec(fmt.Sprintf("INSERT INTO orders VALUES (1, '%s', '2020-02-29', NULL), (2, '%[1]s', NULL, 0)", maskedText))
	c.exec("CREATE PUBLICATION shop FOR ALL TABLES")
	c.exec("SELECT pg_create_logical_replication_slot('shop', 'pgoutput')")
	c.exec(fmt.Sprintf("INSERT INTO orders VALUES (3, '%s', '1969-12-31', NULL); DELETE FROM orders WHERE id = 1", maskedText))
	s.workerURL()
	c.expectRows("2,,0", "3,1969-12-31,")
	s.expectQuery("select contact from "+c.table(), []string{"contact", "***", "***"}, "--registry", c.registry)
	if records := s.run("", "consume shop.public.orders --registry", c.registry, "-b", s.main); strings.Contains(records, maskedText) {
		s.t.Errorf("the topic has the masked column in clear text:\n%s", records)
	}
}
