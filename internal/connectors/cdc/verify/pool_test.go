package verify

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/admin/rowdiff"
)

func TestAScanKeepsItsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pool Pool
		var opened, closed atomic.Int32
		connect := func(context.Context) (*connections, error) {
			opened.Add(1)
			return &connections{opened: time.Now(), interrupt: func() {}, close: func() { closed.Add(1) }}, nil
		}
		key := rowdiff.Key{"1"}
		for _, c := range []struct {
			name           string
			after, next    rowdiff.Key
			pause          time.Duration
			failures       int
			opened, closed int32
		}{
			{"the first chunk", nil, key, 0, 0, 1, 0},
			{"the second chunk", key, key, 0, 0, 1, 0},
			{"another scan", nil, key, 0, 0, 2, 1},
			{"a broken connection", key, key, 0, 1, 3, 2},
			{"an old connection", key, key, 2 * maxAge, 0, 4, 3},
			{"the last chunk", key, nil, 0, 0, 4, 4},
			{"a scan that is abandoned", nil, key, 0, 0, 5, 4},
		} {
			time.Sleep(c.pause)
			_, err := pool.run(t.Context(), "t", rowdiff.Request{After: c.after}, connect, func(*connections) (rowdiff.Response, error) {
				if c.failures > 0 {
					c.failures--
					return rowdiff.Response{}, io.EOF
				}
				return rowdiff.Response{After: c.next}, nil
			})
			if err != nil || opened.Load() != c.opened || closed.Load() != c.closed {
				t.Fatalf("%s: %d were opened, and %d closed: %v", c.name, opened.Load(), closed.Load(), err)
			}
		}
		pool.Close()
		if closed.Load() != opened.Load() {
			t.Error("connections stay open")
		}
	})
}
