package syslog

import (
	"bytes"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
)

func TestTheQueueHoldsFewerLongMessages(t *testing.T) {
	for size, want := range map[int]int{100: 10_000, 64 << 10: 250} {
		r := connect.SourceRecord{Record: connect.Record{Value: newParser(time.UTC).parse(bytes.Repeat([]byte("a"), size), "", time.Now())}}
		q, held := newQueue(10_000, 1), 0
		for q.Offer(r) {
			held++
		}
		if held != want {
			t.Errorf("the queue holds %d messages of %d bytes, want %d", held, size, want)
		}
	}
}
