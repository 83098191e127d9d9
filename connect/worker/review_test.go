package worker_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func idleSource(keys ...connect.Setting) connect.Source {
	return connect.Source{Class: "com.example.Idle", Version: "1", Config: keys,
		Open: func(context.Context, connect.Config, *connect.SourceContext) (connect.SourceTask, error) {
			return idle{}, nil
		}}
}

// logBuffer keeps what a worker logs.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *logBuffer) has(text string) bool { return strings.Contains(l.String(), text) }

func (l *logBuffer) attach(c *worker.Config) { c.Log = slog.New(slog.NewTextHandler(l, nil)) }

// exchange sends JSON, and returns the status, the body and the warnings of the response.
func exchange(t *testing.T, w *worker.Worker, method, path string, request any) (status int, body string, warnings []string) {
	t.Helper()
	text, _ := json.Marshal(request)
	r := httptest.NewRequest(method, "http://localhost"+path, bytes.NewReader(text))
	r.Header.Set("Content-Type", "application/json")
	response := httptest.NewRecorder()
	w.Handler().ServeHTTP(response, r)
	for _, line := range response.Header().Values("Warning") {
		warning, err := strconv.Unquote(strings.TrimPrefix(line, "299 - "))
		if err != nil {
			t.Errorf("the header %s: %v", line, err)
		}
		warnings = append(warnings, warning)
	}
	return response.Code, response.Body.String(), warnings
}

func groupWorker() map[string]string {
	return map[string]string{"group.id": "g", "config.storage.topic": "configs", "offset.storage.topic": "offsets", "status.storage.topic": "statuses",
		"config.storage.replication.factor": "1", "offset.storage.replication.factor": "1", "status.storage.replication.factor": "1",
		"offset.storage.partitions": "1", "status.storage.partitions": "1", "scheduled.rebalance.max.delay.ms": "0"}
}

func TestUnknownKeysGiveWarnings(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	var log logBuffer
	n := start(t, kafkatest.Start(t), map[string]string{"key.converter.schemas.enable": "false"}, idleSource(connect.Optional("table.whitelist", "", "")), log.attach)
	if !log.has("key.converter.schemas.enable is unknown") {
		t.Error("the log does not name the unknown key of the worker's converter")
	}
	props := map[string]string{"connector.class": "Idle", "confluent.license": "", "topic.creation.default.partitions": "1", "producer.override.linger.ms": "5",
		"value.converter": "JsonConverter", "value.converter.schemas.enable": "false", "key.converter.schemas.enable": "false",
		"transforms": "a", "transforms.a.type": "HoistField$Value", "transforms.a.field": "f", "transforms.a.plugin.version": "latest",
		"predicates": "p", "predicates.p.type": "RecordIsTombstone", "millrace.move": "unfinished"}
	var want []string
	for key, warning := range map[string]string{
		"table.whitlist":                    "is unknown and has no effect. The nearest known key is table.whitelist.",
		"task.max":                          "is unknown and has no effect. The nearest known key is tasks.max.",
		"value.converter.schema.enable":     "is unknown and has no effect. The nearest known key is value.converter.schemas.enable.",
		"transforms.a.feild":                "is unknown and has no effect. The nearest known key is transforms.a.field.",
		"predicates.p.pattern":              "is unknown and has no effect.",
		"transforms.b.field":                "has no effect, because transforms does not name b.",
		"header.converter.schemas.enable":   "has no effect, because header.converter is not set: the worker's converter applies with the worker's settings. Set header.converter too.",
		"errors.deadletterqueue.topic.name": "has no effect: only sink connectors have it.",
		"topic.creation.large.partitions":   "has no effect, because topic.creation.groups does not name large.",
		"producer.linger.ms":                "has no effect. A connector sets a property of its client as producer.override.linger.ms.",
		"producer.override.lingr.ms":        `has no effect: "lingr.ms" is not a property of Kafka clients; did you mean linger.ms?`,
		"output.data.format":                "is a setting of Confluent Cloud, and has no effect. Set value.converter, or format.class of an S3 sink.",
		"größe\r\nX-Other":                  "is unknown and has no effect.",
	} {
		props[key] = "1"
		want = append(want, key+" "+warning)
	}
	slices.Sort(want)
	status, body, warnings := exchange(t, n.Worker, http.MethodPut, "/connectors/c/config", props)
	if status != 201 || !slices.Equal(warnings, want) {
		t.Fatalf("%d %s\n got %q\nwant %q", status, body, warnings, want)
	}
	var fields map[string]any
	if err := json.Unmarshal([]byte(body), &fields); err != nil || !slices.Equal(slices.Sorted(maps.Keys(fields)), []string{"config", "name", "tasks", "type"}) {
		t.Errorf("the body has other fields than Kafka's: %s", body)
	}
	props["name"] = "c"
	if _, body, warnings := exchange(t, n.Worker, http.MethodPut, "/connector-plugins/Idle/config/validate", props); !slices.Equal(warnings, want) || !strings.Contains(body, `"error_count":0`) {
		t.Errorf("validate: %q", warnings)
	}
	const sentence = "table.whitlist is unknown and has no effect. The nearest known key is table.whitelist."
	await(t, "the line of the log", func() bool { return log.has(sentence) })
	if _, text := n.call("GET", "/connectors/c/explain", ""); !strings.Contains(text, sentence) {
		t.Errorf("explain: %s", text)
	}

	lone := map[string]string{"connector.class": "Idle", "topic.creation.default.cleanup.policy": "compact"}
	if _, _, warnings := exchange(t, n.Worker, http.MethodPut, "/connectors/lone/config", lone); len(warnings) != 1 || !strings.Contains(warnings[0], "default.partitions is not set") {
		t.Errorf("a setting of topics that are not created: %q", warnings)
	}

	for i := range 1000 {
		props[fmt.Sprint("key", i)] = "1"
	}
	_, _, warnings = exchange(t, n.Worker, http.MethodPut, "/connectors/c/config", props)
	if size := len(strings.Join(warnings, "")); size > 4200 || !strings.Contains(warnings[len(warnings)-1], "more warnings are left out") {
		t.Errorf("%d bytes of warnings, which end with %q", size, warnings[len(warnings)-1])
	}
}

