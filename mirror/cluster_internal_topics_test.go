package mirror_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// drop deletes topics, and returns when the broker no longer lists them. The mirror may have created them again by then.
func drop(t *testing.T, c *kafkatest.Cluster, topics ...string) {
	t.Helper()
	client := c.Client()
	before, err := live.Describe(t.Context(), client, topics...)
	if err != nil {
		t.Fatal(err)
	}
	deleted, err := kadm.NewClient(client).DeleteTopics(t.Context(), topics...)
	if err = errors.Join(err, deleted.Error()); err != nil {
		t.Fatal(err)
	}
	await(t, "the deletion", func() bool {
		now, err := live.Describe(t.Context(), client, topics...)
		return err == nil && !slices.ContainsFunc(topics, func(name string) bool { return now[name].ID == before[name].ID })
	})
}

// The target loses all that the flow has written, as when an empty cluster takes its place.
func TestAFlowFillsATargetThatHasLostItsTopics(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 1)
	fill(t, a, 3)
	r, _ := run(t, a, b, plainFlow)
	read(t, b, "A.t", 3)
	awaitCopied(t, r)
	drop(t, b, "A.t", "mm2-offsets.A.internal", "mm2-configs.A.internal", "mm2-status.A.internal", "mm2-offset-index.A.internal")
	await(t, "the copies", func() bool {
		flows, err := r.Verify(t.Context())
		return err == nil && flows[0].Err == nil && flows[0].Records == 3 && len(flows[0].Differences) == 0
	})
	await(t, "a status without gaps", func() bool {
		flows, err := r.Status(t.Context())
		return err == nil && flows[0].Err == nil && len(flows[0].Gaps) == 0
	})
}

func TestARegionGetsEachRecordOnceAfterItHasLostATopic(t *testing.T) {
	testrun.NeedsWhole(t)
	const index = "mm2-provenance-index.internal"
	for _, lost := range []string{"orders", "mm2-provenance.internal", index} {
		t.Run(lost, func(t *testing.T) {
			t.Parallel()
			props := map[string]string{"refresh.topics.interval.seconds": "600", "provenance.refill.topics": "orders"}
			m := startRegions(t, props, "eu", "us")
			eu, us := m.clusters["eu"], m.clusters["us"]
			produce(t, us, &kgo.Record{Topic: "orders", Value: []byte("us")})
			read(t, eu, "orders", 1)
			produce(t, eu, &kgo.Record{Topic: "orders", Value: []byte("before")})
			read(t, us, "orders", 2)
			if drop(t, us, lost); lost == index { // it is rebuilt without a new record
				awaitTopic(t, us, index)
				read(t, us, index, 1)
			}
			produce(t, eu, &kgo.Record{Topic: "orders", Value: []byte("after")})
			awaitTopic(t, us, lost)
			var got []string
			for _, r := range read(t, us, "orders", 3)[0] {
				got = append(got, string(r.Value))
			}
			if !slices.Equal(got, []string{"us", "before", "after"}) {
				t.Errorf("the region has %q", got)
			}
		})
	}
}

// A mesh that has not written to a topic yet does not know from an error that it was replaced.
func TestACopyInATopicThatWasCreatedAgainHidesNoEarlierRecord(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 1)
	produce(t, a, &kgo.Record{Topic: "t", Value: []byte("before")})
	r, stop := run(t, a, b, provenanceFlow)
	read(t, b, "t", 1)
	stop()
	started, start := context.WithTimeout(t.Context(), testTimeout)
	r.Started = func(string, string) { start() }
	begin(t, r)
	<-started.Done()
	drop(t, b, "t")
	_, _ = kadm.NewClient(b.Client()).CreateTopic(t.Context(), 1, 1, nil, "t") // unless the mesh was faster
	produce(t, a, &kgo.Record{Topic: "t", Value: []byte("after")})
	if got := string(read(t, b, "t", 1)[0][0].Value); got != "before" {
		t.Errorf("the first record is %q", got)
	}
}

func awaitTopic(t *testing.T, c *kafkatest.Cluster, topic string) {
	t.Helper()
	client := c.Client()
	await(t, "the topic "+topic, func() bool {
		topics, err := live.Describe(t.Context(), client, topic)
		return err == nil && topics[topic].Err == nil
	})
}
