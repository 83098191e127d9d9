package connect

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// numbers is a source that counts for ever. It notes what a move must never cause.
type numbers struct {
	mu    sync.Mutex
	on    string // the worker of the open task
	next  int64  // behind the last number that any task has made
	wrong []string
}

func (n *numbers) class(on string) sdk.Source {
	return sdk.Source{Class: "com.example.Numbers", Version: "1",
		Open: func(_ context.Context, _ sdk.Config, c *sdk.SourceContext) (sdk.SourceTask, error) {
			n.mu.Lock()
			defer n.mu.Unlock()
			from := c.Partition(sdk.Fields{"of": "numbers"})
			stored := from.Stored().Int("next")
			if n.on != "" {
				n.wrong = append(n.wrong, fmt.Sprintf("a task opens on %s while one runs on %s", on, n.on))
			}
			if stored > n.next || stored < n.next-1 { // the last poll before a stop may not have been sent
				n.wrong = append(n.wrong, fmt.Sprintf("%s starts at %d, and the last task was at %d", on, stored, n.next))
			}
			n.on, n.next = on, stored
			return &numbersTask{numbers: n, from: from}, nil
		}}
}

func (n *numbers) at() (string, int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.on, n.next
}

// await waits until the task runs on a worker, and has gone so far that an older offset would be noticed.
func (n *numbers) await(t *testing.T, s *side) {
	t.Helper()
	_, before := n.at()
	testrun.Await(t, time.Minute, "the task on "+s.name, func() bool { on, next := n.at(); return on == s.name && next > before+3 })
}

type numbersTask struct {
	*numbers
	from *sdk.Partition
}

func (t *numbersTask) Poll(context.Context) ([]sdk.SourceRecord, error) {
	time.Sleep(5 * time.Millisecond)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.next++
	r := sdk.SourceRecord{From: t.from, At: sdk.Fields{"next": t.next}}
	r.Topic, r.Value = "numbers", sdk.String(fmt.Sprint(t.next))
	return []sdk.SourceRecord{r}, nil
}

func (t *numbersTask) Close() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.on = ""
	return nil
}

// side is a worker in a group of its own.
type side struct {
	name, url string
	root      atomic.Value // if set, the answer to GET /
	lags      atomic.Bool  // its statuses say STOPPED until it is next told to stop a connector
	resumed   atomic.Bool  // the request that an outage has cut was to resume
}

// outage ends the connection to both workers after a number of requests that change something. The last takes effect without an answer.
type outage struct{ left atomic.Int32 }

func startSide(t *testing.T, c *kafkatest.Cluster, name string, o *outage, plugins ...any) *side {
	props := map[string]string{"bootstrap.servers": strings.Join(c.Addrs(), ","), "group.id": name, "heartbeat.interval.ms": "100",
		"key.converter": "StringConverter", "value.converter": "StringConverter", "offset.storage.partitions": "1", "status.storage.partitions": "1"}
	for _, topic := range []string{"config", "offset", "status"} {
		props[topic+".storage.topic"], props[topic+".storage.replication.factor"] = name+"-"+topic, "1"
	}
	server := httptest.NewUnstartedServer(nil)
	address := server.Listener.Addr().String()
	w, err := worker.New(worker.Config{Properties: props, Address: address, Plugins: plugins, Kafka: []kgo.Opt{kgo.Dialer(c.Dialer())}})
	if err != nil {
		t.Fatal(err)
	}
	s := &side{name: name, url: "http://" + address}
	server.Config.Handler = http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/stop") {
			s.lags.Store(false)
		}
		if root := s.root.Load(); root != nil && r.URL.Path == "/" {
			io.WriteString(rw, root.(string))
		} else if s.lags.Load() && strings.HasSuffix(r.URL.Path, "/status") {
			fmt.Fprintf(rw, `{"connector":{"state":"STOPPED","worker_id":%q},"tasks":[]}`, address)
		} else if o != nil && r.Method != "GET" && !strings.HasSuffix(r.URL.Path, "/validate") && o.left.Add(-1) == 0 {
			w.Handler().ServeHTTP(httptest.NewRecorder(), r)
			s.resumed.Store(strings.HasSuffix(r.URL.Path, "/resume"))
			rw.WriteHeader(http.StatusBadGateway)
		} else {
			w.Handler().ServeHTTP(rw, r)
		}
	})
	server.Start()
	t.Cleanup(func() { server.Close(); w.Close() })
	if err := w.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}

