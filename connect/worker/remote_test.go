package worker_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/connect/rest"
	"github.com/millrace-io/millrace/kafkatest"
)

// asRemote makes a request look as if another machine had sent it.
func asRemote(r *http.Request) *http.Request {
	r = r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 8083}))
	r.RemoteAddr = "192.0.2.7:4000"
	return r
}

// callRemotely hands a worker the request of another machine. headers are names and values.
func callRemotely(w *worker.Worker, method, path string, body map[string]string, headers ...string) (int, string) {
	text, _ := json.Marshal(body)
	r, response := httptest.NewRequest(method, path, strings.NewReader(string(text))), httptest.NewRecorder()
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w.Handler().ServeHTTP(response, asRemote(r))
	return response.Code, response.Body.String()
}

func TestAWorkerWithoutAnAddressRefusesOtherMachines(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	n := start(t, c, nil)
	n.AsServed()
	open := map[string]bool{"GET /{$}": true, "GET /health": true, "GET /metrics": true,
		"POST /connectors/{c}/tasks": true, "PUT /connectors/{c}/fence": true}
	for _, pattern := range rest.Patterns() {
		method, path, _ := strings.Cut(strings.NewReplacer("{$}", "", "{", "", "}", "").Replace(pattern), " ")
		code, text := callRemotely(n.Worker, method, path, nil, "X-Millrace-Forwarded", "AAAA")
		refused := code == http.StatusForbidden && strings.Contains(text, "listeners") && strings.Contains(text, "rest.extension.classes")
		if refused == open[pattern] {
			t.Errorf("%s: %d %s", pattern, code, text)
		}
	}
	if code, text := n.call("GET", "/connectors", ""); code != http.StatusOK {
		t.Errorf("a caller on this machine: %d %s", code, text)
	}
	for key, path := range map[string]string{"listeners": "/connectors", "admin.listeners": "/admin/loggers"} {
		n := start(t, c, map[string]string{key: "http://:8083"})
		n.AsServed()
		if code, text := callRemotely(n.Worker, "GET", path, nil); code != http.StatusOK {
			t.Errorf("with %s: %d %s", key, code, text)
		}
	}
}

