package streams_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/streams"
)

// listing is a connection that passes each ListOffsets request through a function. If that returns nil, the connection fails.
type listing struct {
	net.Conn
	change func(request []byte) []byte
}

func (c listing) Write(request []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.ListOffsets {
		if request = c.change(request); request == nil {
			return 0, io.ErrClosedPipe
		}
	}
	return c.Conn.Write(request)
}

// onLookup changes the requests for the offsets of the topic "table".
func (l life) onLookup(change func(request []byte) []byte) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := l.Dialer()(ctx, network, address)
		return listing{conn, func(request []byte) []byte {
			if !bytes.Contains(request, []byte("\x06table")) { // the name, after its length
				return request
			}
			return change(request)
		}}, err
	})
}

// fetchTableIf lets the worker fetch the topic "table" only while back is true.
func fetchTableIf(back *atomic.Bool) kgo.Opt {
	var worker atomic.Pointer[kgo.Client]
	return kgo.WithHooks(onClient(func(c *kgo.Client) {
		if c.OptValue(kgo.ConsumerGroup) != "" {
			worker.Store(c)
		}
	}), beforePoll(func() {
		if w := worker.Load(); back.Load() {
			w.ResumeFetchTopics("table")
		} else {
			w.PauseFetchTopics("table")
		}
	}))
}

func joinWithTable(b *streams.Builder) {
	both := func(value, row string) string { return value + " " + row }
	streams.JoinTable(streams.StreamFrom[string, string](b, "in"), streams.TableFrom[string, string](b, "table"), both).To("out")
}

// joinOnce has the application commit offsets of both inputs.
func (l life) joinOnce() {
	l.CreateTopic("in", 1)
	l.CreateTopic("table", 1)
	l.put("table", "k=old")
	time.Sleep(time.Second)
	l.put("in", "k=zero")
	stop, _ := l.run(streams.Config{}, joinWithTable)
	l.results(1)
	stop()
}

// TestATaskWaitsForAnInputWhoseEndIsUnknown: for a while the table can't be fetched, and the lookup of its end fails or is slow.
func TestATaskWaitsForAnInputWhoseEndIsUnknown(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, c := range map[string]struct {
		fault func([]byte) []byte
		lasts bool
	}{
		"no connection": {fault: func([]byte) []byte { return nil }},
		"no offset":     {fault: func(request []byte) []byte { return bytes.ReplaceAll(request, []byte("table"), []byte("other")) }},
		"slow":          {fault: func(request []byte) []byte { time.Sleep(1500 * time.Millisecond); return request }, lasts: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(l life) {
				l.joinOnce()
				l.put("table", "k=new")
				time.Sleep(time.Second)
				l.put("in", "k=first")
				var back atomic.Bool
				dialer := l.onLookup(func(request []byte) []byte {
					if back.Load() && !c.lasts {
						return request
					}
					return c.fault(request)
				})
				var log strings.Builder
				logger := slog.New(slog.NewTextHandler(&log, nil))
				stop, _ := l.run(streams.Config{Client: []kgo.Opt{fetchTableIf(&back), dialer}, Logger: logger}, joinWithTable)
				defer stop()
				time.Sleep(15 * time.Second)
				back.Store(true)
				if got := string(l.results(1)[0].Value); got != "first new" {
					l.Errorf("the result is %q", got)
				}
				if stop(); strings.Contains(log.String(), "partition 0 of table") == c.lasts {
					l.Errorf("the log has %q", log.String())
				}
			})
		})
	}
}

// TestASlowLookupServesManyRecords: an answer that took longer than an end stays fresh must not be stale when it arrives.
func TestASlowLookupServesManyRecords(t *testing.T) {
	inBubble(t, func(l life) {
		const records = 50
		l.joinOnce()
		l.put("in", slices.Repeat([]string{"k=more"}, records)...)
		var requests atomic.Int32
		dialer := l.onLookup(func(request []byte) []byte { requests.Add(1); time.Sleep(60 * time.Millisecond); return request })
		stop, _ := l.run(streams.Config{Client: []kgo.Opt{dialer}}, joinWithTable)
		defer stop()
		if l.results(records); requests.Load() >= records {
			l.Errorf("%d records took %d requests for offsets", records, requests.Load())
		}
	})
}

