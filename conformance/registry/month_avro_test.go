package registry

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Python applications evolve the schema of a topic. After every step, the old consumers, a new consumer and `millrace consume` must
// read every record as it was written. With LONG there are more records, a consumer for every version, and two registry instances.
func TestAMonthOfAvro(t *testing.T) {
	m := startAvroMonth(t)

	m.step("ten versions with old consumers running", func() {
		m.schema("compatibility", "orders-value", "full_transitive")
		m.registerAddress("zip", "number")
		for version := 1; version <= 10; version++ {
			m.deploy(version, 1)
			if version == 1 || version == 5 || testrun.Long() {
				m.consumers = append(m.consumers, version)
			}
			m.checkOldConsumers()
		}
		m.refusesABreakingChange()
	})
	m.step("references", func() {
		m.deploy(11, latestAddress)
		m.registerAddress("number", "zip") // compatible, but with another encoding
		m.deploy(11, latestAddress)
	})
	m.step("a rollback", func() {
		m.deploy(12, 2)
		m.schema("delete", "orders-value:latest")
		m.deploy(10, 1)
	})
	m.step("a deleted subject", func() {
		m.schema("delete", "orders-value")
		m.schema("delete", "address:1")
		m.deploy(11, 2)
	})
	m.step("an import", func() {
		exported := m.schema("export")
		node.Await(t, "the cluster has the registry's first report", func() error {
			_, _, err := node.Run(t, "", "cluster", "forget", "registry/_schemas", "--dry-run", "-b", m.kafka.Addr)
			return err
		})
		m.restartRegistry("_schemas_new")
		m.run("", "cluster", "forget", "registry/_schemas", "-b", m.kafka.Addr)
		m.run(exported, "schema", "import", "--registry", m.writeURL())
		m.wantExport(exported)
		m.refusesABreakingChange()
		m.deploy(13, 2) // must not get the id of a deleted version
	})
	m.step("compaction and a restart", func() {
		exported := m.schema("export")
		if _, errOut, err := node.Run(t, "", "topic", "compact", "_schemas_new", "-b", m.kafka.Addr); err != nil { // a slow one prints its progress
			t.Fatal(err, errOut)
		}
		m.restartRegistry("_schemas_new")
		m.wantExport(exported)
		m.deploy(14, 2)
	})
	m.step("a replay through Connect's converter", m.checkSink)
}

const latestAddress = -1

// order is a record as encoding/json decodes it.
type order = map[string]any

// optionalField is a field that some versions of the schema have.
type optionalField struct {
	name, avroType  string
	fallback, value any
}

// optionalFields returns those of a version. Each version adds one at the front, and drops the oldest.
func optionalFields(version int) (fields []optionalField) {
	kinds := []optionalField{
		{"note", `["null","string"]`, nil, "für Zoë"},
		{"count", `"long"`, 1.0, float64(1 << 40)},
		{"tags", `{"type":"array","items":"string"}`, []any{}, []any{"a", "b"}},
		{"state", `{"type":"enum","name":"State","symbols":["OPEN","PAID"]}`, "OPEN", "PAID"},
		{"prices", `{"type":"map","values":"double"}`, map[string]any{}, map[string]any{"net": 19.9}},
	}
	for v := version; v > max(version-3, 0); v-- {
		f := kinds[v%len(kinds)]
		f.name += fmt.Sprint(v)
		fields = append(fields, f)
	}
	return fields
}

func orderSchema(version int) string {
	text := `{"type":"record","name":"Order","namespace":"shop","fields":[`
	for _, f := range optionalFields(version) {
		fallback, _ := json.Marshal(f.fallback)
		text += fmt.Sprintf(`{"name":%q,"type":%s,"default":%s},`, f.name, f.avroType, fallback)
	}
	return text + `{"name":"id","type":"int"},{"name":"address","type":"shop.Address"}]}`
}

