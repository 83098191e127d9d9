package values

import (
	"encoding/base64"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/registry/format"
)

// settings are those of a connector.
type settings map[string]string

func (s settings) with(more settings) settings {
	all := maps.Clone(s)
	maps.Copy(all, more)
	return all
}

// An encoding is a format of records, with the converter that reads and writes it.
type encoding struct {
	name      string
	converter string
	record    func(sample) (schema, value string)
	settings  settings
}

var (
	connectJSON = &encoding{"connect", "JsonConverter", connectRecord, settings{"schemas.enable": "true"}}
	plainJSON   = &encoding{"json", "JsonConverter", jsonRecord, settings{"schemas.enable": "false"}}
	avro        = &encoding{"avro", "AvroConverter", avroRecord, nil}
	jsonSchema  = &encoding{"jsonschema", "JsonSchemaConverter", jsonRecord, nil}
	// Without these two settings Confluent's client gets no nulls, and ExtractNewRecordState does not recognize a change event.
	protobuf = &encoding{"protobuf", "ProtobufConverter", protobufRecord,
		settings{"optional.for.nullables": "true", "enhanced.protobuf.schema.support": "true"}}

	encodings = []*encoding{connectJSON, plainJSON, avro, jsonSchema, protobuf}
)

func (e *encoding) hasRegistry() bool { return e.converter != "JsonConverter" }

// converters returns the settings with which a connector has keys and values in an encoding.
func (r *rig) converters(e *encoding) settings {
	all := settings{}
	for _, part := range []string{"key.converter", "value.converter"} {
		if all[part] = e.converter; e.hasRegistry() {
			all[part+".schema.registry.url"] = r.registry
		}
		for key, value := range e.settings {
			all[part+"."+key] = value
		}
	}
	return all
}

// A source is the topics that one writer has filled, with one record each.
type source struct {
	name string
	*encoding
	captured bool     // the records are change events; otherwise the key of each equals its value
	samples  []sample // that were written
}

func (src *source) topic(s sample) string {
	if src.captured {
		return src.name + ".shop." + s.name
	}
	return src.name + "_" + s.name
}

func (src *source) topics(samples []sample) (topics []string) {
	for _, s := range samples {
		topics = append(topics, src.topic(s))
	}
	return topics
}

func (r *rig) createTopics(t *testing.T, topics ...string) {
	created, err := kadm.NewClient(r.kafka).CreateTopics(t.Context(), 1, 1, nil, topics...)
	check(t, err)
	check(t, created.Error())
}

// writeWithPeer writes the samples that an encoding can hold, with Confluent's serializers if it has a registry.
func (r *rig) writeWithPeer(t *testing.T, e *encoding, samples []sample) *source {
	src := &source{name: e.name, encoding: e}
	var records []*kgo.Record
	for _, s := range samples {
		schema, value := e.record(s)
		if schema == "" {
			continue
		}
		data := []byte(value)
		if e.hasRegistry() {
			encoded, err := r.python.ask(pythonRequest{Operation: "serialize", Language: e.name, Topic: src.topic(s), Schema: schema, Value: value})
			check(t, err)
			data, err = base64.StdEncoding.DecodeString(encoded.Text)
			check(t, err)
		}
		src.samples = append(src.samples, s)
		records = append(records, &kgo.Record{Topic: src.topic(s), Key: data, Value: data})
	}
	r.createTopics(t, src.topics(src.samples)...)
	check(t, r.kafka.ProduceSync(t.Context(), records...).FirstErr())
	return src
}

// A rewriter is a part of Millrace that writes a record from JSON, with the schema that a peer has registered under a subject.
// It returns its refusal, if any. Only Confluent's deserializers read these records, since their format is that of the peer's.
type rewriter struct {
	name  string
	takes func(*encoding, sample) bool
	write func(t *testing.T, r *rig, e *encoding, s sample, subject, topic string) (refusal string)
}

// jsonOf returns a sample's record in the JSON that its format defines.
func jsonOf(e *encoding, s sample) string {
	if e == avro {
		return s.row(s.carried(avroNotation))
	}
	_, value := e.record(s)
	return value
}

// typedJSON returns a sample's record as a person types it.
func typedJSON(e *encoding, s sample) string {
	if e == avro {
		return s.row(typedAvro(s))
	}
	return jsonOf(e, s)
}

func (r *rig) produce(t *testing.T, input, form, subject, topic string) (refusal string) {
	_, said, err := node.Run(t, input, "produce", topic, "-b", r.broker, "--registry", r.registry, "-i", form, "--value-schema", subject)
	if err != nil {
		return said + err.Error()
	}
	return ""
}

func anySample(*encoding, sample) bool { return true }