// claim has the worker say that it is one of Apache Kafka.
func (s *side) claim(version, cluster string) {
	s.root.Store(fmt.Sprintf(`{"version":%q,"commit":"0123abc","kafka_cluster_id":%q}`, version, cluster))
}

func (s *side) get(t *testing.T, path string) string {
	answer, err := http.Get(s.url + path)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	return string(text)
}

func (s *side) send(t *testing.T, method, path, body string) {
	r, _ := http.NewRequest(method, s.url+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(r)
	if err != nil || answer.StatusCode >= 300 {
		t.Fatalf("%s %s: %v %v", method, path, answer, err)
	}
	answer.Body.Close()
}

// run runs `millrace connect` against the worker, and returns what it prints, with its error.
func (s *side) run(t *testing.T, line string) (string, bool) {
	var out bytes.Buffer
	cmd := Command()
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(append(strings.Fields(line), "--url", s.url))
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	err := cmd.ExecuteContext(t.Context())
	return fmt.Sprint(&out, err), err == nil
}

func (s *side) must(t *testing.T, line string) string {
	t.Helper()
	out, ok := s.run(t, line)
	if !ok {
		t.Fatalf("%s: %s", line, out)
	}
	return out
}

func (s *side) refuses(t *testing.T, line, want string) {
	t.Helper()
	if out, ok := s.run(t, line); ok || !strings.Contains(out, want) {
		t.Errorf("%s printed:\n%s\nwant a failure with %q", line, out, want)
	}
}

func (s *side) awaitState(t *testing.T, name, state string) {
	t.Helper()
	testrun.Await(t, time.Minute, name+" "+state, func() bool {
		return strings.Contains(s.get(t, "/connectors/"+name+"/status"), `"connector":{"state":"`+state)
	})
}

func (s *side) awaitTask(t *testing.T, name string) {
	t.Helper()
	testrun.Await(t, time.Minute, "the task of "+name, func() bool {
		return strings.Count(s.get(t, "/connectors/"+name+"/status"), `"RUNNING"`) == 2
	})
}

func moveTo(s *side, name string) string {
	return "move " + name + " --same-converters --settle 20ms --to " + s.url
}

func TestMain(m *testing.M) {
	os.Setenv("XDG_CONFIG_HOME", filepath.Join(os.TempDir(), "millrace-test-has-no-profile"))
	testrun.Overlap()
	os.Exit(m.Run())
}

// The move is cut behind each of its requests that changes something, to a worker without a copy and to one with an old copy. Then either
// the same move or the opposite one follows.
func TestAnInterruptedMoveContinuesOrIsUndone(t *testing.T) {
	testrun.NeedsWhole(t)
	for _, test := range []struct{ undo, fresh bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			t.Parallel()
			c, n, o := kafkatest.Start(t), new(numbers), new(outage)
			from, to := startSide(t, c, "a", o, n.class("a")), startSide(t, c, "b", o, n.class("b"))
			from.must(t, "create n connector.class=Numbers")
			n.await(t, from)
			from.must(t, moveTo(to, "n"))
			from, to = to, from
			cuts := 0
			for whole := false; !whole; cuts++ {
				n.await(t, from)
				if test.fresh {
					to.must(t, "delete n --yes") // its offsets stay, and are out of date
				}
				o.left.Store(int32(cuts + 1))
				var out string
				if out, whole = from.run(t, moveTo(to, "n")); !whole && !strings.Contains(out, "The move is unfinished") {
					t.Fatalf("cut %d: %s", cuts+1, out)
				}
				o.left.Store(0)
				if to.resumed.Swap(false) { // its status may lag for longer than this test's --settle
					n.await(t, to)
					to.awaitTask(t, "n")
				}
				if test.undo {
					to.must(t, moveTo(from, "n"))
				} else {
					from.must(t, moveTo(to, "n"))
					from, to = to, from
				}
				n.await(t, from)
				to.awaitState(t, "n", "STOPPED")
				if config := from.get(t, "/connectors/n/config"); strings.Contains(config, "millrace.move") {
					t.Errorf("cut %d: the running connector has the mark: %s", cuts+1, config)
				}
			}
			n.mu.Lock()
			defer n.mu.Unlock()
			if len(n.wrong) > 0 || cuts < 7 {
				t.Errorf("%d cuts: %q", cuts, n.wrong)
			}
		})
	}
}

