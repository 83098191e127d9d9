package streams_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun/slownet"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/streams"
)

// The test counts the consecutive round trips from the first start to the first result. A request for each store would add 90.
func TestRoundTripsDoNotGrowWithTheStores(t *testing.T) {
	count := func(t *testing.T, stores int) int {
		c := kafkatest.Start(t, kafkatest.InMemory())
		c.CreateTopic("in", 1)
		c.CreateTopic("out", 1)
		near := c.Client(kgo.ConsumeTopics("out"))
		if err := near.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Key: []byte("k"), Value: []byte("v")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		network := &slownet.Network{RoundTrip: time.Microsecond}
		app := streams.New(func(b *streams.Builder) {
			in := streams.StreamFrom[string, string](b, "in")
			for i := range stores {
				in.GroupByKey().Count(streams.Store(fmt.Sprint("count", i))).ToStream().To("out")
			}
		}, streams.Config{ApplicationID: "app", Client: append(c.KafkaOpts(), kgo.Dialer(network.Dialer(c.Dialer())))})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		done := make(chan error)
		go func() { done <- app.Run(ctx) }()
		for results := 0; results < stores && ctx.Err() == nil; {
			results += near.PollFetches(ctx).NumRecords()
		}
		roundTrips, late := network.RoundTrips(), ctx.Err()
		cancel()
		if err := <-done; err != nil || late != nil {
			t.Fatal(err, late)
		}
		return roundTrips
	}
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // the last bytes cross the network
		few, many := count(t, 10), count(t, 100)
		t.Logf("%d round trips with 10 stores, and %d with 100", few, many)
		if many-few > 30 {
			t.Error("the round trips grow with the stores")
		}
	})
}
