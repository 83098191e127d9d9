//go:build unix

package cli

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// edge is an HTTP server that Millrace opens.
type edge struct {
	name   string
	source string // the file that opens it
	url    string
	read   string // a path that a client may read
	change string // a path that takes a body and changes something; "" for a server without one
	log    *commandtest.Output

	user, password string // "" for a server without a login
}

// edges starts every HTTP server that Millrace opens; with logins, each that can ask for one does.
func edges(t *testing.T, logins bool) []edge {
	t.Helper()
	dir := t.TempDir()
	data := filepath.Join(dir, "data")
	args := []string{"up", "--data-dir", data, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--registry", "127.0.0.1:0", "--rest-proxy", "127.0.0.1:0", "--connect", "127.0.0.1:0", "--console", "127.0.0.1:0"}
	if logins {
		args = append(args, "--secure")
	}
	up, ended, stop := start(t, args...)
	up.Await(t, "Ctrl-C stops it.", ended)
	t.Cleanup(func() { stop() })

	write := func(name, text string) string {
		t.Helper()
		name = filepath.Join(dir, name)
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	var user, password, confluent, connect string
	kafka := dial.Properties{}
	if logins {
		if at, err := os.Stat(data); err != nil || at.Mode().Perm() != 0o700 {
			t.Fatalf("other users may read the data directory: %v %v", at, err)
		}
		var err error
		if kafka, err = dial.Load(filepath.Join(data, command.ClientFile), ""); err != nil {
			t.Fatal(err)
		}
		user, password = loginOf(t, data)
		users := write("users", user+": "+password)
		confluent = "authentication.method=BASIC\nauthentication.file=" + users + "\n"
		connect = "rest.extension.classes=org.apache.kafka.connect.rest.basic.auth.extension.BasicAuthSecurityRestExtension\nrest.basic.auth.file=" + users + "\n"
	}
	kafka["bootstrap.servers"] = after(up, "Kafka clients  ")
	under := func(prefix string) (lines string) {
		for key, value := range kafka {
			lines += prefix + key + "=" + strings.ReplaceAll(value, "\n", `\n`) + "\n"
		}
		return lines
	}
	run := func(command, until, file string) (url string, log *commandtest.Output) {
		t.Helper()
		log, ended, stop := start(t, append(strings.Fields(command), write("server.properties", file))...)
		log.Await(t, until, ended)
		t.Cleanup(func() { stop() })
		return "http://" + strings.TrimPrefix(strings.TrimSuffix(after(log, until), "."), "http://"), log
	}
	const cli, listener = "cmd/millrace/internal/", "listeners=http://127.0.0.1:0\n"
	registry, registryLog := run("registry", "answers on ", listener+confluent+under("kafkastore.")+"host.name=127.0.0.1\nkafkastore.topic=_other")
	proxy, proxyLog := run("rest-proxy", "answers on ", listener+confluent+under("client.")+"schema.registry.url=\nbootstrap.servers="+kafka["bootstrap.servers"])
	console, consoleLog := run("console", "answers on ", listener+confluent+under("kafka."))
	worker, workerLog := run("connect worker", "its REST API is on ", listener+connect+under("")+"key.converter=StringConverter\nvalue.converter=StringConverter")
	const schemas, records, connectors, topics = "/subjects/s/versions", "/topics/t", "/connectors", "/api/topics"
	all := []edge{
		{"the node", "server/internal/observe/endpoint/endpoint.go", strings.TrimSuffix(after(up, "HTTP           "), "/metrics, /healthz, /readyz"), "/groups", "", up, user, password},
		{"the registry of up", cli + "up/service_ports.go", after(up, "Schemas        "), "/subjects", schemas, up, user, password},
		{"the REST proxy of up", cli + "up/service_ports.go", after(up, "REST proxy     "), "/topics", records, up, user, password},
		{"the worker of up", cli + "up/service_ports.go", after(up, "Connectors     "), connectors, connectors, up, user, password},
		{"the console of up", cli + "up/service_ports.go", after(up, "Console        "), topics, topics, up, user, password},
		{"a registry", cli + "serve/registry.go", registry, "/subjects", schemas, registryLog, user, password},
		{"a REST proxy", cli + "serve/rest_proxy.go", proxy, "/topics", records, proxyLog, user, password},
		{"a console", cli + "serve/console.go", console, topics, topics, consoleLog, user, password},
		{"a worker", "connect/worker/listeners.go", worker, connectors, connectors, workerLog, user, password},
	}
	all = append(all, listenSource(t, all[len(all)-1]))
	// The worker of up starts with its first request. Once its group exists, __consumer_offsets does, and can be awaited.
	all[3].serves(t)
	testrun.Await(t, time.Minute, "the node lists the group of the worker", func() bool {
		return all[0].send(t, "GET", "/groups/connect-cluster/explain", "").StatusCode == http.StatusOK &&
			all[0].send(t, "GET", all[0].read, "").StatusCode == http.StatusOK
	})
	if logins {
		return all // a mirror has no users: one port has figures alone, and the other takes signed requests alone
	}
	internal := testrun.Address(t)
	figures, mirrorLog := run("mirror run --metrics 127.0.0.1:0", "Metrics are at ", "clusters=a,b\n"+under("a.")+under("b.")+
		"a->b.enabled=true\na->b.topics=none\nemit.heartbeats.enabled=false\ndedicated.mode.enable.internal.rest=true\nlisteners=http://"+internal)
	probes := testrun.Address(t)
	_, applyLog := run("apply --watch --probes "+probes+" -b "+kafka["bootstrap.servers"]+" -f", "1 created",
		"{apiVersion: kafka.strimzi.io/v1, kind: KafkaTopic, metadata: {name: declared}, spec: {}}")
	return append(all,
		edge{name: "the probes of apply", source: cli + "apply/probes.go", url: "http://" + probes, read: "/healthz", log: applyLog},
		edge{name: "the figures of a mirror", source: cli + "command/metrics.go", url: strings.TrimSuffix(figures, "/metrics"), read: "/metrics", log: mirrorLog},
		edge{name: "the workers of a mirror", source: mirrorWorkers, url: "http://" + internal, change: "/connectors/x/tasks", log: mirrorLog})
}

// listenSources opens the one server that takes text and forms, as senders of logs post them.
const listenSources = "internal/connectors/logs/listen/http.go"

// listenSource has a worker run a source that listens for HTTP, with the worker's login.
func listenSource(t *testing.T, worker edge) edge {
	t.Helper()
	address := testrun.Address(t)
	_, port, _ := net.SplitHostPort(address)
	settings := fmt.Sprintf(`{"connector.class":"ListenSourceConnector","protocol":"http","port":%q,"topic":"posted","max.connections":"512",
		"http.user":%q,"http.password":%q}`, port, worker.user, worker.password)
	wantStatus(t, worker.send(t, "PUT", "/connectors/posted/config", settings, "Content-Type", "application/json"), 201)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		c, err := net.Dial("tcp", address)
		if err == nil {
			c.Close()
			return edge{"a listen source", listenSources, "http://" + address, "/", "/", worker.log, worker.user, worker.password}
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "%v\n%s", err, worker.log)
		}
	}
}