// The target runs already and has stored no offsets yet, but its status still says STOPPED.
func TestARepeatedMoveDoesNotSendATargetBack(t *testing.T) {
	t.Parallel()
	c, n := kafkatest.Start(t), new(numbers)
	a, b := startSide(t, c, "a", nil, n.class("a")), startSide(t, c, "b", nil, n.class("b"))
	a.must(t, "create n connector.class=Numbers")
	n.await(t, a)
	a.awaitTask(t, "n")
	a.must(t, moveTo(b, "n"))
	n.await(t, b)
	b.awaitTask(t, "n")
	b.lags.Store(true)
	a.must(t, moveTo(b, "n"))
	n.await(t, b)
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.wrong) > 0 {
		t.Error(n.wrong)
	}
}

func TestASinkMovesWithNewSettings(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	dir, c, n := t.TempDir(), kafkatest.Start(t), new(numbers)
	a, b := startSide(t, c, "a", nil, n.class("a")), startSide(t, c, "b", nil)
	lines := func(file string) []string {
		text, _ := os.ReadFile(filepath.Join(dir, file))
		return strings.Fields(string(text))
	}
	a.must(t, "create n connector.class=Numbers")
	a.must(t, "create copy connector.class=FileStreamSink topics=numbers file="+dir+"/a")
	testrun.Await(t, time.Minute, "the first lines", func() bool { return len(lines("a")) > 0 })
	a.refuses(t, "move n --dry-run --to "+b.url, "cannot move")
	planned := a.must(t, "move copy --same-converters --dry-run --to "+b.url)
	if there := b.get(t, "/connectors"); !strings.Contains(planned, "Would stop copy") || strings.Contains(there, "copy") {
		t.Errorf("the dry run printed %q, and the target has %s", planned, there)
	}
	out := strings.TrimSuffix(a.must(t, "check copy -o json --to "+b.url), "<nil>")
	if !json.Valid([]byte(out)) || !strings.Contains(out, `"runs":true,"moves":false`) {
		t.Errorf("check printed %s", out)
	}
	a.must(t, "move copy key.converter=StringConverter value.converter=StringConverter file="+dir+"/b --settle 20ms --to "+b.url)
	testrun.Await(t, time.Minute, "more lines", func() bool { return len(lines("b")) > 1 })
	all := append(lines("a"), lines("b")[0])
	for i, line := range all {
		if line != fmt.Sprint(i+1) {
			t.Fatalf("the files have %v", all)
		}
	}
}

func TestAReferenceMovesOnlyToTheSameProviders(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	a, b := startSide(t, c, "a", nil), startSide(t, c, "b", nil)
	a.must(t, "create copy connector.class=FileStreamSink topics=none file="+t.TempDir()+"/${env:SITE}")
	a.refuses(t, moveTo(b, "copy"), "refers to a config provider in file")
	a.must(t, moveTo(b, "copy")+" --same-providers")
	b.must(t, moveTo(a, "copy")+" file="+t.TempDir()+"/${env:PLACE}")
}

