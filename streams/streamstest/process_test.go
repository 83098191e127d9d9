package streamstest_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/streams"
	"github.com/millrace-io/millrace/streams/streamstest"
)

// TestProcess sums values in a store and passes the sums on by either clock.
func TestProcess(t *testing.T) {
	for clock, want := range map[streams.Clock]string{streams.StreamTime: "k=1 k=6", streams.WallClock: "k=6"} {
		d := streamstest.New(t, func(b *streams.Builder) {
			sums := streams.KeyValueStore[string, int64](b, "sums")
			in := streams.StreamFrom[string, int64](b, "in")
			streams.Process(in, func(task *streams.Task, forward func(streams.Record[string, int64]) error) (func(streams.Record[string, int64]) error, error) {
				store := sums.Open(task)
				task.Every(10*time.Millisecond, clock, func(now int64) (err error) {
					all := store.All(func(k string, v int64) bool {
						err = forward(streams.Record[string, int64]{Key: k, Value: v, Time: now})
						return err == nil
					})
					return errors.Join(all, err)
				})
				return func(r streams.Record[string, int64]) error {
					old, err := store.Get(r.Key)
					if err != nil {
						return err
					}
					return store.Put(r.Key, old.V+r.Value)
				}, nil
			}, sums).To("out")
		})
		in := streamstest.InputOf[string, int64](d, "in")
		in.Put(5, "k", 1)
		in.Put(9, "k", 2)
		in.Put(10, "k", 3)
		d.Advance(9 * time.Millisecond)
		d.Advance(time.Millisecond)
		var got []string
		for _, r := range streamstest.OutputOf[string, int64](d, "out").Records() {
			got = append(got, fmt.Sprintf("%s=%d", r.Key, r.Value))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("clock %d gave %v, want %s", clock, got, want)
		}
	}
}

// TestChangelogs holds the bytes of changelogs to those that Kafka Streams writes.
func TestChangelogs(t *testing.T) {
	d := streamstest.New(t, func(b *streams.Builder) {
		g := streams.StreamFrom[string, string](b, "in").GroupByKey()
		g.Count(streams.Store("all"))
		streams.Window(g, streams.Tumbling(16*time.Millisecond)).Count(streams.Store("windows"))
		streams.CountSessions(streams.Session(g, streams.Inactivity(16*time.Millisecond)), streams.Store("sessions"))
	})
	streamstest.InputOf[string, string](d, "in").Put(0x12, "k", "v")
	for topic, want := range map[string]string{
		"all":      "6b",
		"windows":  "6b" + "0000000000000010" + "00000000",
		"sessions": "6b" + "0000000000000012" + "0000000000000012",
	} {
		got := d.Raw(topic + "-changelog")
		if len(got) != 1 || hex.EncodeToString(got[0].Key) != want || hex.EncodeToString(got[0].Value) != "0000000000000001" || got[0].Time != 0x12 {
			t.Errorf("%s: %x", topic, got)
		}
	}
}

// TestSuppress passes on the last update of a key after a time, or early when there are too many.
func TestSuppress(t *testing.T) {
	d := streamstest.New(t, func(b *streams.Builder) {
		streams.TableFrom[string, string](b, "in").Suppress(10*time.Millisecond, streams.Limit{Records: 2}).ToStream().To("out")
	})
	in, out := streamstest.InputOf[string, string](d, "in"), streamstest.OutputOf[string, string](d, "out")
	for _, step := range []struct {
		at        int64
		key, want string
	}{{0, "a", ""}, {9, "a", ""}, {10, "b", "a9"}, {11, "c", ""}, {12, "d", "b10"}, {21, "c", "c21"}} {
		in.Put(step.at, step.key, fmt.Sprint(step.key, step.at))
		got := ""
		for _, r := range out.Records() {
			got += r.Value
		}
		if got != step.want {
			t.Errorf("at %d came %q, want %q", step.at, got, step.want)
		}
		d.Restart()
	}
}

// TestOpening: as in an application, a processor opens on restored stores, and what it forwards then reaches later subtopologies.
func TestOpening(t *testing.T) {
	type record = streams.Record[string, int64]
	d := streamstest.New(t, func(b *streams.Builder) {
		s := streams.KeyValueStore[string, int64](b, "s")
		open := func(task *streams.Task, forward func(record) error) (func(record) error, error) {
			store := s.Open(task)
			starts, err := store.Get("starts")
			return forward, errors.Join(err, store.Put("starts", starts.V+1), forward(record{Key: "start", Value: starts.V + 1}))
		}
		streams.Process(streams.StreamFrom[string, int64](b, "in"), open, s).Repartition().To("out")
	})
	d.Restart()
	if starts := streamstest.StoreValue[string, int64](d, "s", "starts"); starts.V != 2 {
		t.Errorf("the store has %d starts, want 2", starts.V)
	}
	if got := streamstest.OutputOf[string, int64](d, "out").Records(); len(got) != 2 {
		t.Errorf("two starts gave %v", got)
	}
}
