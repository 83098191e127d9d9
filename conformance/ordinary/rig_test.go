package ordinary

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const timeout = 2 * time.Minute

// rig is `millrace up` and a PostgreSQL.
type rig struct {
	broker, registry, worker, proxy string
	postgres                        url.URL
	kafka                           *kgo.Client
}

func startRig(t *testing.T) *rig {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	registry, worker, proxy := process.FreeAddr(t), process.FreeAddr(t), process.FreeAddr(t)
	r := &rig{broker: process.FreeAddr(t), registry: "http://" + registry, worker: "http://" + worker, proxy: "http://" + proxy,
		postgres: connect.StartPostgres(t)}
	up := exec.Command(node.Binary(t), "up", "--data-dir", process.Scratch(t)+"/data", "--listen", r.broker, "--registry", registry,
		"--connect", worker, "--rest-proxy", proxy, "--console", "off", "--http", "off")
	process.Start(t, "millrace up", up).AwaitOutput(t, node.Ready, timeout)
	var err error
	r.kafka, err = kgo.NewClient(kgo.SeedBrokers(r.broker), kgo.AllowAutoTopicCreation())
	check(t, err)
	t.Cleanup(r.kafka.Close)
	return r
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// setup is one pipeline. Its name begins those of its connectors, topics and databases, and replaces NAME in its settings.
type setup struct {
	*testing.T
	*rig
	name       string
	connectors []string
}

func (s *setup) expand(text string) string {
	return strings.NewReplacer("NAME", s.name, "REGISTRY", s.registry).Replace(text)
}

// database is a database of the shared PostgreSQL.
type database struct {
	s    *setup
	name string
	conn *pgconn.PgConn
}

func (s *setup) open(name string) *database {
	address := s.postgres
	address.Path, address.RawQuery = "/"+name, "timezone=UTC"
	conn, err := pgconn.Connect(s.Context(), address.String())
	check(s.T, err)
	s.Cleanup(func() { conn.Close(context.Background()) })
	return &database{s, name, conn}
}

// newDatabase creates the database NAME_role, and runs statements in it.
func (s *setup) newDatabase(role, statements string) *database {
	s.open("postgres").exec("CREATE DATABASE " + s.name + "_" + role + " TEMPLATE template0")
	db := s.open(s.name + "_" + role)
	db.exec(statements)
	return db
}

func (db *database) exec(statements string) {
	db.s.Helper()
	_, err := db.conn.Exec(db.s.Context(), statements).ReadAll()
	check(db.s.T, err)
}

// rows returns the result of a query as (a,b) (c,d), or its error.
func (db *database) rows(query string) string {
	results, err := db.conn.Exec(db.s.Context(), "SELECT coalesce(string_agg(q::text, ' '), '') FROM ("+query+") q").ReadAll()
	if err != nil { // a sink may not have created the table yet
		return err.Error()
	}
	return string(results[0].Rows[0][0])
}

// expect waits until a query has a result.
func (db *database) expect(query, want string) {
	db.s.Helper()
	db.s.await(query, want, func() string { return db.rows(query) })
}

// expectAs waits until a query has the result that it has in another database.
func (db *database) expectAs(source *database, query string) {
	db.s.Helper()
	want := source.rows(query)
	if !strings.HasPrefix(want, "(") {
		db.s.Fatalf("%s gives %q in the source", query, want)
	}
	db.expect(query, want)
}

// await waits for a value. No task of the setup may fail meanwhile.
func (s *setup) await(what, want string, get func() string) {
	s.Helper()
	for deadline := time.Now().Add(timeout); ; time.Sleep(250 * time.Millisecond) {
		got := get()
		for _, name := range s.connectors {
			if _, status := s.call("GET", s.worker+"/connectors/"+name+"/status", "", ""); strings.Contains(status, `"FAILED"`) {
				s.Fatalf("%s has failed: %s", name, status)
			}
		}
		if got == want {
			return
		}
		if time.Now().After(deadline) {
			s.Fatalf("%s is\n%.2000s\nwant\n%.2000s", what, got, want)
		}
	}
}

func (s *setup) call(method, address, mediaType, body string) (int, string) {
	s.Helper()
	request, err := http.NewRequestWithContext(s.Context(), method, address, strings.NewReader(body))
	check(s.T, err)
	request.Header.Set("Content-Type", cmp.Or(mediaType, "application/json"))
	response, err := http.DefaultClient.Do(request)
	check(s.T, err)
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	check(s.T, err)
	return response.StatusCode, string(answer)
}

// request sends a request to the worker, again while it rebalances.
func (s *setup) request(method, path, body string) (status int, answer string) {
	s.Helper()
	testrun.Await(s.T, timeout, "the end of a rebalance", func() bool {
		status, answer = s.call(method, s.worker+path, "", body)
		return status != http.StatusConflict
	})
	return status, answer
}

// tryConnector creates or changes the connector NAME-role. The settings are KEY=VALUE, between white space; ~ stands for a space.
func (s *setup) tryConnector(role, settings string) (status int, answer string) {
	s.Helper()
	config := map[string]string{}
	for setting := range strings.FieldsSeq(s.expand(settings)) {
		key, value, _ := strings.Cut(setting, "=")
		config[key] = strings.ReplaceAll(value, "~", " ")
	}
	body, err := json.Marshal(config)
	check(s.T, err)
	return s.request("PUT", "/connectors/"+s.name+"-"+role+"/config", string(body))
}

func (s *setup) connector(role, settings string) {
	s.Helper()
	if status, answer := s.tryConnector(role, settings); status >= 300 {
		s.Fatalf("the %s is refused: %s", role, answer)
	}
	if name := s.name + "-" + role; !slices.Contains(s.connectors, name) {
		s.connectors = append(s.connectors, name)
	}
}

// restart stops the tasks of a connector, and starts new ones.
func (s *setup) restart(role string) {
	s.Helper()
	path := "/connectors/" + s.name + "-" + role
	s.request("PUT", path+"/stop", "")
	s.await("whether the "+role+" has stopped", "true", func() string {
		_, status := s.request("GET", path+"/status", "")
		return fmt.Sprint(strings.Contains(status, `"STOPPED"`) && strings.Contains(status, `"tasks":[]`))
	})
	s.request("PUT", path+"/resume", "")
}

// debezium returns the settings of Debezium's connector for PostgreSQL. Its topics are NAME.public.TABLE.
func (db *database) debezium() string {
	return fmt.Sprintf(`connector.class=io.debezium.connector.postgresql.PostgresConnector plugin.name=pgoutput topic.prefix=NAME slot.name=NAME
		database.hostname=%s database.port=%s database.user=postgres database.dbname=%s table.poll.interval.ms=1000 `,
		db.s.postgres.Hostname(), db.s.postgres.Port(), db.name)
}

func (db *database) url() string {
	return " connection.url=jdbc:postgresql://" + db.s.postgres.Host + "/" + db.name + " "
}

// debeziumSink returns the settings of Debezium's JDBC sink that keeps copies of the tables under their own names.
func (db *database) debeziumSink() string {
	return `connector.class=io.debezium.connector.jdbc.JdbcSinkConnector connection.username=postgres insert.mode=upsert
		primary.key.mode=record_key delete.enabled=true schema.evolution=basic collection.name.format=${source.table}` + db.url()
}

func (db *database) jdbcSink() string {
	return "connector.class=io.confluent.connect.jdbc.JdbcSinkConnector connection.user=postgres" + db.url()
}

func (db *database) jdbcSource() string {
	return "connector.class=io.confluent.connect.jdbc.JdbcSourceConnector connection.user=postgres poll.interval.ms=500" + db.url()
}

// converters returns the settings of a converter of the schema registry, for keys and values.
func converters(class string) string {
	return fmt.Sprintf(` key.converter=%s key.converter.schema.registry.url=REGISTRY
		value.converter=%[1]s value.converter.schema.registry.url=REGISTRY `, class)
}

const (
	avro     = "io.confluent.connect.avro.AvroConverter"
	protobuf = "io.confluent.connect.protobuf.ProtobufConverter"
)

// millrace runs a command with the addresses of the node, and returns its output.
func (s *setup) millrace(input, line string) string {
	s.Helper()
	out, said, err := node.Run(s.T, input, strings.Fields(s.expand(line))...)
	if err != nil {
		s.Fatalf("millrace %s: %v\n%s", line, err, said)
	}
	return out
}

// produce writes lines of JSON with a schema, which is in a file with an extension.
func (s *setup) produce(topic, extension, schema string, lines ...string) {
	s.Helper()
	file := filepath.Join(s.TempDir(), "schema"+extension)
	check(s.T, os.WriteFile(file, []byte(schema), 0o600))
	s.millrace(strings.Join(lines, "\n")+"\n", "produce "+topic+" -b "+s.broker+" --registry REGISTRY --value-schema "+file)
}

// records returns all records that a topic has now, and none for a topic that does not exist.
func (s *setup) records(topic string) (all []*kgo.Record) {
	s.Helper()
	topic = s.expand(topic)
	ends, err := kadm.NewClient(s.kafka).ListEndOffsets(s.Context(), topic)
	count := 0
	ends.Each(func(end kadm.ListedOffset) { count += int(max(end.Offset, 0)) })
	if err != nil || count == 0 {
		return nil
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(s.broker), kgo.ConsumeTopics(topic))
	check(s.T, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(s.Context(), timeout)
	defer cancel()
	for len(all) < count {
		fetches := client.PollFetches(ctx)
		check(s.T, fetches.Err())
		all = append(all, fetches.Records()...)
	}
	return all
}

// expectFields waits until some members of the payloads in a topic are as wanted. A line has those of one record, in JSON.
func (s *setup) expectFields(topic, paths string, want ...string) {
	s.Helper()
	s.await(paths+" in "+topic, strings.Join(want, "\n"), func() string {
		var lines []string
		for _, r := range s.records(topic) {
			line := []string{"tombstone"}
			if r.Value != nil {
				line = nil
				for path := range strings.FieldsSeq(paths) {
					line = append(line, member(r.Value, "payload."+path))
				}
			}
			lines = append(lines, strings.Join(line, " "))
		}
		return strings.Join(lines, "\n")
	})
}

// member returns the JSON at a path such as a.b, or "none".
func member(text []byte, path string) string {
	for name := range strings.SplitSeq(path, ".") {
		var object map[string]json.RawMessage
		if json.Unmarshal(text, &object) != nil || object[name] == nil {
			return "none"
		}
		text = object[name]
	}
	return string(text)
}

// expectNoneHas fails if a record of a topic has a text, in any part.
func (s *setup) expectNoneHas(topic, secret string) {
	s.Helper()
	for _, r := range s.records(topic) {
		if text := fmt.Sprintf("%s %s %s", r.Key, r.Value, r.Headers); strings.Contains(text, secret) {
			s.Errorf("a record of %s has %s: %s", r.Topic, secret, text)
		}
	}
}

// expectFile waits until a file has some lines.
func (s *setup) expectFile(name string, lines ...string) {
	s.Helper()
	s.await(name, strings.Join(lines, "\n")+"\n", func() string {
		text, _ := os.ReadFile(name) // a sink may not have created it yet
		return string(text)
	})
}