func TestAMoveFailsWithItsTask(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c, n := kafkatest.Start(t), new(numbers)
	broken := n.class("b")
	broken.Open = func(context.Context, sdk.Config, *sdk.SourceContext) (sdk.SourceTask, error) {
		return nil, os.ErrPermission
	}
	a, b := startSide(t, c, "a", nil, n.class("a")), startSide(t, c, "b", nil, broken)
	a.must(t, "create n connector.class=Numbers errors.restart=none")
	n.await(t, a)
	for range 2 {
		a.refuses(t, moveTo(b, "n")+" --settle 500ms", "has failed there")
	}
	a.refuses(t, moveTo(b, "n")+" tasks.max=2", "another value of tasks.max")
	b.must(t, moveTo(a, "n"))
	n.await(t, a)
}

func TestWorkersOfTwoKindsInOneGroupAreRefused(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	a, b := startSide(t, c, "a", nil), startSide(t, c, "a", nil)
	b.root.Store(strings.Replace(b.get(t, "/"), `"millrace"`, `"0123abc"`, 1))
	a.must(t, "create copy connector.class=FileStreamSink topics=none file="+t.TempDir()+"/a")
	a.must(t, "stop copy")
	a.awaitState(t, "copy", "STOPPED")
	b.awaitState(t, "copy", "STOPPED")
	a.refuses(t, moveTo(b, "copy"), "workers of one group")
}

// A move from Java is cut before its last step, so both copies are stopped, and each has the offset under its own name.
func TestAMoveOfAJDBCSourceIsUndoneAtItsEnd(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c, class := kafkatest.Start(t), new(numbers).class("any")
	class.Class = "com.example.JdbcSourceConnector"
	java, ours := startSide(t, c, "java", nil, class), startSide(t, c, "ours", nil, class)
	java.root.Store(strings.Replace(java.get(t, "/"), `"millrace"`, `"0123abc"`, 1))
	for s, table := range map[*side]string{java: "public.t", ours: "shop.public.t"} {
		s.send(t, "POST", "/connectors", `{"name":"n","initial_state":"STOPPED","config":{"connector.class":"`+class.Class+
			`","connection.url":"jdbc:postgresql://db/shop"}}`)
		s.awaitState(t, "n", "STOPPED")
		s.send(t, "PATCH", "/connectors/n/offsets",
			`{"offsets":[{"partition":{"protocol":"1","table":"`+table+`"},"offset":{"incrementing":5}}]}`)
	}
	ours.must(t, moveTo(java, "n"))
}

func TestAJDBCSourceThatStartsNowLeavesJavaOnlyWithATime(t *testing.T) {
	t.Parallel()
	c, class := kafkatest.Start(t), new(numbers).class("any")
	class.Class = "com.example.JdbcSourceConnector"
	java, ours := startSide(t, c, "java", nil, class), startSide(t, c, "ours", nil, class)
	java.root.Store(strings.Replace(java.get(t, "/"), `"millrace"`, `"0123abc"`, 1))
	java.send(t, "POST", "/connectors", `{"name":"n","initial_state":"STOPPED","config":{"connector.class":"`+class.Class+
		`","mode":"timestamp","timestamp.initial":"-1"}}`)
	java.awaitState(t, "n", "STOPPED")
	java.refuses(t, moveTo(ours, "n")+" --resume", "Add timestamp.initial=MILLISECONDS with the time at which the connector last started")
	java.must(t, moveTo(ours, "n")+" --resume timestamp.initial=1700000000000")
}

// jdbcSides returns two workers whose JDBC source finds the table users, and orders with its partition orders_1.
func jdbcSides(t *testing.T) (java, ours *side) {
	c := kafkatest.Start(t)
	reading := func(key, tables string) sdk.Source {
		return sdk.Source{Class: "io.aiven.connect.jdbc.JdbcSourceConnector", Version: "1",
			Open: func(context.Context, sdk.Config, *sdk.SourceContext) (sdk.SourceTask, error) { return idleTask{}, nil },
			Plan: func(_ context.Context, c sdk.Config, _ int) ([]sdk.Config, error) {
				switch types, _ := c.Lookup("table.types"); types {
				case "PARTITIONED TABLE":
					return []sdk.Config{c.With(key, `"public"."orders"`)}, nil
				case "SECRET":
					return nil, os.ErrPermission
				}
				return []sdk.Config{c.With(key, tables)}, nil
			}}
	}
	java = startSide(t, c, "java", nil, reading("tables", `"shop"."public"."users","shop"."public"."orders_1"`))
	ours = startSide(t, c, "ours", nil, reading("task.tables", `"public"."users"`+"\n"+`"public"."orders"`))
	java.root.Store(strings.Replace(java.get(t, "/"), `"millrace"`, `"0123abc"`, 1))
	return java, ours
}

