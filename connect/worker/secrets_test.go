package worker_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// leaky is a sink that puts its settings into its errors.
func leaky() connect.Sink {
	address, size := connect.Required[string]("address", "Where records go."), connect.Optional("size", 1, "How many.")
	return connect.Sink{Class: "com.example.Leaky", Version: "1", Config: connect.ConfigDef{address, size},
		Validate: func(_ context.Context, c connect.Config) []connect.KeyError {
			if strings.Contains(address.Get(c), "refused") {
				return []connect.KeyError{{Key: "address", Err: fmt.Errorf("no answer from %q", address.Get(c))}}
			}
			return nil
		},
		Open: func(_ context.Context, c connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
			t.Event("it connects", "address", address.Get(c))
			return nil, fmt.Errorf("no connection to %s", address.Get(c))
		}}
}

// secretFile writes a file, and returns the settings of a worker whose connectors may refer to it and to no other directory.
func secretFile(t *testing.T, text string) (props map[string]string, file string) {
	t.Helper()
	dir := t.TempDir()
	file = filepath.Join(dir, "values")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return map[string]string{"config.providers": "file", "config.providers.file.class": "org.apache.kafka.common.config.provider.FileConfigProvider",
		"config.providers.file.param.allowed.paths": dir}, file
}

func text(config map[string]string) string {
	b, _ := json.Marshal(config)
	return string(b)
}

// A value that a connector refers to is in no answer: not in that of a validation, in the configuration, the status or the events of a task.
func TestValuesOfReferencesAreNotShown(t *testing.T) {
	props, file := secretFile(t, "address=https://ada:geheim@127.0.0.1:1/x?token=honig\nwrong=12x\nrefused=refused \"geheim\"\nclass=geheim\nhost=localhost\n")
	props["rest.advertised.host.name"], props["listeners.https.ssl.keystore.password"] = "${file:"+file+":host}", "${file:"+file+":class}"
	n := start(t, kafkatest.Start(t), props, leaky())
	check := func(what string, code int, response string, want ...string) {
		t.Helper()
		for _, secret := range []string{"geheim", "honig", "12x"} {
			if strings.Contains(response, secret) {
				t.Errorf("%s shows %s: %d %s", what, secret, code, response)
			}
		}
		for _, w := range want {
			if !strings.Contains(response, w) {
				t.Errorf("%s has no %s: %d %s", what, w, code, response)
			}
		}
	}
	ref := func(key string) string { return "${file:" + file + ":" + key + "}" }
	base := map[string]string{"connector.class": "Leaky", "name": "leaky", "topics": "t", "address": ref("address")}
	with := func(pairs ...string) string {
		config := maps.Clone(base)
		for i := 0; i < len(pairs); i += 2 {
			config[pairs[i]] = pairs[i+1]
		}
		return text(config)
	}
	const validate = "/connector-plugins/Leaky/config/validate"
	code, response := n.call("PUT", validate, with())
	check("a validation", code, response, `"error_count":0`, `"value":"`+ref("address")+`"`)
	code, response = n.call("PUT", validate, with("size", ref("wrong")))
	check("a wrong number", code, response, `"error_count":1`, "Invalid value "+ref("wrong")+" for configuration size: Not a number of type INT")
	code, response = n.call("PUT", validate, with("address", ref("refused")))
	check("a check of the connector", code, response, `"error_count":1`, "no answer from", ref("refused"))
	code, response = n.call("PUT", "/connectors/leaky/config", with("size", ref("wrong")))
	check("a configuration that is refused", code, response, `"error_code":400`, "configuration size")
	code, response = n.call("PUT", "/connectors/leaky/config", with("connector.class", ref("class")))
	check("an unknown class", code, response, "Failed to find any class", "A Connect worker of Apache Kafka can run")
	code, response = n.call("PUT", "/connectors/leaky/config", `{"address":"`+ref("address")+`"}`)
	check("no class", code, response, "contains no connector type", ref("address"))

	n.put("leaky", base)
	await(t, "the failure", func() bool {
		_, response = n.call("GET", "/connectors/leaky/status", "")
		return strings.Contains(response, "no connection to")
	})
	check("the status", 200, response, "no connection to "+ref("address"))
	for _, path := range []string{"/connectors/leaky/explain", "/connectors/leaky/tasks", "/connectors/leaky/config", "/connectors?expand=status&expand=info"} {
		code, response = n.call("GET", path, "")
		check(path, code, response, ref("address"))
		if strings.HasSuffix(path, "explain") {
			check(path, code, response, "has failed on localhost:") // not on ${file:…:host}
		}
	}

	n.put("other", map[string]string{"connector.class": "Leaky", "topics": "t", "address": "of-the-worker:geheim"})
	await(t, "the other failure", func() bool {
		_, response = n.call("GET", "/connectors/other/status", "")
		return strings.Contains(response, "no connection to")
	})
	check("a password of the worker in an error", 200, response, "of-the-worker:"+ref("class"))
}

