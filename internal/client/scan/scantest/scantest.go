// Package scantest makes logs whose last offsets have no records, for the tests of readers.
package scantest

import (
	"cmp"
	"crypto/rand"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// fillerBytes is the size of the record that compaction removes. The size of the log shows when it is gone.
const fillerBytes = 2000

// CompactEndAway appends a record to each partition of a topic, and returns when compaction has removed it. The record has no key, so one
// pass removes it, together with all others that have none. The topic has cleanup.policy=compact afterwards.
func CompactEndAway(t testing.TB, open func(...kgo.Opt) *kgo.Client, topic string) {
	t.Helper()
	client := open(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	admin := kadm.NewClient(client)
	set := func(key, value string) {
		altered, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
		if err != nil || altered[0].Err != nil {
			t.Fatalf("setting %s of %s: %v, %v", key, topic, err, altered)
		}
	}
	topics, err := admin.ListTopics(t.Context(), topic)
	if err := cmp.Or(err, topics.Error()); err != nil {
		t.Fatal(err)
	}
	set("cleanup.policy", "delete")
	for p := range topics[topic].Partitions {
		filler := make([]byte, fillerBytes)
		rand.Read(filler)
		testrun.Await(t, time.Minute, "a leader that takes a record without a key", func() bool {
			return client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: p, Value: filler}).FirstErr() == nil
		})
	}
	sizes := func() map[[2]int32]int64 {
		dirs, err := admin.DescribeAllLogDirs(t.Context(), topics.TopicsSet())
		if err != nil {
			t.Fatal(err)
		}
		all := map[[2]int32]int64{}
		dirs.Each(func(d kadm.DescribedLogDir) {
			d.Topics.Each(func(p kadm.DescribedLogDirPartition) { all[[2]int32{p.Broker, p.Partition}] = p.Size })
		})
		return all
	}
	before := sizes()
	set("cleanup.policy", "compact")
	set("compaction.requested.ms", strconv.FormatInt(time.Now().UnixMilli(), 10))
	testrun.Await(t, time.Minute, "the compaction of "+topic, func() bool {
		for replica, size := range sizes() {
			if size > before[replica]-fillerBytes/2 {
				return false
			}
		}
		return true
	})
}
