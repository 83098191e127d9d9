package values

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/registry/format"
)

// A sink is a connector with the settings that it needs to run, and the way to read its target.
type sink struct {
	settings func(r *rig, route, connector string) settings
	// rows returns the rows that a route has written from a topic, as JSON objects.
	rows func(t *testing.T, r *rig, route, connector, topic string) []*format.Node
}

// tableName returns the name of the table or the directory in which a route stores a topic. PostgreSQL allows 63 bytes.
func tableName(route, topic string) string {
	return strings.NewReplacer(".", "_", "-", "_", "debezium", "dbz").Replace(route + "_" + topic)
}

// jdbc returns the sink of Confluent's or Debezium's class.
func jdbc(debezium, mariaDB bool) sink {
	s := sink{rows: postgresRows, settings: func(r *rig, route, _ string) settings {
		address, user := "jdbc:postgresql://"+r.postgresURL.Host+r.postgresURL.Path, r.postgresURL.User.Username()
		if mariaDB {
			address, user = "jdbc:mariadb://"+r.mariaDB.Addr+"/copy", "root"
		}
		all := settings{"connection.url": address, "table.name.format": tableName(route, "${topic}")}
		if debezium {
			return all.with(settings{"connector.class": "DebeziumJdbcSinkConnector", "connection.username": user, "schema.evolution": "basic"})
		}
		return all.with(settings{"connector.class": "JdbcSinkConnector", "connection.user": user, "auto.create": "true"})
	}}
	if mariaDB {
		s.rows = mariaDBRows
	}
	return s
}

func postgresRows(t *testing.T, r *rig, route, _, topic string) []*format.Node {
	table := tableName(route, topic)
	if r.psql(t, "SELECT to_regclass('"+table+"')") == "" {
		return nil
	}
	return parse(t, r.psql(t, "SELECT coalesce(json_agg(t), '[]') FROM "+table+" t")).Items
}

func mariaDBRows(t *testing.T, r *rig, route, _, topic string) (all []*format.Node) {
	table := "copy." + tableName(route, topic)
	described, err := mysqlserver.Query(t.Context(), r.mariaDBPool, "SHOW COLUMNS FROM "+table+" LIKE 'v'")
	if err != nil { // the sink has not created it yet
		return nil
	}
	typ, expression := "", "NULL" // a null without a schema makes no column
	if len(described) > 0 {
		typ, expression = described[0][1], "v"
	}
	switch {
	case typ == "float": // it is printed with only six digits
		expression = "CAST(v AS DOUBLE)"
	case strings.HasPrefix(typ, "bit("):
		expression = "LPAD(BIN(v), " + strings.Trim(typ, "bit()") + ", '0')"
	}
	rows, err := mysqlserver.Query(t.Context(), r.mariaDBPool, "SELECT "+expression+" IS NULL, "+expression+" FROM "+table)
	check(t, err)
	for _, row := range rows {
		v := textNode(row[1])
		switch {
		case row[0] == "1":
			v.Kind = format.Null
		case strings.Contains(typ, "int") || typ == "bit(1)":
			v.Kind = format.Number
		case strings.Contains(typ, "blob") || strings.Contains(typ, "binary"):
			v.Text = `\x` + hex.EncodeToString([]byte(row[1]))
		}
		all = append(all, &format.Node{Kind: format.Object, Keys: []string{"v"}, Items: []*format.Node{v}})
	}
	return all
}

// storedRows reads the files or documents with a suffix.
func storedRows(suffix string) func(t *testing.T, r *rig, route, _, topic string) []*format.Node {
	return func(t *testing.T, r *rig, route, _, topic string) (all []*format.Node) {
		for _, data := range r.stores.get(tableName(route, topic), suffix) {
			if strings.HasSuffix(suffix, ".json") {
				for line := range bytes.Lines(data) {
					all = append(all, parse(t, string(line)))
				}
				continue
			}
			rows, err := r.python.ask(pythonRequest{Operation: suffix[1:] + "-file", Topic: topic, Data: data})
			if err != nil { // a file that the peer cannot read is wrong
				return []*format.Node{parse(t, `{"v":`+quote(err.Error())+"}")}
			}
			all = append(all, rows.Items...)
		}
		return all
	}
}

// s3Formats has the class of each format whose files have values, by their extension.
var s3Formats = map[string]string{".json": "json.JsonFormat", ".parquet": "parquet.ParquetFormat", ".avro": "avro.AvroFormat"}