// TestALateAnswerServesNoLaterRecord: the table and then the stream get a record after the leader has named the table's end.
func TestALateAnswerServesNoLaterRecord(t *testing.T) {
	testrun.NeedsWhole(t)
	inBubble(t, func(l life) {
		l.joinOnce()
		l.put("in", "k=first")
		var back atomic.Bool
		var requests atomic.Int32
		named := make(chan struct{})
		dialer := l.onLookup(func(request []byte) []byte {
			if requests.Add(1) == 2 { // for the start of the log
				close(named)
				time.Sleep(3 * time.Second)
			}
			return request
		})
		stop, _ := l.run(streams.Config{Client: []kgo.Opt{fetchTableIf(&back), dialer}}, joinWithTable)
		defer stop()
		select {
		case <-named:
		case <-time.After(time.Minute):
			l.Fatal("the task has not asked for the table's offsets")
		}
		time.Sleep(time.Second)
		l.put("table", "k=new")
		time.Sleep(time.Second)
		l.put("in", "k=second")
		time.Sleep(5 * time.Second)
		back.Store(true)
		if got := l.results(2); string(got[0].Value) != "first old" || string(got[1].Value) != "second new" {
			l.Errorf("the results are %q and %q", got[0].Value, got[1].Value)
		}
	})
}

// TestASlowLookupServesABusyInput: during each lookup the table gets rows, which are older than the record of the stream.
func TestASlowLookupServesABusyInput(t *testing.T) {
	testrun.NeedsWhole(t)
	inBubble(t, func(l life) {
		l.joinOnce()
		l.put("in", "k=first")
		dialer := l.onLookup(func(request []byte) []byte { time.Sleep(time.Second); return request })
		stop, _ := l.run(streams.Config{Client: []kgo.Opt{dialer}}, joinWithTable)
		defer stop()
		table := l.Client()
		for _, row := range slices.Concat(slices.Repeat([]string{"early"}, 30), slices.Repeat([]string{"late"}, 5)) {
			time.Sleep(700 * time.Millisecond)
			r := &kgo.Record{Topic: "table", Key: []byte("k"), Value: []byte(row), Timestamp: time.Now().Add(-time.Hour)}
			if err := table.ProduceSync(l.Context(), r).FirstErr(); err != nil {
				l.Fatal(err)
			}
		}
		if got := string(l.results(1)[0].Value); got == "first late" {
			l.Error("the task has waited until the table was idle")
		}
	})
}

// TestManyWaitingTasksDoNotHoldUpAnother: the end of an input becomes unknown to many tasks at once.
func TestManyWaitingTasksDoNotHoldUpAnother(t *testing.T) {
	testrun.NeedsWhole(t)
	inBubble(t, func(l life) {
		const tasks = 20
		l.CreateTopic("in", tasks)
		l.CreateTopic("table", tasks)
		l.CreateTopic("free", 1)
		var away atomic.Bool
		dialer := l.onLookup(func(request []byte) []byte {
			if !away.Load() {
				return request
			}
			return bytes.ReplaceAll(request, []byte("table"), []byte("other"))
		})
		stop, _ := l.run(streams.Config{Client: []kgo.Opt{dialer}, Logger: slog.New(slog.DiscardHandler)}, func(b *streams.Builder) {
			streams.StreamFrom[string, string](b, "in").Merge(streams.StreamFrom[string, string](b, "table")).To("out")
			streams.StreamFrom[string, string](b, "free").To("out")
		})
		defer stop()
		l.put("free", "k=first")
		l.results(1)
		away.Store(true)
		var records []*kgo.Record
		for p := range int32(tasks) {
			records = append(records, &kgo.Record{Topic: "in", Partition: p})
		}
		if err := l.Client(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(l.Context(), records...).FirstErr(); err != nil {
			l.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		began := time.Now()
		l.put("free", "k=second")
		if got, took := string(l.results(1)[0].Value), time.Since(began); got != "second" || took > 10*time.Second {
			l.Errorf("the result %q came after %v", got, took)
		}
	})
}