func TestOtherMachinesConfigureFileConnectorsOnlyWithinTheDirectories(t *testing.T) {
	t.Parallel()
	c, dir := kafkatest.Start(t), t.TempDir()
	name, users := filepath.Join(dir, "words.csv"), filepath.Join(dir, "users")
	for path, text := range map[string]string{name: "a,b\n", users: "ada=honey\n"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	parsing := func(filter string) map[string]string {
		return map[string]string{"connector.class": "HttpSinkConnector", "topics": "none", "http.api.url": "http://127.0.0.1:1",
			"transforms": "parse", "transforms.parse.type": "Pipeline", "transforms.parse.pipeline": "filter { " + filter + " }"}
	}
	source := map[string]string{"connector.class": "FileStreamSource", "file": name, "topic": "lines"}
	open := start(t, c, nil)
	confined := start(t, c, map[string]string{"file.connectors.directories": dir})
	recoverPanic := start(t, c, map[string]string{"rest.extension.classes": "BasicAuthSecurityRestExtension", "rest.basic.auth.file": users})
	for i, config := range []map[string]string{
		source,
		{"connector.class": "FileStreamSink", "file": filepath.Join(dir, "out"), "topics": "none"},
		{"connector.class": "LogFileSourceConnector", "paths": name, "topic": "logs"},
		parsing(`translate { source => "a" dictionary_path => "` + name + `" }`),
		parsing(`grok { patterns_dir => ["` + filepath.Join(dir, "patterns") + `"] match => { "message" => "%{WORD:w}" } }`),
	} {
		path := fmt.Sprintf("/connectors/c%d/config", i)
		plugin := "/connector-plugins/" + config["connector.class"] + "/config/"
		for _, path := range []string{path, plugin + "validate", plugin + "plan"} {
			code, text := callRemotely(open.Worker, "PUT", path, config)
			if code != http.StatusForbidden || !strings.Contains(text, "file.connectors.directories") {
				t.Errorf("%s with %v: %d %s", path, config, code, text)
			}
		}
		if code, text := callRemotely(confined.Worker, "PUT", path, config); code != http.StatusCreated {
			t.Errorf("%v within the directories: %d %s", config, code, text)
		}
	}
	if code, text := callRemotely(recoverPanic.Worker, "PUT", "/connectors/c/config", source, "Authorization", "Basic YWRhOmhvbmV5"); code != 201 {
		t.Errorf("a caller with a password: %d %s", code, text)
	}
	if code, text := callRemotely(open.Worker, "PUT", "/connectors/c/config", parsing(`mutate { add_tag => "x" }`)); code != 201 {
		t.Errorf("a pipeline without files: %d %s", code, text)
	}
	for header, refusedBy := range map[string][]*node{"X-Forwarded-For": {open}, "X-Millrace-Anonymous": {open, recoverPanic}, "X-Other": nil} {
		for _, n := range []*node{open, recoverPanic} {
			body, _ := json.Marshal(source)
			r, response := httptest.NewRequest("PUT", "/connectors/"+header+"/config", bytes.NewReader(body)), httptest.NewRecorder()
			r.Header.Set(header, "192.0.2.7")
			if n == recoverPanic {
				r.SetBasicAuth("ada", "honey")
			}
			n.Handler().ServeHTTP(response, r)
			if refused := response.Code == http.StatusForbidden; refused != slices.Contains(refusedBy, n) {
				t.Errorf("a local caller with %s, and with a password: %t: %d %s", header, n == recoverPanic, response.Code, response.Body)
			}
		}
	}
	open.put("stored", source)
	if code, text := callRemotely(open.Worker, "PUT", "/connectors/stored/config", source); code != http.StatusOK {
		t.Errorf("the stored configuration again: %d %s", code, text)
	}
	if code, text := callRemotely(open.Worker, "PATCH", "/connectors/stored/config", map[string]string{"file": users}); code != 403 {
		t.Errorf("a change of the stored configuration: %d %s", code, text)
	}
}

// Each worker takes every request that arrives at its listener for one from another machine.
func TestWorkersOnSeveralMachinesReachEachOther(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"sessioned", "eager"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			c, dir := kafkatest.Start(t), t.TempDir()
			var workers []*worker.Worker
			for range 2 {
				var n *node
				started := make(chan struct{})
				server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					<-started
					n.Handler().ServeHTTP(w, asRemote(r))
				}))
				t.Cleanup(server.Close)
				n = start(t, c, shared("connect.protocol", protocol), func(c *worker.Config) { c.Address = server.Listener.Addr().String() })
				n.AsServed()
				close(started)
				workers = append(workers, n.Worker)
			}
			callLocally := func(w *worker.Worker, method, path, body string) *httptest.ResponseRecorder {
				response := httptest.NewRecorder()
				w.Handler().ServeHTTP(response, httptest.NewRequest(method, path, strings.NewReader(body)))
				return response
			}
			for i, w := range workers { // one of them is not the leader
				path := fmt.Sprintf("/connectors/c%d", i)
				body := fmt.Sprintf(`{"connector.class":"FileStreamSource","topic":"lines","file":%q}`, filepath.Join(dir, "in"))
				await(t, "the connector to be stored", func() bool {
					return callLocally(w, "PUT", path+"/config", body).Code < http.StatusMultipleChoices
				})
				await(t, "its task", func() bool {
					return strings.Contains(callLocally(w, "GET", path+"/status", "").Body.String(), `"id":0,"state":"RUNNING"`)
				})
			}
			for _, w := range workers {
				for _, path := range []string{"/connectors/c0/explain", "/connectors/c1/explain"} {
					if text := callLocally(w, "GET", path, "").Body.String(); strings.Contains(text, "Forbidden") {
						t.Errorf("%s: %s", path, text)
					}
				}
				if code, text := callRemotely(w, "DELETE", "/connectors/c0", nil); code != http.StatusForbidden {
					t.Errorf("another machine has deleted a connector: %d %s", code, text)
				}
			}
		})
	}
}
