package worker_test

import (
	"context"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAConnectorPlansNoMoreTasksThanFitInMemory(t *testing.T) {
	var offered atomic.Int64
	class := new(counter).class()
	class.Plan = func(_ context.Context, _ connect.Config, limit int) ([]connect.Config, error) {
		offered.Store(int64(limit))
		return nil, nil
	}
	n := start(t, kafkatest.Start(t), map[string]string{"offset.storage.file.filename": filepath.Join(t.TempDir(), "offsets")}, class)
	for _, test := range []struct {
		name, limit string
		size        int
		want        int64
	}{{"usual", "7", 0, 7}, {"many", "2147483647", 0, 1000}, {"wide", "1000", 512 << 10, 63}} {
		offered.Store(0)
		n.put(test.name, map[string]string{
			"connector.class": "Counter", "limit": "1", "tasks.max": test.limit, "note": strings.Repeat("a", test.size),
		})
		await(t, "a plan", func() bool { return offered.Load() != 0 })
		if got := offered.Load(); got != test.want {
			t.Errorf("%s: the connector may plan %d tasks, want %d", test.name, got, test.want)
		}
	}
}
