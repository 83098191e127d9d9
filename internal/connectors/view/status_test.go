package view_test

import (
	"context"
	"encoding/json"
	"path"
	"testing"

	"github.com/millrace-io/millrace/internal/connectors/view"
)

func TestOneShardDoesNotSpeakForTheOthers(t *testing.T) {
	answers := map[string]string{
		"offsets": `{"offsets":[{"offset":{"at_ms":1000,"rows":4}}]}`,
		"explain": `{"progress":["The view has 4 rows, as of 1970-01-01T00:00:01Z."]}`,
		"status":  `{"connector":{"state":"RUNNING"},"tasks":[{"state":"RUNNING"},{"state":"FAILED"}]}`,
	}
	v := must(view.Parse(view.Spec{Name: "v", Query: "select key as k from stream(t) group by 1", Stored: true, Shards: 2, Key: []string{"k"},
		Columns: []view.Column{{Name: "k", Type: "text"}}}.Props()))
	status := must(v.Status(t.Context(), func(_ context.Context, at string, into any) error {
		return json.Unmarshal([]byte(answers[path.Base(at)]), into)
	}))
	if !status.Refreshed || status.Current || status.State != "failed" {
		t.Errorf("%+v", status)
	}
}
