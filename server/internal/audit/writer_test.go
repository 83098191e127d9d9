package audit

import (
	"context"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

func TestRecordsOutlastAnOutageOfTheTopic(t *testing.T) {
	const everything = `first second "count":2`
	for failure, want := range map[error]string{
		context.DeadlineExceeded: everything,
		kafka.LeaderNotAvailable: everything,
		kafka.NotEnoughReplicas:  everything,
		kafka.MessageTooLarge:    `second "count":1`,
	} {
		n := newNotes("audit")
		w := &Writer{Authorizer: &Authorizer{notes: n}, Log: slog.New(slog.DiscardHandler)}
		n.add(decision{})
		n.addChange(record.Record{Value: []byte("first")})
		w.drain(time.Now(), false, func([]byte) error { return failure })
		n.add(decision{})
		n.addChange(record.Record{Value: []byte("second")})
		var written []string
		for range 2 {
			w.drain(time.Now(), true, func(batch []byte) error {
				written = append(written, regexp.MustCompile(`first|second|"count":\d+`).FindAllString(string(batch), -1)...)
				return nil
			})
		}
		if got := strings.Join(written, " "); got != want {
			t.Errorf("after %v, the topic has %s; want %s", failure, got, want)
		}
	}
}

func TestChangesStayBoundedDuringAnOutage(t *testing.T) {
	n := newNotes("audit")
	w := &Writer{Authorizer: &Authorizer{notes: n}, Log: slog.New(slog.DiscardHandler)}
	fill := func() {
		for range maxPendingBytes / maxChangeBytes {
			n.addChange(record.Record{Value: make([]byte, maxChangeBytes)})
		}
	}
	fill()
	w.drain(time.Now(), false, func([]byte) error {
		fill()
		return kafka.LeaderNotAvailable
	})
	if n.changeBytes != maxPendingBytes || n.dropped != len(n.changes) {
		t.Errorf("%d changes of %d bytes wait, and %d were dropped", len(n.changes), n.changeBytes, n.dropped)
	}
}
