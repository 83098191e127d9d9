package iceberg

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/files"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

//go:embed testdata/read.py
var readScript string

// A readCase is a topic, and what the engines must find in its table.
type readCase struct {
	topic   string
	flags   []string
	batches [][2]string // each an Avro schema or "", and lines of JSON; the table is created after the first
	filters [][3]any
	query   string // DuckDB runs it over what PyIceberg has read
	want    string
}

func avroRow(fields string) string { return `{"type":"record","name":"Row","fields":[` + fields + `]}` }

func readCases(t *testing.T) []readCase {
	page, err := os.ReadFile("../../docs/connect/iceberg.md")
	if err != nil {
		t.Fatal(err)
	}
	var declared []string
	for column := range strings.FieldsSeq("int=int float=float double=double d9=decimal(9,2) d18=decimal(18,2) date=date local=timestamp " +
		"at=timestamptz uuid=uuid binary=binary fixed=fixed[2] map=map<string,long>") {
		declared = append(declared, "--column", column)
	}
	change := func(op string, id int, note string) string {
		after := fmt.Sprintf(`{"id":%d,"note":%q}`, id, note)
		if op == "d" || op == "t" {
			after = "null"
		}
		return fmt.Sprintf(`%d|{"op":%q,"source":{"lsn":1},"after":%s}`+"\n", id, op, after)
	}
	const nulls = `"binary":null,"bool":null,"d18":null,"d38":null,"d9":null,"date":null,"double":null,"fixed":null,"float":null,`
	return []readCase{{
		topic: "types", flags: append(declared, "--partition-by", "day(at),bucket(text,4),truncate(d18,100)"),
		batches: [][2]string{{"", `{"id":1,"bool":true,"int":-2147483648,"float":0.5,"double":1e-300,"d9":-9999999.99,"d18":9999999999999999.99,` +
			`"d38":-12345678901234567890.123456789012345678,"date":"1582-10-05","local":"1969-12-31T23:59:59.999999","at":"2026-06-15T12:00:00.000001+02:00",` +
			`"uuid":"f79c3e09-677c-4bbd-a479-3f349cb785e7","binary":"AP8=","fixed":"AQI=","text":"a text of more than sixteen characters, é😀",` +
			`"map":{"a":9223372036854775807,"b":null},"list":[{"n":1},null,{"n":null}],"mixed":"1"}` + "\n" + `{"id":2,"mixed":1,"list":[],"text":""}`},
			{"", `{"id":3,"list":[{"added":"a"}],"later":{"n":1}}`}},
		filters: [][3]any{{"text", "=", "a text of more than sixteen characters, é😀"}, {"text", "=", ""}, {"d9", "=", "-9999999.99"},
			{"at", ">", "2026-06-15T10:00:00+00:00"}, {"date", "=", "1582-10-05"}, {"int", "=", -2147483648}, {"id", ">", 1}, {"later.n", "=", 1}},
		want: `[{"at":"2026-06-15T10:00:00.000001","binary":"00ff","bool":true,"d18":"9999999999999999.99",` +
			`"d38":"-12345678901234567890.123456789012345678","d9":"-9999999.99","date":"1582-10-05","double":1e-300,"fixed":"0102","float":0.5,` +
			`"id":1,"int":-2147483648,"later":null,"list":[{"added":null,"n":1},null,{"added":null,"n":null}],"local":"1969-12-31T23:59:59.999999",` +
			`"map":{"a":9223372036854775807,"b":null},"mixed":"\"1\"","text":"a text of more than sixteen characters, é😀",` +
			`"uuid":"f79c3e09-677c-4bbd-a479-3f349cb785e7"},` +
			`{"at":null,` + nulls + `"id":2,"int":null,"later":null,"list":[],"local":null,"map":null,"mixed":"1","text":"","uuid":null},` +
			`{"at":null,` + nulls + `"id":3,"int":null,"later":{"n":1},"list":[{"added":"a","n":null}],"local":null,"map":null,"mixed":null,"text":null,` +
			`"uuid":null}] [1, 1, 1, 1, 1, 1, 2, 1]`,
	}, {
		topic: "widened", flags: []string{"--partition-by", "id"},
		batches: [][2]string{
			{avroRow(`{"name":"id","type":"int"},{"name":"f","type":"float"},{"name":"gone","type":"string"},` +
				`{"name":"d","type":{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}}`), `{"id":1,"f":0.25,"gone":"g","d":-1.25}`},
			{avroRow(`{"name":"id","type":"long"},{"name":"f","type":"double"},` +
				`{"name":"d","type":{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}},` +
				`{"name":"at","type":{"type":"long","logicalType":"timestamp-micros"}}`), `{"id":5000000000,"f":0.1,"d":1234567890123456789012.5,"at":1}`}},
		filters: [][3]any{{"id", "=", 1}, {"id", ">", 1}, {"f", "=", 0.25}},
		want: `[{"at":null,"d":"-1.25","f":0.25,"gone":"g","id":1},` +
			`{"at":"1970-01-01T00:00:00.000001","d":"1234567890123456789012.50","f":0.1,"gone":null,"id":5000000000}] [1, 1, 1]`,
	}, {
		topic: "times", flags: []string{"--column", "time=time"}, batches: [][2]string{{"", `{"id":1,"time":"23:59:59.999999"}`}},
		want: `[{"id":1,"time":"23:59:59.999999"}] []`,
	}, {
		topic: "changes", query: regexp.MustCompile("(?s)```sql\n(.*?)```").FindStringSubmatch(string(page))[1],
		batches: [][2]string{{"", change("r", 9, "truncated") + change("t", 0, "") + change("c", 1, "old") + change("c", 2, "deleted") +
			change("u", 1, "new") + change("d", 2, "") + change("r", 3, "kept") + change("u", 3, "__debezium_unavailable_value")}},
		want: `[{"id":1,"note":"new"},{"id":3,"note":"kept"}] []`,
	}}
}

