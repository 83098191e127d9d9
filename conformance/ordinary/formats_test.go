package ordinary

import (
	"encoding/binary"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
)

func upCopiesTypedRows(s *setup) {
	shop := s.newDatabase("shop", `CREATE TABLE orders (id serial PRIMARY KEY, amount numeric(10,2), day date);
		INSERT INTO orders VALUES (1, 12.50, '2026-06-15')`)
	target := s.newDatabase("copy", "")
	s.connector("source", shop.jdbcSource()+"mode=incrementing table.whitelist=orders topic.prefix=NAME-")
	s.connector("sink", target.jdbcSink()+"topics=NAME-orders table.name.format=orders insert.mode=upsert pk.mode=record_value pk.fields=id auto.create=true")
	target.expect("SELECT amount, pg_typeof(amount) a, day, pg_typeof(day) b FROM orders", "(12.50,numeric,2026-06-15,date)")
}

func upReadsPlainJSON(s *setup) {
	for _, value := range []string{`{"id":1}`, `{"schema":"public","payload":"vacuum"}`, `[1,2]`, `"tea"`} {
		check(s.T, s.kafka.ProduceSync(s.Context(), &kgo.Record{Topic: s.name, Value: []byte(value)}).FirstErr())
	}
	file := filepath.Join(s.TempDir(), "out")
	s.connector("sink", "connector.class=FileStreamSink topics=NAME errors.tolerance=all file="+file)
	s.expectFile(file, "{id=1}", "{schema=public, payload=vacuum}", "[1, 2]", "tea")
}

// The bytes are those that release 0.10.0 writes.
func writtenPlainJSON(s *setup) {
	db := mysqlserver.Start(s.T, mysqlserver.MariaDB)
	db.AddCaptureUser("capture", "secret")
	db.Exec(`CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY, amount DECIMAL(10,2), day DATE);
		INSERT INTO shop.orders VALUES (1, 12.50, '2026-06-15')`)
	s.connector("source", `connector.class=io.debezium.connector.mariadb.MariaDbConnector topic.prefix=NAME database.include.list=shop
		database.user=capture database.password=secret database.hostname=`+db.Host+" database.port="+db.Port+`
		transforms=row transforms.row.type=io.debezium.transforms.ExtractNewRecordState key.converter.schemas.enable=false
		value.converter=org.apache.kafka.connect.json.JsonConverter value.converter.schemas.enable=false`)
	s.await("the record", `{"id":1} {"id":1,"amount":"BOI=","day":20619}`, func() (text string) {
		for _, r := range s.records("NAME.shop.orders") {
			text += fmt.Sprintf("%s %s", r.Key, r.Value)
		}
		return text
	})
}

func eventArchiveWithTOAST(s *setup) {
	shop := s.newDatabase("shop", `CREATE TABLE posts (id int PRIMARY KEY, views int, body text);
		INSERT INTO posts SELECT 1, 0, string_agg(md5(i::text), '') FROM generate_series(1, 300) i`)
	file := filepath.Join(s.TempDir(), "archive")
	s.connector("source", shop.debezium())
	s.connector("sink", "connector.class=FileStreamSink topics=NAME.public.posts file="+file)
	after := regexp.MustCompile(`after=Struct\{(.*?)\}`)
	archived := func() (rows string) {
		text, _ := os.ReadFile(file) // the sink may not have created it yet
		for _, m := range after.FindAllStringSubmatch(string(text), -1) {
			rows += m[1] + "\n"
		}
		return rows
	}
	first := "id=1,views=0,body=" + strings.Trim(shop.rows("SELECT body FROM posts"), "()") + "\n"
	s.await("the archive", first, archived)
	shop.exec("UPDATE posts SET views = 1; INSERT INTO posts VALUES (2, 0, 'short')")
	s.await("the archive", first+"id=1,views=1,body=__debezium_unavailable_value\nid=2,views=0,body=short\n", archived)
}

