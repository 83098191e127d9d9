package logstash

import (
	"bytes"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Release 0.8.0 converted a Kafka input with the codec json into this sink, and `connect try` printed these documents for the lines.
func TestASinkOfAnEarlierReleaseKeepsItsDocuments(t *testing.T) {
	read := func(name string) []byte {
		text, err := os.ReadFile(filepath.Join("testdata", "release-0.8.0", name))
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	var props map[string]string
	if err := json.Unmarshal(read("web-out-1.json"), &props); err != nil {
		t.Fatal(err)
	}
	props["transforms.parse.pipeline"] = string(read("web.conf"))
	trial, err := TryConnector(props)
	if err != nil {
		t.Fatal(err)
	}
	defer trial.Close()
	documents := json.NewDecoder(bytes.NewReader(read("documents.jsonl")))
	for i, line := range bytes.Split(bytes.TrimSpace(read("lines.txt")), []byte("\n")) {
		var want struct {
			Index    string
			Headers  map[string]string
			Document json.RawMessage
		}
		if err := documents.Decode(&want); err != nil {
			t.Fatal(err)
		}
		got := trial.Run(line, int64(i+1), arrival.Add(time.Duration(i)*time.Second))
		if got.Index != want.Index || !maps.Equal(got.Headers, want.Headers) || !bytes.Equal(got.Document, want.Document) {
			t.Errorf("%s becomes %s %v %s, want %s %v %s", line, got.Index, got.Headers, got.Document, want.Index, want.Headers, want.Document)
		}
	}
}