// createJDBC creates the source n of jdbcSides. more are further members of its JSON.
func (s *side) createJDBC(t *testing.T, more string) {
	s.send(t, "POST", "/connectors", `{"name":"n","config":{"connector.class":"io.aiven.connect.jdbc.JdbcSourceConnector"`+more+`}}`)
	testrun.Await(t, time.Minute, "the task", func() bool { return strings.Contains(s.get(t, "/connectors/n/tasks"), "orders") })
}

func TestTablesAreComparedBeforeAMove(t *testing.T) {
	for _, table := range []string{"public.orders_1", "public.orders"} {
		t.Run(table, func(t *testing.T) {
			t.Parallel()
			from, to := jdbcSides(t)
			if table == "public.orders" {
				from, to = to, from
			}
			from.createJDBC(t, "")
			want := "would not read " + table + " on"
			if out := from.must(t, "check --same-converters --to "+to.url); !strings.Contains(out, want) {
				t.Errorf("check printed %q", out)
			}
			from.refuses(t, moveTo(to, "n"), want)
			from.must(t, "stop n")
			from.awaitState(t, "n", "STOPPED")
			testrun.Await(t, time.Minute, "no task", func() bool { return strings.HasPrefix(from.get(t, "/connectors/n/tasks"), "[]") })
			if from.name == "java" {
				from.send(t, "PATCH", "/connectors/n/offsets",
					`{"offsets":[{"partition":{"protocol":"1","table":"shop.`+table+`"},"offset":{"incrementing":5}}]}`)
				from.refuses(t, moveTo(to, "n")+" --resume table.types=SECRET", "tables cannot be listed")
			}
			for _, keeps := range []string{"", "table.blacklist=other", "table.whitelist=", "table.whitelist=orders,shop.public.orders_1"} {
				from.refuses(t, moveTo(to, "n")+" --resume "+keeps, want)
			}
			if got := to.get(t, "/connectors"); !strings.HasPrefix(got, "[]") {
				t.Fatalf("a refused move has created %s", got)
			}
			out := from.must(t, moveTo(to, "n")+" --resume table.blacklist="+table)
			if strings.Count(out, "also reads public.orders") != 1 || strings.Count(out, "no longer reads "+table+".") != 1 {
				t.Errorf("a move that selects other tables printed %q", out)
			}
		})
	}
}

func TestTablesAreComparedAgainAfterTheStart(t *testing.T) {
	t.Parallel()
	java, ours := jdbcSides(t)
	ours.createJDBC(t, `,"table.types":"TABLE,PARTITIONED TABLE"`)
	ours.refuses(t, moveTo(java, "n")+" table.whitelist=users,orders", "does not read public.orders there")
}

func TestAivensSourceDoesNotBeginLaterAfterAMove(t *testing.T) {
	t.Parallel()
	java, ours := jdbcSides(t)
	java.createJDBC(t, `,"mode":"timestamp","timestamp.initial.ms":"-1"`)
	move := moveTo(ours, "n") + " table.whitelist=users timestamp.initial.ms=0"
	for _, later := range []string{"-1", "1700000000000"} {
		java.refuses(t, move+" timestamp.initial="+later, "Aiven's source begins a table -1 ms after 1970")
	}
	java.must(t, move)
}

func TestAivensSourceGetsTheInitialTimeUnderItsOwnKey(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	java, ours := jdbcSides(t)
	ours.createJDBC(t, `,"mode":"timestamp","timestamp.initial.ms":"0","timestamp.initial":"1700000000000"`)
	move := moveTo(java, "n") + " table.whitelist=users"
	ours.refuses(t, move, "Add timestamp.initial.ms=1700000000000")
	ours.must(t, move+" timestamp.initial.ms=1700000000000")
}

