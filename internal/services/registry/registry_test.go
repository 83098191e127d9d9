package registry_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestMain(m *testing.M) {
	testrun.Overlap()
	goleak.VerifyTestMain(m)
}

// instance is a registry behind a port.
type instance struct {
	*registry.Registry
	url    string
	server *http.Server
}

// start runs an instance until the test ends, or until stop.
func start(t testing.TB, c *kafkatest.Cluster, change func(*registry.Config)) *instance {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	i := &instance{url: "http://" + listener.Addr().String()}
	cfg := registry.Config{Kafka: c.KafkaOpts(), URL: i.url, Version: "test"}
	if change != nil {
		change(&cfg)
	}
	if i.Registry, err = registry.New(cfg); err != nil {
		t.Fatal(err)
	}
	if err := i.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	i.server = &http.Server{Handler: i.Handler()}
	go i.server.Serve(listener)
	t.Cleanup(i.stop)
	return i
}

func (i *instance) stop() {
	if i.server != nil {
		i.server.Close()
		i.Close()
		i.server = nil
	}
}

// do sends a request and returns the status and the body.
func (i *instance) do(t testing.TB, method, path, body string) (int, string) {
	t.Helper()
	request, err := http.NewRequest(method, i.url+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Close = true
	request.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(answer)
}

// timestampField is the part of a response that differs from run to run.
var timestampField = regexp.MustCompile(`,"ts":\d+`)

// The files in testdata are sessions with a new registry: a request, and below it the answer. UPDATE=1 writes the
// answers anew, for a person to judge.
func TestSessions(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	c := kafkatest.Start(t)
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".txt")
		t.Run(name, func(t *testing.T) {
			i := start(t, c, func(cfg *registry.Config) { cfg.Topic, cfg.Group = "_schemas_"+name, "registry-"+name })
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var out bytes.Buffer
			for block := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
				lines := strings.Split(block, "\n")
				said := 0
				for strings.HasPrefix(lines[said], "#") {
					said++
				}
				if said == len(lines) {
					continue
				}
				method, rest, _ := strings.Cut(lines[said], " ")
				path, body, _ := strings.Cut(rest, " ")
				status, answer := i.do(t, method, path, body)
				got := strings.TrimSpace(fmt.Sprintf("%d %s", status, timestampField.ReplaceAllString(answer, "")))
				if want := strings.Join(lines[said+1:], "\n"); got != want && os.Getenv("UPDATE") == "" {
					t.Errorf("%s\ngot  %s\nwant %s", lines[said], got, want)
				}
				fmt.Fprintf(&out, "%s\n%s\n\n", strings.Join(lines[:said+1], "\n"), got)
			}
			if os.Getenv("UPDATE") != "" {
				if err := os.WriteFile(file, append(bytes.TrimSpace(out.Bytes()), '\n'), 0o644); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func TestMediaTypesAndMethods(t *testing.T) {
	i := start(t, kafkatest.Start(t), nil)
	const v1, vnd, plain = "application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", "application/json"
	for _, c := range []struct {
		method, path, header, value string
		status                      int
		kind                        string
	}{
		{"GET", "/subjects", "", "", 200, v1},
		{"GET", "/subjects", "Accept", plain, 200, plain},
		{"GET", "/subjects", "Accept", "*/*", 200, v1},
		{"GET", "/subjects", "Accept", "text/html, application/json;q=0.2, application/vnd.schemaregistry+json; q=0.9", 200, vnd},
		{"GET", "/subjects", "Accept", "application/json, " + v1, 200, v1},
		{"GET", "/subjects", "Accept", "text/*", 406, v1},
		{"GET", "/subjects", "Accept", "application/vnd.schemaregistry.v2+json", 406, v1},
		{"PUT", "/config", "Content-Type", "text/html", 415, v1},
		{"PUT", "/config", "Content-Type", "application/octet-stream", 200, v1},
		{"PUT", "/config", "Content-Type", v1 + "; charset=utf-8", 200, v1},
		{"PUT", "/config", "Content-Type", "application/x-www-form-urlencoded", 200, v1},
		{"DELETE", "/subjects", "Accept", plain, 405, plain},
		{"OPTIONS", "/config/a", "", "", 200, ""},
		{"GET", "/nothing", "", "", 404, v1},
	} {
		request, err := http.NewRequest(c.method, i.url+c.path, strings.NewReader(`{"compatibility":"FULL"}`))
		if err != nil {
			t.Fatal(err)
		}
		request.Close = true
		if c.header != "" {
			request.Header.Set(c.header, c.value)
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != c.status || response.Header.Get("Content-Type") != c.kind {
			t.Errorf("%s %s with %s %q: %d %s, want %d %s", c.method, c.path, c.header, c.value, response.StatusCode, response.Header.Get("Content-Type"), c.status, c.kind)
		}
		if allow := response.Header.Get("Allow"); c.method == "OPTIONS" && allow != "GET,PUT,DELETE,OPTIONS" {
			t.Errorf("%s allows %s", c.path, allow)
		}
	}
}

// What one instance has written another one reads, and goes on with the next id.
func TestRestart(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	first := start(t, c, nil)
	for n := range 5 {
		body, _ := json.Marshal(map[string]string{"schema": fmt.Sprintf(`{"type":"fixed","name":"F%d","size":1}`, n)})
		if status, answer := first.do(t, "POST", fmt.Sprintf("/subjects/s%d/versions", n), string(body)); status != 200 {
			t.Fatal(status, answer)
		}
	}
	for _, path := range []string{"/subjects/s4", "/subjects/s4?permanent=true"} { // the highest id goes
		if status, answer := first.do(t, "DELETE", path, ""); status != 200 {
			t.Fatal(status, answer)
		}
	}
	first.stop()
	c.Restart()
	second := start(t, c, nil)
	if status, answer := second.do(t, "GET", "/subjects", ""); status != 200 || answer != `["s0","s1","s2","s3"]` {
		t.Errorf("the subjects are %d %s", status, answer)
	}
	if _, answer := second.do(t, "POST", "/subjects/new/versions", `{"schema":"\"int\""}`); !strings.Contains(answer, `"id":6,`) {
		t.Errorf("an id was given twice, or the next one left out: %s", answer)
	}
}

func TestLimits(t *testing.T) {
	i := start(t, kafkatest.Start(t), nil)
	began := time.Now()
	body, _ := json.Marshal(map[string]string{"schema": `"` + strings.Repeat("x", 13<<20) + `"`})
	if status, answer := i.do(t, "POST", "/subjects/s/versions", string(body)); status != 422 || !strings.Contains(answer, "42209") {
		t.Errorf("a schema of 13 MB: %d %s", status, answer)
	}
	deep, _ := json.Marshal(map[string]string{"schema": strings.Repeat(`{"type":"array","items":`, 100_000)})
	if status, answer := i.do(t, "POST", "/subjects/s/versions", string(deep)); status != 422 || !strings.Contains(answer, "nested more than") {
		t.Errorf("a deep schema: %d %s", status, answer)
	}
	if took := time.Since(began); took > 20*time.Second {
		testrun.TimedOut(t, "the refusals took %v", took)
	}
}
