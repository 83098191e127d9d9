package client_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/client"
	"github.com/millrace-io/millrace/internal/dev/testrun/slownet"
	"github.com/millrace-io/millrace/kafkatest"
)

// The response takes 30 s, three times the fixed timeout of franz-go.
func TestASlowFetchArrives(t *testing.T) {
	type consumer interface {
		PollFetches(context.Context) kgo.Fetches
		Close()
	}
	for name, open := range map[string]func([]kgo.Opt) (consumer, error){
		"client": func(options []kgo.Opt) (consumer, error) { return client.New(options...) },
		"session": func(options []kgo.Opt) (consumer, error) {
			return client.NewGroupTransactSession(append(options, kgo.TransactionalID("id"))...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				t.Cleanup(func() { time.Sleep(time.Minute) }) // the last bytes cross the network
				c := kafkatest.Start(t, kafkatest.InMemory())
				c.CreateTopic("t", 1)
				producer := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
				if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 900_000)}).FirstErr(); err != nil {
					t.Fatal(err)
				}
				options, err := client.Consumer(map[string]string{"bootstrap.servers": c.Addrs()[0], "group.id": "g", "auto.offset.reset": "earliest"})
				if err != nil {
					t.Fatal(err)
				}
				network := &slownet.Network{BytesPerSecond: 30_000}
				slow, err := open(append(options, kgo.ConsumeTopics("t"), kgo.Dialer(network.Dialer(c.Dialer()))))
				if err != nil {
					t.Fatal(err)
				}
				defer slow.Close()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if fetches := slow.PollFetches(ctx); fetches.NumRecords() != 1 {
					t.Errorf("no record arrived: %v", fetches.Err())
				}
			})
		})
	}
}