type idleTask struct{}

func (idleTask) Poll(context.Context) ([]sdk.SourceRecord, error) { return nil, io.EOF }
func (idleTask) Close() error                                     { return nil }

func TestCheckAndMoveRefuse(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	dir, c, n := t.TempDir(), kafkatest.Start(t), new(numbers)
	a, b, bare := startSide(t, c, "a", nil, n.class("a")), startSide(t, c, "b", nil, n.class("b")), startSide(t, c, "bare", nil)
	var root struct {
		Cluster string `json:"kafka_cluster_id"`
	}
	if err := json.Unmarshal([]byte(a.get(t, "/")), &root); err != nil {
		t.Fatal(err)
	}
	a.must(t, "create n connector.class=Numbers")
	a.must(t, "create copy connector.class=FileStreamSink topics=numbers file="+dir+"/a")
	n.await(t, a)

	out, ok := a.run(t, "check --same-converters --to "+bare.url)
	if got := strings.Join(strings.Fields(out), " "); ok || !strings.Contains(got, "copy FileStreamSink yes yes n Numbers no no n: ") {
		t.Errorf("check printed:\n%s", out)
	}
	if out := a.must(t, "check copy --to "+bare.url); !strings.Contains(out, "yes   no") || !strings.Contains(out, "--same-converters") {
		t.Errorf("check printed:\n%s", out)
	}
	a.refuses(t, moveTo(bare, "n"), "does not have the class Numbers")
	a.refuses(t, moveTo(b, "none"), "has no connector none")
	a.refuses(t, moveTo(a, "n"), "--url and --to are both")
	a.refuses(t, moveTo(&side{url: strings.Replace(a.url, "127.0.0.1", "localhost", 1)}, "n"), "workers of one group")
	a.refuses(t, "move n --to "+b.url, "its worker's key.converter and value.converter")
	a.refuses(t, moveTo(b, "n")+" tasks.max=many", "tasks.max")
	a.refuses(t, moveTo(b, "n")+" name=m", "cannot change name")
	bare.must(t, "create n connector.class=FileStreamSink topics=none file="+dir+"/n")
	a.refuses(t, moveTo(bare, "n"), "another connector with the name n")
	a.refuses(t, "check n --to "+bare.url, "another connector with the name n")
	for _, test := range [][3]string{
		{"4.3.1", root.Cluster, "not known to have the same format"}, {"7.6.0-ccs", root.Cluster, "from Kafka 3.7 on"},
		{"4.3.1", "other", "different Kafka clusters"},
	} {
		b.claim(test[0], test[1])
		a.refuses(t, moveTo(b, "n"), test[2])
	}
	if on, _ := n.at(); on != "a" || !strings.HasPrefix(b.get(t, "/connectors"), "[]") {
		t.Fatalf("a refused move has changed something: the task is on %q, and b has %s", on, b.get(t, "/connectors"))
	}

	a.claim("4.3.1", root.Cluster)
	b.claim("7.7.0-ccs", root.Cluster)
	a.must(t, "pause n")
	a.awaitState(t, "n", "PAUSED")
	if out := a.must(t, "check n --same-converters --to "+b.url); !strings.Contains(out, "yes   no") || !strings.Contains(out, "paused") {
		t.Errorf("check printed:\n%s", out)
	}
	a.refuses(t, moveTo(b, "n"), "--resume allows that")
	a.must(t, moveTo(b, "n")+" --resume")
	n.await(t, b)
	b.must(t, "stop n")
	b.awaitState(t, "n", "STOPPED")
	a.refuses(t, moveTo(b, "n"), "stopped on both workers, at different offsets")

	a.must(t, moveTo(b, "copy"))
	a.must(t, "resume copy")
	a.awaitState(t, "copy", "RUNNING")
	a.refuses(t, moveTo(b, "copy"), "stop the one that is out of date")
}