// seenBy applies Avro's schema resolution for the reader of a version.
func seenBy(version int, written []order) (seen []order) {
	for _, w := range written {
		o := order{"id": w["id"], "address": w["address"]}
		for _, f := range optionalFields(version) {
			o[f.name] = f.fallback
			if value, has := w[f.name]; has {
				o[f.name] = value
			}
		}
		seen = append(seen, o)
	}
	return seen
}

type avroMonth struct {
	t         *testing.T
	kafka     *node.Node
	instances []*instance
	requests  *json.Encoder // to month.py
	answers   *json.Decoder
	consumers []int // the versions that run
	written   []order
}

// pythonRequest is a line for month.py. Without a Consumer it produces the Values.
type pythonRequest struct {
	Registry, Consumer, Schema string
	Address, Count             int
	Values                     []order
}

func startAvroMonth(t *testing.T) *avroMonth {
	m := &avroMonth{t: t, kafka: node.Start(t, map[string]string{"group.initial.rebalance.delay.ms": "0"})}
	m.run("", "topic", "create", "orders", "--partitions", "1", "-b", m.kafka.Addr)
	m.instances = []*instance{{addr: process.FreeAddr(t)}}
	if testrun.Long() {
		m.instances = append(m.instances, &instance{addr: process.FreeAddr(t)})
	}
	m.startRegistry("_schemas")

	cmd := exec.CommandContext(t.Context(), python(t)[0], "-B", "drivers/python/month.py", m.kafka.Addr)
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	m.must(err)
	out, err := cmd.StdoutPipe()
	m.must(err)
	m.must(cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it
	m.requests, m.answers = json.NewEncoder(in), json.NewDecoder(out)
	return m
}

// startRegistry starts the instances from the shipped file.
func (m *avroMonth) startRegistry(topic string) {
	shipped, err := os.ReadFile("../../docs/examples/registry.properties")
	m.must(err)
	for _, i := range m.instances {
		text := strings.NewReplacer("127.0.0.1:8081", i.addr, "127.0.0.1:9092", m.kafka.Addr).Replace(string(shipped))
		i.file = filepath.Join(m.t.TempDir(), "registry.properties")
		m.must(os.WriteFile(i.file, []byte(text+"kafkastore.topic="+topic+"\n"), 0o600))
		i.start(m.t)
		testrun.Await(m.t, time.Minute, "the registry's leader", func() bool {
			status, _ := ask("PUT", "http://"+i.addr+"/mode", map[string]string{"mode": "READWRITE"}, nil)
			return status == http.StatusOK
		})
	}
}

func (m *avroMonth) restartRegistry(topic string) {
	for _, i := range m.instances {
		m.must(i.Stop(m.t, time.Minute))
	}
	m.startRegistry(topic)
}

func (m *avroMonth) writeURL() string { return "http://" + m.instances[0].addr }
func (m *avroMonth) readURL() string  { return "http://" + m.instances[len(m.instances)-1].addr }

func (m *avroMonth) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *avroMonth) run(input string, args ...string) string {
	m.t.Helper()
	out, errOut, err := node.Run(m.t, input, args...)
	if err != nil || errOut != "" {
		m.t.Fatalf("%v: %v\n%s", args, err, errOut)
	}
	return out
}

func (m *avroMonth) schema(args ...string) string {
	m.t.Helper()
	return m.run("", append(append([]string{"schema"}, args...), "--registry", m.writeURL())...)
}

func (m *avroMonth) python(request pythonRequest) (values []order, failure string) {
	var answer struct {
		Values []order
		Error  string
	}
	m.must(m.requests.Encode(request))
	m.must(m.answers.Decode(&answer))
	return answer.Values, answer.Error
}

func (m *avroMonth) registerAddress(first, second string) {
	const text = `{"type":"record","name":"Address","namespace":"shop","fields":[{"name":%q,"type":"int"},{"name":%q,"type":"int"}]}`
	file := filepath.Join(m.t.TempDir(), "address.avsc")
	m.must(os.WriteFile(file, fmt.Appendf(nil, text, first, second), 0o600))
	m.schema("register", "address", file)
}