// s3 returns the sink whose files with a suffix are read.
func s3(suffix string) sink {
	class := "io.confluent.connect.s3.format." + s3Formats[filepath.Ext(suffix)]
	return sink{rows: storedRows(suffix), settings: func(r *rig, route, _ string) settings {
		return settings{"connector.class": "S3SinkConnector", "store.url": r.s3, "s3.bucket.name": "bucket", "topics.dir": route, "flush.size": "1",
			"aws.access.key.id": "mock", "aws.secret.access.key": "mock", "format.class": class, "keys.format.class": class,
			"headers.format.class": class}
	}}
}

var (
	httpSink = sink{rows: storedRows(".json"), settings: func(r *rig, route, _ string) settings {
		return settings{"connector.class": "HttpSinkConnector", "http.api.url": r.http + "/" + route + "/${topic}"}
	}}
	elasticsearch = sink{rows: storedRows(".json"), settings: func(r *rig, _, _ string) settings {
		return settings{"connector.class": "ElasticsearchSinkConnector", "connection.url": r.elasticsearch, "key.ignore": "true"}
	}}
	// Each sample has a table with its id as the name.
	icebergSink = sink{rows: icebergRows, settings: func(r *rig, _, connector string) settings {
		return settings{"connector.class": "IcebergSinkConnector", "iceberg.catalog.warehouse": filepath.Join(r.dir, connector),
			"iceberg.tables.dynamic-enabled": "true", "iceberg.tables.route-field": "id", "iceberg.tables.auto-create-enabled": "true",
			"iceberg.control.commit.interval-ms": "500", "iceberg.tables.maintenance-enabled": "false"}
	}}
	fileSink = sink{rows: fileRows, settings: func(r *rig, _, connector string) settings {
		return settings{"connector.class": "FileStreamSinkConnector", "file": filepath.Join(r.dir, connector+".txt")}
	}}
)

// icebergRows has pyarrow read the data file of a sample, once it is in a manifest.
func icebergRows(t *testing.T, r *rig, _, connector, topic string) []*format.Node {
	_, id, captured := strings.Cut(topic, ".shop.")
	if !captured {
		_, id, _ = strings.Cut(topic, "_")
	}
	manifests, _ := filepath.Glob(filepath.Join(r.dir, connector, id, "metadata", "*.avro"))
	files, _ := filepath.Glob(filepath.Join(r.dir, connector, id, "data", "*.parquet"))
	if len(manifests) == 0 || len(files) == 0 {
		return nil
	}
	data, err := os.ReadFile(files[0])
	check(t, err)
	rows, err := r.python.ask(pythonRequest{Operation: "parquet-file", Topic: topic, Data: data})
	check(t, err)
	return rows.Items
}

// fileRows finds a record in what Java prints for structs and maps.
func fileRows(_ *testing.T, r *rig, _, connector, topic string) []*format.Node {
	data, _ := os.ReadFile(filepath.Join(r.dir, connector+".txt")) // the sink may not have created it yet
	for line := range strings.Lines(string(data)) {
		fields := strings.TrimPrefix(strings.TrimPrefix(line, "Struct"), "{")
		fields, complete := strings.CutSuffix(fields, "}\n")
		id := fileID.FindStringSubmatch(fields)
		if !complete || id == nil || !strings.HasSuffix(topic, "_"+id[1]) && !strings.HasSuffix(topic, "."+id[1]) {
			continue
		}
		row := &format.Node{Kind: format.Object}
		if value, has := strings.CutPrefix(strings.Replace(fields, id[0], "", 1), "v="); has && value != "null" {
			row.Keys, row.Items = []string{"v"}, []*format.Node{textNode(value)}
		}
		return []*format.Node{row}
	}
	return nil
}

var fileID = regexp.MustCompile(`(?:^|, )id=(\w+)(?:, ?)?`)

// A route is a sink with transforms and more settings.
type route struct {
	name       string
	sink       sink
	sources    func(*source) bool
	samples    func(sample) bool // nil takes all
	transforms []string          // each a class and its settings, as in "Cast$Value spec=v:string"
	settings   settings
	key        bool // the value is in a key, which must stay distinct from every other
	envelopes  bool // the sink reads change events itself
}

// ofFirstConverters leaves out CDC through the converters whose writing the other routes show.
func ofFirstConverters(src *source) bool {
	return !src.captured || src.encoding == connectJSON || src.encoding == avro
}

// ofTypedPeer takes the sources whose schemas have logical types.
func ofTypedPeer(src *source) bool {
	return !src.captured && src.encoding != plainJSON && src.encoding != jsonSchema
}

func isScalar(s sample) bool { return s.shape == bare && s.base != "struct" }

func isDayOrInstant(s sample) bool {
	return s.shape == bare && s.Unit != 0 && (s.Kind == logical.Date || s.Kind == logical.Timestamp)
}

