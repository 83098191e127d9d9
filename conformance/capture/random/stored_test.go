package random

import (
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
)

var record = flag.Bool("record", false, "write testdata/0.10.0 from the binary that MILLRACE names")

// storedKey is a type of a key column. Its first value comes from the snapshot, and the others from the log.
type storedKey struct {
	table, sqlType, values string
	fine                   bool // it has microseconds, which time.precision.mode=connect would cut
}

const someIntegers = "1 | -9223372036854775808 | 9007199254740993"

var sharedStoredKeys = []storedKey{
	{"chars", "varchar(40)", `'007' | 'é " 😀' | '2020-02-29'`, false},
	{"dec2", "decimal(30,2)", "1.50 | -0.01 | 100 | 999999999999999999999999999.99", false},
	{"float64", "double precision", "0.1 | 100 | 1e21", false},
	{"days", "date", "'2020-02-29' | '1970-01-02' | '9999-12-31'", false},
	{"time3", "time(3)", "'01:02:03.5' | '00:00:00' | '23:59:59.999'", false},
	{"time6", "time(6)", "'01:02:03.000001' | '01:02:03.000002'", true},
}

var storedKeys = map[mysqlserver.Product][]storedKey{
	postgreSQL: slices.Concat([]storedKey{{"int8", "bigint", someIntegers, false}}, sharedStoredKeys, []storedKey{
		{"stamp3", "timestamp(3)", "'2020-02-29 01:02:03.456' | '2020-03-01 00:00:00'", false},
		{"stamp6", "timestamp", "'2020-02-29 01:02:03.000001' | '2020-02-29 01:02:03.000002' | '1969-12-31 23:59:59.5'", true},
		{"zoned", "timestamptz", "'2020-02-29 01:02:03.000001+02' | '2020-03-01 00:00:00+00'", false},
		{"decn", "numeric", "1.50 | -123456789012345678901234567890.000000001", false},
		{"uuids", "uuid", "'123e4567-e89b-42d3-a456-426614174000'", false},
		{"bytes", "bytea", `'\x00ff' | '\x80'`, false},
	}),
	mysqlserver.MariaDB: slices.Concat(sharedStoredKeys, []storedKey{
		{"stamp3", "datetime(3)", "'2020-02-29 01:02:03.456' | '2020-03-01 00:00:00'", false},
		{"stamp6", "datetime(6)", "'2020-02-29 01:02:03.000001' | '2020-02-29 01:02:03.000002'", true},
		{"zoned", "timestamp(6)", "'2020-02-29 01:02:03.000001' | '2020-03-01 00:00:00'", false},
		{"bigints", "bigint", someIntegers, false},
		{"years", "year", "1901 | 2155", false},
		{"bytes", "varbinary(9)", "X'00ff' | X'80'", false},
	}),
}

const kafkaTypes = "time.precision.mode=connect"

// TestConnectorsOfTheLastReleaseKeepTheirOutput runs configurations whose output was right in 0.10.0. Each key, registered schema, document
// id and column that testdata/0.10.0 has must come again, or rows would move to another partition, document or subject version.
// The files were written by
//
//	MILLRACE=BINARY_OF_0.10.0 go test ./capture/random -run KeepTheirOutput -record
func TestConnectorsOfTheLastReleaseKeepTheirOutput(t *testing.T) {
	site := newSite(t)
	for _, c := range []struct {
		from                      mysqlserver.Product
		name, converter, settings string
	}{
		{postgreSQL, "json", "JsonConverter", ""},
		{postgreSQL, "json-kafka-types", "JsonConverter", kafkaTypes + " key.converter.decimal.format=NUMERIC"},
		{postgreSQL, "json-plain", "JsonConverter", "key.converter.schemas.enable=false value.converter.schemas.enable=false"},
		{postgreSQL, "string", "StringConverter", ""},
		{postgreSQL, "string-kafka-types", "StringConverter", kafkaTypes},
		{postgreSQL, "avro", "AvroConverter", ""},
		{postgreSQL, "avro-kafka-types", "AvroConverter", kafkaTypes},
		{postgreSQL, "avro-text", "AvroConverter", "time.precision.mode=isostring decimal.handling.mode=string"},
		{postgreSQL, "protobuf", "ProtobufConverter", ""},
		{postgreSQL, "protobuf-kafka-types", "ProtobufConverter", kafkaTypes},
		{postgreSQL, "json-schema", "JsonSchemaConverter", ""},
		{postgreSQL, "json-schema-kafka-types", "JsonSchemaConverter", kafkaTypes},
		{mysqlserver.MariaDB, "json", "JsonConverter", ""},
		{mysqlserver.MariaDB, "avro-kafka-types", "AvroConverter", kafkaTypes},
	} {
		name := strings.ToLower(string(c.from)) + "-" + c.name
		site.run(t, name, pipelineKind{from: c.from, to: postgreSQL}, 1, func(p *pipeline) {
			s := &storedPipeline{fanOut: fanOut{pipeline: p}, converter: c.converter}
			defer s.deleteSinks()
			s.capture(c.settings)
			s.compare(name)
		})
	}
	site.run(t, "application-avro", pipelineKind{from: postgreSQL, to: postgreSQL}, 1, func(p *pipeline) {
		s := &storedPipeline{fanOut: fanOut{pipeline: p}, converter: "AvroConverter"}
		defer s.deleteSinks()
		s.produceAvro()
		s.compare("application-avro")
	})
}

