package replica

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func TestThrottledReplicas(t *testing.T) {
	var of atomic.Pointer[throttledList]
	for _, test := range []struct {
		text      throttledText
		partition int32
		broker    int32
		want      bool
	}{
		{"", 0, 1, false}, {"*", 7, 9, true}, {"0:1,1:2", 0, 1, true}, {"0:1,1:2", 1, 1, false}, {"0:1, 1:2", 1, 2, true}, {"1:1", 1, 2, false},
	} {
		if got := test.text.has(&of, test.partition, test.broker); got != test.want {
			t.Errorf("%q has %d:%d: %v", test.text, test.partition, test.broker, got)
		}
	}
}

func TestParseRates(t *testing.T) {
	values := map[string]string{leaderRateKey: "1000", dirRateKey: " 5 "}
	if got := ParseRates(func(key string) string { return values[key] }); got != (Rates{1000, NoRate, 5}) {
		t.Errorf("%+v", got)
	}
}

// TestRaisingAThrottleReleasesAFollower: a follower that the old rate holds back for minutes fetches again soon after the rate rises.
func TestRaisingAThrottleReleasesAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cliqueOf(t, 2, nil)
		defer c.close()
		setRate := func(rate string) {
			c.apply(&wire.ConfigRecord{ResourceType: int8(kafka.ResourceBroker), ResourceName: "2", Name: "follower.replication.throttled.rate", Value: &rate})
		}
		setRate("1000")
		c.apply(topicRecords("t", idT, 1, "follower.replication.throttled.replicas", "*")...)
		const records = 15
		for range records {
			check(t, "append", c.nodes[1].append("t", 0, 1, strings.Repeat("x", 100_000)).Err, nil)
		}
		added := partitionRecord(idT, 0, 1, 1, 2)
		added.Isr = []int32{1}
		c.apply(added)
		time.Sleep(5 * time.Second)
		if got := len(c.nodes[2].stored("t", 0)); got == 0 || got == records {
			t.Fatalf("at 1 kB/s the follower has %d of %d records", got, records)
		}
		setRate("100000000")
		time.Sleep(3 * time.Second)
		check(t, "records of the follower at 100 MB/s", len(c.nodes[2].stored("t", 0)), records)
	})
}