var routes = []route{
	{name: "debezium-postgres", sink: jdbc(true, false), sources: func(src *source) bool { return src.encoding != plainJSON }, envelopes: true},
	{name: "debezium-mariadb", sink: jdbc(true, true), envelopes: true,
		sources: func(src *source) bool { return ofTypedPeer(src) || src.captured && src.encoding == connectJSON }},
	{name: "jdbc-postgres", sink: jdbc(false, false), sources: ofFirstConverters},
	{name: "jdbc-mariadb", sink: jdbc(false, true), sources: ofPeer},
	{name: "s3-json", sink: s3(".json"), sources: anySource},
	{name: "s3-parquet", sink: s3(".parquet"), sources: func(src *source) bool { return src.encoding != plainJSON }},
	{name: "s3-avro", sink: s3(".avro"), sources: func(src *source) bool { return src.encoding != plainJSON && ofFirstConverters(src) }},
	{name: "iceberg", sink: icebergSink, sources: func(src *source) bool { return ofPeer(src) || src.encoding == connectJSON }},
	{name: "elasticsearch", sink: elasticsearch, sources: ofFirstConverters},
	{name: "http", sink: httpSink, sources: ofFirstConverters},
	{name: "file", sink: fileSink, sources: ofFirstConverters},

	{name: "key-debezium", sink: jdbc(true, false), sources: ofTypedPeer, samples: isScalar, key: true,
		settings: settings{"insert.mode": "upsert", "primary.key.mode": "record_key"}},
	{name: "key-jdbc", sink: jdbc(false, false), sources: ofPeer, samples: isScalar, key: true, transforms: []string{"ValueToKey fields=v"},
		settings: settings{"insert.mode": "upsert", "pk.mode": "record_key", "key.converter": "ByteArrayConverter"}},
	// A null in a key stands for the field's default, as in Kafka, because records would otherwise change their partition and their id.
	{name: "key-s3", sink: s3(".keys.json"), sources: ofPeer, samples: func(s sample) bool { return s.shape != asNull }, key: true,
		settings: settings{"store.kafka.keys": "true"}},
	{name: "header-s3", sink: s3(".headers.json"), sources: ofPeer, samples: isScalar, settings: settings{"store.kafka.headers": "true"},
		transforms: []string{"HeaderFrom$Value fields=v headers=v operation=move"}},

	{name: "cast", sink: httpSink, sources: ofPeer, samples: isScalar, transforms: []string{"Cast$Value spec=v:string"}},
	{name: "timestamp", sink: jdbc(false, false), sources: ofTypedPeer, samples: isDayOrInstant,
		transforms: []string{"TimestampConverter$Value field=v target.type=Timestamp"}},
	{name: "timestamp-text", sink: httpSink, sources: ofTypedPeer, samples: isDayOrInstant,
		transforms: []string{"TimestampConverter$Value field=v target.type=string format=yyyy-MM-dd'T'HH:mm:ss.SSS'Z'"}},
	{name: "rebuilt", sink: s3(".parquet"), sources: ofTypedPeer, samples: isScalar, transforms: []string{"HoistField$Value field=a",
		"InsertField$Value static.field=b static.value=b", "ExtractField$Value field=a", "Flatten$Value", "MaskField$Value fields=id",
		"Sql where=id=id unmatched=drop select=v,id::text", "ReplaceField$Value exclude=id", "SetSchemaMetadata$Value schema.name=renamed"}},
}

// config returns the settings of a route's connector. Its dead-letter topic keeps one refusal from hiding the other samples.
func (r *rig) config(route route, src *source, connector string, topics []string) string {
	all := r.converters(src.encoding).with(route.sink.settings(r, route.name, connector)).with(route.settings).with(settings{
		"topics": strings.Join(topics, ","), "errors.tolerance": "all", "errors.deadletterqueue.topic.name": connector,
		"errors.deadletterqueue.context.headers.enable": "true"})
	transforms := route.transforms
	if src.captured && !route.envelopes { // a dot in the topic would name a schema of the database
		transforms = []string{"ExtractNewRecordState"}
		if all["table.name.format"] != "" {
			transforms = append(transforms, `RegexRouter regex=(.*)\.shop\.(.*) replacement=$1_shop_$2`)
		}
	}
	var aliases []string
	for i, transform := range transforms {
		alias, words := fmt.Sprint("t", i), strings.Fields(transform)
		aliases, all["transforms."+alias+".type"] = append(aliases, alias), words[0]
		for _, setting := range words[1:] {
			key, value, _ := strings.Cut(setting, "=")
			all["transforms."+alias+"."+key] = value
		}
	}
	all["transforms"] = strings.Join(aliases, ",")
	text, _ := json.Marshal(all)
	return string(text)
}