// deploy starts a producer, which registers its schema and writes records.
func (m *avroMonth) deploy(version, address int) {
	from, count := len(m.written), 3
	if testrun.Long() {
		count = 200
	}
	for id := from; id < from+count; id++ {
		o := order{"id": float64(id), "address": map[string]any{"zip": float64(10000 + id), "number": float64(version)}}
		for _, f := range optionalFields(version) {
			o[f.name] = f.value
		}
		m.written = append(m.written, o)
	}
	if _, failure := m.python(pythonRequest{Registry: m.writeURL(), Schema: orderSchema(version), Address: address, Values: m.written[from:]}); failure != "" {
		m.t.Fatalf("the producer of version %d: %s", version, failure)
	}
}

// refusesABreakingChange tries a change that the default level accepts, but old consumers could not read.
func (m *avroMonth) refusesABreakingChange() {
	widened := strings.Replace(orderSchema(1), `"int"`, `"long"`, 1)
	_, failure := m.python(pythonRequest{Registry: m.writeURL(), Schema: widened, Address: latestAddress, Values: m.written[:1]})
	if !strings.Contains(failure, "incompatible") {
		m.t.Fatalf("a breaking change gives the error %q", failure)
	}
}

func (m *avroMonth) wantExport(want string) {
	if got := m.schema("export"); got != want {
		m.t.Fatalf("the registry has\n%swant\n%s", got, want)
	}
}

func (m *avroMonth) compare(reader string, got, want []order) {
	if len(got) != len(want) {
		m.t.Fatalf("%s has %d of %d records", reader, len(got), len(want))
	}
	for i := range want {
		if !reflect.DeepEqual(got[i], want[i]) {
			m.t.Fatalf("%s reads %v, want %v", reader, got[i], want[i])
		}
	}
}

func (m *avroMonth) checkConsumer(name, schema string, want []order) {
	got, failure := m.python(pythonRequest{Registry: m.readURL(), Consumer: name, Schema: schema, Address: 1, Count: len(want)})
	if failure != "" {
		m.t.Fatalf("%s: %s", name, failure)
	}
	m.compare(name, got, want)
}

func (m *avroMonth) checkOldConsumers() {
	for _, version := range m.consumers {
		m.checkConsumer(fmt.Sprint("the consumer of version ", version), orderSchema(version), seenBy(version, m.written))
	}
}

func (m *avroMonth) checkSink() {
	received := make(chan order, 2*len(m.written))
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var o order
		_ = json.NewDecoder(r.Body).Decode(&o) // the comparison reports a nil
		received <- o
	}))
	m.t.Cleanup(endpoint.Close)
	w := connect.StartWorker(m.t, nil, m.kafka.Addr, "workers")
	config := fmt.Sprintf(`{"connector.class":"HttpSinkConnector","topics":"orders","http.api.url":%q,
		"value.converter":"io.confluent.connect.avro.AvroConverter","value.converter.schema.registry.url":%q}`, endpoint.URL, m.readURL())
	if status, answer := w.Call("PUT", "/connectors/replay/config", config); status != http.StatusCreated {
		m.t.Fatal(status, answer)
	}
	w.Until("the sink's records", func() bool { return len(received) >= len(m.written) })
	var got []order
	for range m.written {
		got = append(got, <-received)
	}
	m.compare("the sink", got, m.written)
}

// step is no subtest, because the processes that it starts must outlive it.
func (m *avroMonth) step(name string, do func()) {
	m.t.Log(name)
	do()
	m.checkOldConsumers()
	m.checkConsumer("a new consumer after "+name, "", m.written)
	var printed []order
	for line := range strings.Lines(m.run("", "consume", "orders", "-b", m.kafka.Addr, "--registry", m.readURL())) {
		var o order
		m.must(json.Unmarshal([]byte(line), &o))
		printed = append(printed, o)
	}
	m.compare("millrace consume", printed, m.written)
	node.RequireNoFinding(m.t, "-b", m.kafka.Addr)
}