// A connector that an earlier release stored runs on, although its settings are refused now.
func TestRefusalsSpareStoredConnectors(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	props := map[string]string{"connector.class": "Idle", "name": "old", "encrypt": "true", "size": "large"}
	earlier := start(t, c, groupWorker(), idleSource())
	earlier.put("old", props)
	earlier.Close()

	var log logBuffer
	n := start(t, c, groupWorker(), log.attach, idleSource(connect.Refused("encrypt", "Encrypt the disk.", "false"), connect.Optional("size", 1, "", connect.Lenient())))
	refusals := []string{"encrypt is supported only as false. Encrypt the disk.", "Invalid value large for configuration size"}
	hasBoth := func(text string) bool {
		return strings.Contains(text, refusals[0]) && strings.Contains(text, refusals[1])
	}
	await(t, "the running task, and the warnings", func() bool {
		_, text := n.call("GET", "/connectors/old/explain", "")
		return strings.Contains(text, "It runs") && hasBoth(text) && log.has(refusals[0]) && log.has(refusals[1])
	})
	if status, body, _ := exchange(t, n.Worker, http.MethodPut, "/connectors/old/config", props); status != 400 || !hasBoth(body) {
		t.Errorf("update: %d %s", status, body)
	}
	if _, body, _ := exchange(t, n.Worker, http.MethodPut, "/connector-plugins/Idle/config/validate", props); !strings.Contains(body, `"error_count":2`) || !hasBoth(body) {
		t.Errorf("validate: %s", body)
	}
	if status, body := n.call("POST", "/connectors", `{"name":"new","config":{"connector.class":"Idle","encrypt":"true"}}`); status != 400 || !strings.Contains(body, refusals[0]) {
		t.Errorf("create: %d %s", status, body)
	}
	if err := n.Create(t.Context(), props); err != nil {
		t.Errorf("a file at the start: %v", err)
	}
	if status, body := n.call("PATCH", "/connectors/old/config", `{"encrypt":"false","size":null}`); status != 200 {
		t.Errorf("the update that mends it: %d %s", status, body)
	}
}

func TestAClassWithoutOpenIsRefused(t *testing.T) {
	t.Parallel()
	n := start(t, kafkatest.Start(t), nil, connect.Source{Class: "com.example.Half"})
	props := map[string]string{"connector.class": "Half", "name": "c"}
	const want = "the class com.example.Half has no Open function"
	if status, body, _ := exchange(t, n.Worker, http.MethodPut, "/connectors/c/config", props); status != 400 || !strings.Contains(body, want) {
		t.Errorf("%d %s", status, body)
	}
	if err := n.Create(t.Context(), props); err != nil {
		t.Fatal(err)
	}
	await(t, "the failure of the task", func() bool {
		_, text := n.call("GET", "/connectors/c/status", "")
		return strings.Contains(text, `"trace":"`+want)
	})
}

func TestASourceRefusesWhatATransformDoesOnlyInASink(t *testing.T) {
	t.Parallel()
	n := start(t, kafkatest.Start(t), nil, idleSource())
	for _, c := range []struct {
		class, key, value string
		refused           bool
	}{
		{"Idle", "decorate.events", "basic", true},
		{"Idle", "decorate.group", "g", true},
		{"Idle", "decorate.events", "none", false},
		{"FileStreamSink", "decorate.events", "basic", false},
	} {
		key := "transforms.p." + c.key
		_, body, _ := exchange(t, n.Worker, http.MethodPut, "/connector-plugins/"+c.class+"/config/validate", map[string]string{
			"connector.class": c.class, "name": "c", "topics": "t", "transforms": "p", "transforms.p.type": "Pipeline",
			"transforms.p.pipeline": "filter {}", key: c.value})
		refused := strings.Contains(body, key+" is supported only in a sink")
		if refused != c.refused || strings.Contains(body, `"error_count":0`) == c.refused {
			t.Errorf("%+v: %s", c, body)
		}
	}
}
