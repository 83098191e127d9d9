package clientstats

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun/heap"
)

func TestDepartedClientsLeaveTheHeap(t *testing.T) {
	c, topic, long, grown := New(DefaultLimits, start), aTopic("t"), strings.Repeat("x", 4000), heap.Watch()
	for i := range 10 * DefaultLimits.Departed {
		client := c.Join(named(fmt.Sprint(i, long)), start)
		topic.Polled(client, start)
		c.Leave(client)
	}
	if size := grown(); size > int64(DefaultLimits.Departed)*3000 {
		t.Errorf("%d departed clients take %d bytes", DefaultLimits.Departed, size)
	}
	runtime.KeepAlive(c)
	runtime.KeepAlive(topic)
}
