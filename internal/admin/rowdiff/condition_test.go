package rowdiff

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

func TestParseConditions(t *testing.T) {
	for text, want := range map[string]string{
		"id>=-1.5": "[{id >= -1.5}]",
		`created_at >= '2026-01-01' and "a ""b""" != 'it''s AND x' `: `[{created_at >= 2026-01-01} {a "b" <> it's AND x}]`,
		"": "[]", "id": "[]", "id > 1 AND": "[]", "id > 1 OR id < 0": "[]", "id > 1; DELETE FROM t": "[]", "id > other": "[]", "id > 1e3": "[]",
	} {
		if got, err := ParseConditions(text); fmt.Sprint(got) != want || (err != nil) != (want == "[]") {
			t.Errorf("%q gives %v and the error %v; want %s", text, got, err, want)
		}
	}
}

// A worker of an earlier release ignores the conditions, and would report the archived rows for the repair to delete.
func TestAWorkerMustConfirmTheConditions(t *testing.T) {
	c := Comparison{Where: []Condition{{"id", ">", "1"}}, Repair: true, ChunkRows: 10, Progress: func(string) {}}
	c.Send = func(_ context.Context, r Request) (Response, error) {
		if r.Step != ScanSink || len(r.Where) != 1 {
			t.Fatalf("the request is %+v", r)
		}
		return Response{Differences: []Difference{{Kind: Extra, Key: Key{"1"}}}}, nil
	}
	if _, err := c.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "upgrade") {
		t.Errorf("the error is %v", err)
	}
}