// The engines open each table with the line that the command prints, and must find the same values of every type, also after changes of
// the schema.
func TestEnginesReadEqualValues(t *testing.T) {
	testrun.NeedsLong(t)
	binary := node.Binary(t) // before the next line hides Go's own settings
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	dir, broker, registry, worker := process.Scratch(t), process.FreeAddr(t), process.FreeAddr(t), process.FreeAddr(t)
	process.Start(t, "millrace up", exec.Command(binary, "up", "--data-dir", dir+"/data", "--listen", broker, "--registry", registry,
		"--connect", worker, "--rest-proxy", "off", "--console", "off", "--http", "off")).AwaitOutput(t, node.Ready, time.Minute)
	profile := filepath.Join(dir, "client.properties")
	addresses := fmt.Appendf(nil, "bootstrap.servers=%s\nschema.registry.url=http://%s\nconnect.url=http://%s\n", broker, registry, worker)
	if err := os.WriteFile(profile, addresses, 0o600); err != nil {
		t.Fatal(err)
	}
	millrace := func(input string, args ...string) string {
		t.Helper()
		out, said, err := node.Run(t, input, append(args, "--command-config", profile)...)
		if err != nil {
			t.Fatalf("%v: %v\n%s%s", args, err, out, said)
		}
		return out
	}
	millrace("", "schema", "compatibility", "widened-value", "NONE")
	cases, printed := readCases(t), map[string]string{}
	for _, c := range cases {
		millrace("", "topic", "create", c.topic)
		produce, create := []string{"produce", c.topic}, append([]string{"iceberg", "create", c.topic, dir + "/lake", "--every", "200ms"}, c.flags...)
		if c.query != "" {
			produce = append(produce, "--key-separator", "|")
		} else {
			create = append(create, "--set", "iceberg.tables.kafka-columns=false")
		}
		for i, batch := range c.batches {
			args := produce
			if file := filepath.Join(dir, "row.avsc"); batch[0] != "" && os.WriteFile(file, []byte(batch[0]), 0o600) == nil {
				args = append(args, "--value-schema", file)
			}
			if millrace(batch[1], args...); i == 0 {
				printed[c.topic] = millrace("", create...)
			}
		}
		testrun.Await(t, time.Minute, "the last commit of "+c.topic, func() bool {
			status := millrace("", "iceberg", "status", c.topic)
			if strings.Contains(status, "failed") {
				t.Fatal(status)
			}
			return strings.Contains(status, " 0 offsets")
		})
	}
	t.Run("PyIceberg", func(t *testing.T) { readWith(t, "PyIceberg", files.PyIceberg(t), "", cases, printed) })
	t.Run("Spark", func(t *testing.T) {
		python, jar := files.SparkWithIceberg(t)
		readWith(t, "Spark", python, jar, cases[:2], printed) // Spark has no type for a time of day
	})
}

func readWith(t *testing.T, engine, python, jar string, cases []readCase, printed map[string]string) {
	var requests [][3]any
	for _, c := range cases {
		line := regexp.MustCompile(`(?m)^` + engine + ` +(.*)$`).FindStringSubmatch(printed[c.topic])[1]
		requests = append(requests, [3]any{line, c.filters, c.query})
	}
	input, _ := json.Marshal(requests)
	out, said, err := process.RunInput(20*time.Minute, string(input), python, "-c", readScript, engine, jar)
	lines := strings.Split(strings.TrimSpace(out), "\n")
	if err != nil || len(lines) != len(cases) {
		t.Fatalf("%v\n%s%.4000s", err, out, said)
	}
	for i, c := range cases {
		if lines[i] != c.want {
			t.Errorf("the table of %s has\n%s\nwant\n%s", c.topic, lines[i], c.want)
		}
	}
}