// storedPipeline has connectors with only the settings that they need.
type storedPipeline struct {
	fanOut
	converter string
	indices   map[string]*elasticmock.Cluster // by the sink's name
}

// put stores a connector whose converters may be followed by their own settings.
func (s *storedPipeline) put(name, settings string) {
	props := map[string]string{}
	for _, side := range []string{"key", "value"} {
		props[side+".converter"] = s.converter
		if s.converter != "JsonConverter" && s.converter != "StringConverter" {
			props[side+".converter.schema.registry.url"] = "http://" + s.registry
		}
	}
	for pair := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(pair, "=")
		props[key] = value
	}
	s.sinks = append(s.sinks, name)
	if code, answer := s.worker.call("PUT", "/connectors/"+name+"/config", props); code != http.StatusCreated {
		fail(equal, "%s is refused: %s", name, answer)
	}
}

func (s *storedPipeline) capture(settings string) {
	keys := slices.DeleteFunc(slices.Clone(storedKeys[s.from]), func(k storedKey) bool { return k.fine && strings.Contains(settings, kafkaTypes) })
	wide := "id int PRIMARY KEY, email varchar(40)"
	for _, k := range keys {
		first, _, _ := strings.Cut(k.values, " | ")
		s.exec("CREATE TABLE %s (id %s PRIMARY KEY, v int); INSERT INTO %[1]s VALUES (%[3]s, 1)", k.table, k.sqlType, first)
		wide += fmt.Sprintf(", a_%s %s NULL, b_%[1]s %[2]s NOT NULL DEFAULT %s", k.table, k.sqlType, first)
	}
	s.exec("CREATE TABLE wide (%s); INSERT INTO wide (id) VALUES (1)", wide)
	host, port, _ := strings.Cut(regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(s.source.url), ":")
	source := "io.debezium.connector.mariadb.MariaDbConnector database.user=capture database.password=secret database.server.id=7"
	if s.source.isPostgres() {
		s.exec("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE NOT active") // of earlier pipelines
		source = "io.debezium.connector.postgresql.PostgresConnector database.user=postgres database.dbname=postgres plugin.name=pgoutput " +
			"publication.autocreate.mode=filtered publication.name=" + s.name + " slot.name=" + s.name
	}
	s.put(s.name, fmt.Sprintf(`connector.class=%s database.hostname=%s database.port=%s topic.prefix=%s table.include.list=%[4]s\..*
		column.mask.with.3.chars=.*\.email %s`, source, host, port, s.name, settings))
	s.await("the snapshot has ended", func() bool { return s.worker.explain(s.name).copied() })
	for _, k := range keys {
		for _, value := range strings.Split(k.values, " | ")[1:] {
			s.exec("INSERT INTO %s VALUES (%s, 1)", k.table, value)
		}
	}
	s.exec("INSERT INTO wide (id) VALUES (2)")
	s.await("the last row is in its topic", func() bool {
		return slices.ContainsFunc(s.rawRecords(), func(r *kgo.Record) bool { return r.Topic == s.topicOf("wide") && r.Offset == 1 })
	})
	if s.converter != "StringConverter" { // no sink reads the fields of that text
		s.startSinks(strings.Join(regexp.MustCompile(`\S+\.converter\.\S+`).FindAllString(settings, -1), " "), true)
	}
}

// produceAvro writes keys with the logical types of Avro that CDC does not use.
func (s *storedPipeline) produceAvro() {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.broker), kgo.AllowAutoTopicCreation())
	check(err)
	defer client.Close()
	for name, number := range map[string]int64{"timestamp-micros": 1582938123000001, "timestamp-nanos": 1582938123000000001,
		"local-timestamp-millis": 1582938123456, "time-micros": 3723000001} {
		topic := s.topicOf(strings.ReplaceAll(name, "-", "_"))
		schema := fmt.Sprintf(`{"type":"record","name":"Row","fields":[{"name":"id","type":{"type":"long","logicalType":%q}}]}`, name)
		var registered struct{ ID uint32 }
		check(json.Unmarshal(s.askRegistry("POST", "/subjects/"+topic+"-key/versions", fmt.Sprintf(`{"schema":%q}`, schema)), &registered))
		for _, n := range []int64{number, number + 1} {
			row := binary.AppendVarint(binary.BigEndian.AppendUint32([]byte{0}, registered.ID), n)
			check(client.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Key: row, Value: row}).FirstErr())
		}
	}
	s.startSinks("", false)
}

