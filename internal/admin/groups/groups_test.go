package groups_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestLags(t *testing.T) {
	tp := kafka.TopicPartition{Topic: "t"}
	show := func(n *int64) string {
		if n == nil {
			return "-"
		}
		return fmt.Sprint(*n)
	}
	for _, c := range []struct {
		name, kind string
		offset     groups.Offset
		start, end int64 // -1: the leader did not answer
		want       string
	}{
		{"behind", groups.Classic, groups.Offset{At: new(int64(40))}, 0, 100, "60 60"},
		{"partly deleted", groups.Consumer, groups.Offset{At: new(int64(40))}, 90, 100, "60 10"},
		{"all deleted", groups.Streams, groups.Offset{At: new(int64(40))}, 100, 100, "60 0"},
		{"beyond the end", groups.Classic, groups.Offset{At: new(int64(140))}, 0, 100, "0 0"},
		{"nothing committed", groups.Classic, groups.Offset{}, 0, 100, "- -"},
		{"no leader", groups.Classic, groups.Offset{At: new(int64(40))}, -1, -1, "- -"},
		{"share", groups.Share, groups.Offset{At: new(int64(40)), Unfinished: new(int64(7))}, 95, 100, "7 5"},
		{"share without a count", groups.Share, groups.Offset{At: new(int64(40))}, 0, 100, "- -"},
	} {
		g := groups.Group{Type: c.kind, Offsets: map[kafka.TopicPartition]groups.Offset{tp: c.offset}}
		starts, ends := map[kafka.TopicPartition]int64{tp: c.start}, map[kafka.TopicPartition]int64{tp: c.end}
		if c.end < 0 {
			starts, ends = nil, nil
		}
		if l := g.Lags(starts, ends)[0]; show(l.Behind)+" "+show(l.Retained) != c.want {
			t.Errorf("%s: behind %s, retained %s, want %s", c.name, show(l.Behind), show(l.Retained), c.want)
		}
	}
}

// requests counts what a client sends.
type requests struct{ atomic.Int64 }

func (r *requests) OnBrokerWrite(kgo.BrokerMetadata, int16, int, time.Duration, time.Duration, error) {
	r.Add(1)
}

func TestManyGroupsTakeFewRequests(t *testing.T) {
	const n = 200
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	admin := kadm.NewClient(c.Client())
	for i := range n {
		var offsets kadm.Offsets
		offsets.AddOffset("t", 0, int64(i), -1)
		if err := admin.CommitAllOffsets(t.Context(), fmt.Sprintf("g%03d", i), offsets); err != nil {
			t.Fatal(err)
		}
	}
	var sent requests
	client := c.Client(kgo.WithHooks(&sent))
	all, err := groups.List(t.Context(), client, nil, nil)
	if err != nil || len(all) != n {
		t.Fatalf("%d groups, %v", len(all), err)
	}
	absent := &groups.Group{Name: "absent", Type: groups.Consumer}
	groups.Describe(t.Context(), client, append(all, absent)...)
	groups.FetchOffsets(t.Context(), client, all...)
	for i, g := range all {
		if g.Err != nil || g.OffsetsErr != nil || g.State != "Empty" || !g.OfConsumers() || *g.Lags(nil, nil)[0].At != int64(i) || groups.Find(all, g.Name) != g {
			t.Fatalf("group %d is %+v", i, g)
		}
	}
	if !errors.Is(absent.Err, kerr.GroupIDNotFound) {
		t.Errorf("an unknown group has the error %v", absent.Err)
	}
	if sent.Load() > 20 {
		t.Errorf("%d requests for %d groups", sent.Load(), n)
	}
}
