package streams_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/streams"
	"github.com/millrace-io/millrace/streams/codec"
)

func alwaysDeadLetter(streams.Failure) streams.Action { return streams.ToDeadLetter }

// places has each place in which code of the application sees a value of "in".
var places = map[string]func(b *streams.Builder, check func(string) (string, error)){
	"stream codec": func(b *streams.Builder, check func(string) (string, error)) { text(b, "in", decoding(check)) },
	"pattern codec": func(b *streams.Builder, check func(string) (string, error)) {
		streams.StreamMatching[string, string](b, "i.", decoding(check))
	},
	"table codec": func(b *streams.Builder, check func(string) (string, error)) {
		streams.TableFrom[string, string](b, "in", decoding(check))
	},
	"global codec": func(b *streams.Builder, check func(string) (string, error)) {
		streams.GlobalTableFrom[string, string](b, "in", decoding(check))
		text(b, "sink")
	},
	"sink codec": func(b *streams.Builder, check func(string) (string, error)) {
		text(b, "in").To("sink", streams.With[string](nil, codec.New(func(dst []byte, v string) ([]byte, error) {
			_, err := check(v)
			return dst, err
		}, nil)))
	},
	"function": func(b *streams.Builder, check func(string) (string, error)) {
		streams.TryMapValues(text(b, "in"), check)
	},
	"behind a cache": func(b *streams.Builder, check func(string) (string, error)) {
		streams.TryMapValues(text(b, "in").GroupByKey().Reduce(byValue).ToStream(), check)
	},
	"behind Suppress": func(b *streams.Builder, check func(string) (string, error)) {
		streams.TryMapValues(text(b, "in").ToTable().Suppress(time.Hour, streams.Limit{Records: 1}).ToStream(), check)
	},
}

func decoding(check func(string) (string, error)) streams.Option {
	return streams.With[string](nil, codec.New(codec.String().Append, func(src []byte) (string, error) { return check(string(src)) }))
}

// TestFailuresNameTheirRecord: in each place an outage is waited out, and an error or panic is about the record that caused it.
func TestFailuresNameTheirRecord(t *testing.T) {
	t.Parallel()
	drawn := testrun.Sample(t, 3)
	for _, name := range slices.Sorted(maps.Keys(places)) {
		if !drawn() {
			continue
		}
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(l life) {
				l.CreateTopic("in", 1)
				l.CreateTopic("sink", 1)
				l.put("in", "a=good", "b=panic", "c=outage", "d=error", "e=good")
				back := time.Now().Add(20 * time.Second)
				define := func(b *streams.Builder) {
					places[name](b, func(v string) (string, error) {
						switch {
						case v == "panic":
							panic("boom")
						case v == "error":
							return v, io.EOF
						case v == "outage" && time.Now().Before(back):
							return v, streams.ErrRetry
						}
						return v, nil
					})
				}
				_, wait := l.run(streams.Config{Cache: 1 << 20}, define)
				wantIn(l.T, fmt.Sprint(wait()), "topic in, partition 0, offset 1: panic: boom", "failure_test.go")
				letters := l.runFor(2, streams.Config{Cache: 1 << 20, DeadLetter: "out", OnError: alwaysDeadLetter}, define)
				for n, want := range []string{"in 1 panic", "in 3 error"} {
					wantIn(l.T, fmt.Sprintf("%s %s %s", errorHeader(letters[n], "topic"), errorHeader(letters[n], "offset"), letters[n].Value), want)
				}
			})
		})
	}
}

func TestARefusedDeadLetterEndsRun(t *testing.T) {
	inBubble(t, func(l life) {
		l.CreateTopic("in", 1)
		l.CreateTopic("small", 1, "max.message.bytes", "1000")
		l.CreateTopic("dead", 1, "max.message.bytes", "1000")
		l.put("in", "a=", "b="+strings.Repeat("x", 2000))
		_, wait := l.run(streams.Config{DeadLetter: "dead", OnError: alwaysDeadLetter}, func(b *streams.Builder) { text(b, "in").To("small") })
		wantIn(l.T, fmt.Sprint(wait()), "topic in, partition 0, offset 1: writing to topic dead: MESSAGE_TOO_LARGE")
	})
}

func TestAFlakyServiceDoesNotStopProgress(t *testing.T) {
	inBubble(t, func(l life) {
		l.CreateTopic("in", 1)
		l.put("in", slices.Repeat([]string{"k=v"}, 50)...)
		calls := 0
		results := l.runFor(50, streams.Config{}, func(b *streams.Builder) {
			streams.TryMapValues(text(b, "in").GroupByKey().Count().ToStream(), func(n int64) (int64, error) {
				calls++
				if calls%20 == 0 {
					return 0, streams.ErrRetry
				}
				return n, nil
			}).To("out")
		})
		if got := count(results[49]); got != 50 {
			l.Errorf("the count is %d", got)
		}
	})
}

func TestRunOutlastsAnOutageOfTheCluster(t *testing.T) {
	testrun.NeedsWhole(t)
	inBubble(t, func(l life) {
		l.CreateTopic("in", 1)
		l.put("in", "k=v")
		back := time.Now().Add(3 * time.Minute)
		dial := kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			if time.Now().Before(back) {
				return nil, &net.OpError{Op: "dial", Err: errors.New("refused")}
			}
			return l.Dialer()(ctx, network, address)
		})
		stop, _ := l.run(streams.Config{Client: []kgo.Opt{dial}, Logger: logTo(io.Discard)}, passOn)
		defer stop()
		time.Sleep(time.Until(back))
		l.results(1)
	})
}