var rewriters = []rewriter{
	{"produce", anySample, func(t *testing.T, r *rig, e *encoding, s sample, subject, topic string) string {
		return r.produce(t, typedJSON(e, s), "lines", subject, topic)
	}},
	{"csv", func(e *encoding, s sample) bool { // a table has no nested values and no NUL, and an empty cell is null
		row, err := format.ParseJSON(typedJSON(e, s))
		return err == nil && s.shape == bare && row.Get("v").Text != "" && !strings.Contains(row.Get("v").Text, "\x00")
	}, func(t *testing.T, r *rig, e *encoding, s sample, subject, topic string) string {
		cell := strings.ReplaceAll(parse(t, typedJSON(e, s)).Get("v").Text, `"`, `""`)
		return r.produce(t, fmt.Sprintf("id,v\n%s,\"%s\"\n", s.name, cell), "csv", subject, topic)
	}},
	{"proxy", anySample, func(t *testing.T, r *rig, e *encoding, s sample, subject, topic string) string {
		cluster := mustCall(t, "GET", r.proxy+"/v3/clusters", "", "").Get("data").Items[0].Get("cluster_id").Text
		_, answer := call(t, "POST", r.proxy+"/v3/clusters/"+cluster+"/topics/"+topic+"/records", "",
			fmt.Sprintf(`{"value":{"subject":%q,"data":%s}}`, subject, jsonOf(e, s)))
		if strings.Contains(answer, `"error_code":200`) {
			return ""
		}
		return answer
	}},
}

// A database is one that CDC reads. Its tables are in the schema shop.
type database struct {
	name   string
	url    url.URL
	column func(sample) column
	exec   func(t *testing.T, statements string)
}

func (r *rig) postgresSource() database {
	return database{"postgres", r.postgresURL, postgresColumn, func(t *testing.T, statements string) { r.psql(t, statements) }}
}

func (r *rig) mariaDBSource() database {
	address := url.URL{Scheme: "mariadb", User: url.User("root"), Host: r.mariaDB.Addr, Path: "/shop"}
	return database{"mariadb", address, mariaDBColumn, func(t *testing.T, statements string) {
		_, err := r.mariaDBPool.ExecContext(t.Context(), "USE shop;"+statements+"; USE copy")
		check(t, err)
	}}
}

// capture starts CDC of all tables, and returns when its snapshot is complete.
func (r *rig) capture(t *testing.T, db database, name string, e *encoding) {
	args := []string{"capture", "add", db.url.String(), "--tables", "shop.*", "--name", name, "--url", r.worker}
	for key, value := range r.converters(e) {
		args = append(args, "--set", key+"="+value)
	}
	if out, said, err := node.Run(t, "", args...); err != nil {
		t.Fatalf("capture add: %v\n%s%s", err, out, said)
	}
}

// writeWithCDC inserts each sample into a table of its own while connectors are streaming, and returns a source for each of them.
func (r *rig) writeWithCDC(t *testing.T, db database, samples []sample, encodings ...*encoding) (sources []*source) {
	samples = slices.DeleteFunc(slices.Clone(samples), func(s sample) bool { return db.column(s).typ == "" })
	var tables, rows []string
	for _, s := range samples {
		tables = append(tables, fmt.Sprintf("CREATE TABLE shop.%s (id varchar(40) PRIMARY KEY, v %s)", s.name, db.column(s).typ))
		rows = append(rows, fmt.Sprintf("INSERT INTO shop.%s VALUES ('%[1]s', %s)", s.name, db.column(s).value))
	}
	db.exec(t, strings.Join(tables, ";"))
	for _, e := range encodings {
		src := &source{db.name + "_" + e.name, e, true, samples}
		r.createTopics(t, src.topics(samples)...)
		r.capture(t, db, src.name, e)
		sources = append(sources, src)
	}
	db.exec(t, strings.Join(rows, ";"))
	for _, src := range sources {
		r.awaitRecords(t, src.name, 1, src.topics(samples)...)
		mustCall(t, "PUT", r.worker+"/connectors/"+src.name+"/stop", "", "")
	}
	return sources
}

// awaitRecords waits until a source connector has written so many records to each of some topics.
func (r *rig) awaitRecords(t *testing.T, connector string, records int64, topics ...string) {
	testrun.Await(t, timeout, "the records of "+connector, func() bool {
		if trace := r.failure(t, connector); trace != "" {
			t.Fatalf("%s has failed: %s", connector, trace)
		}
		ends, err := kadm.NewClient(r.kafka).ListEndOffsets(t.Context(), topics...)
		return err == nil && !slices.ContainsFunc(topics, func(topic string) bool { return ends[topic][0].Offset < records })
	})
}
