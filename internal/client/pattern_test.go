package client_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestFollowReadsTheTopicsOfALookAhead(t *testing.T) {
	for name, group := range map[string][]kgo.Opt{"alone": nil, "in a group": {kgo.ConsumerGroup("g")}} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			cluster := kafkatest.Start(t)
			open, producer := cluster.Client, cluster.Client()
			write := func(topic string) {
				cluster.CreateTopic(topic, 1)
				if err := producer.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			write("logs")
			write("orders")
			pattern, err := javaregex.Parse(`(?!logs).*`)
			if err != nil {
				t.Fatal(err)
			}
			cl := open(slices.Concat(group, client.ByPattern(pattern), []kgo.Opt{kgo.MetadataMinAge(10 * time.Millisecond),
				kgo.MetadataMaxAge(50 * time.Millisecond), kgo.FetchMaxWait(50 * time.Millisecond), kgo.ConsiderMissingTopicDeletedAfter(time.Second)})...)
			defer client.Follow(cl, pattern, func(err error) { t.Error(err) })()
			read := func(want string) {
				t.Helper()
				records := cl.PollFetches(ctx).Records()
				if ctx.Err() != nil {
					testrun.TimedOut(t, "no record of %s has arrived", want)
				}
				if len(records) != 1 || records[0].Topic != want {
					t.Fatalf("read %v, want one record of %s", records, want)
				}
			}
			read("orders")
			write("later")
			read("later")
			if _, err := kadm.NewClient(producer).DeleteTopic(ctx, "orders"); err != nil {
				t.Fatal(err)
			}
			for !slices.Equal(cl.GetConsumeTopics(), []string{"later"}) {
				if ctx.Err() != nil {
					testrun.TimedOut(t, "the consumer still has %v", cl.GetConsumeTopics())
				}
				poll, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
				cl.PollFetches(poll)
				cancel()
			}
		})
	}
}

// A second cluster stands in for a broker whose metadata lacks the topic.
func TestMatchingKeepsATopicThatOneResponseLacks(t *testing.T) {
	cluster := kafkatest.Start(t)
	cluster.CreateTopic("logs", 1)
	cluster.CreateTopic("orders", 1)
	current, stale := cluster.Client(), kafkatest.Start(t).Client(kgo.ConsiderMissingTopicDeletedAfter(0))
	pattern, err := javaregex.Parse(`o.*`)
	if err != nil {
		t.Fatal(err)
	}
	list := client.Matching(pattern, func(err error) { t.Error(err) })
	for i, cl := range []*kgo.Client{current, stale, current, stale} {
		if names, err := list(t.Context(), cl); err != nil || !slices.Equal(names, []string{"orders"}) {
			t.Fatalf("list %d has %v, %v", i, names, err)
		}
	}
	if names, err := list(t.Context(), stale); err != nil || len(names) > 0 {
		t.Errorf("after the grace period the list has %v, %v", names, err)
	}
}
