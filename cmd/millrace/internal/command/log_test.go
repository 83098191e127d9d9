package command

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"
)

// TestLogFormats: --log-format json writes one object a line, with everything that text has.
func TestLogFormats(t *testing.T) {
	var out bytes.Buffer
	log, err := LoggerOf(&out, "warn", "json")
	if err != nil {
		t.Fatal(err)
	}
	log.Info("not shown")
	log.Warn("a sync hangs", "dir", "/data\n", "limit", 10*time.Second)
	var line map[string]any
	if err := json.Unmarshal(out.Bytes(), &line); err != nil {
		t.Fatalf("%v in %q", err, out.String())
	}
	if line["level"] != "WARN" || line["msg"] != "a sync hangs" || line["dir"] != "/data\n" || line["limit"] != "10s" || line["time"] == nil {
		t.Errorf("%s", out.String())
	}
	if _, err := LoggerOf(&out, "info", "xml"); err == nil || err.Error() != `--log-format is "xml"; it is one of text, json` {
		t.Errorf("another format: %v", err)
	}
}