// failure returns the error of a connector's failed task, or "".
func (r *rig) failure(t *testing.T, connector string) string {
	status, answer := call(t, "GET", r.worker+"/connectors/"+connector+"/status", "", "")
	if status != 200 {
		return ""
	}
	for _, task := range parse(t, answer).Get("tasks").Items {
		if member(task, "state") == "FAILED" {
			return member(task, "trace")
		}
	}
	return ""
}

// names reports whether a message names a topic, or its table.
func names(message, topic string) bool {
	return regexp.MustCompile(strings.ReplaceAll(topic, ".", "[._]") + `\b`).MatchString(message)
}

// A run is the connectors that take the samples of one source along one route.
type run struct {
	*rig
	route      route
	src        *source
	got        arrivals
	connectors []string
}

// drain runs a connector until each sample has arrived or was refused. If its task fails, other connectors take the remaining samples.
func (x *run) drain(t *testing.T, samples []sample) {
	if len(samples) == 0 {
		return
	}
	connector := fmt.Sprintf("%s-%s-%d", x.route.name, x.src.name, len(x.connectors))
	x.connectors = append(x.connectors, connector)
	x.createTopics(t, connector)
	deadLetters, err := kgo.NewClient(kgo.SeedBrokers(x.broker), kgo.ConsumeTopics(connector))
	check(t, err)
	defer deadLetters.Close()
	mustCall(t, "PUT", x.worker+"/connectors/"+connector+"/config", "", x.config(x.route, x.src, connector, x.src.topics(samples)))
	trace, rest := "", slices.Clone(samples)
	for deadline := time.Now().Add(timeout); len(rest) > 0 && trace == ""; {
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "%s has neither written nor refused %v", connector, x.src.topics(rest))
		}
		refusals := pollRefusals(t, deadLetters)
		trace = x.failure(t, connector)
		rest = slices.DeleteFunc(rest, func(s sample) bool {
			topic := x.src.topic(s)
			if refusal, has := refusals[topic]; has {
				x.got[s.name] = arrival{refusal: refusal}
			} else if rows := x.route.sink.rows(t, x.rig, x.route.name, connector, topic); len(rows) > 0 {
				x.got[s.name] = x.arrivalOf(t, rows[0], topic)
			}
			_, done := x.got[s.name]
			return done
		})
	}
	if len(rest) == 0 {
		return
	}
	named := slices.IndexFunc(rest, func(s sample) bool { return len(samples) == 1 || names(trace, x.src.topic(s)) })
	if named >= 0 {
		x.got[rest[named].name] = arrival{refusal: "the task has failed: " + trace}
		x.drain(t, slices.Delete(rest, named, named+1))
		return
	}
	x.drain(t, rest[:len(rest)/2])
	x.drain(t, rest[len(rest)/2:])
}

// pollRefusals waits briefly for dead-letter records, and returns their errors by the original topic.
func pollRefusals(t *testing.T, deadLetters *kgo.Client) map[string]string {
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	refusals := map[string]string{}
	deadLetters.PollFetches(ctx).EachRecord(func(record *kgo.Record) {
		headers := map[string]string{}
		for _, h := range record.Headers {
			headers[h.Key] = string(h.Value)
		}
		refusals[headers["__connect.errors.topic"]] = "a dead-letter record: " + headers["__connect.errors.exception.message"]
	})
	return refusals
}

func (x *run) arrivalOf(t *testing.T, row *format.Node, topic string) arrival {
	if headers := row.Get("headers"); headers != nil && len(headers.Items) == 1 {
		return arrival{value: headers.Items[0].Get("value")}
	}
	a := fieldOf(row)
	for _, mapping := range x.stores.get(tableName(x.route.name, topic), "mapping") {
		if text := parse(t, string(mapping)).Get("properties").Get("v"); text != nil && strings.Contains(text.String(), `"type":"date`) {
			a.unit = time.Millisecond // in which Elasticsearch reads a number
		}
	}
	return a
}

// findings returns those of some connectors, each as JSON.
func (r *rig) findings(t *testing.T, connectors []string) (all []string) {
	for _, connector := range connectors {
		out, _, _ := node.Run(t, "", "connect", "explain", connector, "--url", r.worker, "-o", "json") // a warning is an exit code
		for line := range strings.Lines(out) {
			if findings := parse(t, line).Get("findings"); findings != nil {
				for _, finding := range findings.Items {
					all = append(all, finding.String())
				}
			}
		}
	}
	return all
}