// startSinks starts those that make document ids or rows of the keys. A sink skips the keys that it refuses.
func (s *storedPipeline) startSinks(settings string, jdbc bool) {
	const id = "transforms.id.type=ExtractField$Key transforms.id.field=id "
	all := `topics.regex=` + s.topicOf(".*") + " "
	settings += " errors.tolerance=all "
	s.indices = map[string]*elasticmock.Cluster{}
	for name, own := range map[string]string{
		"id":   all + "transforms=id",
		"cast": all + "transforms=cast,id transforms.cast.type=Cast$Key transforms.cast.spec=id:string",
	} {
		s.indices[name] = elasticmock.New(s.t, 1)
		s.put(s.name+"-"+name, "connector.class=ElasticsearchSinkConnector schema.ignore=true connection.url="+s.indices[name].URL+" "+settings+id+own)
	}
	if s.converter == "ProtobufConverter" { // with the header, the columns of a new table get logical types instead of plain numbers
		settings += "key.converter.field.headers.enable=false value.converter.field.headers.enable=false "
	}
	if jdbc && !strings.Contains(settings, "schemas.enable=false") {
		s.put(s.name+"-jdbc", fmt.Sprintf("connector.class=DebeziumJdbcSink connection.url=%s connection.username=%s schema.evolution=basic "+
			"insert.mode=upsert primary.key.mode=record_key %s", s.sink.jdbc, s.sink.user, all+settings))
	}
}

func (s *storedPipeline) askRegistry(method, path, body string) []byte {
	request, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.registry+path, strings.NewReader(body))
	check(err)
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	check(err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	check(err)
	return text
}

// output returns a line for each key, schema, document id, column and row, without the pipeline's name.
func (s *storedPipeline) output() (lines []string) {
	own := regexp.MustCompile(`(\b|_)` + s.name + `\b`)
	add := func(format string, args ...any) {
		lines = append(lines, own.ReplaceAllString(fmt.Sprintf(format, args...), "${1}NAME"))
	}
	schemaOf := func(framed []byte) string {
		var answer struct{ Schema string }
		check(json.Unmarshal(s.askRegistry("GET", fmt.Sprint("/schemas/ids/", binary.BigEndian.Uint32(framed[1:])), ""), &answer))
		return strings.Join(strings.Fields(answer.Schema), " ")
	}
	tables := map[string]bool{}
	for _, r := range s.rawRecords() {
		table, ofTable := strings.CutPrefix(r.Topic, s.topicOf(""))
		if !ofTable {
			continue
		}
		if r.Key[0] == 0 { // the schema's id depends on the order of the registrations
			add("%s key %d %x", table, r.Offset, r.Key[5:])
			add("%s key schema %s", table, schemaOf(r.Key))
		} else {
			add("%s key %d %s", table, r.Offset, strings.ReplaceAll(strconv.Quote(string(r.Key)), `\"`, `"`))
		}
		tables[table] = true
		var value struct{ Schema json.RawMessage }
		switch {
		case table != "wide":
		case r.Value[0] == 0:
			add("wide value schema %s", schemaOf(r.Value))
		case json.Unmarshal(r.Value, &value) == nil && value.Schema != nil:
			add("wide value schema %s", value.Schema)
		}
	}
	for table := range tables {
		for name, index := range s.indices {
			for id := range index.Texts(s.topicOf(table)) {
				add("%s document %s %q", table, name, id)
			}
		}
		rows, _ := s.sink.run("SELECT pg_typeof(id) || ' ' || id::text FROM " + s.copyOf(table)) // it may not exist yet
		for _, row := range rows {
			add("%s row %s", table, row)
		}
	}
	columns, err := s.sink.run(fmt.Sprintf(`SELECT attname || ' ' || format_type(atttypid, atttypmod) FROM pg_attribute
		WHERE attrelid = to_regclass('%s') AND attnum > 0`, s.copyOf("wide")))
	check(err)
	for _, column := range columns {
		add("wide column %s", column)
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// compare waits for the recorded lines. Further ones are allowed, because a release may accept a key that 0.10.0 has refused.
func (s *storedPipeline) compare(name string) {
	file := "testdata/0.10.0/" + name + ".txt"
	if *record {
		var last []string
		for now := s.output(); !slices.Equal(now, last); now = s.output() {
			last = now
			time.Sleep(8 * time.Second) // no event shows that a sink has skipped the remaining records
		}
		check(os.WriteFile(file, []byte(strings.Join(last, "\n")+"\n"), 0o644))
		return
	}
	recorded, err := os.ReadFile(file)
	check(err)
	without := func(all, some []string) []string {
		return slices.DeleteFunc(slices.Clone(all), func(line string) bool { return slices.Contains(some, line) })
	}
	want := strings.Split(strings.TrimSpace(string(recorded)), "\n")
	for deadline := time.Now().Add(patience); ; time.Sleep(500 * time.Millisecond) {
		got := s.output()
		missing := without(want, got)
		if len(missing) == 0 {
			return
		}
		if time.Now().After(deadline) {
			fail(equal, "the output lacks\n%s\nand has instead\n%s", strings.Join(missing, "\n"), strings.Join(without(got, want), "\n"))
		}
	}
}
