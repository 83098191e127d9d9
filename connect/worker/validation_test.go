package worker_test

import (
	"maps"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/kafkatest"
)

func TestAPluginThatCannotBeBuiltReplacesNoConfiguration(t *testing.T) {
	t.Parallel()
	n := start(t, kafkatest.Start(t), nil)
	working := map[string]string{"connector.class": "FileStreamSink", "topics": "sales", "file": filepath.Join(t.TempDir(), "paid"),
		"transforms": "t", "transforms.t.type": "Sql", "transforms.t.unmatched": "drop ", "transforms.t.where": "status = 'paid'"}
	n.put("paid", working)
	for want, change := range map[string]map[string]string{
		"the transform t": {"transforms.t.where": "status = 'paid' adn amount > 0"},
		"requires format": {"transforms.t.type": "TimestampConverter$Value", "transforms.t.target.type": "string "},
		"schema.content":  {"value.converter": "JsonConverter", "value.converter.schema.content": "{"},
	} {
		mistyped := maps.Clone(working)
		maps.Copy(mistyped, change)
		status, body, _ := exchange(t, n.Worker, "PUT", "/connectors/paid/config", mistyped)
		if status != http.StatusBadRequest || !strings.Contains(body, want) {
			t.Errorf("%v: %d %s", change, status, body)
		}
	}
	if _, stored := n.call("GET", "/connectors/paid/config", ""); !strings.Contains(stored, `'paid'"`) || strings.Contains(stored, "Converter") {
		t.Errorf("the stored configuration is %s", stored)
	}
}
