package syslog

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// kept returns the memory of what build returns.
func kept(build func() any) int64 {
	live := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := live()
	defer runtime.KeepAlive(build())
	return live() - before
}

func TestTheQueueWeighsStructuredData(t *testing.T) {
	raw := withElements(250)
	const part = 32 // of the queue, which is measured
	got := part * kept(func() any {
		p, q := newParser(time.UTC), newQueue(10_000, 1)
		var some []connect.Datum
		for i := 0; ; i++ {
			if i%part == 0 {
				some = append(some, p.parse(raw, "", time.Now()))
			}
			if !q.Offer(connect.SourceRecord{Record: connect.Record{Value: some[0]}}) {
				return some
			}
		}
	})
	if got > 4*queueBytes {
		t.Errorf("a full queue has %d MiB", got>>20)
	}
}

func TestTheParserOfAnIdleConnectionKeepsNoMessage(t *testing.T) {
	raw := []byte(`<13>1 - - - - - [a b="` + strings.Repeat(`\]`, 3000) + `"]`)
	var parsers [50]*parser
	got := kept(func() any {
		for i := range parsers {
			parsers[i] = newParser(time.UTC)
			parsers[i].parse(raw, "", time.Now())
		}
		return parsers
	})
	if each := got / int64(len(parsers)); each > 8<<10 {
		t.Errorf("each keeps %d KiB", each>>10)
	}
}

func TestLongMessagesWaitForTheQueueAsText(t *testing.T) {
	raw := withElements(1000)
	synctest.Test(t, func(t *testing.T) {
		const senders = 200
		s := &source{Queue: newQueue(1, 1), largest: len(raw), long: make(chan struct{}, maxLong)}
		got := kept(func() any {
			for range senders {
				go s.put(t.Context(), newParser(time.UTC), raw, "", false)
			}
			synctest.Wait()
			return s
		})
		if each := got / senders; each > 16<<10 {
			t.Errorf("each sender keeps %d KiB", each>>10)
		}
	})
}

func withElements(n int) []byte {
	raw := []byte("<13>1 - - - - - ")
	for i := range n {
		raw = fmt.Appendf(raw, "[%x]", i)
	}
	return raw
}

func TestNamesAndLookupsAreBounded(t *testing.T) {
	var n names
	for i := range maxNames + 10 {
		address := fmt.Sprint(i)
		n.get(address)
		n.store(address, []string{"host."})
		if name, resolve := n.get(address); name != "host" || resolve || len(n.of) > maxNames {
			t.Fatal(name, resolve, len(n.of))
		}
	}
	for i := range 2 * maxLookups {
		if _, resolve := n.get(fmt.Sprint("new", i)); resolve != (i < maxLookups) {
			t.Fatalf("lookup %d: %v", i, resolve)
		}
	}
}