// mirrorWorkers opens the one server whose requests are all signed.
const mirrorWorkers = "mirror/run.go"

// send sends a request with the login of the server and with headers, given as names and values.
func (e edge) send(t *testing.T, method, path, body string, headers ...string) *http.Response {
	t.Helper()
	request, err := http.NewRequest(method, e.url+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if e.user != "" {
		request.SetBasicAuth(e.user, e.password)
	}
	for pair := range slices.Chunk(headers, 2) {
		if request.Header.Set(pair[0], pair[1]); pair[0] == "Host" {
			request.Host = pair[1]
		}
	}
	browser := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}, Timeout: 2 * time.Minute}
	answer, err := browser.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	io.Copy(io.Discard, answer.Body)
	return answer
}

// serves checks that a usual request gets its answer.
func (e edge) serves(t *testing.T) {
	t.Helper()
	answer := e.send(t, "GET", e.read, "")
	if answer.StatusCode != 200 && e.source != mirrorWorkers || answer.Header.Get("X-Content-Type-Options") != "nosniff" {
		t.Errorf("%s is %d with the headers %v", e.read, answer.StatusCode, answer.Header)
	}
}

// crowd opens connections that each send a text and read nothing, until the test ends.
func (e edge) crowd(t *testing.T, n int, text string) (all []net.Conn) {
	t.Helper()
	var writing sync.WaitGroup
	t.Cleanup(writing.Wait)
	for range n {
		c, err := net.Dial("tcp", strings.TrimPrefix(e.url, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		writing.Go(func() { io.WriteString(c, text) }) // an error: the server has closed the connection
		all = append(all, c)
	}
	return all
}

func wantStatus(t *testing.T, answer *http.Response, status int) {
	t.Helper()
	if answer.StatusCode != status {
		t.Errorf("the answer is %d; want %d", answer.StatusCode, status)
	}
}

// visitors are what every server meets. Those with login meet the servers that ask for one, the others those that do not.
var visitors = []struct {
	name  string
	login bool
	visit func(*testing.T, edge)
}{
	{"a client", false, func(t *testing.T, e edge) { e.serves(t) }},
	{"a foreign page", false, func(t *testing.T, e edge) {
		wantStatus(t, e.send(t, "POST", e.change, "{}", "Content-Type", "application/json", "Origin", "http://evil.example.com"), 403)
	}},
	{"a foreign host", false, func(t *testing.T, e edge) {
		if e.source != mirrorWorkers {
			wantStatus(t, e.send(t, "GET", e.read, "", "Host", "evil.example.com"), 403)
		}
	}},
	{"forms and text", false, func(t *testing.T, e edge) {
		for _, kind := range []string{"text/plain", "application/x-www-form-urlencoded", "multipart/form-data; boundary=x"} {
			switch {
			case e.change == "":
				wantStatus(t, e.send(t, "POST", e.read, "{}", "Content-Type", kind), 405)
			case e.source == listenSources:
				wantStatus(t, e.send(t, "POST", e.change, "a line", "Content-Type", kind), 200)
				wantStatus(t, e.send(t, "POST", e.change, "a line", "Content-Type", kind, "Origin", "http://evil.example.com"), 403)
			default:
				wantStatus(t, e.send(t, "POST", e.change, `{"name":"x"}`, "Content-Type", kind), 415)
			}
		}
	}},
	{"half a body", false, func(t *testing.T, e edge) {
		e.crowd(t, 8, "POST "+cmp.Or(e.change, e.read)+" HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{")
		e.serves(t)
	}},
	{"slow readers", false, func(t *testing.T, e edge) {
		e.crowd(t, 8, strings.Repeat("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", 1000))
		e.serves(t)
	}},
	{"an idle crowd", false, func(t *testing.T, e edge) {
		const places, more = 512, 50 // no server here has more places
		var closed atomic.Int64
		enough := make(chan struct{})
		for _, c := range e.crowd(t, places+2*more, "GET /none HTTP/1.1\r\nHost: localhost\r\n\r\n") {
			go func() {
				if _, err := io.Copy(io.Discard, c); !errors.Is(err, net.ErrClosed) && closed.Add(1) == more {
					close(enough)
				}
			}()
		}
		select {
		case <-enough:
		case <-time.After(30 * time.Second): // less than the idle time of a connection
			testrun.TimedOut(t, "the server has closed %d connections, and keeps more than it has places", closed.Load())
		}
		e.serves(t)
	}},
	{"a user", true, func(t *testing.T, e edge) { e.serves(t) }},
	{"no login", true, func(t *testing.T, e edge) {
		e.user = ""
		wantStatus(t, e.send(t, "GET", e.read, ""), 401)
		if e.change != "" {
			wantStatus(t, e.send(t, "POST", e.change, "{}", "Content-Type", "application/json"), 401)
		}
	}},
	{"wrong logins", true, func(t *testing.T, e edge) {
		const line = "a login failed"
		logged := strings.Count(e.log.String(), line)
		password, user := e, e
		password.password, user.user = "wrong", "stranger"
		wantStatus(t, password.send(t, "GET", e.read, ""), 401)
		wantStatus(t, user.send(t, "GET", e.read, ""), 401)
		if n := strings.Count(e.log.String(), line) - logged; n != 2 {
			t.Errorf("the log has %d of 2 failed logins", n)
		}
		e.serves(t)
	}},
	{"a foreign page with the login of its browser", true, func(t *testing.T, e edge) {
		wantStatus(t, e.send(t, "POST", e.change, "{}", "Content-Type", "application/json", "Origin", "http://evil.example.com"), 403)
	}},
}

// TestEveryServerOfHTTP has every visitor meet every server. It fails for a server that the table lacks. The tests of internal/network/httpserver show the
// deadlines and the accounts of memory, which take a clock of their own.
func TestEveryServerOfHTTP(t *testing.T) {
	testrun.NeedsWhole(t)
	sources := map[string]bool{}
	for _, login := range []bool{false, true} {
		t.Run(fmt.Sprintf("logins=%t", login), func(t *testing.T) {
			for _, e := range edges(t, login) {
				sources[e.source] = true
				for _, v := range visitors {
					if v.login == login {
						t.Run(e.name+"/"+v.name, func(t *testing.T) { v.visit(t, e) })
					}
				}
			}
		})
	}
	for _, file := range opened(t) {
		if !sources[file] {
			t.Errorf("%s opens an HTTP server that this test does not have", file)
		}
	}
}

// opened returns the files that open servers of HTTP, by the only way there is.
func opened(t *testing.T) (files []string) {
	t.Helper()
	root, err := filepath.Abs("../../../..")
	if err != nil {
		t.Fatal(err)
	}
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		name, _ := filepath.Rel(root, path)
		if err != nil || d.IsDir() {
			if slices.Contains([]string{"conformance", "bench", "internal/dev/tenancytest", "internal/dev/testrun", "internal/network/httpserver",
				"internal/connectors/iceberg/catalog/catalogtest", ".git"}, name) {
				return filepath.SkipDir
			}
			return err
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		text, err := os.ReadFile(path)
		if strings.Contains(string(text), "httpserver.New(") {
			files = append(files, filepath.ToSlash(name))
		}
		if slices.ContainsFunc([]string{"http.Server{", "http.Serve(", "http.ListenAndServe", "httptest.NewServer"}, func(other string) bool { return strings.Contains(string(text), other) }) {
			t.Errorf("%s opens a server of HTTP without internal/network/httpserver", name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// loginOf returns the first user of a secure node.
func loginOf(t *testing.T, dir string) (name, password string) {
	t.Helper()
	p, err := dial.Load(filepath.Join(dir, command.ClientFile), "")
	if err == nil {
		name, password, err = client.Properties(p).Login()
	}
	if err != nil {
		t.Fatal(err)
	}
	return name, password
}