// One sink leaves the number out, and the other has a column for it.
func randomUint64(s *setup) {
	target := s.newDatabase("copy", "CREATE TABLE traces (id bigint PRIMARY KEY, page text, trace numeric(20))")
	s.produce("NAME", ".proto", `syntax = "proto3"; message Click { int64 id = 1; string page = 2; uint64 trace = 3; }`,
		`{"id":1,"page":"/","trace":"17"}`, `{"id":2,"page":"/cart","trace":"15000000000000000001"}`)
	sink := target.jdbcSink() + converters(protobuf) + "topics=NAME insert.mode=upsert pk.mode=record_value pk.fields=id "
	s.connector("pages", sink+"table.name.format=pages fields.whitelist=id,page auto.create=true")
	s.connector("traces", sink+"table.name.format=traces")
	target.expect("SELECT * FROM pages ORDER BY id", "(1,/) (2,/cart)")
	target.expect("SELECT * FROM traces ORDER BY id", "(1,/,17) (2,/cart,15000000000000000001)")
}

// The sink is restarted while its table has only a key with whole seconds.
func parsedTimeKeys(s *setup) {
	target := s.newDatabase("copy", "CREATE TABLE readings (sensor text, at timestamptz, PRIMARY KEY (sensor, at))")
	send := func(clock string) {
		s.produce("NAME", ".avsc", `{"type":"record","name":"R","fields":[{"name":"sensor","type":"string"},{"name":"at","type":"string"}]}`,
			`{"sensor":"a","at":"2026-06-15T`+clock+`Z"}`)
	}
	const clocks = "SELECT at::time FROM readings ORDER BY at"
	send("10:00:00.000000")
	s.connector("sink", target.jdbcSink()+converters(avro)+`topics=NAME table.name.format=readings insert.mode=upsert pk.mode=record_value
		pk.fields=sensor,at transforms=at transforms.at.type=org.apache.kafka.connect.transforms.TimestampConverter$Value transforms.at.field=at
		transforms.at.target.type=Timestamp transforms.at.format=yyyy-MM-dd'T'HH:mm:ss.SSSSSSX`)
	target.expect(clocks, "(10:00:00)")
	s.restart("sink")
	send("10:00:01.123456")
	target.expect(clocks, "(10:00:00) (10:00:01.123456)")
}

func proxyRawDecimalsAndDoubles(s *setup) {
	const schema = `{"type":"record","name":"R","fields":[{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},` +
		`{"name":"latitude","type":"float"}]}`
	_, err := kadm.NewClient(s.kafka).CreateTopic(s.Context(), 1, 1, nil, s.name)
	check(s.T, err)
	var want, got string
	for raw, double := range map[string]float64{"1": 37.7749295, "12": -122.4194155, "N": 0.30000000000000004} {
		body := fmt.Sprintf(`{"value_schema":%q,"records":[{"value":{"price":%q,"latitude":%v}}]}`, schema, raw, double)
		if status, answer := s.call("POST", s.proxy+"/topics/"+s.name, "application/vnd.kafka.avro.v2+json", body); status != http.StatusOK {
			s.Fatalf("%v is refused: %s", double, answer)
		}
		record := append(binary.AppendVarint(nil, int64(len(raw))), raw...)
		want += fmt.Sprintf("%x ", binary.LittleEndian.AppendUint32(record, math.Float32bits(float32(double))))
	}
	const prefix = 5 // the magic byte and the id of the schema
	for _, r := range s.records("NAME") {
		got += fmt.Sprintf("%x ", r.Value[prefix:])
	}
	if got != want {
		s.Errorf("the records are %s, want %s", got, want)
	}
}

// Only a table that has a month needs a setting, and the source is refused before a sink can stop.
func intervals(s *setup) {
	shop := s.newDatabase("shop", `CREATE TABLE trials (id int PRIMARY KEY, period interval); INSERT INTO trials VALUES (1, '7 days');
		CREATE TABLE plans (id int PRIMARY KEY, period interval); INSERT INTO plans VALUES (1, '7 days'), (2, '1 month')`)
	target := s.newDatabase("copy", "")
	status, answer := s.tryConnector("source", shop.debezium())
	if status != http.StatusBadRequest || !strings.Contains(answer, "public.plans.period") || !strings.Contains(answer, "interval.handling.mode") {
		s.Fatalf("a source of months gets %d: %s", status, answer)
	}
	s.connector("trials", shop.debezium()+"column.exclude.list=public.plans.period topic.prefix=NAME_days slot.name=NAME_days")
	s.expectFields("NAME_days.public.trials", "after.period", "604800000000")
	s.connector("source", shop.debezium()+"interval.handling.mode=string")
	s.connector("sink", target.debeziumSink()+"topics=NAME.public.plans")
	target.expectAs(shop, "SELECT * FROM plans ORDER BY id")
}