// The config providers that a connector names do not act: they would lift the allowed.paths of the worker's.
func TestAConnectorHasTheWorkersConfigProviders(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	props, file := secretFile(t, "out="+filepath.Join(t.TempDir(), "out")+"\n")
	_, outside := secretFile(t, "out=geheim\n")
	n := start(t, c, props)
	sink := func(reference string, providers ...string) map[string]string {
		config := map[string]string{"connector.class": "FileStreamSink", "name": "sink", "topics": "t", "file": reference, "config.providers": strings.Join(providers, ",")}
		for _, p := range providers {
			config["config.providers."+p+".class"] = "org.apache.kafka.common.config.provider.FileConfigProvider"
		}
		return config
	}
	for _, test := range []struct {
		config map[string]string
		want   string
	}{
		{sink("${file:"+outside+":out}", "file"), "is not below config.providers.file.param.allowed.paths"},
		{sink("${mine:"+outside+":out}", "mine"), "A connector has only the config providers of its worker, which has none that is named mine."},
	} {
		for _, r := range [][2]string{{"PUT", "/connectors/sink/config"}, {"PUT", "/connector-plugins/FileStreamSink/config/validate"}} {
			if _, response := n.call(r[0], r[1], text(test.config)); !strings.Contains(response, test.want) || strings.Contains(response, "geheim") {
				t.Errorf("%s: %s\nwant %s", r[1], response, test.want)
			}
		}
	}
	// As in a file of MirrorMaker 2, whose config.providers are those of the workers and of the connectors.
	same := sink("${file:"+file+":out}", "file", "unused")
	n.put("sink", same)
	await(t, "the task", func() bool {
		_, response := n.call("GET", "/connectors/sink/status", "")
		return strings.Count(response, "RUNNING") == 2
	})

	// The file of a connector that ran before such providers were refused does not keep a worker from starting. References were text for its task.
	old := sink("${mine:x}", "mine")
	old["name"], old["file"] = "old", filepath.Join(t.TempDir(), "old")
	old["consumer.override.client.id"] = "${mine:id}"
	if err := n.Create(t.Context(), old); err != nil {
		t.Fatal(err)
	}
	await(t, "the old connector", func() bool {
		_, status := n.call("GET", "/connectors/old/status", "")
		_, explained := n.call("GET", "/connectors/old/explain", "")
		return strings.Count(status, "RUNNING") == 2 && strings.Contains(explained, "ignoring config.providers of a connector") && strings.Contains(explained, "providers: mine")
	})
}

// echoing is a sink whose store repeats the secrets of a request in its refusal.
type echoing struct {
	task    *connect.SinkContext
	refusal error
}

func (e echoing) Put(_ context.Context, records []connect.SinkRecord) error {
	e.task.Log.Warn(e.refusal.Error(), "err", e.refusal)
	e.task.Skipped(1, e.refusal.Error())
	return e.task.Reject(records[0].Mark, e.refusal)
}

func TestNoMessageOfATaskRepeatsItsSecrets(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c, log := kafkatest.Start(t), new(logBuffer)
	c.CreateTopic("t", 1)
	c.CreateTopic("rejected", 1)
	client := c.Client(kgo.ConsumeTopics("rejected"))
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	props, file := secretFile(t, "a=honey of a provider\n")
	sink := leaky()
	sink.Open = func(_ context.Context, c connect.Config, task *connect.SinkContext) (connect.SinkTask, error) {
		return echoing{task, fmt.Errorf("unknown are %s and %s", c.Map()["address"], c.Map()["api.token"])}, nil
	}
	n := start(t, c, props, sink, log.attach)
	n.put("a", map[string]string{"connector.class": "Leaky", "topics": "t", "address": "${file:" + file + ":a}",
		"api.token": "written honey", "errors.tolerance": "all",
		"errors.deadletterqueue.topic.name": "rejected", "errors.deadletterqueue.context.headers.enable": "true"})
	var status, headers string
	await(t, "the trace", func() bool {
		_, status = n.call("GET", "/connectors/a/status", "")
		return strings.Contains(status, "unknown are")
	})
	for headers == "" {
		client.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { headers = fmt.Sprintf("%s", r.Headers) })
	}
	_, explained := n.call("GET", "/connectors/a/explain", "")
	_, classless := n.call("PUT", "/connectors/b/config", `{"password":"honey"}`)
	for _, shown := range []string{status, headers, explained, classless} {
		if strings.Contains(shown, "honey") {
			t.Error(shown)
		}
	}
	if log.has("honey") || !log.has("unknown are") {
		t.Error("the log has a secret, or lacks the refusal")
	}
}
